//! What happens to a move while its keys travel, and what the masters show meanwhile.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use portolan_tests::{Flavour, RedisServer, eventually};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::dataset::{Batch, Dataset, KEY_BYTES};
use crate::defects::Defect;
use crate::memory::info_figures;
use crate::operator::Move;
use crate::oracle::Stop;
use crate::scenario::Disturbance;
use crate::slots::{Claims, Slots, range};
use crate::testbed::Testbed;

/// How long a move is watched when it must not go on. This is longer than the pause that a rate limit puts between steps.
const WATCH: Duration = Duration::from_millis(1_500);
/// About how far an ordinary key advances the sequence of Kvrocks.
const SEQUENCE_PER_KEY: u64 = 3;

/// The death of a master.
#[derive(Debug, Clone)]
pub(crate) struct Death {
    pub(crate) node: String,
    /// Its replica had all that it acknowledged before this moment.
    pub(crate) replicated_until: Instant,
}

/// What was seen during the disturbance.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) stop: Option<Stop>,
    /// The old keys that went to a target while its replica was cut off.
    pub(crate) unconfirmed_keys: usize,
    pub(crate) death: Option<Death>,
}

/// The state of the cluster just before the move starts.
pub(crate) struct Outset {
    pub(crate) claims: Claims,
    /// The [`intake`] of each shard's master.
    intakes: Vec<u64>,
    replicated_until: Instant,
}

impl Outset {
    pub(crate) async fn of(testbed: &Testbed) -> Self {
        let replicated_until = Instant::now();
        testbed.replicated().await;
        let mut intakes = vec![];
        for shard in 0..testbed.shards() {
            intakes.push(intake(&testbed.nodes_of(shard)[0]).await);
        }
        Self { claims: Claims::of(testbed).await, intakes, replicated_until }
    }
}

/// Disturbs the first migration of a move. A paused move stays paused.
pub(crate) async fn cause(
    testbed: &mut Testbed,
    dataset: &Dataset,
    outset: &Outset,
    moving: &Move,
    defect: Option<Defect>,
) -> Seen {
    let (mut seen, disturbance) = (Seen::default(), testbed.scenario.disturbance);
    if disturbance == Disturbance::None || !moving.has_started() {
        return seen;
    }
    let first = moving.jobs(testbed).await.remove(0);
    let slot = range(first["slots"].as_str().unwrap()).pop_first().unwrap();
    let source = outset.claims.owner(slot);
    let (&target, _) = moving.incoming.iter().find(|(_, slots)| slots.contains(&slot)).unwrap();
    keys_arrive(testbed, outset, moving, target).await;

    if !disturbance.is_fault() {
        seen.stop = stop(testbed, dataset, moving, defect).await;
    }
    if disturbance.cuts() {
        seen.unconfirmed_keys = cut_link(testbed, dataset, moving, target, defect).await;
    }
    if disturbance == Disturbance::CutLink {
        let nodes = testbed.nodes_of(target);
        nodes[0].reconnect_to(&nodes[1]);
        testbed.note("the link is mended");
    }
    if disturbance == Disturbance::FreezeReplicas {
        let replicas = [source, target].map(|shard| &testbed.nodes_of(shard)[1]);
        replicas.iter().for_each(|it| it.pause());
        testbed.note("the replicas of both ends stand still");
        sleep(2 * WATCH).await;
        replicas.iter().for_each(|it| it.resume());
    }
    if disturbance == Disturbance::RefuseWrites && testbed.scenario.flavour != Flavour::Kvrocks {
        for replicas in ["2", "0"] {
            testbed.nodes_of(target)[0]
                .call(&["CONFIG", "SET", "min-replicas-to-write", replicas])
                .await;
            testbed.note(format!("the target takes writes with {replicas} replicas"));
            sleep(WATCH).await;
        }
    }
    if disturbance.kills() {
        let shard = if disturbance == Disturbance::KillSource { source } else { target };
        let node = kill_master(testbed, shard).await;
        seen.death = Some(Death { node, replicated_until: outset.replicated_until });
    }
    seen
}

async fn keys_arrive(testbed: &Testbed, outset: &Outset, moving: &Move, target: usize) {
    let goal = outset.intakes[target] + testbed.scenario.disturbs_after_keys;
    eventually("keys arrive at the target", async || {
        let intake = intake(&testbed.nodes_of(target)[0]).await;
        (intake >= goal || moving.is_at_rest(testbed).await).then_some(()).ok_or(intake)
    })
    .await;
}

