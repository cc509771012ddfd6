//! What a node's own settings mean for a failover, and the outcome of one that nodes carry out themselves.

use std::time::Duration;

use redis::Cmd;

use crate::link::command;
use crate::node::NodeError;

/// After so many seconds without an acknowledgement, a replica does not count for `min-replicas-to-write`. Replicas
/// acknowledge once a second.
const MAX_LAG_S: &str = "2";

/// The commands that have a master of Redis or Valkey refuse writes while fewer replicas follow it.
pub(crate) fn require_replicas(count: u32) -> [Cmd; 2] {
    [
        command(&["CONFIG", "SET", "min-replicas-max-lag", MAX_LAG_S]),
        command(&["CONFIG", "SET", "min-replicas-to-write", &count.to_string()]),
    ]
}

/// The settings of a node that decide how a failover ends, and that its probe does not show.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FailoverSettings {
    /// `min-replicas-to-write`.
    pub min_replicas: u32,
    /// `cluster-node-timeout`; 0 for nodes that do not watch one another.
    pub node_timeout_ms: u32,
    /// `cluster-replica-no-failover`.
    pub abstains: bool,
    /// `cluster-require-full-coverage`.
    pub needs_all_slots: bool,
    /// Whether nothing can keep it from taking writes as a master.
    pub cannot_be_fenced: bool,
}

/// The outcome of [`Engine::switch_roles`](crate::Engine::switch_roles).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoleSwitch {
    /// How long the master was paused; none if it was not.
    pub stall: Option<Duration>,
    /// Why the replica has not taken over.
    pub error: Option<NodeError>,
}
