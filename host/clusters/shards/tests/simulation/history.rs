//! The invariants for each state of the store, and for each transition from one state to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use portolan_consensus::documents::{Document, decode};
use portolan_consensus::{Op, Txn};
use portolan_engine::NodeAddr;
use portolan_engine::twin::Twin;
use portolan_shards::{Cluster, EventKind, JobState};
use portolan_types::Message;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::group::Surroundings;
use crate::ledger::Ledger;
use crate::stage::master;
use crate::trace::Trace;

pub(crate) const CLUSTER_KEY: &str = "cluster/ns/c";
pub(crate) const QUEUE_KEY: &str = "migrations/ns/c";
/// How long after a master has recovered a failover may still replace it. The leader may still be collecting probes and
/// votes about the outage.
const AFTERMATH: Duration = Duration::from_secs(4);
/// How many migrations of a cluster may run at the same time.
const CAP: usize = 1;
/// The fields that do not follow from the seed and affect no decision: wall-clock times, and values encrypted with a
/// random nonce.
const UNSEEDED: [&str; 4] =
    ["\"created_at\"", "\"created_at_ms\"", "\"ended_at_ms\"", "\"sealed_password\""];

/// The parts of the migration queue that are checked here.
#[derive(Serialize, Deserialize)]
pub(crate) struct Queue {
    pub(crate) jobs: Vec<Job>,
}

impl Document for Queue {}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) id: u64,
    pub(crate) slots: portolan_engine::SlotRange,
    pub(crate) target: u64,
    pub(crate) state: JobState,
    pub(crate) reason: Option<Message>,
}

/// The simulated faults and requests that would justify replacing a master.
#[derive(Default)]
pub(crate) struct Reasons {
    /// The nodes that have had a fault, each with the time at which the fault ended.
    faulty: BTreeMap<NodeAddr, Option<Instant>>,
    /// Masters that have come back with less data.
    pub(crate) diminished: Vec<NodeAddr>,
    /// The shard id of each requested failover that is not answered yet.
    pub(crate) asked: Vec<u64>,
    /// The shards with a manual failover that was interrupted because the member handling the request was killed. A
    /// leader may still complete that failover.
    pub(crate) orphaned: BTreeSet<u64>,
}

impl Reasons {
    pub(crate) fn fault_begins(&mut self, node: &NodeAddr) {
        self.faulty.insert(node.clone(), None);
    }

    pub(crate) fn fault_ends(&mut self, node: &NodeAddr) {
        self.faulty.insert(node.clone(), Some(Instant::now()));
    }

    fn allow(&mut self, shard: u64, master: &NodeAddr) -> bool {
        let fault = self.faulty.get(master);
        let is_diminished = self.diminished.contains(master);
        self.diminished.retain(|node| node != master);
        fault.is_some_and(|ended| ended.is_none_or(|at| at.elapsed() < AFTERMATH))
            | is_diminished
            | self.asked.contains(&shard)
            | self.orphaned.remove(&shard)
    }
}

/// Observes every commit to the store, and checks the invariants.
pub(crate) struct History {
    pub(crate) reasons: Mutex<Reasons>,
    pub(crate) events: Mutex<Vec<(EventKind, Message)>>,
    /// Is notified when the topology has changed.
    pub(crate) changed: Notify,
    /// Whether to plant a defect for the simulation to find: the events that report lost writes are dropped.
    pub(crate) hides_losses: AtomicBool,
    /// Whether one of the three voting Raft members of the simulation is gone.
    pub(crate) lacks_voter: AtomicBool,
    cluster: Mutex<Option<Arc<Cluster>>>,
    jobs: Mutex<Vec<Job>>,
    ledger: Mutex<Ledger>,
    commits: Mutex<Vec<(Instant, Op)>>,
    trace: Arc<Trace>,
}

