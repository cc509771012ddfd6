//! What a node's own settings mean for a failover, and the outcome of one that nodes carry out themselves.

use std::time::Duration;

use crate::node::NodeError;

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

/// The outcome of [`EngineCommands::switch_roles`](crate::EngineCommands::switch_roles).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoleSwitch {
    /// How long the master was paused; none if it was not.
    pub stall: Option<Duration>,
    /// Why the replica has not taken over.
    pub error: Option<NodeError>,
}
