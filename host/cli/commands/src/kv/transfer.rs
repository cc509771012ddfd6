//! `portolan kv export` and `import`: one JSON object per line.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_api_types::kv::TxnStep;
use portolan_kv::MAX_STEPS;
use portolan_types::text::Kind;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::requests::{self, Pages};
use crate::table::count;
use crate::{ClientError, Session, input};

/// An import sends its current transaction once it has reached this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// One key and its value, as a JSON line in an export of the key-value store.
#[derive(Serialize, Deserialize)]
struct ExportLine {
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

impl ExportLine {
    /// The decoded value. None unless the line has exactly one of `value` and a valid `value_base64`.
    fn bytes(&self) -> Option<Vec<u8>> {
        match (&self.value, &self.value_base64) {
            (Some(text), None) => Some(text.clone().into_bytes()),
            (None, Some(base64)) => STANDARD.decode(base64).ok(),
            _ => None,
        }
    }
}

/// Prints the keys below `prefix`. Keys with a lease are skipped, because they would never expire after an import.
pub(super) async fn export(session: &Session, prefix: &str) -> Result<(), ClientError> {
    let (mut pages, mut leased) = (Pages::new(session, prefix, false), 0);
    while let Some(items) = pages.next().await? {
        for item in items {
            let line = ExportLine {
                key: item.key.to_string(),
                value: item.value,
                value_base64: item.value_base64,
            };
            match item.lease {
                Some(_) => leased += 1,
                None => session.next_line(&json!(line).to_string())?,
            }
        }
    }
    if leased > 0 {
        session.note(&format!("left out {} with a lease", count(leased, "key")));
    }
    Ok(())
}

/// Imports the keys of an export. Parses the whole file first, so that a malformed line changes nothing.
pub(super) async fn import(session: &Session, file: &Path) -> Result<(), ClientError> {
    let keys = parse(file)?;
    let all = keys.len();
    let (mut done, mut steps, mut bytes) = (0, Vec::new(), 0);
    for (key, value) in keys {
        bytes += key.len() + value.len();
        steps.push(TxnStep::put(key.into(), &value, None));
        if steps.len() == MAX_STEPS || bytes >= BATCH_BYTES || done + steps.len() == all {
            let size = steps.len();
            let batch = requests::steps(std::mem::take(&mut steps));
            let sent = session.api.call(batch).await;
            sent.inspect_err(|_| {
                session.note(&format!("{done} of {all} keys are imported; it can be repeated"))
            })?;
            (done, bytes) = (done + size, 0);
        }
    }
    match session.json() {
        true => session.show_json(&json!({"imported": all})),
        false => session.line(&format!("imported {}", count(all, "key"))),
    }
}

fn parse(file: &Path) -> Result<BTreeMap<String, Vec<u8>>, ClientError> {
    let mut keys = BTreeMap::new();
    for (number, line) in (1..).zip(input::text(file, Kind::JsonLines)?.lines()) {
        let wrong = |reason: &str| {
            let file = file.display();
            ClientError::Usage(format!("{file}, line {number}: {reason}; nothing was imported"))
        };
        let line = line.trim();
        if line.is_empty() {
            continue;
        }
        let item = serde_json::from_str::<ExportLine>(line).ok();
        let pair = item.and_then(|item| Some((item.bytes()?, item.key)));
        let Some((value, key)) = pair.filter(|(_, key)| !key.is_empty()) else {
            return Err(wrong(r#"expected {"key":"…","value":"…"}, or "value_base64""#));
        };
        keys.insert(key, value);
    }
    Ok(keys)
}
