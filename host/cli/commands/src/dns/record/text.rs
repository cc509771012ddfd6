//! Formats record sets as text.

use portolan_api_types::dns::ValueSpec;
use portolan_api_types::record_sets::RecordSetView;
use portolan_types::Message;

use crate::table::{labelled_table, or_empty};

/// Formats record sets with one self-contained row for each value, followed by the problems reported for them.
pub(super) fn table(sets: &[RecordSetView], has_tags: bool, width: Option<u16>) -> String {
    let values = sets.iter().flat_map(|set| set.values.iter().map(move |value| (set, value)));
    let rows = values.map(|(set, ValueSpec(value))| {
        [
            ("NAME", name(set).to_owned()),
            ("TYPE", set.rtype.to_string()),
            ("LINE", set.line.to_string()),
            ("SET", set.set_id.to_string()),
            ("TTL", set.ttl.seconds().to_string()),
            ("VALUE", value.content.clone()),
            ("WEIGHT", or_empty(value.weight)),
            ("STATE", or_empty((!value.enabled).then_some("paused"))),
            ("ATTRIBUTES", set.attributes.over(Some(&set.provider_attributes)).to_string()),
            ("SERVICE", or_empty(set.service.as_ref())),
            ("ETAG", or_empty(has_tags.then_some(&set.etag))),
        ]
    });
    let mut lines = vec![labelled_table(rows, width)];
    for set in sets {
        let (name, rtype, line) = (name(set), &set.rtype, &set.line);
        lines.extend(set.trouble.iter().map(|why| format!("{name} {rtype} {line}: {why}")));
    }
    lines.join("\n")
}

/// Formats a record set after a change. If it serves no value, a note says what its clients get instead.
pub(super) fn changed(set: &RecordSetView, width: Option<u16>) -> String {
    let (name, rtype, line) = (name(set), &set.rtype, &set.line);
    let mut lines = vec![match set.values.is_empty() {
        true => format!("{name} {rtype} on the line {line} is deleted"),
        false => table(std::slice::from_ref(set), false, width),
    }];
    lines.extend(set.note.as_ref().map(Message::to_string));
    lines.join("\n")
}

fn name(set: &RecordSetView) -> &str {
    set.unicode_name.as_deref().unwrap_or(&set.name)
}
