//! Tests of a service's own steering settings, of health per line, and of nested lines.

use portolan_types::Message;

use super::*;
use crate::owners::Owner;
use crate::unserved::why_unserved;

const HOUR_MS: u64 = 3_600_000;

/// A test fixture: a service at the sites of [`sites`], with their health, their latencies and the ISP lines that each
/// serves.
struct Story {
    service: Service,
    sites: Vec<Site>,
    /// The sites that are down: `sh` for all clients, `sh CT` for one line, `sh ipv6` in one family.
    down: Vec<&'static str>,
    unknown: Vec<&'static str>,
    latencies_ms: BTreeMap<&'static str, u32>,
    owners: Owners,
    now_ms: u64,
}

impl HealthView for Story {
    fn health(&self, _: &Service, site: &Site, family: Family) -> Health {
        let (code, in_family) = (site.code.as_str(), format!("{} {family}", site.code));
        match self.down.iter().any(|it| *it == code || *it == in_family) {
            true => Health::Down,
            false if self.unknown.contains(&code) => Health::Unknown,
            false => Health::Up,
        }
    }

    fn health_on(&self, line: &LineCode, service: &Service, site: &Site, family: Family) -> Health {
        match self.down.contains(&format!("{} {line}", site.code).as_str()) {
            true => Health::Down,
            false => self.health(service, site, family),
        }
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        !site.fixed(family).is_empty()
    }

    fn latency_ms(&self, line: &LineCode, _: &Service, site: &Site) -> Option<u32> {
        let measured = self.latencies_ms.get(site.code.as_str()).copied();
        measured.filter(|_| line.as_str() == "CT")
    }
}

impl Story {
    fn of(change: Value) -> Self {
        Self {
            service: service(change),
            sites: sites(),
            down: Vec::new(),
            unknown: Vec::new(),
            latencies_ms: BTreeMap::new(),
            owners: Owners::default(),
            now_ms: 0,
        }
    }

