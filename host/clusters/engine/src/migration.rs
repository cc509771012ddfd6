//! How slots move from one master to another: the methods, and what the two ends report.

mod choice;

use std::sync::Arc;

use async_trait::async_trait;
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::choice::RedisEnds;
pub use self::choice::{Choice, StepTerms};
use crate::contents::SlotContents;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};

/// The prefix with which the second copy of a key is renamed when the key existed at both ends of a migration.
pub const CONFLICT_PREFIX: &str = "portolan-conflict:";

/// How the keys of a migration travel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "MigrationMethod")]
pub enum Method {
    /// Redis or Valkey copies the slots in the background, and hands them over at once.
    Atomic,
    /// `MIGRATE` moves the keys in batches. Neither master serves anybody during a batch.
    KeyByKey,
    /// Kvrocks copies the slots in the background. The source keeps its keys until a topology names the new owner.
    Kvrocks,
}

/// Moves slots by one [`Method`]. Each call may be repeated, and none decides whether it is safe to make: its [`Permit`] does.
#[async_trait]
pub trait Mover: Send + Sync {
    /// What both ends say about a transfer. It changes nothing.
    async fn report(&self, transfer: &Transfer) -> Report;

    /// Asks the servers to move the slots. Key by key, it moves keys for a short time.
    async fn send(&self, permit: &Permit<Transfer>) -> Result<Sent, NodeError>;

    /// Works towards a state in which nothing is in transit. Slots may still arrive, so only a later report shows how the
    /// transfer has ended.
    async fn call_off(&self, permit: &Permit<Transfer>) -> Result<Carried, NodeError>;
}

/// The slots to move, and the masters between which they move.
#[derive(Clone)]
pub struct Transfer {
    pub slots: SlotRange,
    /// Address and credentials of the master that gives up the slots.
    pub source: NodeAccess,
    pub source_id: NodeId,
    /// Address and credentials of the master that receives the slots.
    pub target: NodeAccess,
    pub target_id: NodeId,
    /// What was just measured in the slots, in their order. A slot that is not listed is measured before it moves key by key.
    pub measured: Arc<[SlotContents]>,
    /// Whether both masters were replaced since the transfer began. A Redis replica does not inherit the marks of open slots.
    pub has_lost_marks: bool,
}

impl Transfer {
    /// A transfer between two masters, each given by its id and its access.
    pub fn new(
        slots: SlotRange,
        (source_id, source): (NodeId, NodeAccess),
        (target_id, target): (NodeId, NodeAccess),
    ) -> Self {
        let measured = Arc::default();
        Self { slots, source, source_id, target, target_id, measured, has_lost_marks: false }
    }
}

/// What becomes of the keys that a master has in slots of other masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum HiddenKeys {
    /// Those that the slot's owner lacks go to it, and the others are deleted.
    Return,
    /// All are deleted.
    Drop,
}

/// The result of [`Mover::send`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sent {
    /// The servers are moving the slots.
    Begun,
    /// One of the servers is running another migration.
    Busy,
    /// The Kvrocks source has sent some of these slots before, and does not send them again until it has sent others.
    Forbidden,
    /// Keys have moved one by one.
    Carried(Carried),
}

/// The keys that one call has moved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Carried {
    pub keys: u64,
    /// How many keys had different values at the two ends. The target's value keeps its name, and the source's gets a hash
    /// tag and [`CONFLICT_PREFIX`] in front.
    pub conflicts: u64,
}

/// What the two ends say about a transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub source: Result<Claim, NodeError>,
    pub target: Result<Claim, NodeError>,
    /// Redis and Valkey: the newest atomic migration of these slots. Kvrocks: the source's last migration, of any slots.
    pub task: Option<Migration>,
    /// Only for Kvrocks: the slots of the target's last import, and what has become of it.
    pub import: Option<(SlotRange, Arrival)>,
}

impl Report {
    /// The report of two ends that could not be asked.
    pub fn failed(error: NodeError) -> Self {
        Self { source: Err(error.clone()), target: Err(error), task: None, import: None }
    }

    /// The report of a Kvrocks source's last migration, and of its target's last import.
    pub(crate) fn of_kvrocks(
        export: Result<Option<Migration>, NodeError>,
        import: Result<Option<(SlotRange, Arrival)>, NodeError>,
    ) -> Self {
        Self {
            source: export.clone().map(|_| Claim::default()),
            target: import.clone().map(|_| Claim::default()),
            task: export.ok().flatten(),
            import: import.ok().flatten(),
        }
    }

    /// What the Kvrocks target says about exactly these slots.
    pub fn arrival(&self, slots: SlotRange) -> Arrival {
        self.import.filter(|(of, _)| *of == slots).map_or(Arrival::No, |(_, arrival)| arrival)
    }

    /// Whether the last migration has sent exactly these slots.
    pub fn was_sent(&self, slots: SlotRange) -> bool {
        let task = self.task.as_ref();
        task.is_some_and(|it| it.slots == slots && it.state == MigrationState::Succeeded)
    }
}

/// What one Redis or Valkey master says about the slots of a transfer. Kvrocks leaves their ownership to Portolan, and
/// claims nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    /// The slots that belong to the target.
    pub moved: SlotSet,
    /// The slots that are marked as migrating or importing.
    pub open: SlotSet,
}

impl Claim {
    /// The slots that only one of the two ends gives to the target.
    pub fn disputed(&self, other: &Self) -> SlotSet {
        self.moved.union(&other.moved).without(&self.moved.common(&other.moved))
    }
}

/// The state of a migration that the servers carry out themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationState {
    /// Keys are being moved, or the server is waiting to move them.
    Running,
    /// All keys have arrived at the target.
    Succeeded,
    /// The migration has failed, and Redis begins it again until it is cancelled.
    Retrying,
    /// The migration ended without success; the source still has everything.
    Failed,
}

/// A migration as a server lists it. Some servers list it until the next migration or a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration {
    pub slots: SlotRange,
    /// The master that receives the slots.
    pub destination: NodeId,
    pub state: MigrationState,
    /// How many bytes are still to move, if known.
    pub bytes_left: Option<u64>,
    /// Why the migration has failed or waits, in the server's words.
    pub reason: Option<Message>,
}

impl Migration {
    /// A migration without details of progress or failure.
    pub fn new(slots: SlotRange, destination: NodeId, state: MigrationState) -> Self {
        Self { slots, destination, state, bytes_left: None, reason: None }
    }
}

/// Whether slots have arrived, as their Kvrocks target reports it. The source cannot tell for sure, because it forgets a
/// migration when it restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// The slots have not arrived completely, and no import is running.
    No,
    /// The source is connected to the target, and may yet complete the import.
    Open,
    /// The target has imported the slots since it started, but does not serve them at present.
    Remembered,
    /// The slots have arrived, and the target serves them.
    Served,
}
