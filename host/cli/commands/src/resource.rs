//! `list`, `show`, `set` and `delete` for every [`Resource`].
//!
//! `set` reads the JSON of an API object such as a site, changes some fields, and writes it back only if nobody else
//! has changed it in between. It works on raw JSON, so that the fields of a later release are written back unchanged.

use std::path::PathBuf;

use portolan_api_types::client::{CallError, Reply};
use portolan_api_types::resource::Resource;
use portolan_api_types::{Call, Precondition};
use serde_json::{Map, Value};

use crate::outline::outline;
use crate::table::json_text;
use crate::terminal::for_display;
use crate::{ClientError, Session, input};

/// The JSON fields of an API object, such as a site or a webhook.
pub type Fields = Map<String, Value>;

/// The object fields that a `set` command merges key by key. Every other field is replaced as a whole, because a mix of
/// an old and a new health check, for example, would make no sense.
const BY_MEMBER: [&str; 9] = [
    "mail",
    "capacity",
    "host",
    "overrides",
    "addresses",
    "settings",
    "credentials",
    "proxy",
    "limits",
];

/// The arguments of a `set` command.
pub(crate) struct SetArguments {
    /// The JSON file with the whole object to store, such as a site.
    pub(crate) file: Option<PathBuf>,
    /// The fields that were given as flags.
    pub(crate) changes: Fields,
    /// The names of some of the command's flags, which the error message suggests if neither a file nor a flag is
    /// given.
    pub(crate) flags: &'static str,
}

/// Fetches all API objects of one kind, such as sites, and prints the table that `table` makes of them for the
/// terminal's width.
pub async fn list<R: Resource>(
    session: &Session,
    table: fn(&R::List, Option<u16>) -> String,
) -> Result<(), ClientError> {
    let reply = session.api.call(R::list()).await?;
    session.print(&reply, |list| table(&list, session.width()))
}

/// Prints all fields of an API object, such as a site, including those that this release does not know.
pub async fn show<R: Resource>(session: &Session, name: &str) -> Result<(), ClientError> {
    show_fields(session, session.api.call(R::get(name)).await?.json())
}

/// Prints all fields of the item in `list` whose field `key` equals `name`. Fails with 404 if there is none.
pub(crate) fn show_listed(
    session: &Session,
    list: &Value,
    key: &str,
    noun: &str,
    name: &str,
) -> Result<(), ClientError> {
    let mut items = list.as_array().into_iter().flatten();
    match items.find(|item| json_text(&item[key]) == name) {
        Some(item) => show_fields(session, item),
        None => Err(ClientError::refused(404, format!("there is no {noun} {name}"))),
    }
}

/// Prints a JSON value: as JSON with `--json`, and otherwise as a readable outline of its fields.
pub(crate) fn show_fields(session: &Session, fields: &Value) -> Result<(), ClientError> {
    match session.json() {
        true => session.show_json(fields),
        false => session.print_text(outline(&for_display(fields)).trim_end().into()),
    }
}

/// Replaces an API object, such as a site, with the content of a file, or else changes the fields that were given as
/// flags. An object that does not exist is created.
///
/// The changes are not sent as a JSON merge patch, because a merge patch cannot set a field to null. A site's
/// `fallback` needs that: null means "never", while removing the field restores the default.
pub(crate) async fn set<R: Resource>(
    session: &Session,
    name: &str,
    arguments: SetArguments,
    options: R::PutOptions,
) -> Result<(), ClientError> {
    let (document, precondition) = match arguments.file {
        Some(file) => (input::json(&file)?, None),
        None if arguments.changes.is_empty() => {
            return Err(ClientError::Usage(format!(
                "nothing to set: use flags such as {}, or --file with the whole document as JSON",
                arguments.flags
            )));
        }
        None => {
            let mut get = R::get(name);
            if let Some(zone) = arguments.changes.get("zone").and_then(Value::as_str) {
                get = get.about(zone);
            }
            let (existing, precondition) = find(session, get).await?;
            let mut document = existing.unwrap_or_default();
            apply(&mut document, arguments.changes);
            (document.into(), precondition)
        }
    };
    let mut put = R::put(name, &document, options).only_if(precondition);
    if let Some(zone) = document["zone"].as_str() {
        put = put.about(zone);
    }
    let done = format!("{} {name} is set", R::NOUN);
    session.change(put, &done).await
}

