//! Tests of the reconciler, with a real member and an in-memory provider.

use std::time::Duration;

use portolan_dns::ProviderError;
use portolan_dns::fixtures::{data, key, set};
use portolan_dns::twin::{ApplyFault, Lie, ReadFault};
use portolan_types::ErrorKind;
use tokio::time::{Instant, sleep};

use super::fixtures::{Rig, eventually};
use crate::reconciler::{RecordTroubleKind, ZoneState};

#[tokio::test]
async fn records_are_created_updated_and_deleted() {
    let rig = Rig::bound().await;
    rig.twin.put(set("mail A", &["192.0.2.99"]));
    let work = rig.work();

    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"]), ("www A CT", &["192.0.2.3"])])
        .await;
    rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.1"])));
    assert_eq!(rig.at("www A CT"), Some(data(300, &["192.0.2.3"])));

    rig.want(&[("www A", &["192.0.2.1", "192.0.2.7"]), ("www A CT", &["192.0.2.3"])]).await;
    let status = rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.1", "192.0.2.7"])));
    assert_eq!(rig.at("ftp A"), None);
    assert_eq!((status.unmanaged, status.drift_repaired, status.refused), (1, 0, 0));

    rig.want(&[]).await;
    rig.in_sync().await;
    assert_eq!(rig.twin.all().len(), 1, "only what was never ours is left");
    assert_eq!(rig.at("mail A"), Some(data(300, &["192.0.2.99"])));

    let history = rig.steering.store.histories().of_zone("example.com").await.unwrap();
    let told: Vec<&str> = history.iter().map(|entry| entry.action.as_str()).collect();
    assert_eq!(told, ["delete", "delete", "delete", "update", "create", "create", "create"]);
    work.stop().await;
}

#[tokio::test]
async fn drift_is_repaired_and_counted() {
    let rig = Rig::bound().await;
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"])]).await;
    rig.in_sync().await;

    rig.twin.put(set("www A", &["203.0.113.66"]));
    rig.twin.remove(&key("ftp A"));
    eventually("both are put back", || {
        rig.at("www A") == Some(data(300, &["192.0.2.1"])) && rig.at("ftp A").is_some()
    })
    .await;
    assert_eq!(rig.in_sync().await.drift_repaired, 2);
    assert_eq!(rig.metric("portolan_dns_drift_repaired_total") as u64, 2);
    assert!(rig.metric("portolan_dns_last_good_reconcile_timestamp_seconds") > 1e9);
    let history = rig.steering.store.histories().of_zone("example.com").await.unwrap();
    let reasons: Vec<&str> = history.iter().take(2).map(|entry| entry.reason.as_str()).collect();
    assert!(reasons.contains(&"changed outside") && reasons.contains(&"removed outside"));
    work.stop().await;
}

#[tokio::test]
async fn a_zone_in_sync_is_only_read() {
    let rig = Rig::bound().await;
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    rig.in_sync().await;
    let (applies, reads) = (rig.twin.apply_calls(), rig.twin.read_calls());
    let revision = rig.steering.catalogue.records.get("example.com").await.unwrap().revision;
    eventually("ten more rounds", || rig.twin.read_calls() >= reads + 10).await;
    assert_eq!(rig.twin.apply_calls(), applies);
    assert_eq!(rig.steering.catalogue.records.get("example.com").await.unwrap().revision, revision);
    work.stop().await;
}

#[tokio::test]
async fn ttl_below_the_providers_minimum_is_written_only_once() {
    let rig = Rig::bound().await;
    let work = rig.work();
    let body = serde_json::json!({"records": [
        {"name": "www", "type": "A", "ttl": 5, "values": ["192.0.2.1"]},
    ]});
    rig.steering.catalogue.records.put("example.com", body, None, false).await.unwrap();
    rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(60, &["192.0.2.1"])));
    assert_eq!(rig.twin.applied().len(), 1);
    work.stop().await;
}

#[tokio::test]
async fn existing_unmanaged_record_is_kept_and_refused_until_adopted() {
    let rig = Rig::bound().await;
    let foreign = set("www A", &["192.0.2.50"]);
    rig.twin.put(foreign.clone());
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"])]).await;
    let status = rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(foreign.data));
    assert_eq!(status.refused, 1);
    assert_eq!(status.troubles[0].kind, RecordTroubleKind::Refused);
    assert!(status.troubles[0].reason.contains("adopt"));
    assert!(rig.at("ftp A").is_some(), "the others are not held up");

    let body = serde_json::json!({"records": [
        {"name": "www", "type": "A", "ttl": 300, "values": ["192.0.2.1"], "adopt": true},
    ]});
    rig.steering.catalogue.records.put("example.com", body, None, false).await.unwrap();
    let status = rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.1"])));
    assert_eq!((status.refused, status.drift_repaired), (0, 0));
    work.stop().await;
}

