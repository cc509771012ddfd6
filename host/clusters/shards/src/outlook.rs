//! What happens to a shard when a site is lost, is evacuated, or returns.

use portolan_types::{Message, message};

use crate::model::Node;

/// The forecast for a shard that a site's loss, evacuation or return affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardOutlook {
    /// The index of the shard.
    pub index: usize,
    /// The replica that takes over.
    pub successor: Option<Successor>,
    /// What would go wrong for the shard. A planned move of its master to another site then goes ahead only with force.
    pub obstacle: Option<Obstacle>,
}

/// The replica that would take over as the master of its shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    pub node: Node,
    /// How far the replica is currently behind, in its engine's unit of lag.
    pub lag: u64,
    /// The longest time until a lost master is replaced, in milliseconds. 0 if the master hands over as planned, as in
    /// a site's evacuation.
    pub detection_ms: u64,
}

/// Why a shard would not recover from a site's loss, or cannot move its master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    pub kind: ObstacleKind,
    /// What would go wrong for the shard, and what to do about it.
    pub reason: Message,
}

/// The kinds of reason why a shard would not recover from a site's loss, or cannot move its master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObstacleKind {
    /// All copies of the shard's data are at the affected site.
    NoCopy,
    /// No replica at another site would become the master.
    NoFailover,
    /// After the site is lost or evacuated, the shard's master would refuse writes.
    NoWrites,
    /// The site that should get the master has no node that is fit to be promoted.
    Unfit,
}

impl Obstacle {
    pub fn new(kind: ObstacleKind, reason: Message) -> Self {
        Self { kind, reason }
    }

    /// The reason why a shard cannot do without `site`: all its nodes are there.
    pub fn no_copy(site: &str) -> Self {
        Self::new(
            ObstacleKind::NoCopy,
            message!(
                "cluster-all-copies-site-add-replica",
                "all of its copies are at the site {site}: add a replica elsewhere"
            ),
        )
    }
}
