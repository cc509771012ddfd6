//! `portolan dns records import` and `export`: zone files, which every DNS server and tool reads.

mod merge;
mod read;
mod write;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use portolan_dns::{DomainName, ZoneName};
use serde_json::{Value, json};

use self::merge::{Change, merge};
use self::read::{ZoneRecords, read_zone_file};
use self::write::write;
use super::documents;
use super::paths::{DNS, records_path, segment};
use super::views::Record;
use crate::api::Precondition;
use crate::connection::Session;
use crate::error::ClientError;
use crate::run::Run;
use crate::table::count;
use crate::terminal::print_data;

/// What to do with a zone file.
#[derive(Debug, Subcommand)]
pub(super) enum ZoneFile {
    /// Add the records of a zone file to the desired records of a zone
    Import(Import),
    /// Print the desired records of a zone as a zone file
    Export(Export),
}

/// Which file, and what of it.
#[derive(Debug, Args)]
pub(super) struct Import {
    /// The zone file (RFC 1035), or - for stdin
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// The zone; a provider must serve it
    #[arg(long, value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// Only show what would be changed
    #[arg(long)]
    dry_run: bool,
    /// Remove desired records that the file does not have; records of other lines stay
    #[arg(long)]
    replace: bool,
    /// Adopt existing records that Portolan does not manage yet
    #[arg(long)]
    adopt: bool,
    /// Import the zone's own NS records, too, which most providers manage themselves
    #[arg(long)]
    with_ns: bool,
    /// Skip records that cannot be imported, and import the rest
    #[arg(long)]
    skip: bool,
}

/// The zone, and its name servers.
#[derive(Debug, Args)]
pub(super) struct Export {
    /// The zone
    #[arg(long, value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The zone's name servers, the primary first, if they are not among the desired records: DNS servers
    /// refuse a file without them
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = DomainName::parse)]
    ns: Vec<DomainName>,
}

impl Run for ZoneFile {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Import(import) => import.run(session).await,
            Self::Export(export) => export.run(session).await,
        }
    }
}

impl Run for Import {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let text = documents::text(&self.file)?;
        let parsed = read_zone_file(&text, &self.zone, self.with_ns);
        let path = records_path(&self.zone);
        let existing = documents::get(session, &path).await?;
        let merged = merge(
            existing.read("records")?,
            &parsed.sets,
            self.replace,
            self.adopt,
        );
        if session.json() {
            session.show_json(&json!({
                "changes": merged.changes, "left_out": parsed.left_out,
                "problems": parsed.problems, "dry_run": self.dry_run,
            }))?;
        } else {
            session.line(&import_text(&parsed, &merged.changes))?;
        }
        if !parsed.problems.is_empty() && !self.skip {
            let lines = count(parsed.problems.len(), "record");
            return Err(ClientError::Failed(format!(
                "nothing was changed: {lines} of the file cannot be imported; fix them, or leave them out \
                 with --skip"
            )));
        }
        let done = if self.dry_run || merged.changes.is_empty() {
            "nothing was changed".to_owned()
        } else {
            // The `ETag` ensures that no change in between is lost.
            let tag = existing
                .tag()
                .map_or(Precondition::None, Precondition::Unchanged);
            let body = json!({ "records": merged.records });
            documents::put(session, &path, &body, tag).await?;
            let changes = count(merged.changes.len(), "record set");
            format!("{changes} changed; see `portolan dns plan {}`", self.zone)
        };
        match session.json() {
            true => Ok(()),
            false => session.line(&done),
        }
    }
}

/// What changes, what is left out, and what is wrong, a line for each.
fn import_text(parsed: &ZoneRecords, changes: &[Change]) -> String {
    let mut lines: Vec<String> = changes.iter().map(ToString::to_string).collect();
    lines.extend(
        parsed
            .left_out
            .iter()
            .map(|note| format!("left out: {note}")),
    );
    let problems = parsed.problems.iter();
    lines.extend(problems.map(|note| format!("cannot be imported: {note}")));
    if lines.is_empty() {
        lines.push("all records of the file are desired already".to_owned());
    }
    lines.join("\n")
}

impl Run for Export {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let answer = documents::get(session, &records_path(&self.zone)).await?;
        let records: Vec<Record> = answer.read("records")?;
        let servers = match self.ns.is_empty() {
            true => own_servers(session, answer.read("provider")?, &self.zone).await?,
            false => self.ns,
        };
        if session.json() {
            return session.show_json(&answer.json());
        }
        let file = write(&self.zone, &records, &servers);
        Ok(print_data(format!("{}\n", file.trim_end()).as_bytes())?)
    }
}

/// The name servers of a zone of the embedded DNS server; none for other providers, which do not report them.
async fn own_servers(
    session: &Session,
    provider: Option<String>,
    zone: &ZoneName,
) -> Result<Vec<DomainName>, ClientError> {
    let Some(provider) = provider else {
        return Ok(Vec::new());
    };
    let path = format!("{DNS}/providers/{}", segment(&provider));
    let binding: Value = documents::get(session, &path).await?.read_all()?;
    if binding["plugin"] != "local" {
        return Ok(Vec::new());
    }
    let name = |name: &str| match name.contains('.') {
        true => DomainName::parse(name).ok(),
        false => DomainName::in_zone(name, zone).ok(),
    };
    Ok(match binding["settings"]["ns"].as_array() {
        Some(names) => names
            .iter()
            .filter_map(|it| it.as_str())
            .filter_map(name)
            .collect(),
        None => name("ns").into_iter().collect(),
    })
}
