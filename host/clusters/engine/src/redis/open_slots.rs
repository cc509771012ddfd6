//! Keeps a half-moved slot consistent when the source of its migration is replaced.
//!
//! A Redis replica is not told that a slot of its master is *migrating*. If it is promoted without knowing that, it
//! tells clients that the moved keys do not exist. It also lets them create those keys again. The migration's target
//! node ignores gossip about a slot that it is importing. So it does not learn of the new source, and keeps waiting for
//! the old one.

use std::time::Duration;

use futures_util::future::join_all;
use redis::{Cmd, Pipeline, Value};
use tokio::time::{Instant, sleep_until, timeout};

use super::key_by_key::MOST_OPEN;
use super::migrate::claim;
use super::promote::PING;
use super::view::GossipView;
use super::{Redis, databases};
use crate::keyslot::tag_of;
use crate::link::command;
use crate::migration::{CONFLICT_PREFIX, Transfer};
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};
use crate::topology::{Pushed, Role, Topology, TopologyNode};

/// How many keys one request asks about.
const KEYS_AT_ONCE: usize = 1_000;
/// How long a slot migration may take from marking a slot as importing at its target to marking it as migrating at its
/// source.
const MARK_SOURCE: Duration = Duration::from_secs(1);

impl Redis {
    /// Builds the `SETSLOT MIGRATING` commands that let a promoted replica continue its old master's slot migrations. A
    /// slot is included only if the migration's target node lists it as importing. That state proves nothing on other
    /// nodes, because Redis also sets it for a slot whose keys it finds at startup, such as in an old snapshot.
    pub(super) async fn marks_for(
        &self,
        replica: &NodeAccess,
        view: &GossipView,
        imports: &[(SlotRange, NodeId)],
    ) -> Vec<Cmd> {
        let Some(old) = view.me().master.as_ref().and_then(|id| view.get(id)) else {
            return vec![];
        };
        let asked = imports.iter().map(|(slots, target)| async move {
            let leaving = Some(old.slots.common(&(*slots).into())).filter(|it| !it.is_empty())?;
            let access = replica.to(view.get(target).filter(|it| it.is_there())?.addr.as_ref()?);
            let theirs = timeout(PING, self.view_of(&access, target)).await.ok()?.ok()?;
            let mark = |slot| set_slot(slot, "MIGRATING", target);
            Some(Vec::from_iter(theirs.me().importing.common(&leaving).iter().map(mark)))
        });
        join_all(asked).await.into_iter().flatten().flatten().collect()
    }

    /// A failover may have replaced the node from which a master is importing slots. This tells the master the new
    /// owner of each such slot. It also clears importing and migrating marks that are left over from finished
    /// migrations.
    pub(super) async fn follow_sources(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        let (mut pushed, marked_by) = (Pushed::Unchanged, Instant::now() + MARK_SOURCE);
        // Correct the state of importing slots only at masters. A Valkey replica lists its master's importing slots
        // too, but refuses `CLUSTER SETSLOT`.
        for slot in view.me().importing.iter().filter(|_| view.me().role == Role::Master) {
            let range = SlotRange::single(slot);
            let mut members = topology.members.iter();
            let owner = members.find(|it| range.is_some_and(|range| it.slots.contains(range)));
            let Some(owner) = owner else { continue };
            if self.name_source(node, view, slot, &owner.id).await? {
                pushed = Pushed::Changed;
            }
            if let Some(range) = range.filter(|it| topology.migrated.contains(*it))
                && (view.me().slots.contains(range)
                    || self.is_leftover(node, owner, range, marked_by).await?)
            {
                self.execute(node, &["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"]).await?;
                pushed = Pushed::Changed;
            }
        }
        // If a migration's source node was down when the slot was assigned to the target node, the source still lists
        // the slot as migrating. Clear that state.
        let gone = view.me().migrating.common(&topology.migrated).without(&view.me().slots);
        for slot in gone.iter().filter(|_| view.me().role == Role::Master) {
            self.execute(node, &["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"]).await?;
            pushed = Pushed::Changed;
        }
        Ok(pushed)
    }

    /// Whether a node marks a slot as importing while the slot's owner is not migrating it. The node's keys in that
    /// slot are then stale: they date from when it owned the slot. A later migration would wrongly keep them instead of
    /// the owner's keys.
    async fn is_leftover(
        &self,
        node: &NodeAccess,
        owner: &TopologyNode,
        slot: SlotRange,
        marked_by: Instant,
    ) -> Result<bool, NodeError> {
        if self.keys_in(node, 0, &slot.into()).await? == 0 {
            // The slot may belong to a migration that is just starting. A migration first marks the slot as importing
            // on the target node. Give it time to also mark the slot as migrating on the source node.
            sleep_until(marked_by).await;
        }
        let theirs = self.view_beside(node, owner).await;
        Ok(theirs
            .is_some_and(|it| it.me().slots.contains(slot) && !it.me().migrating.contains(slot)))
    }

