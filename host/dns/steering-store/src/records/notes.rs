//! Explains what clients get instead of a record set whose values are all paused.

use portolan_dns::{LineCode, RecordKey, unicode_name};
use portolan_types::{Message, message};

use crate::records::view::RecordSetView;

/// Describes which DNS answer clients get while the record set `key` is paused or deleted. `beside` holds the record
/// sets with the same name. `views` lists the ISP lines that never fall back to another line's records.
pub fn instead_of(key: &RecordKey, beside: &[RecordSetView], views: &[LineCode]) -> Message {
    let RecordKey { name, rtype, line, .. } = key;
    let name = unicode_name(name.as_str()).unwrap_or_else(|| name.to_string());
    let stands_in = |set: &&RecordSetView| {
        // A and AAAA records with the same name count as a substitute for a paused CNAME, because clients query for
        // addresses.
        let is_address = set.rtype.is("A") || set.rtype.is("AAAA");
        let answers =
            set.rtype == *rtype || set.rtype.is("CNAME") || (rtype.is("CNAME") && is_address);
        answers && !set.paused && !set.is(key)
    };
    let depth = if views.contains(line) { 1 } else { usize::MAX };
    let nearest = line.lineage().take(depth).find_map(|line| {
        let mut served = beside.iter().filter(stands_in);
        served.find(|set| set.line == line)
    });
    match nearest {
        Some(set) if set.line == *line => {
            message!(
                "dns-clients-get-other-record-sets",
                "clients get the other {rtype} record sets of {name} on the line {line}"
            )
        }
        Some(RecordSetView { rtype: other, line: around, .. }) => message!(
            "dns-clients-line-get-record-set",
            "clients on the line {line} get the {other} record set of {name} on the line {around}"
        ),
        None if beside.iter().any(|set| stands_in(&set)) => message!(
            "dns-clients-line-get-no-record",
            "clients on the line {line} get no {rtype} record of {name}, unless an unmanaged record answers"
        ),
        None => message!(
            "dns-clients-get-no-record-unless",
            "clients get no {rtype} record of {name}, unless a wildcard or an unmanaged record answers"
        ),
    }
}
