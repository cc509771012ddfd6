//! Migrations: slots move from one master to another.

use portolan_types::Message;

use crate::names::NodeId;
use crate::node::NodeAccess;
use crate::slots::{SlotRange, SlotSet};

/// Marks the second version of a key that existed at both ends of a migration.
pub const CONFLICT_PREFIX: &str = "portolan-conflict:";

/// The slots to move, and the masters between which they move.
#[derive(Clone)]
pub struct Transfer {
    pub slots: SlotRange,
    /// Access to the master that has them.
    pub source: NodeAccess,
    /// The id of the source.
    pub source_id: NodeId,
    /// Access to the master that gets them.
    pub target: NodeAccess,
    /// The id of the target.
    pub target_id: NodeId,
    /// How often this migration has failed so far.
    pub attempts: u32,
}

/// The source's reply to the request for a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Started {
    /// The migration is running.
    Accepted,
    /// The source has already sent these slots away, and waits for a topology that names the new owner.
    AlreadyMigrated,
    /// The source is running another migration.
    Busy,
}

/// The state of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationState {
    /// Keys are being moved.
    Running,
    /// All keys have arrived; the topology has to follow.
    Succeeded,
    /// The migration ended without success; the source still has everything.
    Failed,
}

/// A migration as its source reports it. Some servers report it until the next migration or a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration {
    pub slots: SlotRange,
    /// The master that gets them.
    pub destination: NodeId,
    pub state: MigrationState,
    /// The slots that already have the new owner, if they move one by one.
    pub moved: SlotSet,
    /// How many keys have moved since the last call, if known.
    pub keys: Option<u64>,
    /// How many bytes are still to move, if known.
    pub bytes_left: Option<u64>,
    /// Why it failed, in the server's words.
    pub reason: Option<Message>,
}

impl Migration {
    /// A migration of which only the state is known.
    pub fn new(slots: SlotRange, destination: NodeId, state: MigrationState) -> Self {
        Self {
            slots,
            destination,
            state,
            moved: SlotSet::default(),
            keys: None,
            bytes_left: None,
            reason: None,
        }
    }
}

/// Whether slots have arrived, as their target reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// They have not arrived completely, and nothing is arriving.
    No,
    /// A source is still connected, and may complete them.
    Open,
    /// They have arrived at some time since the target started, but it does not serve them now.
    Remembered,
    /// The target serves them.
    Served,
}

/// The result of a request to stop a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stopped {
    /// Nothing moves any more, and every slot has one owner.
    Yes,
    /// Stopping takes longer: ask again.
    NotYet,
}
