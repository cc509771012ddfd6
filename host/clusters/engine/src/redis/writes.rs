//! Distinguishes a node's writes from the pings and Pub/Sub messages in its replication stream.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Redis;
use crate::info::{command_calls, number};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError, Probe, SinceStart};
use crate::pruning::prune_if_full;

/// A fingerprint of a node's data that changes with every write: the process, the number of keys, the size of the
/// append-only file, and the count of unsaved changes.
type DataState = (Option<String>, u64, Option<u64>, u64);

/// An address that has not been probed for this long can be forgotten, because its node was removed or has moved.
pub(super) const FORGET_AFTER: Duration = Duration::from_secs(3_600);

struct LastWrite {
    state: DataState,
    /// The node's replication offset just after its last write. It comes from the first probe that showed the data in
    /// its current state.
    sequence: u64,
    probed_at: Instant,
}

/// For each node address, the replication offset of the node's last write, as inferred from its probes. Clones share
/// the entries.
#[derive(Clone, Default)]
pub(super) struct LastWrites(Arc<Mutex<HashMap<NodeAddr, LastWrite>>>);

impl LastWrites {
    /// Records a probe, and returns the replication offset of the node's last write ([`Probe::last_write`]).
    pub(super) fn note(&self, addr: &NodeAddr, probe: &Probe) -> Option<u64> {
        let data = probe.lineage.as_ref()?;
        let state = (probe.process.clone(), data.keys, data.log_bytes, data.unsaved);
        self.record(addr, LastWrite { state, sequence: probe.sequence, probed_at: Instant::now() })
    }

    fn record(&self, addr: &NodeAddr, seen: LastWrite) -> Option<u64> {
        let mut all = self.0.lock();
        match all.get_mut(addr) {
            Some(known) if known.state == seen.state && known.sequence <= seen.sequence => {
                known.probed_at = seen.probed_at;
                return Some(known.sequence);
            }
            Some(known) => *known = seen,
            None => {
                prune_if_full(&mut all, |it| seen.probed_at - it.probed_at < FORGET_AFTER);
                all.insert(addr.clone(), seen);
            }
        }
        None
    }
}

impl Redis {
    pub(super) async fn count_since_start(
        &self,
        node: &NodeAccess,
    ) -> Result<SinceStart, NodeError> {
        let (info, writing) = tokio::join!(
            self.ask::<String>(node, &["INFO", "all"]),
            self.ask::<HashSet<String>>(node, &["ACL", "CAT", "write"])
        );
        let info = info?;
        // If `ACL CAT write` failed, count every command as a write, except those that Portolan and replicas send.
        let is_writing = |name: &str| match &writing {
            // Portolan itself writes and removes its mark.
            _ if name.starts_with("function|") => false,
            Ok(writing) => writing.contains(name),
            Err(_) => !NEVER_WRITING.contains(&name.split('|').next().unwrap_or(name)),
        };
        let sum =
            |names: [&str; 2]| names.iter().filter_map(|it| number::<u64>(&info, it)).sum::<u64>();
        Ok(SinceStart {
            writes: command_calls(&info, is_writing),
            removals: command_calls(&info, |name| {
                is_writing(name) && !NEVER_REMOVING.contains(&name)
            }),
            wide_writes: command_calls(&info, |name| {
                is_writing(name) && (name == "mset" || !NEVER_REMOVING.contains(&name))
            }),
            messages: command_calls(&info, |name| ["publish", "spublish"].contains(&name)),
            dropped_keys: sum(["expired_keys", "evicted_keys"]),
            was_followed: sum(["sync_full", "sync_partial_ok"]) > 0,
        })
    }
}

/// Common write commands that never remove their key.
const NEVER_REMOVING: [&str; 20] = [
    "append", "decr", "decrby", "getset", "hincrby", "hmset", "hset", "hsetnx", "incr", "incrby",
    "lpush", "mset", "psetex", "rpush", "sadd", "set", "setex", "setnx", "xadd", "zadd",
];

const NEVER_WRITING: [&str; 12] = [
    "acl", "auth", "client", "cluster", "config", "info", "multi", "ping", "psync", "pubsub",
    "replconf", "slaveof",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_addresses_displace_only_addresses_that_are_no_longer_probed() {
        let (writes, start) = (LastWrites::default(), Instant::now());
        let probe = |addr: &str, sequence, after| {
            let seen = LastWrite { state: (None, 1, None, 0), sequence, probed_at: start + after };
            writes.record(&addr.parse().unwrap(), seen)
        };
        assert_eq!(probe("10.0.0.1:6379", 5, Duration::ZERO), None);
        assert_eq!(probe("10.0.0.2:6379", 5, Duration::ZERO), None);
        assert_eq!(probe("10.0.0.1:6379", 19, FORGET_AFTER / 2), Some(5));

        for port in 1..=100 {
            assert_eq!(probe(&format!("10.0.0.3:{port}"), 5, FORGET_AFTER), None);
        }
        assert_eq!(probe("10.0.0.1:6379", 33, FORGET_AFTER), Some(5));
        assert_eq!(writes.0.lock().len(), 101, "all but 10.0.0.2");
    }
}
