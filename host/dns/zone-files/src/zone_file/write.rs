//! Writes the desired records of a zone as a zone file. Pure.

use portolan_dns::{DomainName, RecordKey, RecordValue, ZoneName, at_name};
use portolan_rdata::{is_known, zonefile};

use super::marks::{HEADER, Marks, NOT_DESIRED};
use crate::{DesiredSet, ZoneSets};

/// The TTL of the zone's own SOA and NS records, in seconds.
const APEX_TTL: u32 = 3_600;

/// Writes a zone file. It begins with the SOA record that DNS servers require, if `servers` are given or the zone's own
/// NS records are among the desired ones. Anything that the format cannot express is written in comments.
pub fn write_zone_file(zone: &ZoneName, sets: &ZoneSets, servers: &[DomainName]) -> String {
    let origin = zone.as_str();
    let mut lines = vec![format!("$ORIGIN {origin}."), format!("; {HEADER}")];
    let is_own =
        |key: &RecordKey| key.rtype.is("NS") && key.name.is_apex(zone) && key.line.is_default();
    let own = sets.iter().filter(|(key, _)| is_own(key));
    let own = own.flat_map(|(_, set)| &set.values).find(|it| it.enabled);
    let own = own.map(|value| value.content.as_str());
    lines.push(match own.or(servers.first().map(DomainName::as_str)) {
        Some(primary) => format!(
            "@\t{APEX_TTL}\tIN\tSOA\t{primary}. hostmaster.{origin}. {} 3600 600 1209600 60",
            now()
        ),
        None => "; SOA and NS are the provider's own; to add them here, name the servers with --ns"
            .to_owned(),
    });
    if own.is_none() {
        lines.extend(servers.iter().map(|server| {
            let record = zonefile::line(origin, origin, APEX_TTL, "NS", server.as_str());
            format!("{record} ; {NOT_DESIRED}")
        }));
    }
    for (key, set) in sets {
        // The export marks values that get no traffic. A value without a positive weight gets none if another value in
        // the same DNS answer has one. So look at all record sets with this name, type and ISP line: clients see them
        // as one set.
        let mut alike = at_name(sets, &key.name)
            .filter(|(it, _)| (&it.rtype, &it.line) == (&key.rtype, &key.line));
        let is_weighted = !set.values.iter().all(has_share)
            && alike.any(|(_, it)| it.values.iter().any(has_share));
        lines.extend(of(origin, key, set, is_weighted));
    }
    lines.join("\n") + "\n"
}

fn has_share(value: &RecordValue) -> bool {
    value.enabled && value.weight.is_some_and(|it| it > 0)
}

/// The lines of the zone file for one record set.
fn of(zone: &str, key: &RecordKey, set: &DesiredSet, is_weighted: bool) -> Vec<String> {
    let (name, rtype) = (key.name.as_str(), key.rtype.as_str());
    let lines = set.values.iter().map(|value| {
        let marks = Marks {
            line: (!key.line.is_default()).then(|| key.line.to_string()),
            is_off: !value.enabled,
            is_idle: is_weighted && value.enabled && !has_share(value),
            has_own_type: !is_known(rtype),
            weight: value.weight,
            set_id: (!key.set_id.is_none()).then(|| key.set_id.to_string()),
            adopt: set.adopt,
        };
        marks.around(&zonefile::line(zone, name, set.ttl, rtype, &value.content))
    });
    lines.collect()
}

/// The SOA serial of an export: the current time in seconds, so that later files have higher serials.
fn now() -> u32 {
    (portolan_types::now_ms() / 1_000).max(1) as u32
}
