//! Moves slots with their keys from one master to another.
//!
//! Where both masters have [atomic migration](super::atomic), all slots change their owner at once. Otherwise they are
//! moved [key by key](super::key_by_key). Four other cases also use that method. The atomic migration has failed
//! several times, as it does under heavy writes to the slots. Or some keys of a slot have already moved. Or a user
//! lacks a right that atomic migration needs. Or the target would drop the keys that it refuses.

use std::time::Duration;

use portolan_types::message;
use redis::Value;

use super::atomic::AtomicMigrations;
use super::view::GossipView;
use super::{Redis, databases};
use crate::contents::Method;
use crate::link::command;
use crate::migration::{Migration, MigrationState, Started, Stopped, Transfer};
use crate::node::NodeError;
use crate::slots::{SlotRange, SlotSet};

impl Redis {
    pub(super) async fn start_transfer(&self, transfer: &Transfer) -> Result<Started, NodeError> {
        let (views, fits, own) = tokio::join!(
            self.both_views(transfer),
            self.fits(transfer),
            self.atomic_migrations(transfer)
        );
        let ((source, target), ()) = (views?, fits?);
        let Some(own) = own? else {
            return Ok(Started::Accepted);
        };
        if own.is_running(transfer) {
            return Ok(Started::Accepted);
        }
        if own.is_busy() {
            return Ok(Started::Busy);
        }
        let open = open_slots(transfer, &source, &target);
        if self.is_under_way(transfer, &open).await? {
            return Ok(Started::Accepted);
        }
        self.close(transfer, &open).await?;
        match self.start_atomic(transfer, &own).await {
            // An earlier request for the same slots may have been completed meanwhile.
            Err(refusal @ NodeError::Refused(_)) => {
                let has_all =
                    self.view(&transfer.target).await?.me().slots.contains(transfer.slots);
                has_all.then_some(Started::Accepted).ok_or(refusal)
            }
            started => started.map(|()| Started::Accepted),
        }
    }

    /// Implements [`Engine::method`](crate::Engine::method).
    pub(super) async fn choose_method(&self, transfer: &Transfer) -> Result<Method, NodeError> {
        if self.atomic_migrations(transfer).await?.is_some() {
            return Ok(Method::Native);
        }
        let node_timeout = self.links.setting(&transfer.source, "cluster-node-timeout").await?;
        let node_timeout = node_timeout.and_then(|it| it.parse().ok()).map(Duration::from_millis);
        Ok(Method::KeyByKey { node_timeout })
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
            // Clear the slot's importing mark at the target first, and check again for keys: until the mark is cleared,
            // clients could create keys there. Redis 8 counts them only while it has the mark.
            let number = slot.to_string();
            let stable = ["CLUSTER", "SETSLOT", &number, "STABLE"];
            let commands = [command(&["CLUSTER", "COUNTKEYSINSLOT", &number]), command(&stable)];
            let (keys, _): (u64, Value) = self.links.within(&transfer.target, 0, commands).await?;
            if keys > 0 || self.is_under_way(transfer, &only).await? {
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
        self.start_atomic(transfer, &own).await?;
        let (slots, to) = (transfer.slots, transfer.target_id.clone());
        Ok(Some(Migration::new(slots, to, MigrationState::Running)))
    }

    pub(super) async fn stop_transfer(&self, transfer: &Transfer) -> Result<Stopped, NodeError> {
        if let Some(own) = self.atomic_migrations(transfer).await?
            && self.cancel_atomic(transfer, &own).await?
        {
            return Ok(Stopped::NotYet);
        }
        // Open slots are completed: some of their keys may already be at the target.
        let (source, target) = self.both_views(transfer).await?;
        let open = open_slots(transfer, &source, &target);
        let has_ended = open.is_empty() || self.key_by_key(transfer, &open).await?.moved == open;
        Ok(if has_ended { Stopped::Yes } else { Stopped::NotYet })
    }

    async fn poll_atomic(
        &self,
        transfer: &Transfer,
        own: &AtomicMigrations,
    ) -> Result<Option<Migration>, NodeError> {
        let (slots, to) = (transfer.slots, transfer.target_id.clone());
        let source = self.view_of(&transfer.source, &transfer.source_id).await?;
        let there = source.get(&transfer.target_id);
        if there.is_some_and(|target| target.slots.contains(slots)) {
            return Ok(Some(Migration::new(slots, to, MigrationState::Succeeded)));
        }
        if own.is_unsafe && self.cancel_atomic(transfer, own).await? {
            let reason = message!(
                "node-target-needs-replicas-now",
                "its target has got `min-replicas-to-write`, so the keys have to move one by one"
            );
            let failed = Migration::new(slots, to, MigrationState::Failed);
            return Ok(Some(Migration { reason: Some(reason), ..failed }));
        }
        let Some(newest) = own.newest(transfer) else {
            return Ok(None);
        };
        // Report a successful migration as still running until the source's `CLUSTER NODES` shows the new owner.
        let mut state = MigrationState::Running;
        if newest.has_failed() {
            self.cancel_atomic(transfer, own).await?;
            state = MigrationState::Failed;
        }
        Ok(Some(Migration {
            bytes_left: newest.bytes_left,
            reason: Some(message!(
                "{state}: {message}",
                state = newest.state,
                message = newest.message
            )),
            ..Migration::new(slots, to, state)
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
