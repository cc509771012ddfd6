//! Keeps a name with its wildcard service when a record below it appears. Pure.
//!
//! A wildcard answers only for names that do not exist, and `_acme-challenge.blog` makes `blog` exist (RFC 4592 §2.2.2).
//! Such a name gets a CNAME to one that the wildcard still answers for, and so follows its lines and failovers.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    Desired, DomainName, LineCode, Observation, Ownership, RecordKey, RecordType, RecordValue,
    SetId, Ttl, ZoneName, at_name,
};
use portolan_types::{Message, message};

/// The label of the CNAME's target.
const COVERED: &str = "portolan-wildcard";
fn why() -> Message {
    message!(
        "line-record-below-name-take-wildcard",
        "a record below this name would take it from the wildcard"
    )
}
/// Seconds. It only matters when the name gets records of its own.
const TTL: i64 = 60;

/// The wildcards that could answer for a name, the nearest first.
pub fn wildcards_above(name: &DomainName, zone: &ZoneName) -> impl Iterator<Item = DomainName> {
    let above =
        name.ancestors_in(zone).chain((!name.is_apex(zone)).then(|| DomainName::apex(zone)));
    above.filter_map(|it| DomainName::parse(&format!("*.{it}")).ok())
}

/// The CNAMEs for a zone with fixed `records` and `services` at these names.
pub fn wildcard_cnames(
    zone: &ZoneName,
    records: &BTreeSet<&DomainName>,
    services: &BTreeSet<&DomainName>,
) -> Vec<Desired> {
    let is_taken = |name: &DomainName| records.contains(name) || services.contains(name);
    let mut cnames = BTreeMap::new();
    for name in records.iter().chain(services).flat_map(|it| it.ancestors_in(zone)) {
        // No client asks for the addresses of `_tcp` or `_domainkey`.
        if is_taken(&name) || name.as_str().starts_with('_') || !name.is_plain() {
            continue;
        }
        // Below a name with records of its own, no wildcard further up answers.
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

/// Leaves out the CNAMEs of names that have unmanaged records, which the wildcard never answered for.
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
    fn only_names_that_a_wildcard_service_would_answer_for_get_one() {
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