impl History {
    pub(crate) fn new(twin: &Arc<Twin>, trace: &Arc<Trace>) -> Self {
        Self {
            reasons: Mutex::default(),
            events: Mutex::default(),
            changed: Notify::new(),
            hides_losses: AtomicBool::new(false),
            lacks_voter: AtomicBool::new(false),
            cluster: Mutex::default(),
            jobs: Mutex::default(),
            ledger: Mutex::new(Ledger::new(twin.clone(), trace.clone())),
            commits: Mutex::default(),
            trace: trace.clone(),
        }
    }

    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.lock().clone().expect("the cluster exists")
    }

    pub(crate) fn jobs(&self) -> Vec<Job> {
        self.jobs.lock().clone()
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    /// Every change of a document, with its time.
    pub(crate) fn commits(&self) -> Vec<String> {
        let line = |(at, op): &(Instant, Op)| match op {
            Op::Put { key, value, .. } => {
                let fields = std::str::from_utf8(value).unwrap().split(',');
                let seeded = fields.filter(|it| !UNSEEDED.iter().any(|name| it.starts_with(name)));
                let document = seeded.collect::<Vec<_>>().join(",");
                format!("{} ms: {key} = {document}", self.trace.ms(*at))
            }
            Op::Delete { key, .. } => format!("{} ms: {key} is deleted", self.trace.ms(*at)),
        };
        self.commits.lock().iter().map(line).collect()
    }

    /// Checks the simulation's invariants against a store transaction at the moment that it is committed.
    fn check_commit(&self, change: &Txn, events: &[(EventKind, Message)]) {
        for (kind, text) in events {
            self.trace.note(format!("event {kind}: {text}"));
        }
        for op in &change.ops {
            self.commits.lock().push((Instant::now(), op.clone()));
            match op {
                Op::Put { key, value, .. } if **key == *QUEUE_KEY => {
                    self.queue_is(decode(key, value).unwrap());
                }
                Op::Put { key, value, .. } if **key == *CLUSTER_KEY => {
                    self.cluster_is(Arc::new(decode(key, value).unwrap()), events);
                }
                _ => {}
            }
        }
        for (kind, text) in events {
            if *kind == EventKind::WritesLost && !self.hides_losses.load(Ordering::Relaxed) {
                self.ledger().reported(&self.cluster(), text);
            }
        }
        self.events.lock().extend_from_slice(events);
    }

    fn queue_is(&self, queue: Queue) {
        let states = queue.jobs.iter().map(|job| (job.id, job.state));
        let running: Vec<_> = states.filter(|(_, state)| state.is_under_way()).collect();
        if running.len() > CAP {
            self.trace.fail(format!("more migrations than may be at once: {running:?}"));
        }
        *self.jobs.lock() = queue.jobs;
    }

    fn cluster_is(&self, after: Arc<Cluster>, events: &[(EventKind, Message)]) {
        self.trace.check(after.check().map_err(|error| error.to_string()));
        self.ledger().enrol(&after);
        let Some(before) = self.cluster.lock().replace(after.clone()) else {
            return;
        };
        let (old, new) = (before.version, after.version);
        if new < old {
            self.trace.fail(format!("version {new} comes after version {old}"));
        }
        if new == old && pushed_fields(&before) != pushed_fields(&after) {
            self.trace.fail(format!("version {new} has two contents"));
        }
        if new > old {
            self.trace.note(format!("version {new}"));
            self.changed.notify_one();
            self.ledger().slots_moved(&before, &after);
            self.check_masters(&before, &after, events);
        }
    }

    fn check_masters(&self, before: &Cluster, after: &Cluster, events: &[(EventKind, Message)]) {
        for (index, shard) in after.shards.iter().enumerate() {
            let Some(was) = before.shards.iter().position(|was| was.id == shard.id) else {
                continue;
            };
            let (from, to) = (master(before, was), master(after, index));
            if from == to {
                continue;
            }
            if !self.reasons.lock().allow(shard.id, from) {
                self.trace.fail(format!("{from} was replaced, and neither faulty nor asked for"));
            }
            let handed_over = [", as requested", ", which refuses writes: its disk is full"];
            let is_handover = |text: &str| {
                let mut ends = handed_over.iter();
                ends.any(|end| text.ends_with(&format!("{from}{end}")))
            };
            if events.iter().any(|(_, text)| is_handover(text)) {
                self.ledger().handed_over(shard, from);
            }
        }
    }
}

impl Surroundings for History {
    fn committed(&self, change: &Txn, events: &[(EventKind, Message)]) {
        self.check_commit(change, events);
    }

    fn lacks_voter(&self) -> bool {
        self.lacks_voter.load(Ordering::Relaxed)
    }
}

/// The part of a stored cluster that is sent to its nodes.
fn pushed_fields(cluster: &Cluster) -> Vec<String> {
    let shards = cluster.shards.iter();
    let lines = shards.flat_map(|shard| {
        let slots = &shard.slots;
        let nodes = shard.nodes.iter();
        nodes.map(move |node| format!("{} {} {:?} {slots}", node.id, node.addr, node.role))
    });
    lines.collect()
}
