//! Tests with many zones: a preview of changes reads each zone once, at its provider's rate, and a reconcile round
//! without changes writes nothing.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Space, Txn};
use portolan_dns::fixtures::zone;
use portolan_dns::twin::Twin;
use portolan_dns::{ActionKind, ZoneName};
use portolan_steering_store::{
    DesiredSets, NameDocument as _, OwnedSets, Scope, SteeringOptions, ZoneCopy, keys,
};
use serde_json::{Value, json};

use super::fast_time::{FastTime, STEP};
use super::fixtures::{Rig, eventually};
use crate::reconciler::PlanView;

fn zones(count: usize) -> Vec<ZoneName> {
    let zone = |number| ZoneName::parse(&format!("zone-{number}.example")).unwrap();
    (0..count).map(zone).collect()
}

/// Builds `count` desired A records for different hosts.
fn hosts(count: usize) -> Vec<Value> {
    let record = |number: usize| {
        let address = format!("10.0.{}.{}", number / 256, number % 256);
        json!({"name": format!("host-{number}"), "type": "A", "ttl": 300, "values": [address]})
    };
    (0..count).map(record).collect()
}

/// Starts a rig with `sets` desired record sets in each of these zones. The provider returns `page` sets per page.
async fn rig(zones: Vec<ZoneName>, sets: usize, page: usize, options: SteeringOptions) -> Rig {
    let twin = Twin::of(zones.clone(), page);
    let rig = Rig::start_with(twin, options).await;
    let names: Vec<&str> = zones.iter().map(ZoneName::as_str).collect();
    rig.bind(&names).await;
    let records = hosts(sets);
    for name in names {
        let body = json!({ "records": records });
        let put = rig.steering.catalogue.records.put(name, body, None, false);
        put.await.unwrap();
    }
    rig
}

fn count(plans: &[PlanView], kind: ActionKind) -> usize {
    let actions = plans.iter().flat_map(|plan| &plan.actions);
    actions.filter(|action| action.action == kind).count()
}

#[tokio::test]
async fn a_hundred_zones_are_read_once_each_for_a_plan_and_left_alone() {
    const ZONES: usize = 100;
    const SETS: usize = 50;
    let options = SteeringOptions {
        interval_ms: 500,
        calls_per_second: 1_000_000,
        ..SteeringOptions::default()
    };
    let rig = rig(zones(ZONES), SETS, SETS, options).await;
    let plans = rig.steering.reconciler.plan(None).await.unwrap();
    assert_eq!(count(&plans, ActionKind::Create), ZONES * SETS);
    assert!(rig.twin.reads().values().all(|reads| *reads == 1));
    assert_eq!(rig.twin.reads().len(), ZONES);
    assert_eq!(rig.twin.apply_calls(), 0, "a plan changes nothing");

    let work = rig.work();
    eventually("all stands", || rig.twin.applied().len() == ZONES * SETS).await;
    let (applies, reads) = (rig.twin.apply_calls(), rig.twin.reads());
    eventually("three more rounds of each zone", || {
        let now = rig.twin.reads();
        now.iter().all(|(zone, count)| *count >= reads[zone] + 3)
    })
    .await;
    assert_eq!(rig.twin.apply_calls(), applies);
    assert_eq!(rig.twin.applied().len(), ZONES * SETS);
    work.stop().await;

    let reads = rig.twin.reads();
    let plans = rig.steering.reconciler.plan(None).await.unwrap();
    assert_eq!(count(&plans, ActionKind::None), ZONES * SETS);
    let now = rig.twin.reads();
    assert!(now.iter().all(|(zone, count)| *count == reads[zone] + 1));
}

#[tokio::test]
async fn change_in_a_large_zone_reads_only_the_changed_names() {
    const SETS: usize = 1_200;
    let options = SteeringOptions {
        interval_ms: 600_000,
        calls_per_second: 1_000_000,
        ..SteeringOptions::default()
    };
    let rig = rig(zones(1), SETS, 100, options).await;
    let work = rig.work();
    eventually("all stands", || rig.twin.applied().len() == SETS).await;

    let mut records = hosts(SETS);
    records[7]["ttl"] = 60.into();
    records[8]["name"] = "another".into();
    let reads = rig.twin.read_calls();
    let body = json!({ "records": records });
    let put = rig.steering.catalogue.records.put("zone-0.example", body, None, false);
    put.await.unwrap();
    eventually("it is another", || rig.twin.applied().len() == SETS + 3).await;
    assert!(rig.twin.read_calls() <= reads + 3, "only the names are read");
    let status = rig.status().await;
    assert_eq!((status.pending, status.refused), (0, 0), "{status:?}");
    work.stop().await;
}