/// About how many keys a master has taken in. Unlike its count of keys, this grows in the middle of a step.
async fn intake(master: &RedisServer) -> u64 {
    if master.flavour() == Flavour::Kvrocks {
        return master.offset().await / SEQUENCE_PER_KEY;
    }
    let [used, evicted] = info_figures(master, ["used_memory", "evicted_keys"]).await;
    used / KEY_BYTES as u64 + evicted
}

/// Pauses or cancels the move. `None` if the move has come to rest by itself before.
async fn stop(
    testbed: &Testbed,
    dataset: &Dataset,
    moving: &Move,
    defect: Option<Defect>,
) -> Option<Stop> {
    let is_pause = testbed.scenario.disturbance == Disturbance::Pause;
    let action = if is_pause { "pause" } else { "cancel" };
    let mut reply = moving.order(testbed, action).await;
    if reply.status == 409 {
        // The migration that was addressed may have ended just now.
        reply = moving.order(testbed, action).await;
    }
    if reply.status != 200 {
        let is_too_late = reply.status == 409 && moving.is_at_rest(testbed).await;
        return (!is_too_late)
            .then(|| Stop { refusal: Some(reply.complaint()), ..Stop::default() });
    }
    let ordered = Claims::of(testbed).await;
    moving.come_to_rest(testbed).await;
    let rested = Claims::of(testbed).await;
    testbed.note("the move is at rest");
    if let Some(defect) = defect {
        defect.at_rest(testbed, moving).await;
    }
    sleep(WATCH).await;
    let later = Claims::of(testbed).await;
    Some(Stop {
        refusal: None,
        keys_until_rest: dataset.keys_in(&rested.moved_since(&ordered)),
        slots_after_rest: later.moved_since(&rested).len(),
        open_slots: [rested.open, later.open].concat(),
    })
}

/// Cuts the target's master off from its replica, and returns the old keys of the slots that only the master gets.
async fn cut_link(
    testbed: &Testbed,
    dataset: &Dataset,
    moving: &Move,
    target: usize,
    defect: Option<Defect>,
) -> usize {
    let nodes = testbed.nodes_of(target);
    nodes[0].cut_from(&nodes[1]);
    testbed.note(format!("the replication link of shard {target} is cut"));
    let before = Claims::of(testbed).await;
    if let Some(defect) = defect {
        defect.while_cut(testbed, moving, target).await;
    }
    sleep(WATCH).await;
    let moved = Claims::of(testbed).await.moved_since(&before);
    // A step that reached the replica just before the cut may change its owner only after it.
    let copied = BTreeSet::from_iter(nodes[1].keys().await);
    let mut unconfirmed = &moved & &moving.incoming[&target];
    unconfirmed.retain(|slot| {
        let slot = Slots::from([*slot]);
        dataset.within(&slot).flat_map(Batch::keys).any(|key| !copied.contains(&key))
    });
    dataset.keys_in(&unconfirmed)
}

/// Kills the master of a shard, waits for its successor, and removes the dead node. Returns its address.
async fn kill_master(testbed: &mut Testbed, shard: usize) -> String {
    let index = shard * testbed.scenario.nodes_per_shard();
    let addr = testbed.nodes[index].addr();
    testbed.nodes[index].kill();
    testbed.note(format!("{addr}, the master of shard {shard}, is killed"));
    eventually(&format!("shard {shard} has a new master"), async || {
        let is_refused = testbed.events().await.iter().any(|it| it.kind == "failover-refused");
        let is_stored = testbed.cluster.master(shard).await? != addr;
        // Portolan leaves it to the operator to promote a replica that may lack moved keys.
        if is_refused && !is_stored {
            let path = format!("/shards/{shard}/failover");
            testbed.request("POST", &path, &json!({"force": true})).await;
        }
        let is_replaced = is_stored && testbed.nodes[index + 1].follows().await.is_none();
        is_replaced.then_some(()).ok_or("it has the old one".to_owned())
    })
    .await;
    let path = format!("/shards/{shard}/nodes");
    let nodes = testbed.get(&path).await["nodes"].take();
    let dead = nodes.as_array().unwrap().iter().find(|node| node["addr"] == addr).unwrap();
    let path = format!("{path}/{}", dead["id"].as_str().unwrap());
    testbed.insist("DELETE", &path, &Value::Null).await;
    addr
}
