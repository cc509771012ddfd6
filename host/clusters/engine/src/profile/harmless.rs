//! The differences in settings that clients do not notice after a failover. A setting that is not listed here must be equal.

/// A list of setting names. A `*` at either end of a name matches any text.
type Names = &'static [&'static str];

/// Settings that are specific to one machine, such as ports and paths.
#[rustfmt::skip]
const PLACE: Names = &[
    "bind", "bind-source-addr", "port", "cluster-port", "unixsocket*", "socket-*", "rdma-*", "mptcp", "*dir",
    "*filename", "appenddirname", "*-file", "*-file-pass", "aclfile", "pidfile", "db-name", "daemonize", "supervised",
    "availability-zone", "cluster-announce-human-nodename", "*cpulist", "oom-score-*", "disable-thp", "ignore-warnings",
];
/// Settings for logging and diagnostics, which only the operator notices.
#[rustfmt::skip]
const DIAGNOSTICS: Names = &[
    "log*", "syslog-*", "slowlog-*", "commandlog-*", "latency-*", "crash-*", "profiling-*", "histogram-*",
    "*-log-max-len", "acllog-max-len", "always-show-logo", "*proc-title*", "hide-user-data-from-log",
    "cluster-slot-stats-enabled", "key-memory-histograms", "enable-debug-command", "enable-module-command",
    "enable-protected-configs",
];
/// Settings that trade speed for memory or disk.
#[rustfmt::skip]
const TUNING: Names = &[
    "*hz", "io-threads*", "workers", "active*", "lazyfree-*", "jemalloc-*", "tcp-*", "max-new-*", "prefetch-*", "lookahead",
    "*-listpack-entries", "*-listpack-value", "*-listpack-size", "*-ziplist-entries", "*-ziplist-value", "*-ziplist-size",
    "set-max-intset-entries", "list-compress-depth", "stream-node-*", "hll-sparse-max-bytes", "lfu-*", "maxmemory-samples",
    "maxmemory-eviction-tenacity", "auto-aof-rewrite-*", "*-incremental-fsync", "rdbcompression", "rdbchecksum",
    "tls-session-*", "*-cron", "compaction-*", "force-compact-*", "max-backup-*", "purge-backup-*", "max-io-mb",
    "rocksdb.block_*", "rocksdb.max_*", "rocksdb.level*", "rocksdb.compression*", "*_cache_size", "*_buffer_size",
];
/// Settings that may differ between a master and its replica. Some matter only to a replica or a migration, and some
/// change with the node's role. The others are checked separately when the outcome of a failover is predicted.
#[rustfmt::skip]
const ROLE: Names = &[
    "replicaof", "slaveof", "masterauth", "masteruser", "primaryauth", "primaryuser", "repl-backlog-*", "repl-diskless-*",
    "repl-ping-*", "repl-disable-tcp-nodelay", "replica-announce*", "slave-announce*", "*-priority", "*-lazy-flush",
    "*-serve-stale-data", "*-no-failover", "min-replicas-*", "min-slaves-*", "cluster-allow-replica-migration",
    "migrate-*", "persist-cluster-nodes-enabled",
];
/// Settings whose values may differ between nodes, as long as both nodes set them or neither does.
const OWN: Names = &["cluster-announce-*", "tls-port", "save"];
/// The names of server settings that are upper limits, and so may safely be higher on a replica than on its master. A
/// setting with the value 0 counts as unlimited.
#[rustfmt::skip]
const LIMITS: Names = &[
    "maxmemory", "max-db-size", "maxclients", "databases", "cluster-databases", "proto-max-bulk-len",
    "client-query-buffer-limit", "timeout",
];

fn is_among(names: Names, name: &str) -> bool {
    names.iter().any(|it| match (it.strip_prefix('*'), it.strip_suffix('*')) {
        (Some(_), Some(_)) => name.contains(it.trim_matches('*')),
        (Some(end), None) => name.ends_with(end),
        (None, Some(start)) => name.starts_with(start),
        (None, None) => name == *it,
    })
}

/// Whether it is harmless that a setting has one value on a master and another on its successor.
pub(super) fn is_harmless(name: &str, master: &str, successor: &str) -> bool {
    let is_unset = |value| matches!(value, "" | "0");
    let limit = |value: &str| value.parse::<u64>().ok().map(|it| it.wrapping_sub(1));
    [PLACE, DIAGNOSTICS, TUNING, ROLE].into_iter().any(|it| is_among(it, name))
        || is_among(OWN, name) && is_unset(master) == is_unset(successor)
        || is_among(LIMITS, name) && limit(master).is_some_and(|it| Some(it) <= limit(successor))
        || (name, successor) == ("appendonly", "yes")
}
