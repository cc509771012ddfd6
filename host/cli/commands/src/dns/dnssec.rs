//! `portolan dns dnssec`.

use clap::{Args, Subcommand};
use portolan_api_types::dnssec::{self, SigningSpec, SigningView};
use portolan_dns::ZoneName;
use portolan_types::Joined as _;

use super::joined;
use crate::table::{table, time, word};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan dns dnssec`.
#[derive(Debug, Subcommand)]
pub enum DnssecCommand {
    /// Show the signed zones
    List,
    /// Sign a zone of the embedded DNS server, or change which servers are asked for the parent zone's DS record
    Enable {
        #[command(flatten)]
        zone: SignedZoneName,
        /// Ask this server for the zone's DS, instead of the parent's servers in the public DNS; can be repeated
        #[arg(long = "parent-server", value_name = "HOST[:PORT]")]
        parent_servers: Vec<String>,
        /// Go back to asking the parent zone's servers in the public DNS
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
    /// Confirm by hand that the parent zone's DS record has been up to date (or removed) for longer than its TTL; use
    /// this when Portolan cannot query the parent
    Confirm(SignedZoneName),
    /// Stop signing a zone, once the parent has removed its DS and caches have expired
    Disable(SignedZoneName),
}

/// The zone argument of a DNSSEC command.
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

/// Formats a zone's signing state. DS and DNSKEY records are never wrapped, so that they can be copied.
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
