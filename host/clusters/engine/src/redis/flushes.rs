//! Counts a node's `FLUSHALL` and `FLUSHDB` commands. The default sections of `INFO` lack that count, so it is read only
//! when the node has fewer keys than at its last probe.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Redis;
use super::writes::FORGET_AFTER;
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError, Probe};
use crate::pruning::prune_if_full;
use crate::storage;

struct FlushCount {
    process: Option<String>,
    keys: u64,
    flushes: u64,
    probed_at: Instant,
}

/// The count at each address, as of its last probe. Clones share the entries.
#[derive(Clone, Default)]
pub(super) struct FlushCounts(Arc<Mutex<HashMap<NodeAddr, FlushCount>>>);

impl Redis {
    pub(super) async fn count_flushes(
        &self,
        node: &NodeAccess,
        probe: &Probe,
    ) -> Result<u64, NodeError> {
        let keys = probe.lineage.as_ref().map_or(0, |it| it.keys);
        let known = self.flush_counts.0.lock().get(&node.addr).and_then(|last| {
            (last.process == probe.process && last.keys <= keys).then_some(last.flushes)
        });
        let flushes = match known {
            Some(flushes) => flushes,
            None => storage::flushes(&self.ask::<String>(node, &["INFO", "commandstats"]).await?),
        };
        let (mut all, probed_at) = (self.flush_counts.0.lock(), Instant::now());
        prune_if_full(&mut all, |it| probed_at - it.probed_at < FORGET_AFTER);
        let process = probe.process.clone();
        all.insert(node.addr.clone(), FlushCount { process, keys, flushes, probed_at });
        Ok(flushes)
    }
}
