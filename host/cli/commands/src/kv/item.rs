//! Formats a key and its value as one line of text or JSON.

use portolan_api_types::kv::Item;
use serde_json::json;

/// Formats a KV item as one line of output: its key and value separated by a tab, or JSON if `as_json` is set.
pub(super) fn line(item: &Item, as_json: bool) -> String {
    let key = printable(&item.key);
    match (&item.value, &item.value_base64) {
        _ if as_json => json!(item).to_string(),
        (Some(text), _) => format!("{key}\t{}", printable(text)),
        (_, Some(base64)) => format!("{key}\tbase64:{base64}"),
        _ => key,
    }
}

/// Formats a watch event as one line: revision, `put` or `delete`, key and value.
pub(super) fn change_line(item: &Item, as_json: bool) -> String {
    let value = item.value.as_ref().or(item.value_base64.as_ref());
    let kind = value.map_or("delete", |_| "put");
    if !as_json {
        return format!("{} {kind} {}", item.revision, line(item, false));
    }
    let mut event = json!(item);
    event["event"] = kind.into();
    event.to_string()
}

/// Quotes and escapes text with control characters, such as newlines and tabs, which would break the layout.
fn printable(text: &str) -> String {
    match text.contains(char::is_control) {
        true => format!("{text:?}"),
        false => text.to_owned(),
    }
}
