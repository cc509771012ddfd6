use portolan_dns::fixtures::{desired, key, set};
use portolan_dns::{Observation, Owned, Ownership, RecordSet};
use serde_json::{Value, from_value, json};

use super::*;
use crate::{SiteAddresses, compose, fit};

const SH: &str = "www.example.com A 60s 192.0.2.1";
const CNAME_ON_CT: &str = "www.example.com CNAME line CT 60s edge.cdn.test";

/// A test fixture: a service whose ISP line CT is served by the site `cdn` (a host name), and whose line `default` is
/// served by the site `sh`.
struct Given {
    service: Value,
    owners: Value,
    records: Vec<Desired>,
    owned: Vec<RecordSet>,
    unmanaged: Vec<RecordSet>,
    views: Vec<LineCode>,
    resolves: bool,
    caps: Caps,
}

fn owner(sites: &[&str]) -> Value {
    json!({"sites": sites, "since_ms": 1, "why": "first served"})
}

impl Given {
    fn new() -> Self {
        let mut caps = Caps::default();
        caps.record_types.insert(RecordType::cname());
        caps.features.lines = true;
        caps.features.cname_per_line = true;
        caps.features.atomic_cname = true;
        Self {
            service: json!({"name": "s", "zone": "example.com", "record": "www"}),
            owners: json!({
                "default": {"ipv4": owner(&["sh"])},
                "CT": {"ipv4": owner(&["cdn"]), "ipv6": owner(&["cdn"])},
            }),
            records: vec![],
            owned: vec![],
            unmanaged: vec![],
            views: vec![],
            resolves: true,
            caps,
        }
    }

    /// Computes the test service's DNS records, including CNAMEs for sites that are given by host name. Returns the
    /// full result, the desired record sets as text, and the warnings.
    fn decide(self) -> (Composed, Vec<String>, String) {
        let code = |code| SiteCode::parse(code).unwrap();
        let at = |(site, address): (&'static str, &str)| {
            let address = address.parse().unwrap();
            ((code(site), Family::of(address)), vec![address])
        };
        let sh = [("sh", "192.0.2.1"), ("sh", "2001:db8::1")];
        let cdn = [("cdn", "192.0.2.9"), ("cdn", "2001:db8::9")];
        let addresses: SiteAddresses = sh.into_iter().chain(cdn).map(at).collect();
        let services = [Served {
            service: from_value(self.service).unwrap(),
            owners: from_value(json!({"lines": self.owners})).unwrap(),
            nodes: None,
        }];
        let written = |set: &RecordSet| Owned { last: Some(set.data.clone()), ..Owned::default() };
        let owned = self.owned.iter().map(|it| (it.key.clone(), written(it)));
        let owned: Ownership = owned.collect();
        let sets = self.owned.into_iter().chain(self.unmanaged);
        let observed = Observation {
            sets: sets.map(|it| (it.key.clone(), it)).collect(),
            ..Observation::default()
        };
        let zone = ZoneContext {
            observed: &observed,
            owned: &owned,
            views: &self.views,
            default_sites: &[],
        };
        let target = CnameTarget {
            name: DomainName::parse("edge.cdn.test").unwrap(),
            resolves: self.resolves,
        };
        let targets = [(code("cdn"), target)].into();
        let mut composed = compose(self.records, &services, &addresses, &[].into(), &self.caps);
        fit(&mut composed, &services, &zone);
        let warnings = use_cnames(&mut composed, &services, &zone, &targets, &self.caps);
        let sets = composed.desired.iter();
        let sets = sets.map(|it| format!("{} {}", it.key, it.to_set().data));
        let sets = sets.collect();
        let warnings = warnings.into_iter().map(|it| it.reason.to_string()).collect();
        (composed, sets, warnings)
    }
}

#[test]
fn one_cname_stands_for_both_families_beside_the_addresses_of_other_lines() {
    let mut given = Given::new();
    given.owned = vec![set("www A CT", &["192.0.2.1"])];
    let (_, sets, warnings) = given.decide();
    assert_eq!(sets, [SH, CNAME_ON_CT]);
    assert_eq!(warnings, "");
}

