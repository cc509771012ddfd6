//! Tests of the configuration for failover without a quorum, and of merging the sites' actions into the group's
//! history.

use portolan_consensus::documents::Stored;
use portolan_dns::fixtures::{data, zone};
use portolan_dns::{Family, ZoneName};
use portolan_steering_store::SteeringSnapshot;
use portolan_survivor::{SiteName, SurvivorAction, SurvivorActionKind};
use portolan_types::{Document, Revision};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::merge::merge_actions;
use super::plans::{SurvivorPlan, plans};
use crate::tests::fixtures::Rig;

fn stored<D: Document + DeserializeOwned>(value: Value, revision: u64) -> Stored<D> {
    Stored {
        document: serde_json::from_value(value).unwrap(),
        created: Revision(1),
        modified: Revision(revision),
    }
}

fn site(code: &str, host: u8, member: Option<u64>, lines: &[&str]) -> Value {
    json!({"code": code, "member": member, "lines": lines,
           "addresses": {"ipv4": [format!("203.0.113.{host}")]}})
}

fn snapshot(sites: &[Value], service: Value) -> SteeringSnapshot {
    let mut snapshot = SteeringSnapshot::default();
    for (at, site) in sites.iter().enumerate() {
        let code = site["code"].as_str().unwrap().to_ascii_lowercase();
        snapshot.sites.insert(code, stored(site.clone(), 3 + at as u64));
    }
    let mut body = json!({"name": "shop", "zone": "example.com", "record": "www", "types": ["A"],
                          "survivor": {"interval_ms": 5_000}});
    for (field, value) in service.as_object().unwrap() {
        body[field] = value.clone();
    }
    snapshot.services.insert("shop".to_owned(), stored(body, 9));
    snapshot
}

/// A configuration for failover without a quorum with two sites, each with a line of its own.
pub(super) fn two_sites() -> SurvivorPlan {
    let sites = [site("SH", 1, Some(1), &["CT"]), site("bj", 2, Some(2), &["CU"])];
    plan(&snapshot(&sites, json!({}))).unwrap()
}

fn plan(snapshot: &SteeringSnapshot) -> Option<SurvivorPlan> {
    plans(snapshot).remove(&ZoneName::parse("example.com").unwrap())
}

fn orders(plan: &SurvivorPlan) -> Vec<String> {
    let rules = plan.rules.iter().map(|rule| {
        let takers: Vec<&str> = rule.takers.iter().map(SiteName::as_str).collect();
        format!("{} {} < {}", rule.key, rule.home, takers.join(" < "))
    });
    rules.collect()
}

#[test]
fn rule_lists_the_home_site_of_a_line_before_its_takers() {
    let plan = two_sites();
    let expected =
        ["shop: CT (ipv4) sh < bj", "shop: CU (ipv4) bj < sh", "shop: default (ipv4) sh < bj"];
    assert_eq!(orders(&plan), expected);
    assert_eq!((plan.interval_ms, plan.revision, plan.floor), (5_000, 9, 0));
    assert_eq!(plan.parts(), [1, 2].into());
    let record = &plan.records[&plan.rules[0].key];
    assert_eq!(record.to_string(), "www.example.com A line CT");
    let found = plan.site_at(Family::Ipv4, &["203.0.113.1".to_owned()].into());
    assert_eq!(found.unwrap().as_str(), "sh");
    assert_eq!(plan.site_at(Family::Ipv4, &["192.0.2.1".to_owned()].into()), None);
}

#[test]
fn record_without_a_dead_address_still_belongs_to_its_site() {
    let mut sh = site("sh", 1, Some(1), &["CT"]);
    sh["addresses"]["ipv4"] = json!(["203.0.113.1", "203.0.113.9"]);
    let plan = plan(&snapshot(&[sh, site("bj", 2, Some(2), &[])], json!({}))).unwrap();
    let found = plan.site_at(Family::Ipv4, &["203.0.113.9".to_owned()].into());
    assert_eq!(found.unwrap().as_str(), "sh");
    let mixed = ["203.0.113.9".to_owned(), "203.0.113.2".to_owned()];
    assert_eq!(plan.site_at(Family::Ipv4, &mixed.into()), None);
}

