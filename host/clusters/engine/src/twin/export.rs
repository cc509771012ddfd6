//! A migration between two nodes, as each of them remembers it until the next one or a restart.

use portolan_types::Message;
use tokio::time::Instant;

use crate::migration::{Migration, MigrationState};
use crate::names::{NodeAddr, NodeId};
use crate::slots::SlotRange;

/// A migration at its source.
#[derive(Debug)]
pub(super) struct Export {
    pub(super) slots: SlotRange,
    pub(super) destination: NodeId,
    pub(super) to: NodeAddr,
    pub(super) state: MigrationState,
    /// When the last key has been sent.
    pub(super) ends_at: Instant,
    /// Whether the target has accepted it.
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

/// A migration at its target.
#[derive(Debug)]
pub(super) struct SlotImport {
    pub(super) slots: SlotRange,
    pub(super) from: NodeAddr,
    pub(super) state: MigrationState,
}
