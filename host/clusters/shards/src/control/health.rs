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

/// The fraction of the probe interval after which a node that has missed a probe is probed again.
pub(super) const RECHECK: f64 = 0.7;

/// For this long after a replica has failed to take over, other replicas are preferred.
const FAILURE_COUNTS: Duration = Duration::from_secs(30);

/// Counts the consecutive probe rounds in which a condition held. Rounds in quick succession count as one.
#[derive(Debug, Clone, Copy, Default)]
struct Streak {
    count: u32,
    /// The start times of the first and the latest probe round that were counted in this run of consecutive results.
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
    /// The consecutive probes that the node has not answered.
    misses: Streak,
    is_down: bool,
    /// Whether the node's address has accepted a connection during the current run of missed probes. A stalled server
    /// stops accepting once its listen queue is full.
    has_accepted: bool,
    /// The consecutive probes in which the node, as a replica, lacked many of its master's keys or had a different
    /// replication history than its master.
    unlike_master: Streak,
    /// When the node's last resynchronisation completed.
    resynced_at: Option<Instant>,
    /// The consecutive probes in which the node, as a master, refused writes.
    refusals: Streak,
    stable: Streak,
    /// Counts the probes in a row in which the node had been chosen as the new master of a replica set, but did not
    /// report the master role yet.
    appointed: Streak,
    /// When the node last failed to take over, so that its promotion was reverted.
    failed_at: Option<Instant>,
    /// Whether the node was a replica at its last answer.
    was_replica: bool,
    /// Whether the node has refused every connection since this leader last saw it as the master. Refusals mean that
    /// its process was not running, so it cannot have accepted any writes meanwhile.
    has_only_ended: bool,
    /// The node's last probe result as the master, and its shard's slots at that time.
    as_master: Option<(DataReading, Option<SlotSet>)>,
    /// A replica's last probe result before its restart. It supplies the replication id and offset that the server
    /// forgot in the restart, until the replica reconnects or is promoted.
    before_restart: Option<DataReading>,
    /// Whether the replication id and offset in the node's last probe result were copied from `before_restart`. The
    /// leader does that when a restarted server has forgotten them.
    has_restored_position: bool,
    /// The consecutive probes in which the node, as a replica, had no replication link to its master although the
    /// master was healthy.
    apart: Streak,
    /// How far the node, as a replica, should have come when its master last answered. What it lacks of that was not
    /// merely on its way.
    due: Option<u64>,
    /// What the node last reported about its data. For a restarted master, this stays the report from before the
    /// restart until its data is checked.
    reading: Option<DataReading>,
    /// The start of the probe round in which the node last reported on its data.
    read_at: Option<Instant>,
    /// Whether the node is a master whose process may have ended since it last answered.
    is_suspect: bool,
    /// The node's sequence number in its second-to-last answer.
    before: Option<u64>,
    /// When the node's sequence number was last seen to change.
    written_at: Option<Instant>,
    /// The slots that the node's shard owned at the node's last answer. The flag says whether they were the same at the
    /// answer before.
    slots: (SlotSet, bool),
    /// The last topology version that was sent to the node successfully.
    pushed_version: u64,
    /// When the node's last full resync began, and the value to pass to `has_resynced` to check whether it has
    /// finished. That value is `None` if the attempt failed.
    resync: Option<(Instant, Option<u64>)>,
}

