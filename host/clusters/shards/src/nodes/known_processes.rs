//! What this member knows of the process at the address of each node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_engine::{KeyComparison, NodeId, Probe, prune_if_full};
use tokio::time::Instant;

use crate::control::DataReading;

/// A node that was not probed for this long may be forgotten.
const UNUSED: Duration = Duration::from_secs(24 * 3_600);

/// A fact about a process that holds for its whole life, although its later writes could hide it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Finding {
    /// Its Kvrocks log differs from the shard's.
    OtherLog,
    /// It has started from other files than the node had written.
    Restored,
    /// It has no keys in the slots of other shards.
    HidesNoKeys,
}

struct KnownProcess {
    /// The node's last probe result. Only answers from a server that is confirmed to be this node count.
    reading: Option<DataReading>,
    /// The replication id in the first answer of the node's current process.
    first_history: Option<String>,
    /// The id of the last process at the node's address about which each finding was made.
    findings: HashMap<Finding, String>,
    /// How far the node's keys have been compared with those of its restarted master, and the processes of the two.
    compared_keys: Option<([Option<String>; 2], KeyComparison)>,
    /// When the node last answered.
    answered_at: Option<Instant>,
    used_at: Instant,
}

/// What this member knows about the server process of each node. Clones share the same map.
#[derive(Clone, Default)]
pub(crate) struct KnownProcesses(Arc<Mutex<HashMap<NodeId, KnownProcess>>>);

impl KnownProcesses {
    pub(super) fn remember(&self, id: &NodeId, probe: &Probe) {
        self.with(id, |known| {
            known.answered_at = Some(Instant::now());
            if known.reading.replace(probe.into()).is_none_or(|it| it.process != probe.process) {
                known.first_history = probe.lineage.as_ref().map(|it| it.id.clone());
            }
        });
    }

    /// Whether a node's replication id has changed since this member first probed the node's current process. A full
    /// resynchronisation from a master causes such a change.
    pub(super) fn has_changed_history(&self, id: &NodeId, now: &DataReading) -> bool {
        self.with(id, |known| {
            let both = known.first_history.as_ref().zip(now.lineage.as_ref());
            known.reading.as_ref().is_some_and(|it| it.process == now.process)
                && both.is_some_and(|(first, now)| now.ids().all(|id| id != first))
        })
    }

    pub(super) fn reading(&self, id: &NodeId) -> Option<DataReading> {
        self.with(id, |known| known.reading.clone())
    }

    pub(super) fn since_answer(&self, id: &NodeId) -> Option<Duration> {
        self.with(id, |known| Some(known.answered_at?.elapsed()))
    }

    pub(super) fn note(&self, id: &NodeId, probe: &Probe, finding: Finding) {
        self.with(id, |known| known.findings.extend(probe.process.clone().map(|it| (finding, it))));
    }

    pub(super) fn has(&self, id: &NodeId, probe: &Probe, finding: Finding) -> bool {
        let is_this = |process: &String| probe.process.as_ref() == Some(process);
        self.with(id, |known| known.findings.get(&finding).is_some_and(is_this))
    }

    /// Keeps a comparison of a replica's keys for the next round. `probes` are those of its master and its own.
    pub(crate) fn keep_comparison(&self, id: &NodeId, probes: [&Probe; 2], keys: KeyComparison) {
        let processes = probes.map(|it| it.process.clone());
        self.with(id, |known| known.compared_keys = Some((processes, keys)));
    }

    /// Takes the comparison that was kept for the same two processes.
    pub(crate) fn take_comparison(
        &self,
        id: &NodeId,
        probes: [&Probe; 2],
    ) -> Option<KeyComparison> {
        let (processes, keys) = self.with(id, |known| known.compared_keys.take())?;
        (processes == probes.map(|it| it.process.clone())).then_some(keys)
    }

    fn with<T>(&self, id: &NodeId, visit: impl FnOnce(&mut KnownProcess) -> T) -> T {
        let (mut all, used_at) = (self.0.lock(), Instant::now());
        prune_if_full(&mut all, |known| used_at - known.used_at < UNUSED);
        let known = all.entry(id.clone()).or_insert(KnownProcess {
            reading: None,
            first_history: None,
            findings: HashMap::new(),
            compared_keys: None,
            answered_at: None,
            used_at,
        });
        known.used_at = used_at;
        visit(known)
    }
}
