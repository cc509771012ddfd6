//! The settings of a node that affect a failover, and the outcome of a role switch between a master and its replica.

use std::time::Duration;

use crate::node::NodeError;

/// The settings of a node that affect the outcome of a failover and are not part of its probe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FailoverSettings {
    /// The node's `min-replicas-to-write` setting.
    pub min_replicas: u32,
    /// The node's `cluster-node-timeout` setting; 0 for nodes that do not watch one another.
    pub node_timeout_ms: u32,
    /// Whether the node has `cluster-replica-no-failover` set, and so never starts a failover by itself.
    pub abstains: bool,
    /// Whether the node has `cluster-require-full-coverage` set, and so stops serving while any slot has no master.
    pub needs_all_slots: bool,
    /// Whether Portolan has no way to stop the node from taking writes as a master.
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
