//! The simulation's oracle: it records every acknowledged write, on whichever node, and what has become of it.
//!
//! A write that is missing at the end is excused in three cases:
//! * A later `writes-lost` event of its shard counts it. An event for n writes covers n of them.
//! * A fault removed it from a disk, and no live node held it then, or the last such node died before it became the
//!   master.
//! * A fault removed it from its master's disk, and nothing could keep the replicas from copying that loss: no member
//!   led, or the nodes that had the write had a fault of their own or were waiting to be resynchronised.
//!
//! A fault may erase a master's data. If the master had held a write for some time, an event must then report a loss.
//! This applies even if one of the cases above excuses the write.
//!
//! The death of a master does not excuse a missing write. Every simulated node comes back, so its lost writes can be
//! counted. Two kinds of loss fail the test even if an event reports them. The first is a write lost in a handover or a
//! slot migration. The second is a write that a restarted master lost but a healthy replica still had, under a stable
//! Raft leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_engine::twin::Twin;
use portolan_engine::{NodeAddr, SlotRange, hash_slot};
use portolan_shards::{Cluster, Shard};
use tokio::time::Instant;

use crate::driver::Coverage;
use crate::stage::{addrs, master};
use crate::trace::Trace;

/// How long it takes until the master's sequence number in Portolan's store covers a new write. After that, even a new
/// Raft leader would notice if the write were lost.
const KNOWN: Duration = Duration::from_secs(15);
/// How long the leader may need after a master's restart to stop its replicas' replication. During this time they may
/// resync from the restarted master and lose data.
const EXPOSED: Duration = Duration::from_millis(1_500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// A write that the master has acknowledged. At the end of the simulation it must still exist, or an event must
    /// have reported it as lost.
    Owed,
    /// The master lost the write in a fault, but another live node still had it. The write must be recovered, or be
    /// reported as lost.
    Dropped,
    /// The master lost the write in a fault, but a healthy replica still had it and no fault affected the leader. The
    /// test fails unless the write is recovered.
    Protected,
    /// The master lost the write in a fault, and another live node still had it. But further faults kept Portolan's
    /// leader from reacting. So the simulation does not require the write to be recovered.
    Unwatched,
    /// Faults have left no live node with the write.
    Destroyed,
}

struct Write {
    key: String,
    slot: SlotRange,
    by: NodeAddr,
    /// The id of the shard that currently owns the write's slot.
    shard: u64,
    since: Instant,
    fate: Fate,
    /// Set if a simulated fault made the master lose this write. Holds the time of the last such fault, and whether the
    /// leader must report the loss. It must if it had enough evidence.
    dropped: Option<(Instant, bool)>,
}

/// The simulated nodes that may still hold writes after their master has lost them. The Raft leader can recover the
/// writes from these nodes.
pub(crate) struct Witnesses {
    /// The nodes that the Raft leader is able to reach, so that it can stop their replication and promote them.
    pub(crate) reachable: Vec<NodeAddr>,
    /// The reachable nodes that the leader has known as healthy replicas for a while.
    pub(crate) settled: Vec<NodeAddr>,
}

/// A `writes-lost` event that Portolan has reported during the simulation. `left` starts as the reported number of lost
/// writes. The test subtracts each missing write that this event explains.
struct NodeReport {
    shard: u64,
    at: Instant,
    left: u64,
}

pub(crate) struct Ledger {
    twin: Arc<Twin>,
    trace: Arc<Trace>,
    /// The id of the shard to which each node belongs, or belonged last.
    shards: BTreeMap<NodeAddr, u64>,
    writes: Vec<Write>,
    reports: Vec<NodeReport>,
}

impl Ledger {
    pub(crate) fn new(twin: Arc<Twin>, trace: Arc<Trace>) -> Self {
        Self { twin, trace, shards: BTreeMap::new(), writes: vec![], reports: vec![] }
    }

    pub(crate) fn enrol(&mut self, cluster: &Cluster) {
        for (index, node) in cluster.nodes() {
            let shard = cluster.shards[index].id;
            self.shards.insert(node.addr.clone(), shard);
        }
        // A node that an operator has removed can no longer save a write, or tell how many are lost.
        let is_removed = |addr: &&NodeAddr| cluster.nodes().all(|(_, it)| it.addr != **addr);
        for removed in Vec::from_iter(self.shards.keys().filter(is_removed).cloned()) {
            self.died(cluster, &removed);
        }
    }

    /// Records a write that the node `by` has acknowledged. The value of a write equals its key.
    pub(crate) fn acknowledged(&mut self, key: String, by: NodeAddr) {
        self.writes.push(Write {
            slot: SlotRange::single(hash_slot(&key)).unwrap(),
            shard: self.shards[&by],
            since: Instant::now(),
            fate: Fate::Owed,
            dropped: None,
            key,
            by,
        });
    }

