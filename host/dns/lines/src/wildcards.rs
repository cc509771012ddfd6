//! Keeps a wildcard service answering for a name after a record is created below that name. Pure.
//!
//! A wildcard answers only for names that do not exist, and a record at `_acme-challenge.blog` makes the name `blog`
//! exist (RFC 4592 §2.2.2). So Portolan adds a CNAME at `blog` that points to a name which the wildcard still matches.
//! `blog` then gets the same answers as the wildcard, on each ISP line and after each failover.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    Desired, DomainName, LineCode, Observation, Ownership, RecordKey, RecordType, RecordValue,
    SetId, Ttl, ZoneName, at_name,
};
use portolan_types::{Message, message};

/// The label that replaces `*` in the target of a generated CNAME. A record at `a.b.example.com` stops `*.example.com`
/// from matching `b.example.com`. Portolan repairs that with a CNAME from `b.example.com` to
/// `portolan-wildcard.example.com`, which the wildcard still matches.
const COVERED: &str = "portolan-wildcard";
fn why() -> Message {
    message!(
        "line-record-below-name-take-wildcard",
        "a record below this name would take it from the wildcard"
    )
}
/// The TTL, in seconds, of the CNAMEs that Portolan generates to point a name at a wildcard service. These CNAMEs do
/// not change on failover, so the TTL matters only when real records replace one.
const TTL: i64 = 60;

/// The wildcards that could answer for a name, the nearest first.
pub fn wildcards_above(name: &DomainName, zone: &ZoneName) -> impl Iterator<Item = DomainName> {
    let above =
        name.ancestors_in(zone).chain((!name.is_apex(zone)).then(|| DomainName::apex(zone)));
    above.filter_map(|it| DomainName::parse(&format!("*.{it}")).ok())
}

/// Generates CNAMEs that keep a wildcard service working for empty non-terminals. These are names with no records of
/// their own but with a record below them, so a DNS wildcard does not match them. Each CNAME points back to the
/// wildcard. `records` and `services` are the names of the zone's static records and services.
pub fn wildcard_cnames(
    zone: &ZoneName,
    records: &BTreeSet<&DomainName>,
    services: &BTreeSet<&DomainName>,
) -> Vec<Desired> {
    let is_taken = |name: &DomainName| records.contains(name) || services.contains(name);
    let mut cnames = BTreeMap::new();
    for name in records.iter().chain(services).flat_map(|it| it.ancestors_in(zone)) {
        // Skip names such as `_tcp` or `_domainkey`: no client asks for their addresses.
        if is_taken(&name) || name.as_str().starts_with('_') || !name.is_plain() {
            continue;
        }
        // Search for a wildcard only up to the first ancestor with its own records, because no wildcard further up
        // answers below that name.
        let reach = name.ancestors_in(zone).take_while(|it| !is_taken(it)).count() + 1;
        let nearest = wildcards_above(&name, zone).take(reach).find(is_taken);
        if let Some(wildcard) = nearest.filter(|it| services.contains(it)) {
            cnames.insert(name, wildcard.as_str().replacen('*', COVERED, 1));
        }
    }
    let cname = |(name, target): (DomainName, String)| {
        Some(Desired {
            key: RecordKey {
                name,
                rtype: RecordType::cname(),
                line: LineCode::default_line(),
                set_id: SetId::none(),
            },
            ttl: Ttl::new(TTL).ok()?,
            values: vec![RecordValue::plain(DomainName::parse(&target).ok()?.into())],
            adopt: false,
            attributes: Default::default(),
            carried: Default::default(),
            why: Some(why()),
        })
    };
    cnames.into_iter().filter_map(cname).collect()
}

/// Drops generated wildcard CNAMEs at names that have unmanaged records at the provider. Portolan generates such CNAMEs
/// to point names without records at a wildcard service. A wildcard must not apply to a name that has records.
pub fn spare_unmanaged_names(
    desired: &mut Vec<Desired>,
    observed: &Observation,
    owned: &Ownership,
) {
    desired.retain(|it| {
        it.why != Some(why())
            || at_name(&observed.sets, &it.key.name).all(|(key, _)| owned.contains_key(key))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cnames(records: &str, services: &str) -> Vec<String> {
        let zone = ZoneName::parse("z").unwrap();
        let [records, services] = [records, services].map(|all| {
            Vec::from_iter(all.split_whitespace().map(|it| DomainName::in_zone(it, &zone).unwrap()))
        });
        let all = wildcard_cnames(&zone, &records.iter().collect(), &services.iter().collect());
        all.iter().map(|it| format!("{} {}", it.key.name, it.values[0].content)).collect()
    }

    #[test]
    fn only_names_that_a_wildcard_service_would_cover_get_a_cname() {
        assert_eq!(
            cnames("_acme.a.b @", "*"),
            ["a.b.z portolan-wildcard.z", "b.z portolan-wildcard.z"]
        );
        assert_eq!(
            cnames("x.a.b", "* *.b"),
            ["a.b.z portolan-wildcard.b.z", "b.z portolan-wildcard.z"]
        );
        for (records, services) in [
            ("_acme.a a", "*"),
            ("_sip._tcp", "*"),
            ("x.a.b b", "*"),
            ("x.a *", "www"),
            ("x.a", "*.b"),
        ] {
            assert_eq!(cnames(records, services), [""; 0], "{records}");
        }
    }
}
