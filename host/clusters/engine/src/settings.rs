//! The settings of a node that Portolan replaces for as long as it manages the node.
//!
//! The settings that stop a replica's replication or block a master's writes are not handled here. For those, Portolan
//! encodes the operator's original value inside the new value. So changing them needs no write to the Raft store, and
//! any member can undo the change.

use std::collections::BTreeMap;

use redis::Cmd;

use crate::kind::{ClusterMode, EngineKind};
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};
use crate::standalone::KVROCKS_MARK;

pub(crate) const MIN_REPLICAS: &str = "min-replicas-to-write";
pub(crate) const MAX_LAG: &str = "min-replicas-max-lag";
/// A `CONFIG GET` pattern that matches `min-replicas-to-write` and `min-replicas-max-lag`. One command reads both
/// settings. Between two commands, Portolan could change them to block the master's writes.
pub(crate) const REPLICA_QUORUM: &str = "min-replicas-*";
pub(crate) const REPLICA_MIGRATION: &str = "cluster-allow-replica-migration";
/// The Kvrocks setting that Portolan replaces at the source of a migration, and the only value that it replaces.
pub const MIGRATE_TYPE: (&str, &str) = ("migrate-type", "redis-command");
/// How the names of Kvrocks' settings for migrations begin.
const KVROCKS_MIGRATION: &str = "migrate-";
/// Portolan stores its own state, such as a node's topology version, in numeric server settings. It uses values from
/// this number upwards, which are far above what operators set and still fit a C `int`.
pub(crate) const OWN_NUMBERS: u64 = 1 << 30;

/// The seconds without an acknowledgement after which a replica does not count for `min-replicas-to-write`. Replicas
/// acknowledge once a second.
const MAX_LAG_S: &str = "2";

/// The names of the settings that Portolan overwrites when it applies a topology. `requires_replicas` says whether the
/// topology has a `min_replicas`.
pub fn replaced_settings(
    kind: EngineKind,
    mode: ClusterMode,
    requires_replicas: bool,
) -> Vec<&'static str> {
    let mut names = match (kind, mode) {
        (EngineKind::Kvrocks, ClusterMode::ReplicaSet) => KVROCKS_MARK.to_vec(),
        (EngineKind::Redis, ClusterMode::Sharded) => vec![REPLICA_MIGRATION],
        _ => vec![],
    };
    names.extend([MIN_REPLICAS, MAX_LAG].into_iter().filter(|_| requires_replicas));
    names
}

/// The commands that make a Redis or Valkey master refuse writes while fewer than `count` replicas follow it.
pub(crate) fn require_replicas(count: u32) -> [Cmd; 2] {
    [set(MAX_LAG, MAX_LAG_S), set(MIN_REPLICAS, &count.to_string())]
}

pub(crate) fn set(name: &str, value: &str) -> Cmd {
    command(&["CONFIG", "SET", name, value])
}

/// Reads the operator's own values of a node's settings. Implements
/// [`Engine::original_settings`](crate::Engine::original_settings).
pub(crate) async fn originals(
    links: &NodeConnections,
    node: &NodeAccess,
    names: &[&str],
    may_be_replaced: bool,
) -> Result<BTreeMap<String, String>, NodeError> {
    let mut values = BTreeMap::new();
    for name in names.iter().filter(|name| **name != MAX_LAG) {
        let pattern = if *name == MIN_REPLICAS { REPLICA_QUORUM } else { name };
        values.extend(links.settings(node, pattern).await?);
    }
    let is_own = |value: &String| value.parse::<u64>().is_ok_and(|it| it >= OWN_NUMBERS);
    if values.get(MAX_LAG).is_some_and(|it| is_own(it) || may_be_replaced && it == MAX_LAG_S) {
        values.retain(|name, _| name != MIN_REPLICAS && name != MAX_LAG);
    }
    values.retain(|_, value| !is_own(value));
    Ok(values)
}

pub(crate) async fn restore(
    links: &NodeConnections,
    node: &NodeAccess,
    values: &BTreeMap<String, String>,
) -> Result<(), NodeError> {
    let mut commands = vec![];
    for (name, value) in values {
        // An upgrade of the server may have taken a setting away.
        if !name.starts_with(KVROCKS_MIGRATION) || links.setting(node, name).await?.is_some() {
            commands.push(set(name, value));
        }
    }
    if commands.is_empty() { Ok(()) } else { links.run(node, commands).await }
}