    /// Records a `writes-lost` event by parsing its text: "shard 1 has lost at least 5 writes: …" or "shard 1 has lost
    /// up to 5 writes: …". An unconfirmed step covers the keys that it had, each of which is one write.
    pub(crate) fn reported(&mut self, cluster: &Cluster, text: &str) {
        let words: Vec<&str> = text.split(' ').collect();
        let ([
            "shard",
            index,
            "has",
            "lost",
            ..,
            "which",
            "had",
            count,
            "keys",
            "and",
            "now",
            "have",
            _,
        ]
        | ["shard", index, "has", "lost", _, _, count, "writes:", ..]) = words[..]
        else {
            return self.trace.fail(format!("this counts no writes: {text}"));
        };
        self.reports.push(NodeReport {
            shard: cluster.shards[index.parse::<usize>().unwrap()].id,
            at: Instant::now(),
            left: count.parse().unwrap(),
        });
    }

    /// Checks a planned change of master, in which the old master `from` was still answering. The shard's new master
    /// must have all of its writes.
    pub(crate) fn handed_over(&self, shard: &Shard, from: &NodeAddr) {
        let to = &shard.master().unwrap().addr;
        if !self.twin.is_alive(to) {
            // The successor has died since its last probe. The old master still has the writes, and they stay owed.
            return;
        }
        let writes = self.writes.iter().filter(|it| shard.slots.contains(it.slot));
        let left = writes.filter(|it| !it.is_at(&self.twin, to) && it.is_at(&self.twin, from));
        let what = format!("{from} has handed over to {to} without");
        self.trace.check(self.none(left.collect(), &what));
    }

    /// Checks that the new owner of moved slots has their keys, because the source is about to delete them.
    pub(crate) fn slots_moved(&mut self, before: &Cluster, after: &Cluster) {
        for (to, shard) in after.shards.iter().enumerate() {
            let had = before.shards.iter().find(|it| it.id == shard.id);
            let moved = had.map(|had| shard.slots.without(&had.slots));
            let Some(moved) = moved.filter(|moved| !moved.is_empty()) else {
                continue;
            };
            let (targets, mut left) = (addrs(after, to), vec![]);
            for (at, write) in self.writes.iter_mut().enumerate() {
                if !moved.contains(write.slot) {
                    continue;
                }
                let source = write.master(before);
                if !targets.iter().any(|node| write.is_at(&self.twin, node)) {
                    left.extend(write.is_at(&self.twin, source).then_some(at));
                } else if write.shard != shard.id
                    && [source, master(after, to)].iter().any(|it| write.is_at(&self.twin, it))
                {
                    // The write's slot has migrated. Count the write for the target shard only if the source master or
                    // the target master still has it. Otherwise the source shard has lost it.
                    (write.shard, write.since) = (shard.id, Instant::now());
                }
            }
            let left = left.into_iter().map(|at| &self.writes[at]).collect();
            let what = format!("slots {moved} have moved without their keys for");
            self.trace.check(self.none(left, &what));
        }
    }

    /// Cuts the last `entries` off the log of a node.
    pub(crate) fn cut_log(
        &mut self,
        cluster: &Cluster,
        node: &NodeAddr,
        entries: usize,
        witnesses: &Witnesses,
    ) {
        let twin = &self.twin;
        twin.kill(node);
        let held = self.writes.iter_mut().filter(|it| it.is_at(twin, node));
        let held: Vec<&mut Write> = held.collect();
        twin.cut_log(node, entries);
        for write in held {
            let master = write.master(cluster);
            if write.is_at(twin, node) || write.is_at(twin, master) {
                continue;
            }
            let is_known = master == node && entries == usize::MAX && write.since.elapsed() > KNOWN;
            write.dropped = Some((Instant::now(), is_known));
            // What a migration has left behind at its source cannot save a write of the target.
            let is_owner = cluster.nodes().any(|(index, it)| {
                it.addr == *node && cluster.shards[index].slots.contains(write.slot)
            });
            let is_at =
                |nodes: &[NodeAddr]| is_owner && nodes.iter().any(|it| write.is_at(twin, it));
            write.fate = if is_at(&witnesses.settled) {
                Fate::Protected
            } else if is_at(&witnesses.reachable) {
                Fate::Dropped
            } else if write.is_held(twin, cluster) {
                Fate::Unwatched
            } else {
                Fate::Destroyed
            };
        }
    }