    /// Deletes all keys of a former master, because Redis refuses to make a node with keys a replica. The node must
    /// have no slots and no replica. All its keys must be leftovers of slots that have migrated away. Returns whether
    /// it was flushed.
    pub(super) async fn drop_migrated_keys(
        &self,
        permit: &Permit,
        topology: &Topology,
    ) -> Result<bool, NodeError> {
        let node = permit.server();
        let (view, probe) = tokio::try_join!(self.view(node), self.read_state(node))?;
        let (me, keys) = (view.me(), probe.lineage.map_or(0, |it| it.keys));
        let is_followed = view.entries.iter().any(|it| it.master.as_ref() == Some(&me.id));
        let is_idle = me.role == Role::Master
            && me.slots.is_empty()
            && view.open().is_empty()
            && !is_followed;
        let elsewhere = topology.migrated.common(&view.served());
        if !is_idle || keys == 0 || self.keys_in(node, 0, &elsewhere).await? != keys {
            return Ok(false);
        }
        // Do not delete this node's leftover keys of migrated slots if the slots' new owner has no keys in them. The
        // owner may have lost its data, which would make these keys the last copy.
        for owner in &topology.members {
            let slots = elsewhere.common(&owner.slots);
            if !slots.is_empty()
                && self.keys_in(node, 0, &slots).await? > 0
                && self.keys_in(&node.to(&owner.addr), 0, &slots).await? == 0
            {
                return Ok(false);
            }
        }
        self.lift_fence(node).await?;
        self.execute(node, &["FLUSHDB"]).await.map(|()| true)
    }

    /// Tells a migration's target node that `source` is the owner of a slot that the target is importing. Returns
    /// whether the target had to be told.
    async fn name_source(
        &self,
        target: &NodeAccess,
        view: &GossipView,
        slot: u16,
        source: &NodeId,
    ) -> Result<bool, NodeError> {
        let me = &view.me().id;
        let is_master = view.get(source).is_some_and(|it| it.role == Role::Master);
        if !is_master || source == me || view.owner(slot).is_some_and(|it| it == source || it == me)
        {
            return Ok(false);
        }
        let mut commands = Pipeline::new();
        commands.add_command(set_slot(slot, "NODE", source));
        commands.add_command(set_slot(slot, "IMPORTING", source));
        self.links.ask_all::<Value>(target, &commands).await.map(|_| true)
    }

    /// Restores the state of a half-moved slot after a failover of either end of its migration. The slot is marked as
    /// migrating at the source, and as importing at the target. Returns how many keys clients have written at the source
    /// after those had moved.
    pub(super) async fn reopen_slots(&self, transfer: &Transfer) -> Result<u64, NodeError> {
        let (source, mut target) = self.both_views(transfer).await?;
        if transfer.has_lost_marks {
            // Redis 8 hides the keys of a slot that it neither owns nor imports, so each slot that may be open gets a mark.
            let rest = source.me().slots.common(&transfer.slots.into()).without(&target.me().slots);
            let mark = |slot| set_slot(slot, "IMPORTING", &transfer.source_id);
            let marks = Vec::from_iter(rest.iter().take(MOST_OPEN).map(mark));
            if !marks.is_empty() {
                self.slot_links.run(&transfer.target, marks).await?;
            }
            target = self.view(&transfer.target).await?;
        }
        // A promoted target has lost its mark. Without that, Redis 8 counts no keys in the slot, and an atomic migration
        // would delete them.
        let leaving =
            source.me().migrating.common(&source.me().slots).common(&transfer.slots.into());
        for slot in leaving.without(&target.me().importing).without(&target.me().slots).iter() {
            self.slot_links
                .run(&transfer.target, [set_slot(slot, "IMPORTING", &transfer.source_id)])
                .await?;
            self.slot_links
                .run(&transfer.source, [set_slot(slot, "MIGRATING", &transfer.target_id)])
                .await?;
        }
        let open = target.me().importing.common(&transfer.slots.into()).common(&source.me().slots);
        for slot in open.iter() {
            self.name_source(&transfer.target, &target, slot, &transfer.source_id).await?;
        }
        let mut conflicts = 0;
        for slot in open.without(&source.me().migrating).iter() {
            let moved = self.keys_of(&transfer.target, slot).await?;
            if moved.is_empty() {
                continue;
            }
            // Mark the slot as migrating first, so that clients can no longer recreate at the source the keys that have
            // already moved to the target.
            let mark = set_slot(slot, "MIGRATING", &transfer.target_id);
            self.links.ask::<Value>(&transfer.source, &mark).await?;
            match self.set_conflicts_aside(transfer, slot, &moved).await {
                Ok(count) => conflicts += count,
                Err(error) => {
                    // Some keys exist at both source and target, and saving the source's values under other names
                    // failed. Clear the slot's migrating state again, so that the migration does not overwrite the
                    // target's values.
                    let _ = self
                        .execute(
                            &transfer.source,
                            &["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"],
                        )
                        .await;
                    return Err(error);
                }
            }
        }
        Ok(conflicts)
    }

