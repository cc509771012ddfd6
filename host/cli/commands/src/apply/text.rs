//! A diff for people. Its lines begin with `+`, `~` and `-`, as in a patch.

use std::collections::BTreeSet;

use portolan_api_types::desired::{StateChange, StateDiff, UnlistedEntries};
use serde_json::{Map, Value};

use crate::session::table::count;
use crate::session::terminal::one_line;

type Fields = Map<String, Value>;

/// Formats the diff of `portolan diff` as lines: first the changes, then the stored entries that are missing from the
/// user's state files.
pub(crate) fn lines(diff: &StateDiff, prune: bool) -> Vec<String> {
    let unlisted = diff.unlisted.iter().map(|it| {
        let more = if it.count > it.first.len() { ", …" } else { "" };
        let (share, first) = (share(it), it.first.join(", "));
        match prune {
            true => format!("--prune deletes {share}"),
            false => format!("not in the files, and kept without --prune: {share} ({first}{more})"),
        }
    });
    let lines = diff.changes.iter().flat_map(change).chain(unlisted);
    lines.map(|line| one_line(&line)).collect()
}

/// Formats how many stored entries are missing from the user's state files, such as
/// `3 of 20 record sets of example.com`.
pub(crate) fn share(unlisted: &UnlistedEntries) -> String {
    let zone = unlisted.zone.as_ref().map(|zone| format!(" of {zone}"));
    let all = count(unlisted.total, &unlisted.kind);
    format!("{} of {all}{}", unlisted.count, zone.unwrap_or_default())
}

/// Formats the numbers of created, changed and deleted entries, each followed by the given word.
pub(crate) fn counts(diff: &StateDiff, [created, changed, deleted]: [&str; 3]) -> String {
    let new = diff.changes.iter().filter(|it| it.before.is_none()).count();
    let gone = diff.changes.iter().filter(|it| it.after.is_none()).count();
    let others = diff.changes.len() - new - gone;
    format!("{new} {created}, {others} {changed}, {gone} {deleted}")
}

fn change(change: &StateChange) -> Vec<String> {
    let title = |sign: char| format!("{sign} {} {}", change.kind, change.name);
    let mut lines = Vec::new();
    match (&change.before, &change.after) {
        (Some(before), Some(after)) => {
            lines.push(title('~'));
            compare(&mut lines, "", before, after);
            let secrets = change.secrets.iter();
            lines.extend(secrets.map(|field| format!("    {field}: another secret")));
        }
        (before, after) => {
            let title = title(if before.is_none() { '+' } else { '-' });
            let fields = before.iter().chain(after).flatten();
            // For a record set, print only the TTL, the values and the attributes: the title already identifies the set.
            if change.kind == "record set" {
                let field = |key| before.iter().chain(after).find_map(|it| it.get(key).map(plain));
                let data =
                    Vec::from_iter(["ttl", "values", "attributes"].into_iter().filter_map(field));
                let adopts = after.as_ref().is_some_and(|it| it.contains_key("adopt"));
                let adopts = if adopts { " (adopt)" } else { "" };
                return vec![format!("{title}: {}{adopts}", data.join(" "))];
            }
            lines.push(title);
            lines.extend(fields.map(|(key, value)| format!("    {key}: {}", plain(value))));
        }
    }
    lines
}

/// A line for each field that differs.
fn compare(lines: &mut Vec<String>, prefix: &str, before: &Fields, after: &Fields) {
    for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        match (before.get(key), after.get(key)) {
            (old, new) if old == new => {}
            (Some(Value::Object(old)), Some(Value::Object(new))) => {
                compare(lines, &format!("{prefix}{key}."), old, new);
            }
            (old, new) => {
                let [old, new] =
                    [old, new].map(|it| it.map_or_else(|| "(default)".to_owned(), plain));
                lines.push(format!("    {prefix}{key}: {old} -> {new}"));
            }
        }
    }
}

/// Formats a JSON value compactly. A string is quoted only if it could be mistaken for a number or another JSON value.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) if text.starts_with('"') || text.parse::<Value>().is_err() => {
            text.clone()
        }
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(plain)).join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, it)| format!("{key}: {}", plain(it)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        other => other.to_string(),
    }
}
