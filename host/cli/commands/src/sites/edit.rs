//! Changes some fields of an API object, such as a hook or a maintenance window, and keeps the others.

use std::path::Path;

use portolan_api_types::resource::{NoOptions, Resource};
use serde_json::Value;

use crate::resource::{Fields, find};
use crate::session::{ClientError, Session, input};

/// Replaces an API object, such as a maintenance window, with the content of `file`, or else with the result of
/// `change`, which gets the current fields (none for a new object). With `change`, the write fails if somebody else
/// changes the object in between.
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

/// Removes a field from a JSON object, and returns the nested object that it held. Empty if there is none.
pub(crate) fn take(document: &mut Fields, field: &str) -> Fields {
    match document.remove(field) {
        Some(Value::Object(fields)) => fields,
        _ => Fields::new(),
    }
}

/// Fails with a usage error that names every required flag that is missing. Each entry of `flags` has a flag and
/// whether its field is set.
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
