//! Hidden commands that keep the syntax of earlier releases working, where a simple alias is not enough.

use clap::Subcommand;
use portolan_api_types::client::Client;
use portolan_dns::SiteCode;

use super::events::DnsEvents;
use super::of_gateway;
use super::records::RecordsCommand;
use super::sites::SiteChange;
use super::zones::ZoneCommand;
use crate::gateways::WebhookProvider;
use crate::webhook::WebhookCommand;
use crate::{ClientError, Run, Session};

/// The hidden subcommands of `portolan dns` from earlier releases.
#[derive(Debug, Subcommand)]
pub enum OldCommand {
    /// The same as `portolan dns zone`
    #[command(hide = true)]
    Zones {
        #[command(subcommand)]
        command: Option<ZoneCommand>,
    },
    /// See `portolan dns record` and `portolan dns zone`
    #[command(hide = true)]
    Records(RecordsCommand),
    /// The same as `portolan site drain`
    #[command(hide = true)]
    Drain {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
    },
    /// The same as `portolan dns event list`
    #[command(hide = true)]
    Events(DnsEvents),
    /// The same as `portolan webhook`
    #[command(hide = true, subcommand)]
    Webhooks(WebhookCommand),
    /// With a command, the same as `portolan webhook`; with --zone, the same as `portolan dns external-dns`
    #[command(hide = true, subcommand_negates_reqs = true)]
    Webhook {
        #[command(subcommand)]
        command: Option<WebhookCommand>,
        #[command(flatten)]
        provider: WebhookProvider,
    },
}

impl Run for OldCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Zones { command } => command.unwrap_or(ZoneCommand::List).run(session).await,
            Self::Records(records) => records.run(session).await,
            Self::Drain { code } => SiteChange::Drain { code }.run(session).await,
            Self::Events(events) => events.run(session).await,
            Self::Webhooks(command) | Self::Webhook { command: Some(command), .. } => {
                command.run(session).await
            }
            Self::Webhook { provider, .. } => {
                let served = provider.run(Client::clone(&session.api)).await;
                served.map_err(of_gateway)
            }
        }
    }
}
