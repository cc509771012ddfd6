//! What is typed into the search of a zone's record sets.

use portolan_dns::{RecordType, ZoneName, canonical};
use portolan_steering_store::records::finds;
use serde_json::json;

pub(crate) const TEXTS: [&str; 3] = ["v=spf1 -ALL", "上海 机房。", "www.xn--fsqu00a.cn."];

/// The longest string of a TXT record. A longer text is split.
const ONE_STRING: usize = 255;

/// A text finds the TXT record that was made of it, unless the record spells it with escapes that nobody types.
pub(crate) fn search(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let zone = ZoneName::parse("例子.cn").unwrap();
    let content = canonical(&RecordType::parse("TXT").unwrap(), &text).unwrap_or_default();
    let set = json!({"values": [{"content": content}]}).to_string();
    // Any text can be stored, too, as far as the search is concerned.
    finds(&zone, &text, &format!("{text}.{zone}"), input);
    let is_found = finds(&zone, &text, "xn--0zwm56d.xn--fsqu00a.cn", set.as_bytes());
    let is_escaped = |it: char| it.is_ascii_control() || matches!(it, '"' | '\\');
    if !content.is_empty() && text.len() <= ONE_STRING && !text.contains(is_escaped) {
        assert!(is_found, "{set}");
    }
    is_found
}