    /// Assigns the lines while the given sites are down, and returns the sites that serve one line.
    fn owner_of(&mut self, line: &str, down: &[&'static str]) -> String {
        self.down = down.to_vec();
        let decide = |before| assign(&self.service, &self.sites, self, before, self.now_ms);
        let after = decide(&self.owners);
        assert_eq!(decide(&after), after, "a second decision changes nothing");
        self.owners = after;
        owner(&self.owners, line).join("+")
    }

    fn ct(&mut self, down: &[&'static str]) -> String {
        self.owner_of("CT", down)
    }

    fn stored(&self, family: Family) -> &Owner {
        let line = LineCode::parse("CT").unwrap();
        self.owners.of(&line, family).unwrap()
    }

    fn why(&self) -> &str {
        &self.stored(Family::Ipv4).why
    }

    fn trouble(&self) -> Message {
        why_unserved(&self.service, &self.owners, &self.sites, self).unwrap_or_default()
    }
}

#[test]
fn a_primary_serves_all_lines_and_only_its_spares_take_over() {
    let mut story = Story::of(json!({"primary": "bj", "spares": ["sh"]}));
    assert_eq!(story.ct(&[]), "bj");
    assert_eq!(story.owner_of("default", &["bj"]), "sh");
    assert_eq!(story.ct(&["bj", "sh"]), "sh");
    assert!(story.trouble().contains("add one to its `spares`"));
    let mut story = Story::of(json!({"primary": "bj", "spares": ["sh", "hk"]}));
    assert_eq!(story.ct(&["bj"]), "sh", "whatever their `fallback` is");
}

#[test]
fn overrides_replace_only_the_site_fields_that_they_set() {
    let overrides = json!({
        "bj": {"lines": [{"line": "CT", "priority": 0}], "weight": 7},
        "hk": {"fallback": null},
    });
    let mut story = Story::of(json!({ "overrides": overrides }));
    assert_eq!(story.ct(&[]), "bj");
    assert_eq!(story.owner_of("CU", &[]), "", "no site lists it any more");
    assert_eq!(story.owner_of("default", &[]), "hk");
    assert_eq!(story.ct(&["bj"]), "sh");
    assert_eq!(story.ct(&["bj", "sh"]), "sh");
    let own = story.sites.iter().map(|site| (site.code.clone(), 2)).collect();
    let weight = |index: usize| story.service.weight(&story.sites[index].code, &own);
    assert_eq!([weight(0), weight(1)], [Some(7), Some(2)]);
}

#[test]
fn manual_fail_back_waits_for_the_operator_and_releases_only_recovered_sites() {
    let mut story = Story::of(json!({"fail_back": "manual"}));
    assert_eq!(story.ct(&[]), "sh");
    assert_eq!(story.ct(&["sh", "hk"]), "bj");
    assert!(story.owners.fail_back(None).is_empty());
    assert_eq!(story.ct(&["sh"]), "bj");
    assert_eq!(json!(story.stored(Family::Ipv4).waits_for), json!(["hk"]));
    assert_eq!(story.trouble(), "");
    let only = LineCode::parse("CT").unwrap();
    let released = story.owners.fail_back(Some(&only));
    assert_eq!(json!(released), json!({"CT": ["hk"]}));
    assert_eq!(story.ct(&[]), "hk");
    assert_eq!(story.owner_of("default", &[]), "bj");
    story.owners.fail_back(None);
    assert_eq!(story.ct(&[]), "sh");
    assert!(story.stored(Family::Ipv4).held.is_empty());
}

#[test]
fn manual_fail_back_delays_neither_a_failover_nor_an_edit() {
    let roles =
        |primary, spare| json!({"fail_back": "manual", "primary": primary, "spares": [spare]});
    let mut story = Story::of(roles("sh", "bj"));
    assert_eq!(story.ct(&["sh"]), "bj");
    assert_eq!(story.ct(&[]), "bj");
    assert_eq!(story.ct(&["bj"]), "sh");
    assert_eq!(story.ct(&[]), "sh");
    story.service = service(roles("bj", "sh"));
    assert_eq!(story.ct(&[]), "bj");
}

#[test]
fn a_site_rejoins_a_spread_line_in_the_window() {
    let mut story = Story::of(json!({
        "fail_back": "10:00-11:00 Asia/Shanghai", "spread": true, "overrides": {"bj": {"lines": ["CT"]}},
    }));
    assert_eq!(story.ct(&[]), "sh+bj");
    assert_eq!(story.ct(&["bj"]), "sh");
    story.now_ms = 2 * HOUR_MS - 1;
    assert_eq!(story.ct(&[]), "sh");
    story.now_ms += 1;
    assert_eq!(story.ct(&[]), "sh+bj");
}

#[test]
fn the_last_resort_serves_only_while_nothing_else_does_and_that_is_trouble() {
    let mut story = Story::of(json!({"last_resort": "hk", "fail_back": "manual"}));
    assert_eq!(story.owner_of("default", &[]), "bj", "its own lines do not count");
    assert_eq!(story.ct(&["sh"]), "bj");
    assert_eq!(story.trouble(), "");
    assert_eq!(story.ct(&["sh", "bj", "hk"]), "bj");
    assert_eq!(story.ct(&["sh", "bj"]), "hk");
    assert_eq!(story.why(), "bj is down, and only the last resort is left");
    assert!(story.trouble().contains("hk, which is its last resort"));
    assert_eq!(story.ct(&["sh"]), "bj", "without a fail-back");
}

#[test]
fn missing_verdicts_do_not_lead_to_the_last_resort() {
    let mut story = Story::of(json!({"last_resort": "hk"}));
    story.unknown = vec!["sh", "bj"];
    assert_eq!(story.ct(&[]), "");
    assert!(story.trouble().contains("cannot check bj, sh"));
}

#[test]
fn the_last_resort_gets_no_family_while_another_one_works() {
    let mut story =
        Story::of(json!({"primary": "sh", "last_resort": "hk", "types": ["A", "AAAA"]}));
    let mut with_ipv6 = |index: usize| {
        let addresses = serde_json::from_value(json!([format!("2001:db8::{index}")]));
        let site = &mut story.sites[index];
        site.addresses.insert(Family::Ipv6, addresses.unwrap());
        service_families(&story.service, &story.sites, &FixedHealth(BTreeMap::new())).len()
    };
    assert_eq!([with_ipv6(1), with_ipv6(2)], [1, 2]);
    for (down, expected) in [("", "sh"), ("sh ipv6", "sh"), ("sh", "hk"), ("sh ipv6", "sh")] {
        assert_eq!(story.ct(&[down]), expected);
        assert_eq!(json!(story.stored(Family::Ipv6).sites), json!([expected]));
    }
}

#[test]
fn only_the_line_that_cannot_reach_a_site_fails_over() {
    let mut story = Story::of(json!({"primary": "sh", "spares": ["bj"]}));
    assert_eq!(story.ct(&[]), "sh");
    assert_eq!(story.ct(&["sh CT"]), "bj");
    assert_eq!(story.why(), "sh cannot be reached from CT");
    assert_eq!(story.owner_of("CU", &["sh CT", "bj CT"]), "sh");
    let trouble = story.trouble();
    let expected =
        "clients of CT get the A record of bj, which the observers of their line cannot reach";
    assert!(trouble.starts_with(expected), "{trouble}");
}

#[test]
fn a_line_follows_latency_beyond_the_margin_and_after_the_hold() {
    let mut story = Story::of(json!({"fastest": {"margin_ms": 10, "hold_ms": 100}}));
    let steps = [
        (0, 30, 20, "sh", "within the margin"),
        (99, 31, 20, "sh", "held"),
        (100, 31, 20, "bj", "faster"),
        (199, 5, 20, "bj", "held"),
        (200, 21, 20, "bj", "within the margin"),
        (200, 20, 20, "sh", "the first is as fast"),
        (300, 50, 20, "bj", "faster"),
    ];
    for (now_ms, sh, bj, expected, because) in steps {
        (story.now_ms, story.latencies_ms) = (now_ms, [("sh", sh), ("bj", bj)].into());
        assert_eq!(story.ct(&[]), expected, "at {now_ms}: {because}");
    }
    assert_eq!(story.why(), "CT reaches bj in 20 ms, and sh in 50 ms");
    assert_eq!(story.owner_of("default", &[]), "hk", "it has no observers");
    (story.now_ms, story.latencies_ms) = (HOUR_MS, BTreeMap::new());
    assert_eq!(story.ct(&[]), "bj", "what is not known moves nothing");
    assert_eq!(story.ct(&["bj"]), "sh");
    assert_eq!(story.ct(&["sh"]), "hk", "a failover is not held");
}

#[test]
fn a_province_goes_to_the_sites_of_its_isp_and_then_to_those_of_default() {
    let overrides = json!({"bj": {"lines": ["CT-gd"]}, "hk": {"fallback": null}});
    let mut story = Story::of(json!({ "overrides": overrides }));
    assert_eq!(story.owner_of("CT-gd", &[]), "bj");
    assert_eq!(story.owner_of("CT-gd", &["bj"]), "sh");
    assert_eq!(story.owner_of("CT-gd", &["bj", "sh"]), "hk");
    assert_eq!(story.ct(&["bj", "sh"]), "sh", "for an ISP, `fallback` decides");
    let line = LineCode::parse("CT-gd").unwrap();
    let order = in_order(&story.service, &story.sites, &line, |_| true);
    let order: Vec<&str> = order.iter().map(|site| site.code.as_str()).collect();
    assert_eq!(order, ["bj", "sh", "hk"], "the same in survivor mode");
}

#[test]
fn a_host_name_adds_no_family_to_those_of_other_sites() {
    let mut story = Story::of(json!({"types": ["A", "AAAA"]}));
    let cdn = json!({"code": "cdn", "host": {"name": "edge.cdn.test"}});
    story.sites.push(serde_json::from_value(cdn).unwrap());
    let families = service_families(&story.service, &story.sites, &story);
    assert_eq!(families, [Family::Ipv4]);
}
