//! Reads single names of a large zone, so that a change does not require reading the whole zone.
//!
//! Before version 5.0, the server's filter by name leaves out disabled records (PowerDNS/pdns#11473), and writing such
//! a set back would delete them. The search API does return them. So a name is read with both, and the whole zone is
//! read if the search fails or may be incomplete. A search scans the server's database, so a small zone is always read
//! whole.

use portolan_plugin::{Host, dns::Error, names::without_dot};

use crate::api::{Api, Found, Rr, RrSet};

/// A zone with at least this many record sets counts as large, and is read name by name.
const LARGE: usize = 1_000;
/// How many seconds a zone is remembered as large after it was read whole.
const LARGE_FOR: u32 = 86_400;
/// Up to this many domain names are read with separate requests, instead of reading the whole zone.
const FEW: usize = 8;
/// The result limit of a search, which also finds records that point to the name. A search that reaches the limit may
/// be incomplete.
const MOST_FOUND: usize = 2_000;

fn cache_key(zone: &str) -> String {
    format!("large/{zone}")
}

/// All record sets of a zone.
pub(crate) fn read_zone(api: &Api, host: &dyn Host, zone: &str) -> Result<Vec<RrSet>, Error> {
    let rrsets = api.read(host, zone, None)?;
    if rrsets.len() >= LARGE {
        host.cache(&cache_key(zone), "yes", LARGE_FOR);
    }
    Ok(rrsets)
}

/// Reads the record sets at these names. The result may also contain sets at other names, because the whole zone may be
/// read instead.
pub(crate) fn read_names(
    api: &Api,
    host: &dyn Host,
    zone: &str,
    names: &[&str],
) -> Result<Vec<RrSet>, Error> {
    if names.len() > FEW || host.cached(&cache_key(zone)).is_none() {
        return read_zone(api, host, zone);
    }
    let mut all = Vec::new();
    for name in names {
        let Some(found) = search(api, host, zone, name) else {
            return read_zone(api, host, zone);
        };
        let mut rrsets = api.read(host, zone, Some(name))?;
        // The filtered response still contains the comments of all names, so drop the other names.
        rrsets.retain(|rrset| without_dot(&rrset.name) == *name);
        add_disabled(&mut rrsets, found);
        all.extend(rrsets);
    }
    Ok(all)
}

/// Searches for all records at a name. `None` if the search may be incomplete, or if it fails, for example behind a
/// proxy that blocks it.
fn search(api: &Api, host: &dyn Host, zone: &str, name: &str) -> Option<Vec<Found>> {
    // In a search pattern, `*` matches any text and `?` one character, so use `?` for a literal asterisk.
    let mut found = api.search(host, &name.replace('*', "?"), MOST_FOUND).ok()?;
    // If nothing was found, search for the zone's own name too. Every zone has an SOA record, so a second empty result
    // means that the backend cannot search.
    let can_search = !found.is_empty() || !api.search(host, zone, 1).ok()?.is_empty();
    if !can_search || found.len() >= MOST_FOUND {
        return None;
    }
    found.retain(|it| without_dot(&it.name) == name && without_dot(&it.zone) == zone);
    Some(found)
}

fn add_disabled(rrsets: &mut Vec<RrSet>, found: Vec<Found>) {
    for record in found.into_iter().filter(|it| it.disabled) {
        let disabled = Rr { content: record.content, disabled: true };
        match rrsets.iter_mut().find(|rrset| rrset.rtype == record.rtype) {
            Some(rrset) if rrset.records.iter().any(|it| it.content == disabled.content) => {}
            Some(rrset) => {
                // A PowerDNS record set with only comments has no TTL yet, so it takes the TTL of the added record. Any
                // other set takes the shorter of the two TTLs. A read of the whole zone gives the same result.
                rrset.ttl = match rrset.records.is_empty() {
                    true => record.ttl,
                    false => rrset.ttl.min(record.ttl),
                };
                rrset.records.push(disabled);
            }
            None => rrsets.push(RrSet {
                name: record.name,
                rtype: record.rtype,
                ttl: record.ttl,
                records: vec![disabled],
                comments: Vec::new(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn disabled_records_join_their_sets_once() {
        let record =
            |content: &str, disabled: bool| json!({"content": content, "disabled": disabled});
        let set = |rtype: &str, ttl: u32, records| json!({"name": "www.a.example.", "type": rtype, "ttl": ttl, "records": records});
        let found = |rtype: &str, content: &str, disabled: bool| json!({"name": "www.a.example.", "zone": "a.example.", "type": rtype, "ttl": 60, "content": content, "disabled": disabled});
        // The answers of PowerDNS 4.7.3 have this form.
        let filtered =
            json!([set("A", 60, json!([record("192.0.2.1", false)])), set("TXT", 0, json!([]))]);
        let found = json!([
            found("A", "192.0.2.1", false),
            found("A", "192.0.2.2", true),
            found("TXT", "\"a\"", true),
            found("MX", "5 mx.a.example.", true),
        ]);
        let expected = json!([
            set("A", 60, json!([record("192.0.2.1", false), record("192.0.2.2", true)])),
            set("TXT", 60, json!([record("\"a\"", true)])),
            set("MX", 60, json!([record("5 mx.a.example.", true)])),
        ]);
        let mut rrsets: Vec<RrSet> = from_value(filtered).unwrap();
        // The second pass starts with the disabled records already present, as a newer server returns them.
        for _ in 0..2 {
            add_disabled(&mut rrsets, from_value(found.clone()).unwrap());
            assert_eq!(rrsets, from_value::<Vec<RrSet>>(expected.clone()).unwrap());
        }
    }
}
