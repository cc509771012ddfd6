//! The results of a cluster's probes over time.

mod reading;
mod record;

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use portolan_engine::{NodeId, Probe, Role, SlotSet};
use portolan_types::Message;
use tokio::time::Instant;

pub(crate) use self::reading::DataReading;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node, Shard};

/// The share of the interval after which a node that has missed a probe is probed again.
pub(super) const RECHECK: f64 = 0.7;

/// For so long after a replica has failed to take over, others are preferred.
const FAILURE_COUNTS: Duration = Duration::from_secs(30);

/// Rounds in a row in which a condition held. Rounds that follow one another quickly count once.
#[derive(Debug, Clone, Copy, Default)]
struct Streak {
    count: u32,
    /// When the first one began, and the last one that counted.
    times: Option<(Instant, Instant)>,
}

impl Streak {
    fn note(&mut self, is_so: bool, now: Instant, spacing: Duration) {
        match self.times {
            _ if !is_so => *self = Self::default(),
            Some((_, last)) if now < last + spacing => {}
            times => {
                self.count = self.count.saturating_add(1);
                self.times = Some((times.map_or(now, |(first, _)| first), now));
            }
        }
    }

    fn lasts(self, now: Instant) -> Duration {
        self.times.map_or(Duration::ZERO, |(first, _)| now - first)
    }
}

#[derive(Default)]
struct NodeHealth {
    /// Probes without an answer.
    misses: Streak,
    is_down: bool,
    /// Whether its address has accepted a connection during these misses. A stalled server stops doing that once its queue
    /// of connections is full.
    has_accepted: bool,
    /// As a replica: probes in which it lacked many keys of its master, or its history.
    unlike_master: Streak,
    /// When its last resynchronisation was complete.
    resynced_at: Option<Instant>,
    /// As a master: probes in which it refused writes, and in which it was well.
    refusals: Streak,
    stable: Streak,
    /// Probes in which it was chosen as the master of a replica set, and was none yet.
    appointed: Streak,
    /// When its appointment as the master was last taken back.
    failed_at: Option<Instant>,
    /// Whether it was a replica at its last answer.
    was_replica: bool,
    /// Whether this leader has seen it as the master, and nothing but refused connections since.
    has_only_ended: bool,
    /// Its last answer as the master, and the slots that it had then.
    as_master: Option<(DataReading, SlotSet)>,
    /// As a replica: the last answer before its restart, until it has another position.
    before_restart: Option<DataReading>,
    /// Whether the position in its last reading is that from before its restart, which the server itself has forgotten.
    has_restored_position: bool,
    /// As a replica: probes in which it did not follow a master that was well.
    apart: Streak,
    /// Its last answer. A master that was restarted keeps the one before, until its data is checked.
    reading: Option<DataReading>,
    /// When the round began that took that reading.
    read_at: Option<Instant>,
    /// As a master: whether its process may have ended since that answer.
    is_suspect: bool,
    /// The sequence number in the answer before that.
    before: Option<u64>,
    /// When its sequence number was last seen to change.
    written_at: Option<Instant>,
    /// The slots of its shard at its last answer, and whether they were the same at the one before.
    slots: (SlotSet, bool),
    /// The last version that was pushed to it successfully.
    pushed_version: u64,
    /// When its last resynchronisation began, with the engine's mark unless it has failed.
    resync: Option<(Instant, Option<u64>)>,
}

/// Whether a node is the master, or may be the master again because its successor has not taken over.
pub(super) fn leads(cluster: &Cluster, shard: &Shard, node: &Node) -> bool {
    let may_stay =
        cluster.uses_gossip() && shard.is_switching && shard.replaced.as_ref() == Some(&node.id);
    may_stay
        || node.role == Role::Master
        || shard.announced_master().is_some_and(|it| it.id == node.id)
}