    /// Finds migrated keys that the source node also has, with a different value. Saves the source's values at the
    /// target node under other key names. Returns the number of such keys.
    async fn set_conflicts_aside(
        &self,
        transfer: &Transfer,
        slot: u16,
        moved: &[Vec<u8>],
    ) -> Result<u64, NodeError> {
        let prefix = format!("{{{}}}{CONFLICT_PREFIX}", tag_of(slot..=slot));
        let mut conflicts = 0;
        for key in &self.still_at_source(transfer, moved).await? {
            let mut read = Pipeline::new();
            read.cmd("DUMP").arg(key).cmd("PTTL").arg(key);
            let (theirs, ttl_ms): (Vec<u8>, i64) =
                self.slow_links.ask_all(&transfer.source, &read).await?;
            let mut read = Pipeline::new();
            read.cmd("ASKING").ignore().cmd("DUMP").arg(key);
            let (original,): (Option<Vec<u8>>,) =
                self.slow_links.ask_all(&transfer.target, &read).await?;
            if original.is_none_or(|it| it == theirs) {
                continue;
            }
            let mut keep = Pipeline::new();
            keep.cmd("ASKING").cmd("RESTORE").arg([prefix.as_bytes(), key].concat());
            keep.arg(ttl_ms.max(0)).arg(theirs).arg("REPLACE");
            self.slow_links.ask_all::<Value>(&transfer.target, &keep).await?;
            self.links.ask::<Value>(&transfer.source, command(&["DEL"]).arg(key)).await?;
            conflicts += 1;
        }
        Ok(conflicts)
    }

    /// All keys that a node has in a slot of its first database.
    pub(super) async fn keys_of(
        &self,
        node: &NodeAccess,
        slot: u16,
    ) -> Result<Vec<Vec<u8>>, NodeError> {
        let mut list = command(&["CLUSTER", "GETKEYSINSLOT"]);
        self.slow_links.ask(node, list.arg(slot).arg(i32::MAX)).await
    }

    /// Those of `keys` that the source of an open slot has.
    pub(super) async fn still_at_source(
        &self,
        transfer: &Transfer,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Vec<u8>>, NodeError> {
        let mut found = vec![];
        for keys in keys.chunks(KEYS_AT_ONCE) {
            let mut exist = Pipeline::new();
            for key in keys {
                exist.cmd("EXISTS").arg(key);
            }
            // The source answers with a redirection for a key that it does not have.
            let answers: Vec<Value> =
                self.links.ask_all(&transfer.source, exist.ignore_errors()).await?;
            let present = keys.iter().zip(answers).filter(|(_, answer)| *answer == Value::Int(1));
            found.extend(present.map(|(key, _)| key.clone()));
        }
        Ok(found)
    }

    /// Clears the marks of the open slots that have no key at the target. Returns the slots that have to be finished.
    pub(super) async fn close_untouched(&self, transfer: &Transfer) -> Result<SlotSet, NodeError> {
        let (source, target) = self.both_views(transfer).await?;
        let (kept, taken) = (&source.me().slots, &target.me().slots);
        let (ours, theirs) = (claim(&source, transfer), claim(&target, transfer));
        let mut rest = ours.open.union(&theirs.open).union(&ours.disputed(&theirs));
        for slot in rest.common(kept).without(taken).iter().filter_map(SlotRange::single) {
            if self.has_keys_in(&transfer.target, slot).await? {
                continue;
            }
            // The target's mark goes first, with another count: until then, clients can create keys there. Redis 8 counts
            // them only while it has the mark.
            let number = slot.to_string();
            let stable = command(&["CLUSTER", "SETSLOT", &number, "STABLE"]);
            let commands = [command(&["CLUSTER", "COUNTKEYSINSLOT", &number]), stable.clone()];
            let (keys, _): (u64, Value) =
                self.slot_links.within(&transfer.target, 0, commands).await?;
            if keys > 0 || self.has_keys_in(&transfer.target, slot).await? {
                let mark = set_slot(slot.first(), "IMPORTING", &transfer.source_id);
                self.slot_links.run(&transfer.target, [mark]).await?;
            } else {
                self.slot_links.run(&transfer.source, [stable]).await?;
                rest.remove(slot);
            }
        }
        Ok(rest)
    }

    /// Whether a node has keys of a slot, in any database.
    pub(super) async fn has_keys_in(
        &self,
        node: &NodeAccess,
        slot: SlotRange,
    ) -> Result<bool, NodeError> {
        let info: String = self.ask(node, &["INFO", "keyspace"]).await?;
        for database in databases(&info) {
            if self.keys_in(node, database, &slot.into()).await? > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

pub(super) fn set_slot(slot: u16, state: &str, node: &NodeId) -> Cmd {
    command(&["CLUSTER", "SETSLOT", &slot.to_string(), state, node.as_str()])
}