    /// Records that a fault or an operator's request has affected a shard, or that the leader has died. This can
    /// interrupt the recovery of writes that a master has just lost. So the test stops requiring that those writes are
    /// recovered.
    pub(crate) fn disturbed(&mut self, cluster: &Cluster, shard: Option<u64>, is_fault: bool) {
        let twin = &self.twin;
        for write in &mut self.writes {
            let is_waiting = !matches!(write.fate, Fate::Owed | Fate::Destroyed);
            if !is_waiting || shard.is_some_and(|shard| shard != write.shard) {
                continue;
            }
            if write.is_at(twin, write.master(cluster)) {
                write.fate = Fate::Owed;
            } else if write.fate != Fate::Unwatched && write.is_held(twin, cluster) {
                let is_exposed = write.dropped.is_some_and(|(at, _)| at.elapsed() < EXPOSED);
                write.fate = [Fate::Dropped, Fate::Unwatched][usize::from(is_fault && is_exposed)];
            }
        }
    }

    /// Records the death of a simulated node. Marks as destroyed each write that the master had already lost and that
    /// only this node still had.
    pub(crate) fn died(&mut self, cluster: &Cluster, node: &NodeAddr) {
        let twin = &self.twin;
        for write in self.writes.iter_mut().filter(|it| it.fate == Fate::Dropped) {
            if write.is_at(twin, node) && !write.is_held(twin, cluster) {
                write.fate = Fate::Destroyed;
            }
        }
    }

    /// Whether a node has a write that the master of its slot lacks.
    pub(crate) fn is_needed(&self, cluster: &Cluster, node: &NodeAddr) -> bool {
        let (twin, mut writes) = (&self.twin, self.writes.iter());
        writes.any(|it| it.is_at(twin, node) && !it.is_at(twin, it.master(cluster)))
    }

    /// Reads back every acknowledged write as a client would, and checks that each missing one is excused or was
    /// reported as lost.
    pub(crate) fn audit(&mut self, cluster: &Cluster) -> Coverage {
        let (mut coverage, mut unprotected, mut uncounted) = (Coverage::new(), vec![], vec![]);
        // Each missing write must be reported by a later `writes-lost` event. Match the newest writes first, because
        // they have the fewest events to choose from.
        for write in self.writes.iter().rev() {
            let found = self.twin.get(master(cluster, 0), &write.key);
            let mut reports = self.reports.iter_mut().filter(|it| it.shard == write.shard);
            let outcome = match write.fate {
                _ if found.is_ok_and(|value| value.as_ref() == Some(&write.key)) => Some("kept"),
                Fate::Protected => {
                    unprotected.push(write);
                    continue;
                }
                Fate::Destroyed | Fate::Unwatched => write
                    .dropped
                    .is_none_or(|(at, is_known)| !is_known || reports.any(|it| it.at >= at))
                    .then_some(match write.fate {
                        Fate::Destroyed => "destroyed by faults",
                        _ => "lost unwatched",
                    }),
                Fate::Owed | Fate::Dropped => reports
                    .find(|it| it.at >= write.since && it.left > 0)
                    .map(|report| report.left -= 1)
                    .map(|()| "counted"),
            };
            match outcome {
                Some(outcome) => *coverage.entry(format!("writes {outcome}")).or_default() += 1,
                None => uncounted.push(write),
            }
        }
        self.trace.check(self.none(unprotected, "a replica could have saved"));
        self.trace.check(self.none(uncounted, "no event counts the loss of"));
        coverage
    }

    /// Succeeds if `writes` is empty. Otherwise returns a test failure that describes the writes, with `what` saying
    /// what is wrong with them.
    fn none(&self, writes: Vec<&Write>, what: &str) -> Result<(), String> {
        let describe = |write: &Write| {
            let (Write { key, slot, by, .. }, ms) = (write, self.trace.ms(write.since));
            let nodes = self.twin.nodes().into_iter();
            let holders = nodes.filter(|node| write.is_at(&self.twin, node));
            let holders: Vec<String> = holders.map(|node| node.to_string()).collect();
            let fate = write.fate;
            format!("{key} (slot {slot}, by {by}, {ms} ms, {fate:?}, now at {holders:?})")
        };
        match writes.first().zip(writes.last()) {
            None => Ok(()),
            Some((one, other)) => Err(format!(
                "{what} {} writes, such as {} and {}",
                writes.len(),
                describe(one),
                describe(other)
            )),
        }
    }
}

impl Write {
    fn is_at(&self, twin: &Twin, node: &NodeAddr) -> bool {
        twin.value(node, &self.key).is_some()
    }

    /// Whether a live node of the cluster has the write.
    fn is_held(&self, twin: &Twin, cluster: &Cluster) -> bool {
        let mut nodes = cluster.nodes().map(|(_, node)| &node.addr);
        nodes.any(|node| twin.is_alive(node) && self.is_at(twin, node))
    }

    /// The master that owns the write's slot.
    fn master<'a>(&self, cluster: &'a Cluster) -> &'a NodeAddr {
        let mut shards = cluster.shards.iter();
        master(cluster, shards.position(|it| it.slots.contains(self.slot)).unwrap())
    }
}