/// Deletes an API object, such as a site, and prints a confirmation.
pub async fn delete<R: Resource>(
    session: &Session,
    name: &str,
    options: R::DeleteOptions,
) -> Result<(), ClientError> {
    let done = format!("{} {name} is deleted", R::NOUN);
    session.change(R::delete(name, options), &done).await
}

/// Reads an API object, such as a site, that may not exist. Also returns the HTTP precondition that nobody has changed
/// or created it since.
pub async fn find<View>(
    session: &Session,
    get: Call<View>,
) -> Result<(Option<Fields>, Option<Precondition>), ClientError> {
    match session.api.call(get).await {
        Ok(reply) => Ok((Some(fields(&reply)?), unchanged(&reply))),
        Err(error) if error.status() == Some(404) => Ok((None, Some(Precondition::Absent))),
        Err(error) => Err(error.into()),
    }
}

/// The raw JSON fields of an API object, such as a site, as the server has sent them.
pub(crate) fn fields<View>(reply: &Reply<View>) -> Result<Fields, CallError> {
    Ok(serde_json::from_value(reply.json().clone())?)
}

/// The HTTP precondition that an API object is still as it was read; none if it came without an `ETag`.
pub(crate) fn unchanged<View>(reply: &Reply<View>) -> Option<Precondition> {
    Some(Precondition::Unchanged(reply.tag()?.to_owned()))
}

/// Collects the JSON fields for those command-line flags that the user has given.
pub fn given<const N: usize>(flags: [(&str, Option<Value>); N]) -> Fields {
    let field = |(name, value): (&str, Option<Value>)| Some((name.to_owned(), value?));
    flags.into_iter().filter_map(field).collect()
}

/// Applies the field changes from a `set` command's flags to the JSON of an API object, such as a site.
pub(crate) fn apply(document: &mut Fields, changes: Fields) {
    for (field, value) in changes {
        match value {
            Value::Object(changes) if field == "policy" => {
                let present = document.get(&field).and_then(Value::as_object);
                let mut policy = present.cloned().unwrap_or_default();
                apply(&mut policy, changes);
                document.insert(field, policy.into());
            }
            Value::Object(members) if BY_MEMBER.contains(&field.as_str()) => {
                apply_members(document.entry(field).or_insert(Value::Null), members);
            }
            value => {
                document.insert(field, value);
            }
        }
    }
}

/// Merges `members` into the JSON object `inner`. A null value removes its key.
fn apply_members(inner: &mut Value, members: Fields) {
    if !inner.is_object() {
        *inner = Fields::new().into();
    }
    let Value::Object(inner) = inner else { return };
    for (name, value) in members {
        if value.is_null() {
            inner.remove(&name);
        } else {
            inner.insert(name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changed(document: Value, changes: Value) -> Value {
        let (Value::Object(mut document), Value::Object(changes)) = (document, changes) else {
            panic!("not objects");
        };
        apply(&mut document, changes);
        document.into()
    }

    #[test]
    fn fields_that_are_not_given_stay_unchanged() {
        let site = json!({"name": "a", "fallback": 100, "addresses": {"ipv4": ["192.0.2.1"]}});
        let changes = json!({"fallback": null, "addresses": {"ipv6": ["2001:db8::1"]}});
        let both = json!({"ipv4": ["192.0.2.1"], "ipv6": ["2001:db8::1"]});
        let expected = json!({"name": "a", "fallback": null, "addresses": both});
        assert_eq!(changed(site, changes), expected);
    }

    #[test]
    fn a_check_is_replaced_whole_and_null_removes_a_nested_field() {
        let site = json!({"check": {"type": "http", "path": "/"},
                          "addresses": {"ipv4": ["192.0.2.1"]}});
        let changes = json!({"check": {"type": "tcp", "port": 443}, "addresses": {"ipv4": null}});
        let expected = json!({"check": {"type": "tcp", "port": 443}, "addresses": {}});
        assert_eq!(changed(site, changes), expected);
    }

    #[test]
    fn a_file_that_is_no_json_is_not_quoted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), r#"{"credentials": {"key": "hunter2" oops"#).unwrap();
        let error = input::json(file.path()).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(!error.to_string().contains("hunter2"), "{error}");
    }
}
