//! Tests of line assignment when a site is evacuated or returns, and for services that follow a cluster's masters.

use portolan_dns::SiteCode;

use super::*;
use crate::{EvacuatedSite, MasterSites};

const RETURNING: Health = Health::Returning { at_ms: u64::MAX };

/// A test fixture for one ISP line, `CT`, of a service. The site `sh` is configured to serve it. The fallbacks are `hk`
/// and then `bj`. Only `bj` has a low latency.
struct Line {
    service: Service,
    sites: Vec<Site>,
    health: FixedHealth,
    evacuated: Option<EvacuatedSite>,
    masters: Option<MasterSites>,
    advice: Advice,
    owners: Owners,
    now_ms: u64,
}

impl HealthView for Line {
    fn health(&self, service: &Service, site: &Site, family: Family) -> Health {
        self.health.health(service, site, family)
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        self.health.has_address(site, family)
    }

    fn latency_ms(&self, _: &LineCode, _: &Service, site: &Site) -> Option<u32> {
        Some(if site.code.as_str() == "bj" { 10 } else { 90 })
    }

    fn evacuated(&self) -> Option<&EvacuatedSite> {
        self.evacuated.as_ref()
    }

    fn masters(&self, _: &str) -> Option<&MasterSites> {
        self.masters.as_ref()
    }
}

impl Line {
    fn of(fields: Value) -> Self {
        let mut line = Self {
            service: service(fields),
            sites: sites(),
            health: FixedHealth(BTreeMap::new()),
            evacuated: None,
            masters: None,
            advice: Advice::Pending,
            owners: Owners::default(),
            now_ms: 0,
        };
        line.decide();
        line
    }

    fn decide(&mut self) -> String {
        let decide = |before| {
            assign_with(&self.service, &self.sites, self, before, &self.advice, self.now_ms)
        };
        let after = decide(&self.owners);
        assert_eq!(decide(&after), after, "a second decision changes nothing");
        (self.owners, self.now_ms) = (after, self.now_ms + 1);
        owner(&self.owners, "CT").join("+")
    }

    fn set(&mut self, site: &'static str, health: Health) -> String {
        self.health.0.insert(site, health);
        self.decide()
    }

    fn evacuate(&mut self, site: &str, to: Option<&str>) -> String {
        let code = |it| SiteCode::parse(it).unwrap();
        self.evacuated =
            Some(EvacuatedSite { site: code(site), to: to.map(code), has_returned: false });
        self.decide()
    }

    fn end(&mut self) -> String {
        self.evacuated = None;
        self.decide()
    }

    fn masters_at(&mut self, sites: &[&str]) -> String {
        self.masters =
            MasterSites::moved(None, &sites.iter().map(ToString::to_string).collect(), self.now_ms);
        self.decide()
    }
}

#[test]
fn the_named_site_takes_over_where_it_can_and_a_return_restores_the_line() {
    let shared = json!({"spread": true, "overrides": {"hk": {"lines": ["CT"]}}});
    for (fields, site, to, away, home) in [
        (json!({}), "sh", None, "hk", "sh"),
        (json!({}), "hk", Some("bj"), "sh", "sh"),
        (json!({"fail_back": "manual"}), "sh", Some("bj"), "bj", "sh"),
        (json!({"fail_back": "02:00-03:00 UTC"}), "sh", None, "hk", "sh"),
        (json!({"primary": "sh", "spares": ["hk"]}), "sh", Some("bj"), "hk", "sh"),
        (json!({"primary": "sh", "last_resort": "bj"}), "sh", Some("bj"), "sh", "sh"),
        (json!({"fastest": {}}), "bj", Some("hk"), "hk", "bj"),
        (json!({"policy": {"plugin": "p"}}), "sh", Some("bj"), "bj", "sh"),
        (shared.clone(), "sh", None, "hk", "sh+hk"),
        (shared, "sh", Some("bj"), "hk+bj", "sh+hk"),
    ] {
        let mut line = Line::of(fields.clone());
        assert_eq!(line.evacuate(site, to), away, "{fields}");
        line.set(site, Health::Down);
        line.set(site, RETURNING);
        assert_eq!(line.end(), home, "{fields}");
        assert!(line.owners.each().all(|it| it.2.before_evacuation.is_none()));
    }
}

