//! `portolan dns records`: the hidden, older syntax for listing records and for `dns zone import`, `export` and `set`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use portolan_api_types::dns::{self, RecordSpec, ValueSpec};
use portolan_dns::ZoneName;

use super::joined;
use super::zone_file::{ExportFlags, ImportFlags, SetFlags, set};
use crate::table::{or_empty, table};
use crate::{ClientError, Run, Session};

/// A zone's desired records.
#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub struct RecordsCommand {
    #[command(subcommand)]
    exchange: Option<Exchange>,
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse, required = true)]
    zone: Option<ZoneName>,
    /// Replace all desired records from this JSON file, or - for stdin: the output of --json, or just the list of
    /// record sets in it
    #[arg(long, value_name = "FILE|-")]
    file: Option<PathBuf>,
    #[command(flatten)]
    flags: SetFlags,
}

#[derive(Debug, Subcommand)]
enum Exchange {
    /// The same as `portolan dns zone import`
    Import {
        /// The zone; a provider must serve it
        #[arg(long, value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        #[command(flatten)]
        flags: ImportFlags,
    },
    /// The same as `portolan dns zone export`
    Export {
        /// The zone
        #[arg(long, value_name = "ZONE", value_parser = ZoneName::parse)]
        zone: ZoneName,
        #[command(flatten)]
        flags: ExportFlags,
    },
}

impl Run for RecordsCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let is_bare = self.zone.is_none() && self.file.is_none() && !self.flags.is_any();
        match (self.exchange, self.zone, self.file) {
            (Some(Exchange::Import { zone, flags }), ..) if is_bare => {
                flags.import(session, &zone).await
            }
            (Some(Exchange::Export { zone, flags }), ..) if is_bare => {
                flags.export(session, &zone).await
            }
            (None, Some(zone), Some(file)) => set(session, &zone, &file, self.flags).await,
            (None, Some(zone), None) => {
                let reply = session.api.call(dns::records(&zone)).await?;
                session.print(&reply, |view| records_table(&view.records, session.width()))
            }
            // Refuse flags before the subcommand: a `--dry-run` before `import` must not be silently ignored.
            _ => Err(ClientError::Usage(
                "the zone and the flags of `import` and `export` come after those words".to_owned(),
            )),
        }
    }
}

/// Formats a value as `192.0.2.1` or `192.0.2.1 (weight 3) (disabled)`.
fn value_text(ValueSpec(value): &ValueSpec) -> String {
    let weight = or_empty(value.weight.map(|weight| format!(" (weight {weight})")));
    let disabled = or_empty((!value.enabled).then_some(" (disabled)"));
    format!("{}{weight}{disabled}", value.content)
}

fn records_table(records: &[RecordSpec], width: Option<u16>) -> String {
    let rows = records.iter().map(|record| {
        [
            record.name.clone(),
            record.rtype.to_string(),
            record.line.to_string(),
            record.set_id.to_string(),
            record.ttl.seconds().to_string(),
            joined(record.values.iter().map(value_text)),
            or_empty(record.adopt.then_some("yes")),
        ]
    });
    let header = ["NAME", "TYPE", "LINE", "SET", "TTL", "VALUES", "ADOPT"];
    table(header, rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_record_set_is_a_row() {
        let values = json!(["192.0.2.1",
                            {"content": "192.0.2.2", "weight": 3, "enabled": false}]);
        let records: Vec<RecordSpec> = from_value(json!([
            {"name": "www", "type": "A", "line": "CT", "set_id": "", "ttl": 60,
             "values": values, "adopt": false}
        ]))
        .unwrap();
        let expected = "\
NAME  TYPE  LINE  TTL  VALUES
www   A     CT    60   192.0.2.1, 192.0.2.2 (weight 3) (disabled)";
        assert_eq!(records_table(&records, None), expected);
    }
}
