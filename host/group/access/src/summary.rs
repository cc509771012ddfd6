//! Summarizes a request's changes for the audit, field by field, within a size limit and without secrets.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::audit::AuditEntry;
use crate::token;

/// The size limits in bytes of all changes in one audit entry, and of one value in them.
const SUMMARY_BYTES: usize = 2_048;
const TEXT_BYTES: usize = 400;
/// The text that replaces a secret in the audit.
pub(crate) const MASK: &str = "***";
/// A field whose name contains one of these words is masked, because it holds a secret, a sealed secret or a hash of
/// one.
const SECRET_NAMES: [&str; 6] = ["credentials", "hash", "password", "sealed", "secret", "token"];

/// One field that a request has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditChange {
    /// The document and the field that changed, such as `site/sh intent`.
    pub what: String,
    /// The old value as JSON, truncated after 400 bytes. For a list, an item that was removed. Omitted if there was no
    /// value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The new value as JSON, truncated after 400 bytes. For a list, an item that was added. Omitted if there is no
    /// value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

impl AuditChange {
    fn bytes(&self) -> usize {
        let values = self.before.iter().chain(&self.after);
        self.what.len() + values.map(String::len).sum::<usize>()
    }
}

/// Formats a change as `site/sh intent: none -> "forced-up"`.
impl fmt::Display for AuditChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, after] = [&self.before, &self.after].map(|it| it.as_deref().unwrap_or("none"));
        write!(f, "{}: {before} -> {after}", self.what)
    }
}

impl AuditEntry {
    /// Adds a document's changed fields to this audit entry. `versions` returns the document before and after the
    /// change, with null where it did not exist. If the entry's list of changes is full, the document is only counted
    /// as left out.
    pub fn compare(&mut self, document: &str, versions: impl FnOnce() -> (Value, Value)) {
        if self.changes_left_out > 0 {
            self.changes_left_out += 1;
            return;
        }
        let (before, after) = versions();
        let field = Field { name: format!("{document} "), is_secret: false };
        self.compare_values(&field, &before, &after);
    }

    /// The entry's changes as one line of text, or `None` if there are no changes.
    pub fn summary(&self) -> Option<String> {
        let left_out = self.changes_left_out;
        let more = (left_out > 0).then(|| format!("and at least {left_out} more"));
        let changes = self.changes.iter().map(ToString::to_string);
        let parts: Vec<String> = changes.chain(more).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    fn compare_values(&mut self, field: &Field, before: &Value, after: &Value) {
        if before == after {
            return;
        }
        let (no_fields, no_items) = (Map::new(), Vec::new());
        let fields = either(before, after, Value::as_object, &no_fields);
        if let Some([old, new]) = fields.filter(|[old, new]| old != new) {
            for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                let inner = field.inner(name, &before[name], &after[name]);
                self.compare_values(&inner, &before[name], &after[name]);
            }
        } else if !either(before, after, Value::as_array, &no_items)
            .is_some_and(|[old, new]| self.compare_lists(field, old, new))
        {
            self.add(field, before, after);
        }
    }

    /// Records the differences between two lists. Items with the same `id` are compared field by field. Returns false
    /// if both lists have the same items.
    fn compare_lists(&mut self, field: &Field, old: &[Value], new: &[Value]) -> bool {
        let (gone, mut added) = (only_in(old, new), only_in(new, old));
        let differ = !gone.is_empty() || !added.is_empty();
        let mut removed = Vec::new();
        for before in gone {
            let id = &before["id"];
            match added.iter().position(|it| !id.is_null() && it["id"] == *id) {
                Some(at) => self.compare_values(&field.item(before), before, added.remove(at)),
                None => removed.push(before),
            }
        }
        for at in 0..removed.len().max(added.len()) {
            let [before, after] = [&removed, &added].map(|it| it.get(at).copied());
            let [before, after] = [before, after].map(|it| it.unwrap_or(&Value::Null));
            self.add(field, before, after);
        }
        differ
    }

    fn add(&mut self, field: &Field, before: &Value, after: &Value) {
        let text = |value: &Value| {
            (!value.is_null()).then(|| cut(masked(value, field.is_secret).to_string(), TEXT_BYTES))
        };
        let what = without_secrets(field.name.trim_end());
        let change = AuditChange {
            what: cut(what.replace(char::is_control, "?"), TEXT_BYTES),
            before: text(before),
            after: text(after),
        };
        if self.changes.contains(&change) {
            return;
        }
        let bytes: usize = self.changes.iter().map(AuditChange::bytes).sum();
        match self.changes_left_out == 0 && bytes + change.bytes() <= SUMMARY_BYTES {
            true => self.changes.push(change),
            false => self.changes_left_out += 1,
        }
    }
}

/// The path of a field in a document, and whether the field is secret.
struct Field {
    name: String,
    is_secret: bool,
}

impl Field {
    fn inner(&self, name: &str, before: &Value, after: &Value) -> Self {
        let dot = if self.name.ends_with(' ') { "" } else { "." };
        Self {
            name: format!("{}{dot}{name}", self.name),
            is_secret: self.is_secret || is_secret(name, before) || is_secret(name, after),
        }
    }

