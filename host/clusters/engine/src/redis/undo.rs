//! Brings the keys of a half-moved slot back to its source.
//!
//! The source refuses them while it marks the slot as migrating. Without that mark it would tell clients that they do not
//! exist. So the two ends swap their roles: the target becomes the owner, and then migrates the slot to the source in the
//! usual way. The source lets go first, because it deletes its keys if it hears of another owner by gossip.
//!
//! The next command follows from what the two ends say, so an undo goes on from wherever it stopped.

use portolan_types::{Message, message};
use redis::{Pipeline, Value};
use tokio::time::Instant;

use super::key_by_key::SLICE;
use super::migrate::foreign_slot;
use super::open_slots::set_slot;
use super::view::GossipView;
use super::{Redis, databases};
use crate::capacity::Capacity;
use crate::keyslot::key_in;
use crate::link::command;
use crate::migration::{Carried, Transfer};
use crate::node::{NodeAccess, NodeError};
use crate::release::Release;
use crate::slots::{SlotRange, SlotSet};

/// The longest pause of the source's writes while the target's stale copies are deleted, in milliseconds.
const PAUSE_MS: &str = "1000";

impl Redis {
    /// Implements [`EngineCommands::take_back`](crate::EngineCommands::take_back). It takes one slot at a time, so that
    /// the source keeps its other slots.
    pub(super) async fn undo(
        &self,
        transfer: &Transfer,
        slots: &SlotSet,
    ) -> Result<Carried, NodeError> {
        let (deadline, mut carried) = (Instant::now() + SLICE, Carried::default());
        for slot in slots.iter().filter_map(SlotRange::single) {
            let transfer = Transfer { slots: slot, has_lost_marks: false, ..transfer.clone() };
            while let Some(conflicts) = self.undo_further(&transfer).await? {
                carried.conflicts = conflicts;
                // Conflicts are returned at once, so that a later failure cannot hide them.
                if conflicts > 0 || Instant::now() > deadline {
                    return Ok(carried);
                }
            }
        }
        Ok(carried)
    }

    /// Takes the next action for the one slot of a transfer. Returns how many conflicts that has found, and `None` once
    /// the slot is back.
    async fn undo_further(&self, transfer: &Transfer) -> Result<Option<u64>, NodeError> {
        let Transfer { slots: slot, source_id, target_id, .. } = transfer;
        let (source, target) = self.both_views(transfer).await?;
        let owns = |view: &GossipView| view.me().slots.contains(*slot);
        let is_split = source.open().contains(*slot)
            || target.me().importing.contains(*slot)
            || self.has_keys_in(&transfer.target, *slot).await?;
        let owner = source.owner(slot.first());
        match (owns(&source), owns(&target)) {
            (true, _) if is_split => return self.let_go(transfer, &source).await.map(Some),
            (true, false) if !target.open().contains(*slot) => return Ok(None),
            (true, _) => {
                let stable = command(&["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"]);
                let give = set_slot(slot.first(), "NODE", source_id);
                self.slot_links.run(&transfer.target, [give, stable]).await?;
            }
            // A third node would delete its keys if the target took the slot.
            (false, false) if owner.is_some() && owner == target.owner(slot.first()) => {
                return Err(foreign_slot(slot.first(), &source));
            }
            (false, false) => self.take_over_slot(transfer).await?,
            // The source's claim has to outrank the target's, so the source must have heard the target's epoch.
            (false, true)
                if source.get(target_id).map(|it| it.epoch) != Some(target.me().epoch)
                    || source.me().epoch == target.me().epoch =>
            {
                tokio::time::sleep(super::LOOK_AGAIN).await;
            }
            (false, true) => {
                let back = Transfer::new(
                    *slot,
                    (target_id.clone(), transfer.target.clone()),
                    (source_id.clone(), transfer.source.clone()),
                );
                match self.reopen_slots(&back).await? {
                    0 => self.key_by_key(&back, &(*slot).into()).await?,
                    conflicts => return Ok(Some(conflicts)),
                };
            }
        }
        Ok(Some(0))
    }

