//! Moves slots with their keys from one master to another.
//!
//! If the source supports atomic migration (`CLUSTER MIGRATESLOTS`, Valkey 9), all slots change their owner at once.
//! Otherwise they are moved [key by key](super::key_by_key). Three other cases also use that method. The atomic
//! migration has failed several times, as it does under heavy writes to the slots. Or some keys of a slot have already
//! moved. Or the replication user may not write at the target.

use std::collections::HashMap;

use portolan_types::{Message, message};
use redis::{Cmd, Value};
use tokio::time::Instant;

use super::key_by_key::SLICE;
use super::view::GossipView;
use super::{Redis, databases};
use crate::migration::{Migration, MigrationState, Started, Stopped, Transfer};
use crate::names::NodeId;
use crate::node::NodeError;
use crate::rehearsal::may_import;
use crate::slots::{SlotRange, SlotSet};

/// How often the server's own atomic slot migration may fail. After that, Portolan moves the slots key by key.
const OWN_ATTEMPTS: u32 = 3;

/// Part of the error for a subcommand that the server does not know.
const UNKNOWN: &str = "unknown subcommand";
/// A row of `CLUSTER GETSLOTMIGRATIONS`.
#[derive(Debug, Default, PartialEq, Eq)]
struct AtomicMigration {
    is_export: bool,
    slots: SlotSet,
    target: Option<NodeId>,
    state: String,
    message: Message,
    bytes_left: Option<u64>,
}

impl AtomicMigration {
    fn is_over(&self) -> bool {
        matches!(self.state.as_str(), "success" | "failed" | "cancelled")
    }
}

impl Redis {
    pub(super) async fn start_transfer(&self, transfer: &Transfer) -> Result<Started, NodeError> {
        let (source, target) = self.both_views(transfer).await?;
        self.fits(transfer).await?;
        let Some(own) = self.atomic_migrations(transfer).await? else {
            return Ok(Started::Accepted);
        };
        match own.iter().find(|own| own.is_export && !own.is_over()) {
            Some(running) if ours(running, transfer) => return Ok(Started::Accepted),
            Some(_) => return Ok(Started::Busy),
            None => {}
        }
        let open = open_slots(transfer, &source, &target);
        if self.is_under_way(transfer, &open).await? {
            return Ok(Started::Accepted);
        }
        self.close(transfer, &open).await?;
        self.start_atomic(transfer).await?;
        Ok(Started::Accepted)
    }

    async fn start_atomic(&self, transfer: &Transfer) -> Result<(), NodeError> {
        // Restore the source's `masterauth`, with which it logs in to the target. While the source was a replica,
        // Portolan may have made that password invalid on purpose, to stop it from replicating.
        self.restore_password(&transfer.source).await?;
        let (first, last) = (transfer.slots.first(), transfer.slots.last());
        let mut command = Cmd::new();
        command.arg("CLUSTER").arg("MIGRATESLOTS");
        command.arg("SLOTSRANGE").arg(first).arg(last);
        command.arg("NODE").arg(transfer.target_id.as_str());
        self.links.ask::<Value>(&transfer.source, &command).await.map(drop)
    }

    /// Refuses a transfer if keys are in a database that the target does not have: they would be lost.
    async fn fits(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let info: String = self.ask(&transfer.source, &["INFO", "keyspace"]).await?;
        let words = ["CONFIG", "GET", "cluster-databases"];
        let setting: Vec<String> = match self.ask(&transfer.target, &words).await {
            // If `CONFIG` is forbidden, skip this check that the target has enough databases. The target reports a
            // missing database itself during the migration.
            Err(NodeError::Refused(_)) => return Ok(()),
            setting => setting?,
        };
        // A server without the setting `cluster-databases` has one database.
        let has = setting.get(1).and_then(|text| text.parse().ok());
        let has: u32 = has.unwrap_or(1);
        for database in databases(&info).into_iter().filter(|at| *at >= has) {
            let slots = transfer.slots.into();
            if self.keys_in(&transfer.source, database, &slots).await? > 0 {
                return Err(NodeError::Refused(message!(
                    "node-keys-these-slots-database-only",
                    "it has keys of these slots in database {database}, and {addr} has only {has}: start that \
                     server with `cluster-databases {other_database}` first",
                    addr = transfer.target.addr,
                    other_database = database + 1
                )));
            }
        }
        Ok(())
    }

