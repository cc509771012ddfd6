//! `portolan dns zone set`.

use std::path::Path;

use clap::Args;
use portolan_api_types::dns::{self, RecordsOptions};
use portolan_dns::ZoneName;
use portolan_zone_files::ZoneDiff;
use serde_json::{Value, json};

use super::{by_key, dry_run};
use crate::table::count;
use crate::terminal::confirm;
use crate::{ClientError, Session, input};

/// The flags for replacing a zone's records with those in a file.
#[derive(Debug, Args)]
pub struct SetFlags {
    /// Accept a file without records, which deletes all of the zone's current desired records
    #[arg(long, requires = "file")]
    allow_empty: bool,
    /// Only check the file, and show what would be changed
    #[arg(long, requires = "file")]
    dry_run: bool,
    /// Do not ask before most records are deleted
    #[arg(long, requires = "file")]
    yes: bool,
}

pub(super) async fn set(
    session: &Session,
    zone: &ZoneName,
    file: &Path,
    flags: SetFlags,
) -> Result<(), ClientError> {
    let body = as_document(input::json(file)?);
    let checked = dry_run(session, zone, &body, flags.allow_empty).await?;
    let old = session.fetch(dns::records(zone)).await?;
    let (old, new) = (by_key(old.records)?, by_key(checked.records)?);
    let diff = ZoneDiff::between(&old, &new);
    if flags.dry_run {
        return show_dry_run(session, zone, &diff);
    }
    // Do not ask for confirmation if the new list of records is empty: the user has already confirmed that with
    // `--allow-empty`.
    if let Some(warning) = diff.warning(zone).filter(|_| !flags.yes && !new.is_empty()) {
        confirm(&warning)?;
    }
    session.note(&diff.counts.to_string());
    let options = RecordsOptions { allow_empty: flags.allow_empty, dry_run: false };
    let put = dns::put_records(zone, &body, options);
    session.print(&session.api.call(put).await?, |view| {
        let sets = count(view.records.len(), "record set");
        format!("{sets} desired in {zone}")
    })
}

fn show_dry_run(session: &Session, zone: &ZoneName, diff: &ZoneDiff) -> Result<(), ClientError> {
    if let Some(warning) = diff.warning(zone) {
        session.note(&warning);
    }
    match session.json() {
        true => session
            .show_json(&json!({"changes": diff.changes, "counts": diff.counts, "dry_run": true})),
        false => session.line(&format!("{diff}\nnothing was changed")),
    }
}

/// Wraps a bare JSON array of records in the object that the API expects.
fn as_document(body: Value) -> Value {
    match body {
        Value::Array(records) => json!({ "records": records }),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_array_is_wrapped_as_the_records_field() {
        assert_eq!(as_document(json!([])), json!({"records": []}));
        let whole = json!({"zone": "a.example", "records": []});
        assert_eq!(as_document(whole.clone()), whole);
    }
}