#[tokio::test]
async fn incomplete_read_of_a_zone_causes_no_changes() {
    for fault in
        [ReadFault::Refuse(ProviderError::Transient("connection reset".into())), ReadFault::Circle]
    {
        let rig = Rig::bound().await;
        let names = ["a A", "b A", "c A", "d A", "e A"];
        let all: Vec<(&str, &[&str])> =
            names.iter().map(|name| (*name, &["192.0.2.1"][..])).collect();
        rig.want(&all).await;
        let work = rig.work();
        rig.in_sync().await;
        let made = rig.twin.applied().len();

        // The provider lists the zone in two pages. Make every read of the second page fail, and remove one record set
        // from the desired state.
        for _ in 0..1_000 {
            rig.twin.fail_read_after(1, fault.clone());
        }
        rig.want(&all[1..]).await;
        let reads = rig.twin.read_calls();
        eventually("several failed rounds", || rig.twin.read_calls() >= reads + 6).await;
        assert_eq!(rig.twin.applied().len(), made, "{fault:?}");
        let status = rig.status().await;
        assert_eq!(status.state, ZoneState::Failing);
        assert!(status.error.is_some());

        rig.twin.heal();
        rig.in_sync().await;
        assert_eq!(rig.at("a A"), None);
        assert_eq!(rig.twin.all().len(), 4);
        work.stop().await;
    }
}

#[tokio::test]
async fn a_zone_waits_without_an_alarm_while_its_plugin_is_being_compiled() {
    let rig = Rig::bound().await;
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    let work = rig.work();
    rig.in_sync().await;

    rig.twin.set_compiling(true);
    let statuses = || rig.steering.reconciler.statuses.live();
    eventually("the zone has a reason to wait", || {
        statuses().iter().any(|status| status.error.is_some())
    })
    .await;
    let status = statuses().remove(0);
    assert_eq!(status.state, ZoneState::Unknown);
    let reason = "the plugin twin is being compiled";
    assert_eq!(status.error.as_deref(), Some(reason));
    let snapshot = rig.steering.store.snapshot();
    assert_eq!(rig.steering.troubles_with(&[status], &snapshot).await.unwrap(), []);
    let body = serde_json::json!({"plugin": "twin"});
    let refused = rig.steering.catalogue.bindings.put("other", body, None, false).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Unavailable);
    assert!(refused.to_string().starts_with(reason), "{refused}");

    rig.twin.set_compiling(false);
    rig.in_sync().await;
    work.stop().await;
}

#[tokio::test]
async fn write_with_a_lost_answer_is_read_back_and_not_repeated() {
    let rig = Rig::bound().await;
    rig.twin.fail_apply(ApplyFault::LoseAnswer);
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"])]).await;
    let work = rig.work();
    let status = rig.in_sync().await;
    assert_eq!(rig.twin.applied().len(), 2, "each was made once");
    assert_eq!((status.refused, status.drift_repaired), (0, 0));

    rig.twin.fail_apply(ApplyFault::LoseAnswer);
    rig.want(&[("www A", &["192.0.2.9"])]).await;
    let status = rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.9"])));
    assert_eq!(rig.at("ftp A"), None);
    assert_eq!(status.drift_repaired, 0, "our own half-known change is no drift");
    work.stop().await;
}

#[tokio::test]
async fn a_throttling_provider_is_left_alone_as_long_as_it_asks() {
    let rig = Rig::bound().await;
    let retry_after = Some(Duration::from_millis(600));
    let throttled = ProviderError::Throttled { message: "slow down".into(), retry_after };
    rig.twin.fail_apply(ApplyFault::Refuse(throttled.clone()));
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    let work = rig.work();
    eventually("the first try", || rig.twin.apply_calls() == 1).await;
    let (began, reads) = (Instant::now(), rig.twin.read_calls());
    eventually("the second try", || rig.twin.apply_calls() == 2).await;
    assert!(began.elapsed() >= Duration::from_millis(550), "{:?}", began.elapsed());
    assert!(rig.twin.read_calls() <= reads + 1, "it is not read meanwhile either");
    rig.in_sync().await;

    // Portolan also pauses its calls when the provider throttles only a single change instead of the whole call.
    rig.twin.refuse_set(&key("ftp A"), throttled);
    let calls = rig.twin.apply_calls();
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"])]).await;
    eventually("the next try", || rig.twin.apply_calls() > calls).await;
    let (began, reads) = (Instant::now(), rig.twin.read_calls());
    eventually("a read after it", || rig.twin.read_calls() > reads).await;
    assert!(began.elapsed() >= Duration::from_millis(550), "{:?}", began.elapsed());
    work.stop().await;
}