/// Whether a node counts as its shard's master. The old master also counts while a failover is incomplete and may still
/// be reverted.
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
    /// The problems that were already reported, so that they are not repeated with every probe.
    reported: HashSet<Message>,
    /// When the last probe round began.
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

    /// Whether a probe comes from the same server process as the node's last trusted answer. A restarted master may
    /// have less data, so it is not trusted until it is checked.
    pub(super) fn is_trusted(&self, id: &NodeId, probe: &Probe) -> bool {
        self.reading(id).is_some_and(|known| known.process == probe.process)
    }

    /// Takes over what the previous leader has last read of a master. Its slots at that time are not stored.
    pub(super) fn recall(&mut self, id: &NodeId, reading: DataReading) {
        self.nodes.entry(id.clone()).or_default().as_master = Some((reading.clone(), None));
        self.trust(id, reading);
    }

    /// Stores `reading` (a master's process id and sequence number) as the baseline for detecting later data loss, such
    /// as that of a restarted master after its data was checked.
    pub(super) fn trust(&mut self, id: &NodeId, reading: DataReading) {
        if self.reading(id).is_some() {
            // Forget the full copies in progress, so that they are started again. A copy that began before the master's
            // restart may contain writes that the master has lost.
            self.nodes.values_mut().for_each(|node| node.resync = None);
        }
        let health = self.nodes.entry(id.clone()).or_default();
        if let Some((as_master, _)) = &mut health.as_master {
            as_master.clone_from(&reading);
        }
        (health.reading, health.before) = (Some(reading), None);
    }

    /// Marks a master as having possibly lost data. The mark stays until the master answers with trusted data.
    pub(super) fn suspect(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().is_suspect = true;
    }

    pub(super) fn is_suspect(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.is_suspect)
    }

    fn of<T: Default>(&self, id: &NodeId, read: impl FnOnce(&NodeHealth) -> T) -> T {
        self.nodes.get(id).map(read).unwrap_or_default()
    }

    /// What the probes last showed of a node's data, such as its replication position; none if the node has never
    /// answered.
    pub(super) fn reading(&self, id: &NodeId) -> Option<&DataReading> {
        self.nodes.get(id)?.reading.as_ref()
    }

    /// Whether a node has failed to answer probes for long enough to count as down and be replaced.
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

    /// How long a node had not answered when the current probe round began.
    pub(super) fn silence(&self, id: &NodeId) -> Duration {
        self.of(id, |node| node.misses.lasts(self.now))
    }

    /// How long a node has not answered, up to a given moment in the current probe round.
    pub(super) fn silence_until(&self, id: &NodeId, now: Instant) -> Duration {
        self.of(id, |node| node.misses.lasts(now))
    }

    pub(super) fn record_accepted(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().has_accepted = true;
    }

    /// Whether a connection to a node's address has succeeded since the node stopped answering probes.
    pub(super) fn has_accepted(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.has_accepted)
    }

    /// Whether a node was a replica at its last answer.
    pub(super) fn was_replica(&self, id: &NodeId) -> bool {
        self.of(id, |node| node.was_replica)
    }

    /// The number of probes in a row in which the chosen master of a replica set has not yet reported the master role.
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

    /// Whether a replica has failed to take over during the master's current outage. A failure in an earlier outage
    /// does not count: the replica deserves another try, since it may have the most data.
    pub(super) fn has_failed_to_replace(&self, id: &NodeId, master: &NodeId) -> bool {
        let read_at = self.of(master, |node| node.read_at);
        self.has_failed_takeover(id) && self.of(id, |node| node.failed_at) >= read_at
    }

    /// The last answer of a node that this leader has seen as the master, and the slots that it had then.
    pub(super) fn as_master(&self, id: &NodeId) -> Option<&(DataReading, Option<SlotSet>)> {
        self.nodes.get(id)?.as_master.as_ref()
    }

    /// For how many probes in a row a connected replica has differed from its master. It differs if it lacks many of
    /// the master's keys, or has an unrelated replication history.
    pub(super) fn unlike_master(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.unlike_master.count)
    }

    /// How long ago this leader saw a node's last resynchronisation complete.
    pub(super) fn since_resynced(&self, id: &NodeId) -> Option<Duration> {
        self.of(id, |node| node.resynced_at.map(|at| self.now - at))
    }

    /// Whether a shard has lost slots since its master last answered a probe. `slots` are the shard's current slots.
    pub(super) fn had_other_slots(&self, id: &NodeId, slots: &SlotSet) -> bool {
        self.of(id, |node| !node.slots.0.without(slots).is_empty())
    }

    /// The number of probes in a row in which a master has refused writes.
    pub(super) fn refusals(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.refusals.count)
    }

    /// The number of probes in a row in which a master has been healthy and accepted writes.
    pub(super) fn stability(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.stable.count)
    }

    /// The number of consecutive probes in which a replica was not replicating from its master, although that master
    /// answered.
    pub(super) fn apart(&self, id: &NodeId) -> u32 {
        self.of(id, |node| node.apart.count)
    }

    /// The sequence number that a replica would have reached by its master's last answer if replication had worked.
    pub(super) fn due(&self, replica: &NodeId, master: &NodeId) -> Option<u64> {
        let recalled = self.as_master(master).filter(|(_, slots)| slots.is_none());
        self.of(replica, |node| node.due).or(recalled.map(|(it, _)| it.written))
    }

    /// How long a node's sequence number has not changed.
    pub(super) fn idle(&self, id: &NodeId) -> Duration {
        self.of(id, |node| node.written_at.map_or(Duration::ZERO, |at| self.now - at))
    }

    /// A node's sequence number in the answer before the last; none if it has not answered twice.
    pub(super) fn sequence_before(&self, id: &NodeId) -> Option<u64> {
        self.of(id, |node| node.before)
    }

    /// The sequence number that a replica must reach to count as synced: the one from the second-to-last probe of the
    /// master `id`. `None` if the shard's slots have changed since then, because the replica could lack the keys of the
    /// new slots.
    pub(super) fn goal(&self, id: &NodeId) -> Option<u64> {
        self.of(id, |node| node.before.filter(|_| node.slots.1))
    }

    /// How long ago this leader first saw that a shard has a handover (a planned failover) in progress.
    pub(super) fn handover_age(&self, shard: u64, version: u64) -> Duration {
        let since = self.handovers.get(&(shard, version));
        since.map_or(Duration::ZERO, |since| self.now - *since)
    }

    /// Whether this version of the topology was sent to a node.
    pub(super) fn was_pushed(&self, id: &NodeId, version: u64) -> bool {
        self.of(id, |node| node.pushed_version == version)
    }

    /// Records that this version of the topology was sent to a node.
    pub(super) fn record_push(&mut self, id: &NodeId, version: u64) {
        self.nodes.entry(id.clone()).or_default().pushed_version = version;
    }

    /// How long ago the leader told a node to do a full resync. Also returns the value that `has_resynced` needs to
    /// check for completion. That value is `None` if the command failed.
    pub(super) fn resync(&self, id: &NodeId) -> Option<(Duration, Option<u64>)> {
        self.of(id, |node| node.resync.map(|(at, mark)| (self.now - at, mark)))
    }

    /// Records that a replica was told to do a full resync from its master. `mark` is the value to pass to
    /// `has_resynced` to check for completion, or `None` if the command failed.
    pub(super) fn resync_began(&mut self, id: &NodeId, mark: Option<u64>) {
        self.nodes.entry(id.clone()).or_default().resync = Some((self.now, mark));
    }

    /// Forgets a node's running resynchronisation, so that a later probe round starts it again.
    pub(super) fn forget_resync(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().resync = None;
    }

    /// Stops tracking the resynchronisation of each node that no longer needs to be resynchronised.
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

    /// Reports a problem once, however many probe rounds it lasts.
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
        // Cap the unsent events, so that an outage of the store does not fill the memory.
        self.events.truncate(1_000);
    }
}