    /// The path of a list item. It is labelled by its `addr` if it has one, because people know a node by its address,
    /// and otherwise by its `id`.
    fn item(&self, item: &Value) -> Self {
        let label = item["addr"].as_str().map(str::to_owned);
        let label = label.unwrap_or_else(|| item["id"].to_string());
        Self { name: format!("{}[{label}]", self.name), is_secret: self.is_secret }
    }
}

/// Converts both `before` and `after` with `as_kind`, for example to JSON objects. A null becomes `empty`. Returns
/// `None` if either value has another type.
fn either<'a, T>(
    before: &'a Value,
    after: &'a Value,
    as_kind: fn(&Value) -> Option<&T>,
    empty: &'a T,
) -> Option<[&'a T; 2]> {
    let read = |value: &'a Value| as_kind(value).or(value.is_null().then_some(empty));
    Some([read(before)?, read(after)?])
}

fn only_in<'a>(list: &'a [Value], other: &[Value]) -> Vec<&'a Value> {
    let others: BTreeSet<String> = other.iter().map(Value::to_string).collect();
    let is_own = |item: &&Value| !others.contains(&item.to_string());
    list.iter().filter(is_own).collect()
}

fn is_secret(name: &str, value: &Value) -> bool {
    let name = name.to_ascii_lowercase();
    // A field whose name ends in `key` is secret only if it is a string: the `key` of a record set is an object.
    SECRET_NAMES.iter().any(|it| name.contains(it)) || name.ends_with("key") && value.is_string()
}

fn masked(value: &Value, is_hidden: bool) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|it| masked(it, is_hidden)).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(_, value)| !value.is_null());
            let fields = fields.map(|(name, value)| {
                let value = masked(value, is_hidden || is_secret(name, value));
                (without_secrets(name), value)
            });
            Value::Object(fields.collect())
        }
        _ if is_hidden => MASK.into(),
        Value::String(text) => without_secrets(text).into(),
        other => other.clone(),
    }
}

/// Masks any Portolan token in a text and, if the text is a URL or a path, also its user information and its query.
pub(crate) fn without_secrets(text: &str) -> String {
    if let Some((head, _)) = text.split_once(token::PREFIX) {
        return format!("{}{MASK}", without_secrets(head));
    }
    let (scheme, rest) = match text.split_once("://") {
        Some((scheme, rest)) => (format!("{scheme}://"), rest),
        None if text.starts_with('/') => (String::new(), text),
        None => return text.to_owned(),
    };
    let authority = rest.find(['/', '?']).unwrap_or(rest.len());
    let rest = match rest[..authority].rfind('@') {
        Some(at) => format!("{MASK}{}", &rest[at..]),
        None => rest.to_owned(),
    };
    match rest.split_once('?') {
        Some((path, _)) => format!("{scheme}{path}?{MASK}"),
        None => format!("{scheme}{rest}"),
    }
}

/// Truncates a text to at most `bytes`, and appends `…` if it was longer.
pub(crate) fn cut(mut text: String, bytes: usize) -> String {
    if text.len() > bytes {
        text.truncate(text.floor_char_boundary(bytes));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn summary(before: Value, after: Value) -> String {
        let mut entry = AuditEntry::default();
        entry.compare("doc", || (before, after));
        entry.summary().unwrap_or_default()
    }

    #[test]
    fn a_summary_lists_only_the_fields_that_differ() {
        let node = |role| json!({"id": "1", "addr": "a:1", "role": role});
        assert_eq!(
            summary(
                json!({"same": 1, "list": [1, 2], "nodes": [node("master")]}),
                json!({"same": 1, "list": [2, 3, 4], "nodes": [node("slave")]}),
            ),
            r#"doc list: 1 -> 3; doc list: none -> 4; doc nodes[a:1].role: "master" -> "slave""#
        );
        assert_eq!(summary(json!([1, 2]), json!([2, 1])), "doc: [1,2] -> [2,1]");
        assert_eq!(summary(Value::Null, json!({})), "doc: none -> {}");
        assert_eq!(summary(json!({"a": 1}), json!({"a": 1})), "");
    }

    #[test]
    fn a_changed_secret_is_listed_without_its_value() {
        let document = |secret: &str| {
            json!({
                "credentials": {"main": secret},
                "settings": {"api_key": secret, "url": format!("https://me:{secret}@host/p?k={secret}")},
                "nodes": [{"sealed_password": secret}],
                "check": {"path": format!("/health?k={secret}")},
                "name": format!("pasted ptl_{secret}"),
            })
        };
        let told = summary(document("hunter2"), document("hunter3"));
        assert!(!told.contains("hunter"), "{told}");
        for kept in ["credentials.main", "https://***@host/p?***", "/health?***"] {
            assert!(told.contains(kept), "{told}");
        }
    }

    #[test]
    fn a_summary_is_bounded_and_says_that_there_is_more() {
        let items = (0..1_000).map(|number| format!("{number}{}", "é".repeat(number)));
        let told = summary(Value::Null, items.rev().collect());
        assert!(told.len() < SUMMARY_BYTES + 200, "{} bytes", told.len());
        assert!(told.ends_with("…; and at least 995 more"), "{told}");
    }
}
