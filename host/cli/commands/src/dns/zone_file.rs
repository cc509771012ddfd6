//! `portolan dns zone import`, `export` and `set`: all records of a zone, from and to a file.

mod export;
mod import;
mod included;
mod set;

use std::path::PathBuf;

use clap::Subcommand;
use portolan_api_types::client::CallError;
use portolan_api_types::dns::{self, RecordSpec, RecordsOptions, RecordsView};
use portolan_dns::ZoneName;
use portolan_types::mode::Mode;
use portolan_zone_files::{ZoneSets, from_specs};
use serde::Serialize;

use self::export::ExportFlags;
use self::import::ImportFlags;
pub(super) use self::import::adopt_file;
use self::set::{SetFlags, set};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan dns zone` that read or write a file of records.
#[derive(Debug, Subcommand)]
pub enum ZoneFileCommand {
    /// Add the records of a file to a zone: a zone file, a table of Alibaba or DNSPod, or an export
    Import {
        /// The zone; a provider must serve it
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        #[command(flatten)]
        flags: ImportFlags,
    },
    /// Print the desired records of a zone as a zone file, as CSV or as JSON
    Export {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        #[command(flatten)]
        flags: ExportFlags,
    },
    /// Replace all desired records of a zone with those of a JSON file, or change whether it is only watched
    Set {
        /// The zone
        #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        /// The JSON file, or - for stdin: the output of `dns zone export --json`, or just the list of record sets in it
        #[arg(long, value_name = "FILE|-", required_unless_present = "mode")]
        file: Option<PathBuf>,
        /// `watch` leaves the zone's records as they are, and `manage` takes them over; `dns preview` shows what would
        /// change
        #[arg(long, value_name = "watch|manage", conflicts_with_all = ["file", "SetFlags"])]
        mode: Option<Mode>,
        #[command(flatten)]
        flags: SetFlags,
    },
}

impl Run for ZoneFileCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Import { zone, flags } => flags.import(session, &zone).await,
            Self::Export { zone, flags } => flags.export(session, &zone).await,
            Self::Set { zone, mode: Some(mode), .. } => {
                session
                    .change(dns::put_mode(&zone, mode), &format!("zone {zone} has the mode {mode}"))
                    .await
            }
            Self::Set { zone, file, flags, .. } => {
                set(session, &zone, &file.unwrap_or_default(), flags).await
            }
        }
    }
}

/// The record sets in an API response, indexed by the key that identifies each set.
fn by_key(records: Vec<RecordSpec>) -> Result<ZoneSets, ClientError> {
    from_specs(records).map_err(|it| ClientError::Failed(it.0.to_string()))
}

/// Asks the server to validate records without storing them.
async fn dry_run(
    session: &Session,
    zone: &ZoneName,
    body: &impl Serialize,
    allow_empty: bool,
) -> Result<RecordsView, CallError> {
    let options = RecordsOptions { allow_empty, dry_run: true };
    session.fetch(dns::put_records(zone, body, options)).await
}
