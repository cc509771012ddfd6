//! `portolan dns dnssec`.

use clap::{Args, Subcommand};
use portolan_api_types::dnssec::{self, SigningSpec, SigningView};
use portolan_dns::ZoneName;
use portolan_types::Joined as _;

use super::joined;
use crate::table::{table, time, word};
use crate::{ClientError, Run, Session};

/// What to do with the signing of a zone.
#[derive(Debug, Subcommand)]
pub enum DnssecCommand {
    /// Show the signed zones
    List,
    /// Sign a zone of the embedded DNS server, or change the servers of its parent
    Enable {
        #[command(flatten)]
        zone: SignedZoneName,
        /// Ask this server for the zone's DS, instead of the parent's servers in the public DNS; can be repeated
        #[arg(long = "parent-server", value_name = "HOST[:PORT]")]
        parent_servers: Vec<String>,
        /// Ask the parent's servers in the public DNS again
        #[arg(long, conflicts_with = "parent_servers")]
        public_parent: bool,
    },
    /// Show the keys of a zone, the DS for its registrar and what happens next
    Show {
        /// The zone [default: list the signed zones]
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: Option<ZoneName>,
    },
    /// Replace the key of a zone; the old one stays until the parent has the new DS and caches have expired
    Roll(SignedZoneName),
    /// Vouch that a parent that cannot be asked has had the wanted DS, or none, for longer than its TTL
    Confirm(SignedZoneName),
    /// Stop signing a zone, once the parent has removed its DS and caches have expired
    Disable(SignedZoneName),
}

/// The zone that an order is about.
#[derive(Debug, Args)]
pub struct SignedZoneName {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
}

impl Run for DnssecCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let call = match self {
            Self::Enable { zone, parent_servers, public_parent } => {
                let parent_servers =
                    Some(parent_servers).filter(|it| public_parent || !it.is_empty());
                dnssec::enable(&zone.zone, &SigningSpec { parent_servers })
            }
            Self::Show { zone: Some(zone) } => dnssec::get(&zone),
            Self::List | Self::Show { zone: None } => {
                let text = |all: dnssec::SignedZones| zones_table(&all.zones, session.width());
                return session.query(dnssec::list(), text).await;
            }
            Self::Roll(it) => dnssec::roll(&it.zone),
            Self::Confirm(it) => dnssec::confirm(&it.zone),
            Self::Disable(it) => dnssec::disable(&it.zone),
        };
        session.query(call, |view| text(&view)).await
    }
}

fn zones_table(zones: &[SigningView], width: Option<u16>) -> String {
    let rows = zones.iter().map(|it| {
        [
            it.zone.to_string(),
            word(&it.phase),
            it.next.to_string(),
            it.troubles.joined("; ").to_string(),
        ]
    });
    table(["ZONE", "PHASE", "NEXT", "TROUBLE"], rows, width)
}

/// Records are never wrapped, so that they can be copied.
fn text(view: &SigningView) -> String {
    let zone = &view.zone;
    let mut lines = vec![format!("{zone}: {}", word(&view.phase)), format!("next: {}", view.next)];
    lines.extend(view.until_ms.map(|until| format!("waits until: {}", time(until))));
    for key in &view.keys {
        lines.push(format!("key {}: {}, made {}", key.tag, word(&key.role), time(key.created_ms)));
    }
    lines.extend(view.parent_ds.as_ref().map(|records| match records.is_empty() {
        true => "the parent has: no DS".to_owned(),
        false => format!("the parent has: {}", joined(records)),
    }));
    lines.extend(view.troubles.iter().map(|it| format!("trouble: {it}")));
    if let (Some(ds), Some(dnskey)) = (&view.ds, &view.dnskey) {
        lines.push(format!(
            "\nFor the registrar, one of these:\n{zone}. IN DS {ds}\n{zone}. IN DNSKEY {dnskey}"
        ));
    }
    lines.join("\n")
}
