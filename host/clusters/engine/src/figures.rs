//! A node's statistics, for display to users.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::info::{field, keyspace, number};

/// The statistics that a server reports about itself. A figure is null if this kind of server does not report it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct NodeFigures {
    /// The release of the server.
    pub version: Option<String>,
    /// Seconds since the server started.
    pub uptime_s: Option<u64>,
    /// The memory that the server uses. For Kvrocks, the resident memory of its process.
    pub memory_bytes: Option<u64>,
    /// The server's memory limit (`maxmemory`).
    pub memory_limit_bytes: Option<u64>,
    /// The size of the server's data files. Only for Kvrocks.
    pub data_bytes: Option<u64>,
    /// The number of keys on the server.
    pub keys: Option<u64>,
    /// Whether `keys` is RocksDB's estimate. Kvrocks would have to read all keys to count them.
    pub keys_are_estimated: bool,
    /// The number of keys evicted for lack of memory since the server started.
    pub evicted_keys: Option<u64>,
    /// The number of client connections, including Portolan's.
    pub clients: Option<u64>,
    /// The current rate of commands per second.
    pub operations_per_second: Option<u64>,
    /// The number of commands processed since the server started.
    pub operations: Option<u64>,
    /// The number of reads that found their key since the server started.
    pub hits: Option<u64>,
    /// The number of reads that did not find their key since the server started.
    pub misses: Option<u64>,
}

impl NodeFigures {
    /// Reads the `INFO` of Redis, Valkey or Kvrocks.
    pub(crate) fn of(info: &str) -> Self {
        let count = |name: &str| number::<u64>(info, name);
        // Kvrocks and Valkey also report a `redis_version`, the release that they imitate, so that field comes last.
        let versions = ["kvrocks_version", "valkey_version", "redis_version"];
        let version = versions.into_iter().find_map(|name| field(info, name));
        let is_kvrocks = field(info, "kvrocks_version").is_some();
        Self {
            version: version.map(str::to_owned),
            uptime_s: count("uptime_in_seconds"),
            memory_bytes: count("used_memory").or_else(|| count("used_memory_rss")),
            memory_limit_bytes: count("maxmemory").filter(|limit| *limit > 0),
            data_bytes: count("used_db_size"),
            keys: match is_kvrocks {
                true => count("estimate_keys[metadata]"),
                false => Some(keyspace(info, ":keys=")),
            },
            keys_are_estimated: is_kvrocks,
            evicted_keys: count("evicted_keys"),
            clients: count("connected_clients"),
            operations_per_second: count("instantaneous_ops_per_sec"),
            operations: count("total_commands_processed"),
            hits: count("keyspace_hits"),
            misses: count("keyspace_misses"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kvrocks_has_only_an_estimate_of_its_keys() {
        // This `INFO` output comes from a Kvrocks 2.14.0 server that held three keys.
        let figures = NodeFigures::of(
            "kvrocks_version:2.14.0\r\nredis_version:4.0.0\r\nused_memory_rss:33632256\r\n\
             db0:keys=0,expires=0,avg_ttl=0,expired=0\r\nestimate_keys[metadata]:3\r\n",
        );
        assert_eq!(figures.version.as_deref(), Some("2.14.0"));
        assert_eq!((figures.keys, figures.keys_are_estimated), (Some(3), true));
        assert_eq!(figures.memory_bytes, Some(33_632_256));
    }
}
