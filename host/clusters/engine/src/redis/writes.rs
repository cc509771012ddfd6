//! Distinguishes a node's writes from the pings and Pub/Sub messages in its replication stream.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::Redis;
use crate::info::{command_calls, number};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError, Probe, SinceStart};

/// A fingerprint of a node's data that changes with every write: the process, the number of keys, the size of the
/// append-only file, and the count of unsaved changes.
type DataState = (Option<String>, u64, Option<u64>, u64);

/// The last fingerprint of each node's data, and the sequence number at which it was first seen. Clones share the map.
#[derive(Clone, Default)]
pub(super) struct LastWrites(Arc<Mutex<HashMap<NodeAddr, (DataState, u64)>>>);

impl LastWrites {
    /// Records a probe, and returns its [`Probe::last_write`].
    pub(super) fn note(&self, addr: &NodeAddr, probe: &Probe) -> Option<u64> {
        let data = probe.lineage.as_ref()?;
        let state = (probe.process.clone(), data.keys, data.log_bytes, data.unsaved);
        let mut all = self.0.lock();
        match all.get(addr) {
            Some((known, since)) if *known == state && *since <= probe.sequence => Some(*since),
            _ => {
                all.insert(addr.clone(), (state, probe.sequence));
                None
            }
        }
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
