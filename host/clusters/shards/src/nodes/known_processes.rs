//! What this member knows of the process at the address of each node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_engine::{NodeId, Probe, prune_if_full};
use tokio::time::Instant;

use crate::control::DataReading;

/// A node that was not probed for this long may be forgotten.
const UNUSED: Duration = Duration::from_secs(24 * 3_600);

struct KnownProcess {
    /// The node's last probe result. Only answers from a server that is confirmed to be this node count.
    reading: Option<DataReading>,
    /// The replication id in the first answer of the node's current process.
    first_history: Option<String>,
    /// The id of a process at the node's address that was found to be a foreign server, because its data does not match
    /// the shard's.
    refuted: Option<String>,
    /// The time of the last probe at which this node was the master that clients were sent to.
    announced_at: Option<Instant>,
    used_at: Instant,
}

/// What this member knows about the server process of each node. Clones share the same map.
#[derive(Clone, Default)]
pub(super) struct KnownProcesses(Arc<Mutex<HashMap<NodeId, KnownProcess>>>);

impl KnownProcesses {
    pub(super) fn remember(&self, id: &NodeId, probe: &Probe) {
        self.with(id, |known| {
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

    pub(super) fn note_announced(&self, id: &NodeId) {
        self.with(id, |known| known.announced_at = Some(Instant::now()));
    }

    pub(super) fn was_announced_within(&self, id: &NodeId, time: Duration) -> bool {
        self.with(id, |known| known.announced_at.is_some_and(|at| at.elapsed() < time))
    }

    pub(super) fn refute(&self, id: &NodeId, probe: &Probe) {
        self.with(id, |known| known.refuted = probe.process.clone());
    }

    pub(super) fn is_refuted(&self, id: &NodeId, probe: &Probe) -> bool {
        self.with(id, |known| known.refuted.is_some() && known.refuted == probe.process)
    }

    fn with<T>(&self, id: &NodeId, visit: impl FnOnce(&mut KnownProcess) -> T) -> T {
        let (mut all, used_at) = (self.0.lock(), Instant::now());
        prune_if_full(&mut all, |known| used_at - known.used_at < UNUSED);
        let known = all.entry(id.clone()).or_insert(KnownProcess {
            reading: None,
            first_history: None,
            refuted: None,
            announced_at: None,
            used_at,
        });
        known.used_at = used_at;
        visit(known)
    }
}