/// What the leader remembers of a cluster's probes, for as long as it leads.
pub(super) struct ProbeHistory {
    nodes: HashMap<NodeId, NodeHealth>,
    /// When each handover was first seen, by the id of its shard and its version.
    handovers: HashMap<(u64, u64), Instant>,
    events: Vec<NewEvent>,
    /// What was already reported, so that it is not repeated with every probe.
    reported: HashSet<Message>,
    /// When the last round began.
    now: Instant,
}

impl ProbeHistory {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            nodes: HashMap::new(),
            handovers: HashMap::new(),
            events: vec![],
            reported: HashSet::new(),
            now,
        }
    }

    /// Whether an answer comes from the process whose data is known. A master that was restarted may have less.
    pub(super) fn is_trusted(&self, id: &NodeId, probe: &Probe) -> bool {
        self.reading(id).is_some_and(|known| known.process == probe.process)
    }

    /// Records the data of a master that was checked, or what a previous leader has stored.
    pub(super) fn trust(&mut self, id: &NodeId, reading: DataReading) {
        if self.reading(id).is_some() {
            // A full copy from before a master's restart may have writes that it has lost.
            self.nodes.values_mut().for_each(|node| node.resync = None);
        }
        let health = self.nodes.entry(id.clone()).or_default();
        (health.reading, health.before) = (Some(reading), None);
    }

    /// Records that a master may have lost data. That holds until it answers with data that is trusted.
    pub(super) fn suspect(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().is_suspect = true;
    }

    pub(super) fn is_suspect(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.is_suspect)
    }

    fn of<T: Default>(&self, id: &NodeId, read: impl FnOnce(&NodeHealth) -> T) -> T {
        self.nodes.get(id).map(read).unwrap_or_default()
    }

    /// A node's last known data; none if it has never answered.
    pub(super) fn reading(&self, id: &NodeId) -> Option<&DataReading> {
        self.nodes.get(id)?.reading.as_ref()
    }

    /// Whether a node has been silent long enough to be replaced.
    pub(super) fn is_down(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.is_down)
    }

    /// Whether a node has missed a probe, and does not count as down yet.
    pub(super) fn suspects_any(&self) -> bool {
        self.nodes.values().any(|node| node.misses.count > 0 && !node.is_down)
    }

    /// The number of probes in a row that a node has not answered.
    pub(super) fn misses(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.misses.count)
    }

    /// How long a node had not answered when the round began.
    pub(super) fn silence(&self, id: &NodeId) -> Duration {
        self.of(id, |node| node.misses.lasts(self.now))
    }

    /// How long a node has not answered, up to a moment within the round.
    pub(super) fn silence_until(&self, id: &NodeId, now: Instant) -> Duration {
        self.of(id, |node| node.misses.lasts(now))
    }

    pub(super) fn record_accepted(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().has_accepted = true;
    }

    /// Whether the address of a node has accepted a connection since the node fell silent.
    pub(super) fn has_accepted(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.has_accepted)
    }

    /// Whether a node was a replica at its last answer.
    pub(super) fn was_replica(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.was_replica)
    }

    /// The number of probes in a row in which the chosen master of a replica set has not been confirmed.
    pub(super) fn waits_for_role(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.appointed.count)
    }

    pub(super) fn record_failed_takeover(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().failed_at = Some(self.now);
    }

    /// Whether a replica was lately chosen as the master, and has not become it.
    pub(super) fn has_failed_takeover(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.failed_at.is_some_and(|at| self.now < at + FAILURE_COUNTS))
    }

    /// Whether a replica has failed to take over during the master's current outage. A replica that has failed in an
    /// earlier outage may have writes that no other has.
    pub(super) fn has_failed_to_replace(&self, id: &NodeId, master: &NodeId) -> bool {
        let read_at = self.of(master, |node| node.read_at);
        self.has_failed_takeover(id) && self.of(id, |node| node.failed_at) >= read_at
    }

    /// The last answer of a node that this leader has seen as the master, and the slots that it had then.
    pub(super) fn as_master(&self, id: &NodeId) -> Option<&(DataReading, SlotSet)> {
        self.nodes.get(id)?.as_master.as_ref()
    }

    /// The number of probes in a row in which a linked replica has lacked many keys of its master, or its history.
    pub(super) fn unlike_master(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.unlike_master.count)
    }

    /// How long ago this leader has seen a resynchronisation of a node complete.
    pub(super) fn since_resynced(&self, id: &NodeId) -> Option<Duration> {
        self.of(id, |node| node.resynced_at.map(|at| self.now - at))
    }

    /// Whether a shard had slots at the last reading of its master that it no longer has.
    pub(super) fn had_other_slots(&self, id: &NodeId, slots: &SlotSet) -> bool {
        self.of(id, |node| !node.slots.0.without(slots).is_empty())
    }

    /// The number of probes in a row in which a master has refused writes.
    pub(super) fn refusals(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.refusals.count)
    }

    /// The number of probes in a row in which a master has been well.
    pub(super) fn stability(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.stable.count)
    }

    /// The number of probes in a row in which a replica has not followed a master that answered.
    pub(super) fn apart(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.apart.count)
    }

    /// How long a node's sequence number has stood still.
    pub(super) fn idle(&self, id: &NodeId) -> Duration {
        self.of(id, |node| node.written_at.map_or(Duration::ZERO, |at| self.now - at))
    }

    /// A node's sequence number in the answer before the last; none if it has not answered twice.
    pub(super) fn sequence_before(&self, id: &NodeId) -> Option<u64> {
        self.of(id, |node| node.before)
    }

    /// A master's sequence number in the answer before the last, if no slots have arrived since. A replica that has
    /// reached it has the keys of all slots.
    pub(super) fn goal(&self, id: &NodeId) -> Option<u64> {
        self.of(id, |node| node.before.filter(|_| node.slots.1))
    }

    /// How long this leader has seen a handover of a shard.
    pub(super) fn handover_age(&self, shard: u64, version: u64) -> Duration {
        let since = self.handovers.get(&(shard, version));
        since.map_or(Duration::ZERO, |since| self.now - *since)
    }

    /// Whether this version of the topology was pushed to a node.
    pub(super) fn was_pushed(&self, id: &NodeId, version: u64) -> bool {
        self.of(id, |node| node.pushed_version == version)
    }

    /// Records that this version of the topology was pushed to a node.
    pub(super) fn record_push(&mut self, id: &NodeId, version: u64) {
        self.nodes.entry(id.clone()).or_default().pushed_version = version;
    }

    /// How long ago a node's resynchronisation began, and its mark unless it has failed.
    pub(super) fn resync(&self, id: &NodeId) -> Option<(Duration, Option<u64>)> {
        self.of(id, |node| node.resync.map(|(at, mark)| (self.now - at, mark)))
    }

    /// Records that a node's resynchronisation has begun, or failed to.
    pub(super) fn resync_began(&mut self, id: &NodeId, mark: Option<u64>) {
        self.nodes.entry(id.clone()).or_default().resync = Some((self.now, mark));
    }

    /// Has the resynchronisation of a node begin again.
    pub(super) fn forget_resync(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().resync = None;
    }

    /// Forgets the resynchronisations of nodes that need none.
    pub(super) fn forget_resyncs(&mut self, cluster: &Cluster) {
        for (_, node) in cluster.nodes().filter(|(_, node)| !node.needs_resync) {
            if let Some(health) = self.nodes.get_mut(&node.id)
                && health.resync.take().is_some()
            {
                health.resynced_at = Some(self.now);
            }
        }
    }

    pub(super) fn report(&mut self, kind: EventKind, text: Message) {
        self.events.push((kind, text));
    }

    /// Reports a problem once, however many rounds it lasts.
    pub(super) fn report_once(&mut self, kind: EventKind, text: Message) {
        if self.reported.insert(text.clone()) {
            self.events.push((kind, text));
        }
    }

    pub(super) fn take_events(&mut self) -> Vec<NewEvent> {
        std::mem::take(&mut self.events)
    }

    pub(super) fn restore_events(&mut self, events: Vec<NewEvent>) {
        self.events.splice(0..0, events);
        // An outage of the store must not fill the memory.
        self.events.truncate(1_000);
    }
}