#[tokio::test]
async fn rejected_record_blocks_no_other_and_is_retried_with_backoff() {
    let rig = Rig::bound().await;
    rig.twin.refuse_set(&key("bad A"), ProviderError::Invalid("the vendor says no".into()));
    let work = rig.work();
    rig.want(&[("bad A", &["192.0.2.1"]), ("good A", &["192.0.2.2"]), ("z A", &["192.0.2.3"])])
        .await;
    eventually("the good ones stand", || rig.at("good A").is_some() && rig.at("z A").is_some())
        .await;
    let reads = rig.twin.read_calls();
    eventually("twenty more rounds", || rig.twin.read_calls() >= reads + 20).await;
    assert!(rig.twin.apply_calls() <= 10, "{} tries", rig.twin.apply_calls());
    let status = rig.status().await;
    assert_eq!((status.state, status.pending), (ZoneState::Pending, 1));
    assert_eq!(status.troubles[0].key, key("bad A"));
    assert!(status.troubles[0].reason.contains("the vendor says no"));

    rig.twin.heal();
    rig.want(&[("bad A", &["192.0.2.4"])]).await;
    rig.in_sync().await;
    assert_eq!(rig.at("bad A"), Some(data(300, &["192.0.2.4"])), "a new wish is tried at once");
    work.stop().await;
}

#[tokio::test]
async fn rejected_record_blocks_no_other_at_an_all_or_nothing_provider() {
    let mut rig = Rig::bound().await;
    rig.succeed_and_never_retry();
    rig.twin.set_caps(|caps| caps.features.atomic_zone = true);
    rig.twin.refuse_set(&key("bad A"), ProviderError::Invalid("no".into()));
    let work = rig.work();
    rig.want(&[("bad A", &["192.0.2.1"]), ("good A", &["192.0.2.2"])]).await;
    eventually("the good one stands", || rig.at("good A").is_some()).await;
    assert_eq!(rig.at("bad A"), None);
    work.stop().await;
}

#[tokio::test]
async fn nothing_is_deleted_at_a_name_whose_new_record_failed() {
    let rig = Rig::bound().await;
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.1"])]).await;
    rig.in_sync().await;
    rig.twin.refuse_set(&key("www AAAA"), ProviderError::Quota("1 of 1 used".into()));
    rig.want(&[("www AAAA", &["2001:db8::1"])]).await;
    eventually("the other delete is made", || rig.at("ftp A").is_none()).await;
    let reads = rig.twin.read_calls();
    eventually("five more rounds", || rig.twin.read_calls() >= reads + 5).await;
    assert!(rig.at("www A").is_some());
    rig.twin.heal();
    rig.want(&[("www AAAA", &["2001:db8::2"])]).await;
    rig.in_sync().await;
    assert_eq!(rig.at("www A"), None);
    work.stop().await;
}

#[tokio::test]
async fn change_that_does_not_persist_is_not_repeated_endlessly() {
    let rig = Rig::bound().await;
    rig.twin.lie(Lie::ChangesNothing);
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    eventually("thirty rounds", || rig.twin.read_calls() >= 30).await;
    assert!(rig.twin.apply_calls() <= 10, "{} tries", rig.twin.apply_calls());
    // Poll for the reported problem, because a reconcile round that retries the change may not report it.
    let reported = async {
        while !rig.status().await.troubles.iter().any(|it| it.reason.contains("does not stay")) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), reported).await.expect("the trouble is reported");
    work.stop().await;
}

