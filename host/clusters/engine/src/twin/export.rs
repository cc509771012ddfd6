//! The state of a migration at its source and at its target. Each node keeps it until its next migration or a restart.

use portolan_types::Message;
use tokio::time::Instant;

use crate::migration::{Migration, MigrationState};
use crate::names::{NodeAddr, NodeId};
use crate::slots::SlotRange;

/// The state of a simulated slot migration at the node that sends the slots.
#[derive(Debug)]
pub(super) struct Export {
    pub(super) slots: SlotRange,
    pub(super) destination: NodeId,
    pub(super) to: NodeAddr,
    pub(super) state: MigrationState,
    /// The time at which the source will have sent the last key.
    pub(super) ends_at: Instant,
    /// Whether the source has connected to the migration's target node, and the target has begun to import the slots.
    pub(super) is_connected: bool,
    pub(super) reason: Option<String>,
}

impl Export {
    pub(super) fn report(&self) -> Migration {
        Migration {
            reason: self.reason.as_ref().map(Message::verbatim),
            ..Migration::new(self.slots, self.destination.clone(), self.state)
        }
    }
}

/// The state of an incoming slot migration on the simulated target node.
#[derive(Debug)]
pub(super) struct SlotImport {
    pub(super) slots: SlotRange,
    pub(super) from: NodeAddr,
    pub(super) state: MigrationState,
}