    /// Whether the target already has keys of the open (half-moved) slots. If so, the remaining keys must follow them.
    async fn is_under_way(&self, transfer: &Transfer, open: &SlotSet) -> Result<bool, NodeError> {
        if open.is_empty() {
            return Ok(false);
        }
        let info: String = self.ask(&transfer.target, &["INFO", "keyspace"]).await?;
        for database in databases(&info) {
            if self.keys_in(&transfer.target, database, open).await? > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Clears the migrating and importing marks of slots that were opened for moving key by key. These marks block an
    /// atomic migration.
    async fn close(&self, transfer: &Transfer, open: &SlotSet) -> Result<(), NodeError> {
        for slot in open.iter() {
            let words = ["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"];
            self.execute(&transfer.source, &words).await?;
            self.execute(&transfer.target, &words).await?;
        }
        Ok(())
    }

    /// Clears the migrating and importing marks of slots that have no key at the target yet. Implements
    /// [`EngineCommands::close_untouched`](crate::EngineCommands::close_untouched).
    pub(super) async fn close_empty_slots(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let (source, target) = self.both_views(transfer).await?;
        for slot in open_slots(transfer, &source, &target).common(&source.me().slots).iter() {
            let only = SlotSet::from(Vec::from_iter(SlotRange::single(slot)));
            if self.is_under_way(transfer, &only).await? {
                continue;
            }
            // Clear the slot's importing mark at the target first, and then check again for keys: until the mark is
            // cleared, clients could create keys there.
            let number = slot.to_string();
            let stable = ["CLUSTER", "SETSLOT", &number, "STABLE"];
            self.execute(&transfer.target, &stable).await?;
            if self.is_under_way(transfer, &only).await? {
                let from = transfer.source_id.as_str();
                self.execute(&transfer.target, &["CLUSTER", "SETSLOT", &number, "IMPORTING", from])
                    .await?;
            } else {
                self.execute(&transfer.source, &stable).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn poll_transfer(
        &self,
        transfer: &Transfer,
    ) -> Result<Option<Migration>, NodeError> {
        let Some(own) = self.atomic_migrations(transfer).await? else {
            return self.key_by_key(transfer, &transfer.slots.into()).await.map(Some);
        };
        let status = self.poll_atomic(transfer, &own).await?;
        if status.is_some() {
            return Ok(status);
        }
        let (source, target) = self.both_views(transfer).await?;
        let open = open_slots(transfer, &source, &target);
        if self.is_under_way(transfer, &open).await? {
            return self.key_by_key(transfer, &open).await.map(Some);
        }
        // Move the remaining slots with the server's atomic slot migration. That is possible here, because no slot is
        // in the middle of being moved key by key.
        self.start_atomic(transfer).await?;
        let (slots, to) = (transfer.slots, transfer.target_id.clone());
        Ok(Some(Migration::new(slots, to, MigrationState::Running)))
    }

    pub(super) async fn stop_transfer(&self, transfer: &Transfer) -> Result<Stopped, NodeError> {
        if let Some(own) = self.atomic_migrations(transfer).await? {
            let mut running = own.iter().filter(|own| !own.is_over());
            if running.any(|own| ours(own, transfer)) {
                self.execute(&transfer.source, &["CLUSTER", "CANCELSLOTMIGRATIONS"]).await?;
                return Ok(Stopped::NotYet);
            }
        }
        // A slot that is partly moved is completed: some of its keys are already at the target.
        let (source, target) = self.both_views(transfer).await?;
        let open = open_slots(transfer, &source, &target);
        let deadline = Instant::now() + SLICE;
        for slot in open.iter() {
            self.move_slot(transfer, slot, &source, &target, deadline).await?;
            if Instant::now() > deadline {
                return Ok(Stopped::NotYet);
            }
        }
        Ok(Stopped::Yes)
    }

    /// The atomic migrations that the source lists; `None` if atomic migration is not possible, or has failed too
    /// often.
    async fn atomic_migrations(
        &self,
        transfer: &Transfer,
    ) -> Result<Option<Vec<AtomicMigration>>, NodeError> {
        if transfer.attempts >= OWN_ATTEMPTS {
            return Ok(None);
        }
        let words = ["CLUSTER", "GETSLOTMIGRATIONS"];
        match self.ask::<Value>(&transfer.source, &words).await {
            Ok(answer) => {
                let own = atomic_migrations(&answer);
                let is_running = own.iter().any(|it| ours(it, transfer) && !it.is_over());
                let is_usable = is_running || may_import(&self.links, transfer).await?;
                Ok(is_usable.then_some(own))
            }
            Err(NodeError::Refused(reason)) if reason.to_lowercase().contains(UNKNOWN) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn poll_atomic(
        &self,
        transfer: &Transfer,
        own: &[AtomicMigration],
    ) -> Result<Option<Migration>, NodeError> {
        let (slots, to) = (transfer.slots, transfer.target_id.clone());
        let source = self.view_of(&transfer.source, &transfer.source_id).await?;
        let there = source.get(&transfer.target_id);
        if there.is_some_and(|target| target.slots.contains(slots)) {
            return Ok(Some(Migration::new(slots, to, MigrationState::Succeeded)));
        }
        // The server lists the newest migration first.
        let newest = own.iter().find(|own| ours(own, transfer));
        Ok(newest.map(|own| Migration {
            bytes_left: own.bytes_left,
            reason: Some(message!("{state}: {message}", state = own.state, message = own.message)),
            ..Migration::new(
                slots,
                to,
                match own.state.as_str() {
                    "failed" | "cancelled" => MigrationState::Failed,
                    // Report a successful migration as still running until the source's `CLUSTER NODES` shows the new
                    // owner.
                    _ => MigrationState::Running,
                },
            )
        }))
    }

    /// Reads `CLUSTER NODES` at a transfer's source and target. Fails unless each of them knows the other.
    pub(super) async fn both_views(
        &self,
        transfer: &Transfer,
    ) -> Result<(GossipView, GossipView), NodeError> {
        let source = self.view_of(&transfer.source, &transfer.source_id);
        let target = self.view_of(&transfer.target, &transfer.target_id);
        let (source, target) = tokio::try_join!(source, target)?;
        for (view, other, addr) in [
            (&source, &transfer.target_id, &transfer.source.addr),
            (&target, &transfer.source_id, &transfer.target.addr),
        ] {
            if view.get(other).is_none() {
                return Err(NodeError::Refused(message!(
                    "node-not-know-yet",
                    "{addr} does not know the node {other} yet"
                )));
            }
        }
        Ok((source, target))
    }
}

/// The slots of a transfer that are marked as migrating at the source or as importing at the target.
fn open_slots(transfer: &Transfer, source: &GossipView, target: &GossipView) -> SlotSet {
    let open = [&source.me().migrating, &target.me().importing];
    let open = open.into_iter().flat_map(|slots| slots.ranges());
    let open: SlotSet = open.copied().collect::<Vec<_>>().into();
    open.common(&transfer.slots.into())
}

fn ours(own: &AtomicMigration, transfer: &Transfer) -> bool {
    own.is_export
        && own.slots == SlotSet::from(transfer.slots)
        && own.target.as_ref() == Some(&transfer.target_id)
}

/// Reads `CLUSTER GETSLOTMIGRATIONS`: a list of lists of names and values. Entries in another format are left
/// out.
fn atomic_migrations(answer: &Value) -> Vec<AtomicMigration> {
    let Ok(rows) = redis::from_redis_value_ref::<Vec<HashMap<String, Value>>>(answer) else {
        return vec![];
    };
    rows.iter().map(atomic_migration).collect()
}

fn atomic_migration(row: &HashMap<String, Value>) -> AtomicMigration {
    let text = |name: &str| -> String {
        let value = row.get(name);
        let text = value.and_then(|value| redis::from_redis_value_ref(value).ok());
        text.unwrap_or_default()
    };
    let ranges = text("slot_ranges");
    let ranges = ranges.split(' ').filter_map(|range| range.parse().ok());
    AtomicMigration {
        is_export: text("operation").eq_ignore_ascii_case("export"),
        slots: ranges.collect::<Vec<SlotRange>>().into(),
        target: text("target_node").parse().ok(),
        state: text("state"),
        message: Message::verbatim(text("message")),
        bytes_left: text("remaining_repl_size").parse().ok(),
    }
}