    /// Makes the target the owner of a slot, which the source then imports. If it finds conflicts first, it only returns
    /// their number.
    async fn let_go(&self, transfer: &Transfer, source: &GossipView) -> Result<u64, NodeError> {
        let (ours, theirs) = tokio::try_join!(
            self.ask::<String>(&transfer.source, &["INFO"]),
            self.ask::<String>(&transfer.target, &["INFO"])
        )?;
        if let Some(reason) = obstacle(source, [&ours, &theirs]) {
            return Err(NodeError::Unsupported(reason));
        }
        let (slot, conflicts) = (transfer.slots.first(), self.reopen_slots(transfer).await?);
        if conflicts > 0 {
            return Ok(conflicts);
        }
        // A target that refuses to delete a key could not send its keys either.
        self.delete_imported(&transfer.target, &[key_in(slot).into_bytes()]).await?;
        self.drop_stale_copies(transfer).await?;
        let mut release = Pipeline::new();
        release.atomic().cmd("CLUSTER").arg("SETSLOT").arg(slot).arg("STABLE");
        release.cmd("CLUSTER").arg("DELSLOTS").arg(slot);
        for state in ["IMPORTING", "NODE"] {
            release.add_command(set_slot(slot, state, &transfer.target_id));
        }
        self.slot_links.ask_all::<Value>(&transfer.source, &release).await?;
        // Each end sends clients to the other until the target has taken over, so that follows at once.
        self.take_over_slot(transfer).await.map(|()| 0)
    }

    /// A full target refuses transactions, so the commands share a request. Only an importing node raises its epoch when
    /// it takes a slot.
    async fn take_over_slot(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let Transfer { source_id, target_id, .. } = transfer;
        let states = [("IMPORTING", source_id), ("NODE", target_id), ("MIGRATING", source_id)];
        let commands = states.map(|(state, id)| set_slot(transfer.slots.first(), state, id));
        self.slot_links.run(&transfer.target, commands).await
    }

    /// Deletes the keys that a failed `MIGRATE` has left at the target, and that the source has gone on serving. As the
    /// owner, the target would serve its older values.
    async fn drop_stale_copies(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let moved = self.keys_of(&transfer.target, transfer.slots.first()).await?;
        let twice = self.still_at_source(transfer, &moved).await?;
        if twice.is_empty() {
            return Ok(());
        }
        // Otherwise a client could delete such a key at the source, and write it anew at the target.
        self.execute(&transfer.source, &["CLIENT", "PAUSE", PAUSE_MS, "WRITE"]).await?;
        let dropped = async {
            let twice = self.still_at_source(transfer, &twice).await?;
            self.delete_imported(&transfer.target, &twice).await
        };
        dropped.await.and(self.execute(&transfer.source, &["CLIENT", "UNPAUSE"]).await)
    }

    async fn delete_imported(&self, node: &NodeAccess, keys: &[Vec<u8>]) -> Result<(), NodeError> {
        let delete = |key| [command(&["ASKING"]), command(&["UNLINK"]).arg(key).clone()];
        match keys {
            [] => Ok(()),
            _ => self.slot_links.run(node, Vec::from_iter(keys.iter().flat_map(delete))).await,
        }
    }
}

/// Why the roles cannot be swapped safely, from the source's view and the `INFO` of both ends.
fn obstacle(source: &GossipView, infos: [&str; 2]) -> Option<Message> {
    let waits_for_replicas = |info: &&str| {
        Release::of(info).is_none_or(Release::replicates_open_slots)
            && Capacity::of_redis(info).connected_replicas > 0
    };
    if source.me().slots.count() < 2 {
        // Its replicas would follow the target, and drop their keys.
        Some(message!("node-last-slot-cannot-return", "cannot take back its last slot"))
    } else if infos.iter().any(waits_for_replicas) {
        // Valkey serves clients between the two commands that swap the roles, and would give them wrong answers.
        Some(message!(
            "node-valkey-cannot-take-back",
            "cannot take back a slot on Valkey with replicas"
        ))
    } else if infos.iter().any(|it| databases(it).into_iter().any(|number| number > 0)) {
        Some(message!(
            "node-databases-cannot-return",
            "cannot take back a slot with several databases in use"
        ))
    } else {
        None
    }
}
