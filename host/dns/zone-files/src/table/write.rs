//! Writes the desired records of a zone as a table, which spreadsheets can open safely and an import reads again.

use std::iter::once;

use portolan_dns::{DomainName, ZoneName};
use portolan_rdata::{is_known, with_dots};

use super::cells::guarded;
use crate::ZoneSets;
use crate::tables::write_csv;

const HEADER: [&str; 9] =
    ["name", "type", "line", "value", "ttl", "weight", "status", "set_id", "adopt"];

/// Writes a zone as CSV with one row for each value. A cell that a spreadsheet could take for a formula gets a leading
/// apostrophe.
pub fn write_table(zone: &ZoneName, sets: &ZoneSets) -> String {
    let rows = sets.iter().flat_map(|(key, set)| {
        set.values.iter().map(move |value| {
            let rtype = key.rtype.as_str();
            let content = with_dots(rtype, &value.content);
            // An address, or an MX value such as `10 mail.example.com.`, needs no apostrophe: a spreadsheet keeps it as
            // text.
            let is_text = is_known(rtype) && content.starts_with(|it: char| it.is_ascii_digit());
            [
                guarded(&relative(&key.name, zone)),
                guarded(rtype),
                guarded(key.line.as_str()),
                if is_text { content } else { guarded(&content) },
                set.ttl.to_string(),
                value.weight.map(|it| it.to_string()).unwrap_or_default(),
                if value.enabled { "enabled" } else { "paused" }.to_owned(),
                guarded(key.set_id.as_str()),
                if set.adopt { "yes" } else { "" }.to_owned(),
            ]
        })
    });
    write_csv(once(HEADER.map(String::from)).chain(rows))
}

/// A name relative to its zone. It stays absolute if the relative form would be misread, as for
/// `a.example.com.example.com`.
fn relative(name: &DomainName, zone: &ZoneName) -> String {
    let short = name.as_str().strip_suffix(&format!(".{zone}")).unwrap_or("@");
    match DomainName::in_zone(short, zone).as_ref() == Ok(name) {
        true => short.to_owned(),
        false => format!("{name}."),
    }
}
