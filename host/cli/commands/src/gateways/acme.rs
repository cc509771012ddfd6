//! `portolan dns acme`: DNS-01 challenges (RFC 8555 §8.4).

mod challenge;
mod httpreq;
mod solver;
#[cfg(test)]
mod tests;

use std::env;
use std::net::SocketAddr;

use clap::{Args, Subcommand};
use portolan_api_types::client::CallError;
use portolan_dns::ZoneName;

use self::challenge::Challenge;
use self::solver::{Solver, SolverOptions};
use crate::gateways::daemon::Daemon;
use crate::gateways::error::GatewayError;
use crate::gateways::guard::BasicAuth;
use crate::gateways::server::Gateway;

/// How to answer DNS-01 challenges.
#[derive(Debug, Subcommand)]
pub enum AcmeCommand {
    /// Serve the protocol of lego's provider `httpreq`, in its default and RAW mode
    Serve(Serve),
    /// Add the TXT value of a challenge, and wait until the provider has it: a hook for certbot and lego
    Present(Hook),
    /// Remove the TXT value of a challenge: a hook for certbot and lego
    Cleanup(Hook),
}

/// The options of the server that handles ACME challenges for the `httpreq` DNS provider of lego.
#[derive(Debug, Args)]
pub struct Serve {
    /// A zone in which clients may answer challenges; can be repeated
    #[arg(long = "zone", value_name = "ZONE", value_parser = ZoneName::parse, required = true)]
    zones: Vec<ZoneName>,
    /// The address to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8889")]
    listen: SocketAddr,
    #[command(flatten)]
    auth: BasicAuth,
    #[command(flatten)]
    options: SolverOptions,
}

/// An ACME DNS challenge, as passed on the command line by certbot or by lego's provider `exec`.
#[derive(Debug, Args)]
pub struct Hook {
    /// The record's name, _acme-challenge.DOMAIN; with KEY_AUTH, the domain [default: from CERTBOT_DOMAIN]
    #[arg(value_name = "NAME", requires = "value")]
    name: Option<String>,
    /// The TXT record's value, or the challenge token if KEY_AUTH is given [default: from CERTBOT_VALIDATION]
    // Allow a leading hyphen in this argument: an ACME challenge value is base64url, so one in 64 begins with a hyphen
    // and would be taken for a flag.
    #[arg(value_name = "VALUE", allow_hyphen_values = true)]
    value: Option<String>,
    /// The key authorization, which lego passes with EXEC_MODE=RAW
    key_auth: Option<String>,
    /// A zone that the name may be in; can be repeated [default: the zones of all providers]
    #[arg(long = "zone", value_name = "ZONE", value_parser = ZoneName::parse)]
    zones: Vec<ZoneName>,
    #[command(flatten)]
    options: SolverOptions,
}

impl AcmeCommand {
    /// Adds or removes one ACME DNS challenge record without printing anything, or serves such requests over HTTP
    /// (lego's `httpreq` protocol) until SIGTERM or SIGINT.
    pub async fn run(self, daemon: impl Daemon) -> Result<(), GatewayError> {
        match self {
            Self::Serve(serve) => {
                let server = Gateway {
                    address: serve.listen,
                    guard: serve.auth.guard(serve.listen)?,
                    protocol: httpreq::protocol(Solver::new(daemon, serve.zones, serve.options)),
                };
                server.run("httpreq").await
            }
            Self::Present(hook) => {
                let challenge = hook.challenge()?;
                hook.solver(daemon).await?.present(&challenge).await
            }
            Self::Cleanup(hook) => {
                let challenge = hook.challenge()?;
                hook.solver(daemon).await?.cleanup(&challenge).await
            }
        }
    }
}

impl Hook {
    fn challenge(&self) -> Result<Challenge, GatewayError> {
        match (&self.name, &self.value, &self.key_auth) {
            (Some(domain), _, Some(key_auth)) => Challenge::from_key_auth(domain, key_auth),
            (Some(name), Some(value), None) => Challenge::new(name, value),
            _ => match (env::var("CERTBOT_DOMAIN"), env::var("CERTBOT_VALIDATION")) {
                (Ok(domain), Ok(value)) => Challenge::for_domain(&domain, &value),
                _ => Err(GatewayError::Invalid(
                    "pass NAME and VALUE, or set CERTBOT_DOMAIN and CERTBOT_VALIDATION".to_owned(),
                )),
            },
        }
    }

    async fn solver<D: Daemon>(mut self, daemon: D) -> Result<Solver<D>, GatewayError> {
        if self.zones.is_empty() {
            self.zones = daemon.zones().await.map_err(suggest_zone)?;
        }
        Ok(Solver::new(daemon, self.zones, self.options))
    }
}

/// Adds a hint to use `--zone` to a 403, because a token that is limited to single zones may not list the providers.
fn suggest_zone(mut error: GatewayError) -> GatewayError {
    if let GatewayError::Daemon(CallError::Refused { status: 403, message, .. }) = &mut error {
        message.push_str("; name the zone with --zone");
    }
    error
}