#[test]
fn a_provider_that_needs_two_steps_gets_a_warning_before_any_line_moves() {
    let mut given = Given::new();
    given.caps.features.atomic_cname = false;
    given.owners = json!({"default": {"ipv4": owner(&["sh"])}});
    assert!(given.decide().2.contains("no record for a moment"));
}

#[test]
fn the_line_has_addresses_where_a_cname_would_do_harm() {
    type Edit = fn(&mut Given);
    let cases: [(Edit, &str); 11] = [
        (|it| it.service["record"] = json!("@"), "zone's own name"),
        (|it| it.caps.features.cname_per_line = false, "other lines"),
        (|it| it.resolves = false, "last known"),
        (|it| it.records = vec![desired("www MX", &["1 a.test"])], "hide www.example.com MX"),
        (|it| it.unmanaged = vec![set("www TXT", &["\"a\""])], "hide www.example.com TXT"),
        (|it| it.unmanaged = vec![set("www A CT", &["192.0.2.7"])], "not the service's"),
        (|it| it.owners["CT"]["ipv6"] = owner(&["sh"]), "another site"),
        (|it| it.owners["CT"]["ipv4"] = owner(&["cdn", "sh"]), "another site"),
        (
            |it| {
                it.service = json!({"name": "s", "zone": "cdn.test", "record": "*"});
            },
            "point to itself",
        ),
        (
            |it| {
                it.owned = vec![set("www A CT", &["192.0.2.1"])];
                it.owned[0].details.get_or_insert_default().facts.is_proxied = true;
            },
            "proxy",
        ),
        (
            |it| {
                it.service["types"] = json!(["A"]);
                it.owners["CT"] = json!({"ipv4": owner(&["cdn"])});
                it.records = vec![desired("www AAAA CT", &["2001:db8::7"])];
            },
            "AAAA line CT is not the service's",
        ),
    ];
    for (change, cause) in cases {
        let mut given = Given::new();
        change(&mut given);
        let (_, sets, warnings) = given.decide();
        assert!(warnings.contains(cause), "{cause}: {warnings}");
        let sets = sets.join("; ");
        assert!(!sets.contains("CNAME"), "{cause}: {sets}");
        assert!(sets.contains("192.0.2.9"), "{cause}: {sets}");
    }
}

#[test]
fn any_provider_has_a_cname_at_a_name_with_one_line() {
    let mut given = Given::new();
    given.caps.features.cname_per_line = false;
    given.owners = json!({"default": {"ipv4": owner(&["cdn"])}});
    assert_eq!(given.decide().1, ["www.example.com CNAME 60s edge.cdn.test"]);
}

#[test]
fn view_follows_the_default_lines_cname_unless_it_has_a_fixed_record() {
    let mut given = Given::new();
    given.owners = json!({"default": {"ipv4": owner(&["cdn"])}});
    given.views = from_value(json!(["CMCC", "CT", "CU"])).unwrap();
    given.records =
        vec![desired("www CNAME CU", &["other.test"]), desired("www A CMCC", &["192.0.2.7"])];
    let expected = [
        "www.example.com A line CMCC 300s 192.0.2.7",
        CNAME_ON_CT,
        "www.example.com CNAME line CU 300s other.test",
        "www.example.com CNAME 60s edge.cdn.test",
    ];
    assert_eq!(given.decide().1, expected);
}

#[test]
fn a_cname_stays_when_its_site_is_gone() {
    let mut given = Given::new();
    given.owners["CT"] = json!({"ipv4": owner(&["gone"])});
    given.owned = vec![set("www CNAME CT", &["edge.cdn.test"])];
    assert!(given.decide().0.kept.contains_key(&key("www CNAME CT")));
}

#[test]
fn fixed_cname_wins_over_a_line_that_the_service_gains() {
    let mut given = Given::new();
    given.records = vec![desired("www CNAME CT", &["other.test"])];
    let (composed, sets, _) = given.decide();
    assert_eq!(sets, [SH, "www.example.com CNAME line CT 300s other.test"]);
    assert_eq!(composed.refused[0].key, key("www A CT"));
}