#[test]
fn site_without_a_member_is_left_out_of_the_plan() {
    let sites = [
        site("sh", 1, Some(1), &["CT"]),
        site("bj", 2, Some(2), &[]),
        site("hk", 3, None, &["default"]),
    ];
    let plan = plan(&snapshot(&sites, json!({}))).unwrap();
    assert_eq!(orders(&plan), ["shop: CT (ipv4) sh < bj"], "hk could not say that it lives");
    assert_eq!(plan.left_out.len(), 1, "{:?}", plan.left_out);
    assert!(plan.left_out[0].contains("its site hk has no member"));
}

#[test]
fn drained_forced_down_or_unlisted_site_is_left_out_of_the_plan() {
    let with = |intent: &str| {
        let mut other = site("bj", 2, Some(2), &["CU"]);
        other["intent"] = json!(intent);
        [site("sh", 1, Some(1), &["CT"]), other, site("gz", 3, Some(3), &[])]
    };
    for intent in ["draining", "forced-down"] {
        let plan = plan(&snapshot(&with(intent), json!({"lines": ["CT", "CU"]}))).unwrap();
        let expected = ["shop: CT (ipv4) sh < gz", "shop: CU (ipv4) gz < sh"];
        assert_eq!(orders(&plan), expected, "{intent}");
    }
    let some = json!({"target": {"sites": ["sh", "gz"]}});
    let plan = plan(&snapshot(&with("auto"), some)).unwrap();
    let expected = ["shop: CT (ipv4) sh < gz", "shop: default (ipv4) gz < sh"];
    assert_eq!(orders(&plan), expected);
}

#[test]
fn line_that_no_other_site_can_take_over_gets_no_rule() {
    let alone = snapshot(&[site("sh", 1, Some(1), &["CT"])], json!({}));
    let found = plan(&alone).unwrap();
    assert!(found.rules.is_empty());
    assert!(found.left_out[0].contains("no other site"), "{:?}", found.left_out);
    let without = snapshot(&[site("sh", 1, Some(1), &["CT"])], json!({"survivor": null}));
    assert_eq!(plan(&without), None);
}

/// Builds a test record that says a site took over an ISP line while there was no quorum. The line is the first in
/// `plan`. Its first fallback site takes it from its home site, or the reverse if `by_its_home` is set.
fn took(plan: &SurvivorPlan, seq: u64, by_its_home: bool) -> SurvivorAction {
    let rule = &plan.rules[0];
    let (home, taker) = (rule.home.clone(), rule.takers[0].clone());
    let (site, from) = if by_its_home { (home, taker) } else { (taker, home) };
    SurvivorAction {
        seq,
        site,
        line: rule.key.clone(),
        what: SurvivorActionKind::Pointed { from },
        at: None,
    }
}

#[tokio::test]
async fn merged_history_is_in_order_whichever_site_reports_first() {
    let plan = two_sites();
    let of_taker = [took(&plan, 1, false), took(&plan, 3, false)];
    let of_home = [took(&plan, 2, true), took(&plan, 4, true)];
    for order in [[&of_taker, &of_home], [&of_home, &of_taker]] {
        let rig = Rig::bound().await;
        for actions in order {
            merge_actions(&rig.steering.store, &zone(), actions, &plan).await;
        }
        let history = rig.steering.store.histories().of_zone("example.com").await.unwrap();
        let ends = history.iter().rev().map(|it| it.after.as_ref().unwrap());
        let ends: Vec<&str> = ends.map(|it| it.values[0].content.as_str()).collect();
        let (home, taker) = ("203.0.113.1", "203.0.113.2");
        assert_eq!(ends, [taker, home, taker, home]);
        assert!(history.iter().rev().is_sorted_by_key(|it| it.at_ms));
    }
}

#[tokio::test]
async fn the_leader_and_a_site_that_write_the_history_at_once_lose_nothing() {
    const CHANGES: u64 = 40;
    let (rig, plan) = (Rig::bound().await, two_sites());
    let work = rig.work();
    for seq in 1..=CHANGES {
        let address = format!("192.0.2.{seq}");
        rig.want(&[("ftp A", &[&address])]).await;
        // Wait until the leader has made its change and is about to add it to the history.
        while rig.at("ftp A") != Some(data(300, &[&address])) {
            tokio::task::yield_now().await;
        }
        let action = took(&plan, seq, seq % 2 == 0);
        merge_actions(&rig.steering.store, &zone(), &[action], &plan).await;
    }
    rig.in_sync().await;
    let history = rig.steering.store.histories().of_zone("example.com").await.unwrap();
    assert_eq!(history.len() as u64, 2 * CHANGES);
    work.stop().await;
}
