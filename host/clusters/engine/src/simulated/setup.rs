//! How a server is installed and configured.

use std::collections::BTreeMap;

/// The settings that a simulated server knows, with their defaults.
const DEFAULTS: [(&str, &str); 21] = [
    ("appendfsync", "no"),
    ("appendonly", "no"),
    ("cluster-allow-replica-migration", "yes"),
    ("cluster-node-timeout", "15000"),
    ("cluster-replica-no-failover", "no"),
    ("cluster-require-full-coverage", "yes"),
    ("dir", "/data"),
    ("masterauth", ""),
    ("masteruser", ""),
    ("maxmemory", "0"),
    ("min-replicas-max-lag", "10"),
    ("min-replicas-to-write", "0"),
    ("proc-title-template", "{title} {listen-addr} {server-mode}"),
    ("repl-backlog-size", "1048576"),
    ("repl-diskless-sync", "yes"),
    ("repl-diskless-sync-delay", "5"),
    ("repl-diskless-sync-max-replicas", "0"),
    ("replica-priority", "100"),
    ("requirepass", ""),
    ("save", ""),
    ("slave-read-only", "yes"),
];

/// The program that a server runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    Redis7,
    /// Valkey 8, which replicates the migrating and importing marks of slots, and knows which nodes form a shard.
    Valkey8,
    /// Valkey 9, which adds atomic slot migration to the features of Valkey 8.
    Valkey9,
}

impl Release {
    pub(super) fn is_valkey(self) -> bool {
        self != Self::Redis7
    }
}

/// What a server writes to its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Persistence {
    /// Persistence is off. The server writes to its disk only when it receives a full resync as a replica.
    Nothing,
    /// The server writes a snapshot every ten seconds, and when it shuts down.
    Snapshots,
    AppendOnly,
}

/// Where a server's settings come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigFile {
    /// A file that keeps what `CONFIG REWRITE` has written.
    Rewritable,
    /// A file that is generated anew for each start, as in many containers.
    Generated,
    /// There is no configuration file; the settings come from the command line.
    Absent,
}

/// The release and the configuration of a simulated server.
#[derive(Debug, Clone)]
pub struct Setup {
    pub release: Release,
    /// Whether the server runs in cluster mode (`cluster-enabled`).
    pub is_clustered: bool,
    pub persistence: Persistence,
    pub file: ConfigFile,
    /// The value of both `requirepass` and `masterauth`; empty for no password.
    pub password: &'static str,
    /// Further settings.
    pub settings: Vec<(&'static str, String)>,
    /// The host in the server's `replicaof` setting. The port is always the default one.
    pub replica_of: Option<String>,
}

impl Setup {
    /// A master outside cluster mode, with an append-only file and without a password.
    pub fn new(release: Release) -> Self {
        Self {
            release,
            is_clustered: false,
            persistence: Persistence::AppendOnly,
            file: ConfigFile::Rewritable,
            password: "",
            settings: vec![],
            replica_of: None,
        }
    }

    pub(super) fn settings(&self) -> Settings {
        let mut all = BTreeMap::from(DEFAULTS.map(|(name, value)| (name, value.to_owned())));
        match self.persistence {
            Persistence::Nothing => None,
            Persistence::Snapshots => all.insert("save", "10 1".into()),
            Persistence::AppendOnly => all.insert("appendonly", "yes".into()),
        };
        all.extend(["requirepass", "masterauth"].map(|name| (name, self.password.to_owned())));
        all.extend(self.settings.iter().cloned());
        Settings(all)
    }
}

/// The settings of a simulated server: either those of its running process, or those in its configuration file.
#[derive(Debug, Clone, Default)]
pub(super) struct Settings(pub(super) BTreeMap<&'static str, String>);

impl Settings {
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.text(name) == "yes"
    }
}
