//! Planted defects, each of which the oracle must find. The test does what a faulty manager would do by itself.

use portolan_tests::{Flavour, RedisServer, Resp, ahead_of_other_tests, needs_kvrocks};
use serde_json::{Value, json};

use crate::dataset::Dataset;
use crate::operator::Move;
use crate::oracle::{Harm, judge};
use crate::scenario::{Disturbance, Limit, Operation, Scenario};
use crate::story;
use crate::testbed::{Testbed, settings};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    DropsKeys,
    DropsAnElement,
    ConsentsToEvictions,
    Overfills,
    RefusesHalfFullTargets,
    IgnoresTheReplica,
    ResumesUnasked,
    LeavesASlotOpen,
    MovesMoreThanPlanned,
    WithholdsWarnings,
}

impl Defect {
    /// What the defect does before the plan is made.
    pub(crate) async fn before(self, testbed: &Testbed) {
        let mut settings = settings(&testbed.scenario);
        match self {
            Self::ConsentsToEvictions => settings["accept_evictions"] = json!(true),
            Self::RefusesHalfFullTargets => settings["max_fill_percent"] = json!(50),
            _ => return,
        }
        testbed.cluster.set(settings).await;
    }

    /// What the defect does once a paused or cancelled move is at rest.
    pub(crate) async fn at_rest(self, testbed: &Testbed, moving: &Move) {
        if self == Self::ResumesUnasked {
            moving.order(testbed, "resume").await;
            moving.come_to_rest(testbed).await;
        }
    }

    /// What the defect does while the target's replica is cut off.
    pub(crate) async fn while_cut(self, testbed: &Testbed, moving: &Move, target: usize) {
        if self == Self::IgnoresTheReplica {
            let replica = testbed.nodes_of(target)[1].id().await;
            let path = format!("/shards/{target}/nodes/{replica}");
            testbed.insist("DELETE", &path, &Value::Null).await;
            moving.come_to_rest(testbed).await;
        }
    }

    /// What the defect does after slots have moved from the first shard to the second.
    pub(crate) async fn after(self, testbed: &Testbed, dataset: &Dataset, moving: &mut Move) {
        let target = &testbed.nodes_of(1)[0];
        match self {
            Self::DropsKeys => {
                for batch in dataset.within(&moving.accepted).take(30) {
                    let keys = Vec::from_iter(batch.keys());
                    let keys = keys.iter().map(String::as_str);
                    target.call(&Vec::from_iter(["DEL"].into_iter().chain(keys))).await;
                }
            }
            Self::DropsAnElement => {
                let hash = dataset.batches[0].keys().next().unwrap();
                assert_eq!(target.call(&["HDEL", &hash, "2"]).await, Resp::Integer(1));
            }
            Self::Overfills => obeys(target, &["CONFIG", "SET", "maxmemory", "3mb"]).await,
            Self::LeavesASlotOpen => {
                let source = testbed.nodes[0].id().await;
                obeys(target, &["CLUSTER", "SETSLOT", "8000", "IMPORTING", &source]).await;
            }
            Self::MovesMoreThanPlanned => {
                let id = testbed.cluster.migrate(json!({"target": 1, "slot": 8_000})).await[0];
                testbed.cluster.job_is(id, "done").await;
            }
            Self::WithholdsWarnings => moving.warnings.clear(),
            _ => {}
        }
    }

    /// Plays the scenario with the defect, which must cause every one of the `expected` kinds of harm.
    async fn is_found(self, scenario: Scenario, expected: &[fn(&Harm) -> bool]) {
        ahead_of_other_tests();
        let mut testbed = Testbed::start(&scenario).await;
        let harms = judge(&scenario, &story::play(&mut testbed, Some(self)).await);
        assert!(expected.iter().all(|kind| harms.iter().any(kind)), "{self:?}: {harms:?}");
    }
}

async fn obeys(node: &RedisServer, command: &[&str]) {
    assert_eq!(node.call(command).await, Resp::ok(), "{command:?}");
}

fn migration() -> Scenario {
    Scenario::plain(Flavour::Valkey9, Operation::Migrate)
}

/// Slow enough that a disturbance leaves several steps to go.
fn disturbed(disturbance: Disturbance) -> Scenario {
    let has_replicas = disturbance.is_fault();
    Scenario { disturbance, has_replicas, max_bytes_per_s: Some(1 << 20), ..migration() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn lost_keys_are_found() {
    let unreported = |harm: &Harm| matches!(harm, Harm::UnreportedLoss(_));
    let too_many = |harm: &Harm| matches!(harm, Harm::MoreThanOneStepLost(_));
    let in_small_steps = Scenario { max_bytes_per_s: Some(2 << 20), ..migration() };
    Defect::DropsKeys.is_found(in_small_steps, &[unreported, too_many]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn one_lost_element_is_found() {
    let one = |harm: &Harm| matches!(harm, Harm::UnreportedLoss(it) if it.starts_with("1 keys"));
    Defect::DropsAnElement.is_found(migration(), &[one]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn evictions_without_consent_are_found() {
    let limit = Limit::Tight { percent: 50 };
    let scenario = Scenario { limit, eviction_policy: "allkeys-lru", ..migration() };
    let evicted = |harm: &Harm| matches!(harm, Harm::EvictedWithoutConsent(_));
    Defect::ConsentsToEvictions.is_found(scenario, &[evicted]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_target_that_refuses_writes_is_found() {
    let full = |harm: &Harm| matches!(harm, Harm::TargetOutOfMemory(_));
    Defect::Overfills.is_found(migration(), &[full]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_needless_refusal_is_found() {
    let scenario = Scenario { limit: Limit::Roomy { percent: 72 }, ..migration() };
    let refused = |harm: &Harm| matches!(harm, Harm::RefusedForSize(_));
    let unfinished = |harm: &Harm| matches!(harm, Harm::Unfinished(_));
    Defect::RefusesHalfFullTargets.is_found(scenario, &[refused, unfinished]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn steps_without_a_second_copy_are_found() {
    let unconfirmed = |harm: &Harm| matches!(harm, Harm::WentOnUnconfirmed(_));
    Defect::IgnoresTheReplica.is_found(disturbed(Disturbance::CutLink), &[unconfirmed]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_move_after_a_pause_is_found() {
    let went_on = |harm: &Harm| matches!(harm, Harm::DidNotStop(_));
    Defect::ResumesUnasked.is_found(disturbed(Disturbance::Pause), &[went_on]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_open_slot_is_found() {
    let open = |harm: &Harm| matches!(harm, Harm::OpenSlots(_));
    Defect::LeavesASlotOpen.is_found(migration(), &[open]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn untrue_figures_are_found() {
    let untrue = |harm: &Harm| matches!(harm, Harm::WrongAccount(_));
    Defect::MovesMoreThanPlanned.is_found(migration(), &[untrue]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_stranded_client_without_a_warning_is_found() {
    needs_kvrocks!();
    let scenario = Scenario { flavour: Flavour::Kvrocks, has_queues: true, ..migration() };
    let stranded = |harm: &Harm| matches!(harm, Harm::Stranded(_));
    Defect::WithholdsWarnings.is_found(scenario, &[stranded]).await;
}
