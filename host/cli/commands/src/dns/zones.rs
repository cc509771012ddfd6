//! `portolan dns zone`.

use clap::Subcommand;
use portolan_api_types::dns::{self, ZoneView};
use portolan_dns::{BindingName, ZoneName};

use super::joined;
use super::providers::{bind, unbind};
use crate::table::{or_empty, table, word};
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan dns zone`.
#[derive(Debug, Subcommand)]
pub enum ZoneCommand {
    /// Show all zones, and their state at each account
    List,
    /// Show a zone: its accounts, its state and its services
    Show {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
    },
    #[command(flatten)]
    File(super::zone_file::ZoneFileCommand),
    /// List the zones that exist in a provider account, whether Portolan serves them or not
    Discover(super::adopt::DiscoverZones),
    /// Ask the provider which record sets a zone has, managed or not
    Scan(super::adopt::ScanZone),
    /// Show who changed what in a zone, or the changes of one entry
    History(super::changes::ZoneHistoryCommand),
    /// Undo an entry of a zone's history, or take the zone back to a time, after a preview
    Revert(super::changes::ZoneRevertCommand),
    /// Let an account serve a zone, also beside other accounts that serve it
    Bind {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        /// The DNS provider account that is to serve the zone
        #[arg(value_name = "PROVIDER", value_parser = BindingName::parse)]
        provider: BindingName,
    },
    /// Remove a zone from an account; its records stay at the provider as they are
    Unbind {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        /// The account
        #[arg(value_name = "PROVIDER", value_parser = BindingName::parse)]
        provider: BindingName,
        /// Unbind the zone even if no other account has all of its records
        #[arg(long)]
        force: bool,
    },
    /// Remove a zone from the embedded DNS server, once no `local` provider is configured for it
    Delete {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
    },
}

impl Run for ZoneCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => {
                let reply = session.api.call(dns::zones()).await?;
                session.print(&reply, |list| zones_table(&list.zones, session.width()))
            }
            Self::Show { zone } => {
                let all = session.api.call(dns::zones()).await?;
                let zone = zone.to_string();
                resource::show_listed(session, &all.json()["zones"], "zone", "zone", &zone)
            }
            Self::File(command) => command.run(session).await,
            Self::Discover(discover) => discover.run(session).await,
            Self::Scan(scan) => scan.run(session).await,
            Self::History(command) => command.run(session).await,
            Self::Revert(command) => command.run(session).await,
            Self::Bind { zone, provider } => bind(session, zone, &provider).await,
            Self::Unbind { zone, provider, force } => {
                unbind(session, &zone, &provider, force).await
            }
            Self::Delete { zone } => {
                let done = format!("zone {zone} is removed");
                session.change(dns::remove_zone(&zone), &done).await
            }
        }
    }
}

/// A row for each zone at each of its providers.
fn zones_table(zones: &[ZoneView], width: Option<u16>) -> String {
    let rows = zones.iter().flat_map(|zone| {
        let each = zone.providers.iter().map(|it| (Some(&it.provider), it.state));
        let only = zone.providers.is_empty().then_some((zone.provider.as_ref(), zone.state));
        each.chain(only).map(move |(provider, state)| {
            [
                zone.zone.to_string(),
                or_empty(provider),
                word(&state) + if zone.watched { ", only watched" } else { "" },
                zone.records.to_string(),
                joined(&zone.services),
            ]
        })
    });
    let header = ["ZONE", "PROVIDER", "STATE", "RECORDS", "SERVICES"];
    table(header, rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_zone_is_a_row() {
        let zones: Vec<ZoneView> = from_value(json!([
            {"zone": "a.example", "provider": "ali", "state": "in-sync", "records": 3,
             "services": ["mail", "shop"]}
        ]))
        .unwrap();
        let expected = "\
ZONE       PROVIDER  STATE    RECORDS  SERVICES
a.example  ali       in-sync  3        mail, shop";
        assert_eq!(zones_table(&zones, None), expected);
    }
}
