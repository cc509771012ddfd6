//! Reads single names of a large zone, so that a change does not cost a read of the whole.
//!
//! Before version 5.0, the server's filter by name leaves out disabled records (PowerDNS/pdns#11473), and writing such a
//! set back would delete them. Its search has them. So a name is read with both, and the zone as a whole where the search
//! cannot vouch for it. A search scans the server's database, so a small zone is always read as a whole.

use portolan_plugin::{Host, dns::Error, names::without_dot};

use crate::api::{Api, Found, Rr, RrSet};

/// A zone with this many record sets is large.
const LARGE: usize = 1_000;
/// For how long a zone counts as large after it was read as a whole. Seconds.
const LARGE_FOR: u32 = 86_400;
/// Up to this many names are read one by one.
const FEW: usize = 8;
/// A search also finds the records that point to a name. With this many, it may have missed some.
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

/// The record sets at these names, and perhaps others.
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
        // The answer has the comments of all names.
        rrsets.retain(|rrset| without_dot(&rrset.name) == *name);
        add_disabled(&mut rrsets, found);
        all.extend(rrsets);
    }
    Ok(all)
}

/// All records at a name. None if the search fails, such as behind a proxy that does not pass it, or may be incomplete.
fn search(api: &Api, host: &dyn Host, zone: &str, name: &str) -> Option<Vec<Found>> {
    // `*` stands for any text there, and `?` for one character.
    let mut found = api.search(host, &name.replace('*', "?"), MOST_FOUND).ok()?;
    // A backend that cannot search finds nothing, not even the zone's SOA.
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
                // A set that has only comments has no TTL. Otherwise the shortest one counts, as in a whole zone.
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
        // The second time, the sets are as a newer server gives them.
        for _ in 0..2 {
            add_disabled(&mut rrsets, from_value(found.clone()).unwrap());
            assert_eq!(rrsets, from_value::<Vec<RrSet>>(expected.clone()).unwrap());
        }
    }
}
