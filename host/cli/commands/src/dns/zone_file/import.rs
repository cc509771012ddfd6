//! `portolan dns zone import`, and `portolan dns adopt --file`.

use std::path::{Path, PathBuf};

use clap::Args;
use portolan_api_types::client::CallError;
use portolan_api_types::dns::{self, RecordSpec, RecordsOptions, RecordsSpec};
use portolan_api_types::{Via, adoption};
use portolan_dns::{LineCode, ZoneName};
use portolan_types::Message;
use portolan_types::text::{Kind, read_bytes};
use portolan_zone_files::{
    CheckAnswer, CheckedImport, FileImport, ImportContext, ImportError, ImportOptions,
    lacks_name_servers, to_specs,
};
use serde_json::json;

use super::export::binding;
use super::included::IncludedFiles;
use super::{by_key, dry_run};
use crate::resource::unchanged;
use crate::table::count;
use crate::terminal::confirm;
use crate::{ClientError, Session, input};

/// The flags of `portolan dns zone import`: the file, and which of its records to import.
#[derive(Debug, Default, Args)]
pub struct ImportFlags {
    /// A zone file, CSV, xlsx, xls or JSON, detected by content; - for stdin
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// The line for records that have no line in the file, for providers that export one file per line
    #[arg(long, value_name = "LINE", value_parser = line)]
    line: Option<LineCode>,
    /// Only check the file, and show what would be changed
    #[arg(long)]
    dry_run: bool,
    /// Delete desired records that the file does not have. A zone file that is not from Portolan replaces only
    /// its own line
    #[arg(long)]
    replace: bool,
    /// Do not ask before most records are deleted
    #[arg(long)]
    yes: bool,
    /// Adopt existing records that Portolan does not manage yet
    #[arg(long)]
    adopt: bool,
    /// Import the zone's own NS records, too, which most providers manage themselves
    #[arg(long)]
    with_ns: bool,
    /// Skip records that cannot be imported, and import the rest; no value is deleted from a set that a skipped record
    /// may belong to
    #[arg(long)]
    skip: bool,
}

fn line(text: &str) -> Result<LineCode, String> {
    let line = LineCode::meant_by(text)?;
    line.check_spelling()?;
    Ok(line)
}

/// Imports the records of a zone file at the domain names `names`, or at all names if it is empty. Portolan takes over
/// managing the matching records at the DNS provider.
pub(in crate::dns) async fn adopt_file(
    session: &Session,
    zone: &ZoneName,
    file: &Path,
    names: &[String],
    dry_run: bool,
    skip: bool,
) -> Result<(), ClientError> {
    let flags =
        ImportFlags { file: file.to_owned(), adopt: true, dry_run, skip, ..ImportFlags::default() };
    flags.import_names(session, zone, names).await
}

impl ImportFlags {
    pub(super) async fn import(
        self,
        session: &Session,
        zone: &ZoneName,
    ) -> Result<(), ClientError> {
        self.import_names(session, zone, &[]).await
    }

    async fn import_names(
        self,
        session: &Session,
        zone: &ZoneName,
        names: &[String],
    ) -> Result<(), ClientError> {
        let reply = session.api.call(dns::records(zone)).await?;
        let current = reply.read()?;
        let binding = binding(session, current.provider.as_ref()).await?;
        let lacks_servers =
            binding.is_some_and(|it| lacks_name_servers(&it.plugin, it.settings.get("ns")));
        let file = self.read(zone, names, lacks_servers)?;
        let existing = by_key(current.records)?;
        let checked = file.check(&existing, |records| check(session, zone, records));
        let CheckedImport { sets, report } = checked.await?;
        match session.json() {
            true => session.show_json(&json!(report))?,
            false => session.line(&report.to_string())?,
        }
        if !report.problems.is_empty() && !self.skip {
            let records = count(report.problems.len(), "record");
            return Err(ClientError::Failed(format!(
                "nothing was changed: {records} of the file cannot be imported; fix them, or leave them out \
                 with --skip"
            )));
        }
        let warning = report.warning.filter(|_| !self.yes);
        if self.dry_run || report.diff.changes.is_empty() {
            if let Some(warning) = warning {
                session.note(&format!("{warning}; the import will ask, or need --yes"));
            }
            return match session.json() {
                true => Ok(()),
                false => session.line("nothing was changed"),
            };
        }
        if let Some(warning) = warning {
            confirm(&warning)?;
        }
        let body = RecordsSpec::from(to_specs(&sets));
        let put = dns::put_records(zone, &body, RecordsOptions::default()).via(Via::Import);
        // Write only if the records still have the `ETag` from when the diff was made, so that no concurrent change is
        // lost.
        session.api.call(put.only_if(unchanged(&reply))).await?;
        if session.json() {
            return Ok(());
        }
        let changes = count(report.diff.changes.len(), "record set");
        session.line(&format!("{changes} changed; see `portolan dns preview {zone}`"))?;
        // Suggest services (records that follow the health of sites) that could replace the imported records. Ignore
        // errors: the import has succeeded.
        match session.fetch(adoption::proposals(zone, &Default::default())).await {
            Ok(proposals) if !proposals.is_empty() => session.line(&proposals.to_string()),
            _ => Ok(()),
        }
    }

    fn read(
        &self,
        zone: &ZoneName,
        names: &[String],
        lacks_name_servers: bool,
    ) -> Result<FileImport, ClientError> {
        let (name, unreadable) = (self.file.display(), input::unreadable(&self.file));
        let bytes = read_bytes(input::open(&self.file)?, Kind::Zone).map_err(&unreadable)?;
        let options = ImportOptions {
            dry_run: self.dry_run,
            replace: self.replace,
            adopt: self.adopt,
            skip: self.skip,
            with_ns: self.with_ns,
            line: self.line.clone(),
        };
        let included = IncludedFiles::beside(&self.file);
        let context = ImportContext {
            lacks_name_servers,
            include: Some(&|file| included.read(file).map_err(Message::verbatim)),
        };
        let file = FileImport::read_in(context, zone, &bytes, &options).and_then(|mut file| {
            file.keep_names(names)?;
            Ok(file)
        });
        file.map_err(|error| match error {
            ImportError::Text(error) => unreadable(error),
            ImportError::NoRecord => {
                ClientError::Failed(format!("nothing was changed: {error} in {name}"))
            }
            other => ClientError::Failed(format!("cannot import {name}: {other}")),
        })
    }
}

async fn check(
    session: &Session,
    zone: &ZoneName,
    records: Vec<RecordSpec>,
) -> CheckAnswer<CallError> {
    match dry_run(session, zone, &RecordsSpec::from(records), true).await {
        Ok(view) => CheckAnswer::Accepted {
            unsupported: view.unsupported_types,
            attributes: view.attributes,
            refused: Vec::from_iter(view.refused.into_iter().map(|it| (it.key, it.reason))),
        },
        Err(error) => match &error {
            CallError::Refused { message, original, .. } => {
                let meaning = original.as_ref().and_then(|it| it.meaning()).cloned();
                CheckAnswer::Refused(message.clone(), meaning, error)
            }
            _ => CheckAnswer::Failed(error),
        },
    }
}
