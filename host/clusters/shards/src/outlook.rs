//! What happens to a shard when a site is lost, is evacuated, or returns.

use portolan_types::{Message, message};

use crate::model::Node;

/// The fate of a shard that does not simply go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardOutlook {
    /// The index of the shard.
    pub index: usize,
    /// The replica that takes over.
    pub successor: Option<Successor>,
    /// What goes wrong. A planned move goes to its successor in spite of that only with force.
    pub obstacle: Option<Obstacle>,
}

/// A replica that takes over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    /// The replica.
    pub node: Node,
    /// How much it lacks now, in the unit of its engine.
    pub lag: u64,
    /// How long it takes at most until a lost master is replaced; 0 for a planned move.
    pub detection_ms: u64,
}

/// Why a shard does not recover, or does not move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    pub kind: ObstacleKind,
    /// What happens, and what to do about it.
    pub reason: Message,
}

/// The kind of an obstacle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObstacleKind {
    /// All copies are at the site.
    NoCopy,
    /// No copy elsewhere becomes the master.
    NoFailover,
    /// The master refuses writes afterwards.
    NoWrites,
    /// The site that should get the master has no node that is fit for it.
    Unfit,
}

impl Obstacle {
    /// An obstacle.
    pub fn new(kind: ObstacleKind, reason: Message) -> Self {
        Self { kind, reason }
    }

    /// That of a shard whose nodes all stand at `site`.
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
