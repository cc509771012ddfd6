//! `portolan dns external-dns`: version 1 of the webhook provider protocol of external-dns.

mod changes;
mod endpoint;
mod ownership;
mod provider;
mod routes;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use humantime::parse_duration;
use portolan_dns::{Ttl, ZoneName};

use self::provider::Provider;
use crate::gateways::daemon::Daemon;
use crate::gateways::editor::Editor;
use crate::gateways::error::GatewayError;
use crate::gateways::guard::{BasicAuth, Guard};
use crate::gateways::records::parse_ttl;
use crate::gateways::server::Gateway;

/// The options of the webhook provider for external-dns.
#[derive(Debug, Args)]
pub struct WebhookProvider {
    /// A zone whose desired records external-dns may read and change; can be repeated
    #[arg(long = "zone", value_name = "ZONE", value_parser = ZoneName::parse, required = true)]
    zones: Vec<ZoneName>,
    /// The address to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8888")]
    listen: SocketAddr,
    /// A second address, which serves only /healthz: 0.0.0.0:8080 for the probes of Kubernetes
    #[arg(long, value_name = "IP:PORT")]
    health_listen: Option<SocketAddr>,
    #[command(flatten)]
    auth: BasicAuth,
    /// The TTL of new record sets whose endpoints have none
    #[arg(long, value_name = "SECONDS", value_parser = parse_ttl, default_value = "300")]
    ttl: Ttl,
    /// The time limit of a request; keep it below that of external-dns, 15 s by default
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "12s")]
    timeout: Duration,
}

impl WebhookProvider {
    /// Serves until SIGTERM or SIGINT.
    pub async fn run(mut self, daemon: impl Daemon) -> Result<(), GatewayError> {
        self.zones.sort();
        self.zones.dedup();
        let server = Gateway {
            address: self.listen,
            guard: self.auth.guard(self.listen)?,
            protocol: routes::protocol(Provider {
                editor: Editor::new(daemon),
                zones: self.zones,
                ttl: self.ttl,
                timeout: self.timeout,
            }),
        };
        let serving = server.run("external-dns");
        let Some(address) = self.health_listen else {
            return serving.await;
        };
        let probes = Gateway { address, guard: Guard::Open, protocol: routes::probes() };
        tokio::try_join!(serving, probes.run("probes"))?;
        Ok(())
    }
}
