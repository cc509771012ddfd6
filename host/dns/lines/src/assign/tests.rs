//! Tests of line assignment by the sites' own lines, priorities and fallbacks.

mod directed;
mod own_choice;
mod steered;

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::health::Health;
use crate::owners::moves;

/// The health states that a test assigns to some sites. Sites that are not listed count as up.
struct FixedHealth(BTreeMap<&'static str, Health>);

impl HealthView for FixedHealth {
    fn health(&self, _: &Service, site: &Site, _: Family) -> Health {
        let given = self.0.get(site.code.as_str());
        given.copied().unwrap_or(Health::Up)
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        !site.fixed(family).is_empty()
    }
}

fn sites() -> Vec<Site> {
    let site = |code: &str, host: u8, lines: Value, fallback: Value| {
        let address = format!("203.0.113.{host}");
        serde_json::from_value(json!({
            "code": code, "lines": lines, "fallback": fallback,
            "addresses": {"ipv4": [address]},
        }))
        .unwrap()
    };
    vec![
        site("bj", 1, json!(["CU", "CMCC"]), json!(20)),
        site("hk", 2, json!(["default", "OverSea"]), json!(10)),
        site("sh", 3, json!([{"line": "CT", "priority": 1}]), json!(30)),
    ]
}

fn service(change: Value) -> Service {
    let mut body = json!({"name": "s", "zone": "example.com", "record": "@", "types": ["A"]});
    for (field, value) in change.as_object().unwrap() {
        body[field] = value.clone();
    }
    serde_json::from_value(body).unwrap()
}

fn owner(owners: &Owners, line: &str) -> Vec<String> {
    let line = LineCode::parse(line).unwrap();
    let owner = owners.of(&line, Family::Ipv4);
    let sites = owner.map(|owner| owner.sites.clone()).unwrap_or_default();
    sites.iter().map(ToString::to_string).collect()
}

fn decide(
    service: &Service,
    sites: &[Site],
    given: &[(&'static str, Health)],
    before: &Owners,
) -> Owners {
    assign(service, sites, &FixedHealth(given.iter().copied().collect()), before, 7)
}

#[test]
fn each_line_is_served_by_its_own_site() {
    let owners = decide(&service(json!({})), &sites(), &[], &Owners::default());
    let lines: Vec<&str> = owners.lines.keys().map(LineCode::as_str).collect();
    assert_eq!(lines, ["CMCC", "CT", "CU", "OverSea", "default"]);
    assert_eq!(owner(&owners, "CT"), ["sh"]);
    assert_eq!(owner(&owners, "CU"), ["bj"]);
    assert_eq!(owner(&owners, "default"), ["hk"]);
}

#[test]
fn a_dead_sites_lines_go_to_one_site_and_come_back_once_it_is_stable() {
    let (service, sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    let dead = decide(&service, &sites, &[("sh", Health::Down)], &first);
    assert_eq!(owner(&dead, "CT"), ["hk"], "the lowest fallback");
    let moved = moves(&first, &dead);
    assert_eq!(moved.len(), 1);
    assert_eq!(moved[0].why, "sh is down");
    let returning = [("sh", Health::Returning { at_ms: 99 })];
    assert_eq!(decide(&service, &sites, &returning, &dead), dead);
    let back = decide(&service, &sites, &[], &dead);
    assert_eq!(owner(&back, "CT"), ["sh"]);
    assert_eq!(moves(&dead, &back)[0].why, "sh is back");
}

#[test]
fn of_sites_that_are_all_drained_the_last_one_keeps_the_line() {
    let (service, mut sites) = (service(json!({})), sites());
    let mut owners = decide(&service, &sites, &[], &Owners::default());
    for (drained, next) in [("sh", "hk"), ("hk", "bj"), ("bj", "bj")] {
        let site = sites.iter_mut().find(|site| site.code.as_str() == drained);
        site.unwrap().intent = Intent::Draining;
        owners = decide(&service, &sites, &[], &owners);
        assert_eq!(owner(&owners, "CT"), [next], "{drained} is drained");
    }
}

#[test]
fn a_line_waits_for_the_first_address_of_its_own_site() {
    let (service, mut sites) = (service(json!({})), sites());
    let addresses = std::mem::take(&mut sites[2].addresses);
    let first = decide(&service, &sites, &[], &Owners::default());
    assert!(owner(&first, "CT").is_empty(), "{first:?}");
    assert_eq!(owner(&first, "CU"), ["bj"]);
    sites[2].addresses = addresses;
    let then = decide(&service, &sites, &[], &first);
    assert_eq!(owner(&then, "CT"), ["sh"]);
}

#[test]
fn line_stays_with_its_owner_when_no_site_can_serve_it() {
    let (service, sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    let down = ["bj", "hk", "sh"].map(|code| (code, Health::Down));
    assert_eq!(decide(&service, &sites, &down, &first), first);
    let never = decide(&service, &sites, &down, &Owners::default());
    assert_eq!(never, Owners::default(), "nothing was there, nothing comes");
}

#[test]
fn unknown_health_moves_no_line() {
    let (service, sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    let unknown = ["bj", "hk", "sh"].map(|code| (code, Health::Unknown));
    assert_eq!(decide(&service, &sites, &unknown, &first), first);
    let new = decide(&service, &sites, &unknown, &Owners::default());
    assert_eq!(owner(&new, "CT"), Vec::<String>::new());
    let other = [("sh", Health::Down), ("hk", Health::Unknown)];
    assert_eq!(owner(&decide(&service, &sites, &other, &first), "CT"), ["bj"]);
}

#[test]
fn owner_that_has_just_recovered_keeps_its_lines() {
    let (service, sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    let just = [("sh", Health::Returning { at_ms: 99 })];
    assert_eq!(decide(&service, &sites, &just, &first), first);
}

#[test]
fn drained_site_gives_up_only_lines_that_others_can_serve() {
    let (service, mut sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    sites[2].intent = Intent::Draining;
    let drained = decide(&service, &sites, &[], &first);
    assert_eq!(owner(&drained, "CT"), ["hk"]);
    assert_eq!(moves(&first, &drained)[0].why, "sh is draining");
    let alone = [("hk", Health::Down), ("bj", Health::Down)];
    assert_eq!(owner(&decide(&service, &sites, &alone, &first), "CT"), ["sh"]);
}

#[test]
fn forced_state_overrides_health() {
    let (service, mut sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    sites[2].intent = Intent::ForcedUp;
    assert_eq!(decide(&service, &sites, &[("sh", Health::Down)], &first), first);
    sites[2].intent = Intent::ForcedDown;
    assert_eq!(owner(&decide(&service, &sites, &[], &first), "CT"), ["hk"]);
}

#[test]
fn a_line_is_spread_over_the_sites_that_serve_it() {
    let mut sites = sites();
    sites[0].lines.push(serde_json::from_value(json!("CT")).unwrap());
    let service = service(json!({"spread": true}));
    let first = decide(&service, &sites, &[], &Owners::default());
    assert_eq!(owner(&first, "CT"), ["sh", "bj"], "by priority");
    let one = decide(&service, &sites, &[("sh", Health::Down)], &first);
    assert_eq!(owner(&one, "CT"), ["bj"]);
    let both = [("sh", Health::Down), ("bj", Health::Down)];
    let taken = decide(&service, &sites, &both, &one);
    assert_eq!(owner(&taken, "CT"), ["hk"], "one site takes over, not all");
}

#[test]
fn site_without_addresses_or_fallback_takes_over_no_line() {
    let (service, mut sites) = (service(json!({})), sites());
    let first = decide(&service, &sites, &[], &Owners::default());
    sites[1].addresses.clear();
    sites[0].fallback = None;
    let dead = decide(&service, &sites, &[("sh", Health::Down)], &first);
    assert_eq!(owner(&dead, "CT"), ["sh"], "nobody else can");
    assert_eq!(owner(&dead, "default"), ["hk"], "sh is down, and bj does not");
}

#[test]
fn a_new_line_waits_only_for_the_verdicts_that_matter() {
    let (service, sites) = (service(json!({})), sites());
    let new = |health| decide(&service, &sites, &[("sh", health)], &Owners::default());
    assert!(owner(&new(Health::Pending), "CT").is_empty());
    assert_eq!(owner(&new(Health::Pending), "CU"), ["bj"]);
    assert_eq!(owner(&new(Health::Unknown), "CT"), ["hk"], "it is overdue");
    let given = [("sh", Health::Down), ("hk", Health::Pending)];
    let failover = decide(&service, &sites, &given, &new(Health::Up));
    assert_eq!(owner(&failover, "CT"), ["bj"], "a failover does not wait");
}

#[test]
fn a_family_that_no_site_has_any_more_loses_its_records() {
    let (service, mut sites) = (service(json!({"types": ["A", "AAAA"]})), sites());
    let v6 = serde_json::from_value(json!(["2001:db8::1"])).unwrap();
    sites[0].addresses.insert(Family::Ipv6, v6);
    let default = LineCode::default_line();
    let first = decide(&service, &sites, &[], &Owners::default());
    assert!(first.of(&default, Family::Ipv6).is_some());
    let then = decide(&service, &sites[1..], &[], &first);
    assert_eq!(then.of(&default, Family::Ipv6), None);
    assert_eq!(decide(&service, &[], &[], &then), then, "the last ones stay");
}

fn any_health() -> impl Strategy<Value = Health> {
    prop_oneof![
        Just(Health::Up),
        Just(Health::Down),
        Just(Health::Unknown),
        Just(Health::Returning { at_ms: 9 }),
    ]
}

proptest! {
    /// For any sequence of health changes, a line that was served stays served by exactly one site, and a second
    /// decision on the same state changes nothing.
    #[test]
    fn served_line_always_has_exactly_one_owner(
        worlds in proptest::collection::vec([any_health(), any_health(), any_health()], 1..20),
    ) {
        let (service, sites) = (service(json!({})), sites());
        let mut owners = decide(&service, &sites, &[], &Owners::default());
        for [bj, hk, sh] in worlds {
            let given = [("bj", bj), ("hk", hk), ("sh", sh)];
            let after = decide(&service, &sites, &given, &owners);
            for line in ["CMCC", "CT", "CU", "OverSea", "default"] {
                prop_assert_eq!(owner(&after, line).len(), 1);
            }
            prop_assert_eq!(&decide(&service, &sites, &given, &after), &after);
            for moved in moves(&owners, &after) {
                let to = moved.to[0].as_str();
                let health = given.iter().find(|(code, _)| *code == to).unwrap().1;
                prop_assert!(!matches!(health, Health::Down | Health::Unknown));
            }
            owners = after;
        }
    }
}
