//! What a node's files are known to hold, and whether a restarted server has loaded those files or others.
//!
//! A crash can lose what a server had not written yet. It cannot take the server back behind its last snapshot, or
//! behind what its log held a moment earlier. A server that starts from there was given other files on purpose, and
//! its data must not be overwritten without consent. `control::files` keeps these facts up to date.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_engine::{Lineage, NodeId, Probe, Release, Role};
use serde::{Deserialize, Serialize};

/// A place in a node's data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The generation of the replica set's mark, or 0 without the mark.
    pub(crate) generation: u64,
    /// The replication offset of a snapshot, the bytes appended to an append-only file, or a Kvrocks sequence number.
    pub(crate) offset: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Files {
    /// The process that has written the files.
    pub(crate) process: Option<String>,
    /// The files reach at least this far.
    pub(crate) floor: Position,
    /// The `aof_base_size` of a node with an append-only file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) base_bytes: Option<u64>,
    /// The node's snapshot has one of these replication ids. Empty if it may have another, or none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) histories: Vec<String>,
    /// A snapshot from before the node's last write, whose offset comes first, has at most so many keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) most_keys: Option<(u64, u64)>,
    /// How many keys a replica had left after a flush that this node passed on just before it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) flushed_to: Option<u64>,
    /// How many flushes the process has executed.
    pub(crate) flushes: u64,
    /// Whether the files have the replica set's mark.
    pub(crate) is_marked: bool,
    /// Whether the node is a cache that writes no files.
    pub(crate) keeps_nothing: bool,
}

/// A server that has restarted.
pub(crate) struct Start<'a> {
    pub(crate) probe: &'a Probe,
    /// The generation of its mark, as in [`Position`].
    pub(crate) generation: u64,
    /// The replication ids of the shard's other nodes. The node may have saved under one of them after its last probe.
    pub(crate) current_histories: Vec<String>,
}

impl Files {
    /// Whether a server that loads these files can prove that it is the node.
    pub(crate) fn can_prove(&self) -> bool {
        self.is_marked || !self.histories.is_empty()
    }

    /// Whether a server that has loaded data cannot have loaded it from these files.
    pub(crate) fn are_replaced_in(&self, start: &Start<'_>) -> bool {
        let Start { probe, generation, .. } = *start;
        let Some(now) = &probe.lineage else {
            return generation < self.floor.generation || probe.sequence < self.floor.offset;
        };
        if probe.is_linked {
            return false;
        }
        let loaded_keys = probe.storage.and_then(|it| it.loaded_keys).filter(|_| !now.is_logged);
        let undoes_flush =
            self.flushed_to.is_some_and(|left| loaded_keys.unwrap_or(now.keys) > left);
        undoes_flush
            || match (self.base_bytes, now.is_logged) {
                (Some(base_bytes), true) => {
                    // A larger base comes from a rewrite after the last probe. Redis 6.2 calls all that it loads its base.
                    let is_same_file = probe.release.is_some_and(Release::is_before_7)
                        || now.base_bytes <= Some(base_bytes.max(Lineage::EMPTY_BASE_BYTES));
                    let is_shorter = appended(probe).is_some_and(|it| it < self.floor.offset);
                    generation < self.floor.generation || is_same_file && is_shorter
                }
                (Some(_), false) => true,
                (None, true) => false,
                (None, false) => {
                    loaded_keys.is_some_and(|keys| self.is_other_snapshot(start, now, keys))
                }
            }
    }

    fn is_other_snapshot(&self, start: &Start<'_>, now: &Lineage, loaded_keys: u64) -> bool {
        // A server that starts as a replica goes on under the id of its snapshot.
        let (id, offset) = match (start.probe.role, &now.parent) {
            (Role::Slave, _) => (Some(&now.id), start.probe.sequence),
            (Role::Master, Some((id, offset))) => (Some(id), *offset),
            (Role::Master, None) => (None, 0),
        };
        let is_among = |ids: &[String]| id.is_some_and(|id| ids.contains(id));
        if self.histories.is_empty() || is_among(&self.histories) {
            let has_too_many =
                self.most_keys.is_some_and(|(until, most)| offset <= until && loaded_keys > most);
            return offset < self.floor.offset || has_too_many;
        }
        !is_among(&start.current_histories)
    }
}

/// The bytes that were appended to a server's append-only file since its last rewrite, in a way that a restart does not
/// reduce. `None` during a rewrite.
pub(crate) fn appended(probe: &Probe) -> Option<u64> {
    let lineage = probe.lineage.as_ref()?;
    let (bytes, base) = (lineage.log_bytes?, lineage.base_bytes?);
    // `log_bytes` leaves out an empty base.
    let size = if base <= Lineage::EMPTY_BASE_BYTES { bytes + base } else { bytes };
    Some(if probe.release.is_some_and(Release::is_before_7) {
        size
    } else {
        size.saturating_sub(base)
    })
}

/// The files of the nodes whose clusters this member controls. Clones share the map.
#[derive(Clone, Default)]
pub(crate) struct LatestFiles(Arc<Mutex<HashMap<NodeId, Files>>>);

impl LatestFiles {
    pub(crate) fn get(&self, node: &NodeId) -> Option<Files> {
        self.0.lock().get(node).cloned()
    }

    pub(crate) fn set(&self, node: &NodeId, files: &Files) {
        let mut all = self.0.lock();
        if all.get(node) != Some(files) {
            all.insert(node.clone(), files.clone());
        }
    }

    pub(crate) fn forget(&self, node: &NodeId) {
        self.0.lock().remove(node);
    }
}
