//! `portolan dns`: DNS steering, from sites and the ISP lines that they serve to the records in zones.

mod adopt;
mod attributes;
pub(crate) mod changes;
mod check;
mod dnssec;
mod failover;
mod health;
mod history;
mod import;
mod lines;
mod plan;
pub(crate) mod plan_text;
pub(crate) mod provider_access;
pub(crate) mod provider_changes;
mod provider_test;
mod providers;
mod record;
pub(crate) mod secrets;
mod service_changes;
mod service_choice;
mod service_policy;
mod services;
mod site_changes;
pub(crate) mod sites;
mod survivor;
mod verify;
mod votes;
mod zone_file;
mod zone_filter;
mod zones;

use clap::Subcommand;
use portolan_api_types::client::Client;

use self::dnssec::DnssecCommand;
use self::health::LineHealth;
use self::import::Import;
use self::lines::LineCommand;
use self::plan::Apply;
use self::providers::ProviderCommand;
use self::services::ServiceCommand;
use self::verify::Verify;
use self::zone_filter::ZoneFilter;
use self::zones::ZoneCommand;
use crate::gateways::{AcmeCommand, GatewayError, WebhookProvider};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan dns`.
#[derive(Debug, Subcommand)]
pub enum DnsCommand {
    /// Make a name fail over between servers, with a health check, and show what the name servers answer
    Failover(Box<failover::Failover>),
    /// Show and manage services: names whose records follow sites or a database
    #[command(subcommand)]
    Service(ServiceCommand),
    /// Manage accounts at DNS providers, and the zones that they serve
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Manage zones: their accounts, their files and their history
    #[command(subcommand)]
    Zone(ZoneCommand),
    /// Bring a zone's existing records under management, without changing them at the provider
    Adopt(adopt::Adopt),
    /// Stop managing records, and leave them at the provider
    Release(adopt::Release),
    /// Propose sites and a service to replace a name's fixed records; create them with --accept
    Propose(Box<adopt::Propose>),
    /// Find, change, pause and delete the record sets of a zone
    #[command(subcommand)]
    Record(record::RecordCommand),
    /// Sign zones of the embedded DNS server with DNSSEC, and replace their keys
    #[command(subcommand)]
    Dnssec(DnssecCommand),
    /// Import the networks of lines, and look up the line of a client
    #[command(subcommand)]
    Line(LineCommand),
    /// Show the pending changes of one zone or all zones; changes nothing
    Preview(ZoneFilter),
    /// Send the pending changes of one zone or all zones now, without waiting for the next retry
    Sync(Apply),
    /// Ask the name servers what clients get, and compare that with the desired records; the exit code is 1 if it differs
    Verify(Verify),
    /// Show each member's result for each health check, with the reason
    Check(votes::Votes),
    /// Show which sites the clients of each ISP line reach. For the health of a name, see `dns service show`
    Health(LineHealth),
    /// Show this member's state of survivor mode (DNS failover without a quorum) for each zone; works with or without a
    /// quorum
    Survivor,
    /// Move from CocoaSyncer: take over its sites, services and accounts. For existing records, see `dns adopt`
    Import(Import),
    /// Serve zones to external-dns, as its webhook provider
    ExternalDns(WebhookProvider),
    /// Answer the DNS-01 challenges of ACME clients such as lego and certbot
    #[command(subcommand)]
    Acme(AcmeCommand),
}

impl Run for DnsCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Service(command) => command.run(session).await,
            Self::Provider(command) => command.run(session).await,
            Self::Zone(command) => command.run(session).await,
            Self::Adopt(adopt) => adopt.run(session).await,
            Self::Release(release) => release.run(session).await,
            Self::Propose(propose) => propose.run(session).await,
            Self::Record(command) => command.run(session).await,
            Self::Dnssec(command) => command.run(session).await,
            Self::Line(command) => command.run(session).await,
            Self::Preview(zone) => plan::show(session, &zone).await,
            Self::Sync(apply) => apply.run(session).await,
            Self::Check(votes) => votes.run(session).await,
            Self::Failover(failover) => failover.run(session).await,
            Self::Verify(verify) => verify.run(session).await,
            Self::Health(health) => health.run(session).await,
            Self::Survivor => survivor::show(session).await,
            Self::Import(import) => import.run(session).await,
            Self::ExternalDns(provider) => {
                provider.run(Client::clone(&session.api)).await.map_err(of_gateway)
            }
            Self::Acme(command) => {
                command.run(Client::clone(&session.api)).await.map_err(of_gateway)
            }
        }
    }
}

/// Converts an error of the ACME or external-dns gateway to the client error with the usual exit code for its cause.
fn of_gateway(error: GatewayError) -> ClientError {
    match error {
        GatewayError::Invalid(reason) => ClientError::Usage(reason),
        GatewayError::Daemon(error) => ClientError::Call(error),
        other => ClientError::Failed(other.to_string()),
    }
}

/// Joins items with commas, as in `a, b, c`.
pub(crate) fn joined(items: impl IntoIterator<Item: ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}
