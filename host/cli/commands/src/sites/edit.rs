//! Changes some fields of a document, and keeps the others.

use std::path::Path;

use portolan_api_types::resource::{NoOptions, Resource};
use serde_json::Value;

use crate::resource::{Fields, find};
use crate::session::{ClientError, Session, input};

/// Replaces a document with the content of a file, or else with what `change` makes of its view, which is empty for a
/// new one. That fails if somebody else changes the document in between.
pub(crate) async fn set<R: Resource<PutOptions = NoOptions>>(
    session: &Session,
    name: &str,
    file: Option<&Path>,
    change: impl FnOnce(Fields) -> Result<Fields, ClientError>,
) -> Result<(), ClientError> {
    let (document, precondition) = match file {
        Some(file) => (input::json(file)?, None),
        None => {
            let (stored, precondition) = find(session, R::get(name)).await?;
            (change(stored.unwrap_or_default())?.into(), precondition)
        }
    };
    let put = R::put(name, &document, NoOptions {}).only_if(precondition);
    session.change(put, &format!("{} {name} is set", R::NOUN)).await
}

/// Takes a field that is an object out of a document; it is empty if there is none.
pub(crate) fn take(document: &mut Fields, field: &str) -> Fields {
    match document.remove(field) {
        Some(Value::Object(fields)) => fields,
        _ => Fields::new(),
    }
}

/// Names all flags that a document still needs. Each comes with whether it is there.
pub(crate) fn require<const N: usize>(
    noun: &str,
    flags: [(&str, bool); N],
) -> Result<(), ClientError> {
    let missing = Vec::from_iter(flags.iter().filter(|it| !it.1).map(|it| it.0));
    match missing.is_empty() {
        true => Ok(()),
        false => Err(ClientError::Usage(format!("the {noun} also needs {}", missing.join("; ")))),
    }
}
