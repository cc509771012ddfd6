//! How much a node holds, and how much it may hold.

use std::time::Duration;

use crate::info::{field, keyspace, number};
use crate::release::Release;

/// A node's data and the limits on it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Capacity {
    /// The number of keys. For Kvrocks this is RocksDB's estimate.
    pub keys: u64,
    /// How many of the keys have a TTL. Kvrocks does not say.
    pub expiring_keys: u64,
    /// The size of the keys and their values, in bytes.
    pub data_bytes: u64,
    /// Empty if nothing limits the node.
    pub limits: Vec<Limit>,
    pub eviction: Eviction,
    /// How many keys the node has evicted since it started.
    pub evicted_keys: u64,
    /// How many commands of a master or of an atomic migration the node has refused since it started, if it says.
    pub dropped_commands: Option<u64>,
    /// By how many bytes the replication backlog can still grow. The backlog counts towards `maxmemory`.
    pub backlog_growth: u64,
    /// Whether the node would drop the keys of an atomic migration while it lacks replicas.
    pub drops_refused_imports: bool,
    /// How many replicas are connected to a Redis or Valkey node.
    pub connected_replicas: usize,
    /// How long the node's last fork has stalled it.
    pub fork_time: Duration,
}

/// One limit of a node, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    pub kind: LimitKind,
    pub used: u64,
    pub total: u64,
}

/// What a [`Limit`] applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitKind {
    /// `maxmemory` of Redis and Valkey.
    Memory,
    /// The file system that holds the data of Kvrocks.
    Disk,
    /// `max-db-size` of Kvrocks.
    Database,
}

/// The keys that a node evicts when it reaches its memory limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Eviction {
    /// The node refuses writes instead.
    #[default]
    Nothing,
    /// The `volatile-*` policies.
    ExpiringKeys,
    /// The `allkeys-*` policies.
    AllKeys,
}

impl Capacity {
    /// Reads the `INFO` of Redis or Valkey.
    pub(crate) fn of_redis(info: &str) -> Self {
        let count = |name| number::<u64>(info, name).unwrap_or(0);
        let used = count("used_memory").saturating_sub(count("mem_not_counted_for_evict"));
        let memory = Limit { kind: LimitKind::Memory, used, total: count("maxmemory") };
        Self {
            keys: keyspace(info, ":keys="),
            expiring_keys: keyspace(info, ",expires="),
            data_bytes: count("used_memory_dataset"),
            limits: Vec::from_iter((memory.total > 0).then_some(memory)),
            eviction: match field(info, "maxmemory_policy").and_then(|it| it.split_once('-')) {
                Some(("allkeys", _)) => Eviction::AllKeys,
                Some(("volatile", _)) => Eviction::ExpiringKeys,
                _ => Eviction::Nothing,
            },
            evicted_keys: count("evicted_keys"),
            dropped_commands: number(info, "unexpected_error_replies"),
            backlog_growth: match count("repl_backlog_active") {
                0 => 0,
                _ => count("repl_backlog_size").saturating_sub(count("repl_backlog_histlen")),
            },
            // `INFO` counts the good replicas exactly if `min-replicas-to-write` is in force, and shows that even where
            // `CONFIG` is forbidden.
            drops_refused_imports: field(info, "min_slaves_good_slaves").is_some()
                && Release::of(info).is_none_or(Release::drops_refused_imports),
            connected_replicas: info.matches(",state=online").count(),
            fork_time: Duration::from_micros(count("latest_fork_usec")),
        }
    }

    /// Reads the `INFO` of Kvrocks. Its `used_db_size` counts only files, so the write buffers are added.
    pub(crate) fn of_kvrocks(info: &str) -> Self {
        let count = |name| number::<u64>(info, name).unwrap_or(0);
        let data_bytes = count("used_db_size") + count("cur_mem_tables");
        let limits = [
            Limit {
                kind: LimitKind::Disk,
                used: count("used_disk_size"),
                total: count("disk_capacity"),
            },
            Limit { kind: LimitKind::Database, used: data_bytes, total: count("max_db_size") },
        ];
        Self {
            keys: count("estimate_keys[metadata]"),
            data_bytes,
            limits: limits.into_iter().filter(|it| it.total > 0).collect(),
            ..Self::default()
        }
    }

    /// How many of `bytes` belong to keys without a TTL, going by the share of such keys at this node.
    pub fn lasting_share_of(&self, bytes: u64) -> u64 {
        let expiring =
            u128::from(bytes) * u128::from(self.expiring_keys) / u128::from(self.keys.max(1));
        bytes.saturating_sub(expiring.try_into().unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_is_limited_only_by_maxmemory() {
        let of = |limit: u64| {
            Capacity::of_redis(&format!(
                "used_memory:900\nmem_not_counted_for_evict:100\nmaxmemory:{limit}\nmaxmemory_policy:volatile-lru\n\
                 repl_backlog_active:1\nrepl_backlog_size:50\nrepl_backlog_histlen:20\n# Keyspace\ndb0:keys=4,expires=3\n"
            ))
        };
        assert_eq!(of(0).limits, []);
        let limited = of(1_000);
        assert_eq!(limited.limits, [Limit { kind: LimitKind::Memory, used: 800, total: 1_000 }]);
        assert_eq!((limited.eviction, limited.backlog_growth), (Eviction::ExpiringKeys, 30));
        assert_eq!(limited.lasting_share_of(100), 25);
    }

    #[test]
    fn the_keys_of_kvrocks_count_before_they_reach_a_file() {
        let fresh = Capacity::of_kvrocks(
            "used_db_size:0\nmax_db_size:0\ndisk_capacity:1000\nused_disk_size:200\ncur_mem_tables:70\n",
        );
        assert_eq!(fresh.data_bytes, 70);
        assert_eq!(fresh.limits, [Limit { kind: LimitKind::Disk, used: 200, total: 1_000 }]);
    }
}
