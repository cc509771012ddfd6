//! Migrations: slots move from one master to another.

use portolan_types::Message;

use crate::names::NodeId;
use crate::node::NodeAccess;
use crate::slots::{SlotRange, SlotSet};

/// The prefix with which the second copy of a key is renamed when the key existed at both ends of a migration.
pub const CONFLICT_PREFIX: &str = "portolan-conflict:";

/// The slots to move, and the masters between which they move.
#[derive(Clone)]
pub struct Transfer {
    pub slots: SlotRange,
    /// Address and credentials of the master that gives up the slots.
    pub source: NodeAccess,
    /// The node id of the master that gives up the slots.
    pub source_id: NodeId,
    /// Address and credentials of the master that receives the slots.
    pub target: NodeAccess,
    /// The node id of the master that receives the slots.
    pub target_id: NodeId,
    /// How many attempts at this slot migration have failed so far.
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
    /// All keys have arrived at the target. The topology still has to be updated.
    Succeeded,
    /// The migration ended without success; the source still has everything.
    Failed,
}

/// A migration as its source reports it. Some servers report it until the next migration or a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration {
    pub slots: SlotRange,
    /// The master that receives the slots.
    pub destination: NodeId,
    pub state: MigrationState,
    /// The slots that already have the new owner, if they move one by one.
    pub moved: SlotSet,
    /// How many keys have moved since the migration was last polled, if known.
    pub keys: Option<u64>,
    /// How many bytes are still to move, if known.
    pub bytes_left: Option<u64>,
    /// Why the migration failed, in the server's words.
    pub reason: Option<Message>,
}

impl Migration {
    /// Creates a migration report without details of progress or failure.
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

/// Whether migrated slots have arrived, as their target reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// The slots have not arrived completely, and no import is running.
    No,
    /// The slot migration is still in progress: its source is connected to the target node, and may yet complete it.
    Open,
    /// The target node remembers that it has imported the migrated slots since it started, but it does not serve them
    /// at present.
    Remembered,
    /// The slots have arrived, and the target serves them.
    Served,
}

/// The result of a request to stop a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stopped {
    /// The migration has stopped, and every slot has one owner.
    Yes,
    /// The migration has not stopped yet; the caller should ask again.
    NotYet,
}