#[tokio::test]
async fn old_format_documents_are_split_without_changing_records() {
    let rig = Rig::bound().await;
    let sets = [("www A", &["192.0.2.1"][..]), ("www TXT", &["a"]), ("b A", &["192.0.2.2"])];
    rig.want(&sets).await;
    let work = rig.work();
    eventually("all stands", || rig.twin.applied().len() == 3).await;
    work.stop().await;

    // Rewrite the stored documents in the old format, with one document per zone.
    let steering = &rig.steering;
    let (scope, stale) = (Scope::Zone, Consistency::Stale);
    let zone = &zone();
    let desired = steering.store.at_names::<DesiredSets>(zone, &scope, stale);
    let copy = ZoneCopy::first(zone);
    let owned = steering.store.at_names::<OwnedSets>(&copy, &scope, stale);
    let (desired, owned) = (desired.await.unwrap(), owned.await.unwrap());
    let mut txn = Txn::new();
    for (name, _) in desired.iter() {
        for prefix in [DesiredSets::PREFIX, OwnedSets::PREFIX] {
            txn = txn.delete(Space::Steering, keys::at_name(prefix, zone, name));
        }
    }
    let old = |document: Value| {
        json!({"version": 1, "written_by": "0.1.0", "document": document}).to_string()
    };
    let records: Vec<_> = desired.into_documents().flat_map(|it| it.records).collect();
    let owned: Vec<Value> =
        owned.into_documents().map(|document| serde_json::to_value(document).unwrap()).collect();
    let ours: Vec<&Value> = owned.iter().flat_map(|it| it["sets"].as_array().unwrap()).collect();
    let txn = txn.put(Space::Steering, "zone/example.com", old(json!({ "records": records }))).put(
        Space::Steering,
        "owned/example.com",
        old(json!({"place": owned[0]["place"], "sets": ours})),
    );
    rig.member.txn(txn).await.unwrap();

    let work = rig.work();
    rig.in_sync().await;
    work.stop().await;
    assert_eq!(rig.twin.applied().len(), 3, "all is as it was, and still ours");
    let records = steering.catalogue.records.get("example.com").await.unwrap();
    let records = serde_json::to_value(records).unwrap();
    assert_eq!(records["records"].as_array().unwrap().len(), 3);
    let old = rig.member.get(Space::Steering, "owned/example.com", stale);
    assert!(old.await.unwrap().is_none());
}

#[tokio::test]
async fn a_plan_keeps_to_the_rate_of_its_binding() {
    const CALLS_PER_SECOND: u32 = 5;
    let rig = rig(zones(10), 1, 1, SteeringOptions::default()).await;
    let own = json!({"calls_per_second": CALLS_PER_SECOND});
    let patched = rig.steering.catalogue.bindings.patch("main", own, None, false).await;
    assert_eq!(patched.unwrap().calls_per_second.unwrap().get(), CALLS_PER_SECOND);

    let time = FastTime::of(&rig.member);
    let steering = Arc::clone(&rig.steering);
    let planning = tokio::spawn(async move { steering.reconciler.plan(None).await });
    let within = Duration::from_secs(60);
    time.until("it is planned", within, || planning.is_finished()).await;
    let plans = planning.await.unwrap().unwrap();
    assert_eq!(count(&plans, ActionKind::Create), 10);
    let called = rig.twin.called();
    assert_eq!(called.len(), 20, "each zone is read and normalized");
    let spacing = Duration::from_secs(1) / CALLS_PER_SECOND;
    for (earlier, (_, at)) in (0..).zip(&called) {
        // Allow one clock step of slack, because the first call may have been slightly late.
        let since_first = *at - called[0].1 + STEP;
        assert!(since_first >= spacing * earlier, "{called:?}");
    }

    let wrong = json!({"calls_per_second": 0});
    let refused = rig.steering.catalogue.bindings.patch("main", wrong, None, false).await;
    assert_eq!(refused.unwrap_err().at(), Some("calls_per_second"));
}