#[tokio::test]
async fn zone_that_changes_during_a_write_is_read_again() {
    let rig = Rig::bound().await;
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    rig.in_sync().await;
    rig.twin.fail_apply(ApplyFault::Overtake(Box::new(set("www A", &["192.0.2.66"]))));
    rig.want(&[("www A", &["192.0.2.2"])]).await;
    rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.2"])));
    let last = rig.twin.applied().pop().unwrap();
    assert_eq!(last.before.unwrap().data, data(300, &["192.0.2.66"]));
    work.stop().await;
}

#[tokio::test]
async fn records_of_a_leader_killed_during_a_write_stay_owned() {
    for made in 0..=3 {
        let mut rig = Rig::bound().await;
        rig.twin.fail_apply(ApplyFault::HangAfter(made));
        rig.want(&[("a A", &["192.0.2.1"]), ("b A", &["192.0.2.2"]), ("c A", &["192.0.2.3"])])
            .await;
        let work = rig.work();
        rig.twin.hanging.acquire().await.unwrap().forget();
        work.kill().await;
        assert_eq!(rig.twin.all().len(), made);

        // Before the next leader starts, remove most of the killed leader's records from the desired state. The next
        // leader must recognise them as its own and delete them.
        rig.want(&[("b A", &["192.0.2.9"])]).await;
        rig.succeed();
        let work = rig.work();
        let status = rig.in_sync().await;
        assert_eq!(rig.twin.all().len(), 1);
        assert_eq!(rig.at("b A"), Some(data(300, &["192.0.2.9"])));
        assert_eq!((status.refused, status.unmanaged, status.drift_repaired), (0, 0, 0));
        work.stop().await;
    }
}

#[tokio::test]
async fn record_created_by_others_after_a_leader_died_stays_unmanaged() {
    let mut rig = Rig::bound().await;
    rig.twin.fail_apply(ApplyFault::HangAfter(0));
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    let work = rig.work();
    rig.twin.hanging.acquire().await.unwrap().forget();
    work.kill().await;

    rig.twin.put(set("www A", &["192.0.2.50"]));
    rig.succeed();
    let work = rig.work();
    let status = rig.in_sync().await;
    assert_eq!(rig.at("www A"), Some(data(300, &["192.0.2.50"])));
    assert_eq!(status.refused, 1);
    work.stop().await;
}

#[tokio::test]
async fn new_binding_owns_only_the_sets_that_are_unchanged() {
    let rig = Rig::bound().await;
    let work = rig.work();
    rig.want(&[("a A", &["192.0.2.1"]), ("b A", &["192.0.2.2"])]).await;
    rig.in_sync().await;
    rig.steering.catalogue.bindings.delete("main", None, true).await.unwrap();
    assert_eq!(rig.twin.all().len(), 2, "forced away, the records stay");
    rig.twin.put(set("b A", &["192.0.2.50"]));

    let body = serde_json::json!({"plugin": "twin", "zones": ["example.com"]});
    rig.steering.catalogue.bindings.put("other", body, None, false).await.unwrap();
    let status = rig.in_sync().await;
    assert_eq!(status.refused, 1, "b is somebody's at this account");
    assert_eq!(rig.at("b A"), Some(data(300, &["192.0.2.50"])));
    rig.want(&[]).await;
    rig.in_sync().await;
    assert_eq!(rig.at("a A"), None, "a is recognised");
    assert!(rig.at("b A").is_some());
    work.stop().await;
}

#[tokio::test]
async fn without_a_worker_a_plan_changes_nothing() {
    let rig = Rig::bound().await;
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    let plan = rig.steering.reconciler.plan(Some("example.com")).await.unwrap().remove(0);
    let shown = serde_json::to_value(&plan).unwrap();
    assert_eq!(
        shown["actions"][0],
        serde_json::json!({
            "action": "create",
            "key": {"name": "www.example.com", "type": "A", "line": "default", "set_id": ""},
            "after": {"ttl": 300, "values": [{"content": "192.0.2.1", "enabled": true}]},
            "reason": "not in the zone",
        })
    );
    sleep(Duration::from_millis(100)).await;
    assert_eq!(rig.twin.apply_calls(), 0);
    assert!(rig.twin.all().is_empty());
}

#[tokio::test]
async fn shutdown_does_not_wait_for_a_provider_that_hangs() {
    let rig = Rig::bound().await;
    rig.twin.fail_apply(ApplyFault::HangAfter(0));
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    let work = rig.work();
    rig.twin.hanging.acquire().await.unwrap().forget();
    let began = Instant::now();
    work.stop().await;
    assert!(began.elapsed() < Duration::from_secs(7), "{:?}", began.elapsed());
}