#[test]
fn evacuation_does_not_cancel_a_pending_manual_fail_back() {
    let mut line = Line::of(json!({"fail_back": "manual"}));
    line.set("sh", Health::Down);
    assert_eq!(line.set("sh", Health::Up), "hk");
    assert_eq!([line.evacuate("sh", Some("bj")), line.end()], ["hk", "hk"]);
    assert_eq!([line.evacuate("hk", Some("sh")), line.end()], ["sh", "hk"]);
}

#[test]
fn a_forced_site_is_evacuated_and_still_serves_if_all_others_die() {
    let mut line = Line::of(json!({"fail_back": "manual"}));
    line.sites[2].intent = Intent::ForcedUp;
    assert_eq!(line.evacuate("sh", Some("bj")), "bj");
    assert_eq!([line.set("bj", Health::Down), line.set("bj", Health::Up)], ["hk", "hk"]);
    assert_eq!([line.set("hk", Health::Down), line.set("bj", Health::Down)], ["bj", "sh"]);
}

#[test]
fn advice_from_the_time_of_an_evacuation_does_not_undo_the_return() {
    let (mut line, ct) =
        (Line::of(json!({"policy": {"plugin": "p"}})), LineCode::parse("CT").unwrap());
    line.evacuate("sh", None);
    let offer = &offers(&line.service, &line.sites, &line, &line.owners, 0)[&ct];
    assert_eq!(offer.candidates.len(), 2);
    line.advice = Advice::Given([(ct, offer.resolve(&offer.built_in, "best"))].into());
    assert_eq!([line.decide(), line.end()], ["hk", "sh"]);
}

#[test]
fn survivor_mode_puts_the_named_site_first_for_evacuated_lines() {
    let mut line = Line::of(json!({}));
    line.evacuate("sh", Some("bj"));
    for (code, expected) in [("CT", ["bj", "hk"]), ("default", ["hk", "bj"])] {
        let mut order =
            in_order(&line.service, &line.sites, &LineCode::parse(code).unwrap(), |_| true);
        line.evacuated().unwrap().reorder(&mut order);
        assert_eq!(Vec::from_iter(order.iter().map(|it| it.code.as_str())), expected);
    }
}

#[test]
fn line_follows_moved_masters_at_once_but_waits_for_a_flapping_site() {
    let mut line = Line::of(json!({"follow": {"namespace": "shop", "cluster": "cart"}}));
    assert_eq!(
        [line.masters_at(&["bj", "hk"]), line.evacuate("hk", None), line.end()],
        ["hk", "bj", "hk"]
    );
    assert_eq!([line.masters_at(&["elsewhere"]), line.masters_at(&["BJ"])], ["sh", "bj"]);
    assert_eq!([line.set("bj", Health::Down), line.set("bj", RETURNING)], ["sh", "sh"]);
    assert_eq!([line.masters_at(&["sh"]), line.masters_at(&["bj"])], ["sh", "bj"]);
    assert_eq!(line.evacuate("bj", Some("hk")), "bj");
}

#[test]
fn follow_needs_a_valid_cluster_and_excludes_other_steering_options() {
    let cart = json!({"namespace": "shop", "cluster": "cart"});
    for (field, value) in [
        ("fail_back", json!("manual")),
        ("fastest", json!({})),
        ("policy", json!({"plugin": "p"})),
        ("survivor", json!({})),
        ("target", cart.clone()),
        ("follow", json!({"namespace": "a/b", "cluster": "c"})),
    ] {
        let error = service(json!({"follow": cart, field: value})).check().unwrap_err();
        assert!(error.at.starts_with("follow"), "{field}");
    }
}
