//! Corrects the slots that a promoted replica inherits. The replica claims the slots that it *believes* its master had,
//! and its claim wins because it has the highest epoch. That belief is outdated if the replica missed the end of a
//! migration.

use futures_util::future::join_all;
use tokio::time::timeout;

use super::Redis;
use super::open_slots::set_slot;
use super::promote::PING;
use super::view::GossipView;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotSet;
use crate::topology::{Pushed, Role, Topology, TopologyNode};

/// How many slots one request claims. The node writes its configuration to disk once for each request.
const CLAIMED_AT_ONCE: usize = 64;

impl Redis {
    /// Tells a replica, before its promotion, which of its master's slots have migrated to another shard. A node of
    /// that shard must confirm the move. Without this step, the promoted replica would claim those slots. The other
    /// shard would then lose the slots and delete their keys.
    pub(super) async fn disclaim_lost_slots(
        &self,
        replica: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let Some(old) = view.me().master.as_ref().and_then(|id| view.get(id)) else {
            return Ok(());
        };
        let migrated = &old.slots.common(&topology.migrated);
        let asked = topology.members.iter().map(|member| async move {
            let owner = topology.master_of(&member.id).unwrap_or(member);
            let doubtful = Some(migrated.common(&owner.slots))
                .filter(|it| !it.is_empty() && owner.id != view.me().id)?;
            let theirs = self.view_beside(replica, member).await?;
            let head = theirs.get(theirs.me().master.as_ref().unwrap_or(&member.id))?;
            Some(doubtful.common(&head.slots).ranges().to_vec())
        });
        let lost = SlotSet::from(Vec::from_iter(
            join_all(Vec::from_iter(asked)).await.into_iter().flatten().flatten(),
        ));
        self.forget_owners(replica, view, lost).await
    }

    /// Tells a replica, before its promotion, that the source of a migration no longer owns the slots that it has sent to
    /// the replica's master. The source must confirm that. Valkey deletes the keys of another master's slots when it
    /// promotes a replica, but claims a slot that has keys and no owner.
    pub(super) async fn release_arrived_slots(
        &self,
        replica: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let Some(me) = topology.members.iter().find(|it| it.id == view.me().id) else {
            return Ok(());
        };
        let arrived = &me.slots.common(&topology.migrated);
        let sources = topology.members.iter().filter(|it| it.id != me.id && it.master.is_none());
        let asked = sources.map(|source| async move {
            let supposed =
                Some(view.get(&source.id)?.slots.common(arrived)).filter(|it| !it.is_empty())?;
            let theirs = self.view_beside(replica, source).await?;
            Some(supposed.without(&theirs.me().slots))
        });
        for slots in join_all(Vec::from_iter(asked)).await.into_iter().flatten() {
            self.forget_owners(replica, view, slots).await?;
        }
        Ok(())
    }

    /// Makes a node forget who owns these slots.
    async fn forget_owners(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        mut slots: SlotSet,
    ) -> Result<(), NodeError> {
        while let Some(range) = slots.ranges().first().copied() {
            let (first, last) = (range.first().to_string(), range.last().to_string());
            slots = match self.execute(node, &["CLUSTER", "DELSLOTSRANGE", &first, &last]).await {
                // Gossip or a concurrent topology update was quicker for some slots, and the node refuses the whole range.
                Err(NodeError::Refused(reason)) if reason.contains("already unassigned") => {
                    let now = self.view_of(node, &view.me().id).await?;
                    let left = slots.common(&now.served()).without(&now.me().slots);
                    if left == slots {
                        return Err(NodeError::Refused(reason));
                    }
                    left
                }
                answer => answer.map(|()| slots.without(&range.into()))?,
            };
        }
        Ok(())
    }

    /// Gives a promoted replica the slots that it missed in the failover. Those migrated to its old master shortly
    /// before. The old master would otherwise keep them, and nobody would serve them while it is down.
    pub(super) async fn claim_late_slots(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        me: &TopologyNode,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        let is_master = |id: &NodeId| view.get(id).is_some_and(|it| it.role == Role::Master);
        let mut arrived = me.slots.common(&topology.migrated);
        for (slots, _) in topology.imports.iter().filter(|(_, target)| *target == me.id) {
            arrived.insert(*slots);
        }
        let (missing, mut pushed) = (arrived.without(&view.me().slots), Pushed::Unchanged);
        for other in &topology.members {
            if missing.is_empty() || other.id == me.id || !is_master(&other.id) {
                continue;
            }
            let has_yielded =
                |it: &GossipView| it.get(&me.id).is_some_and(|it| !it.slots.is_empty());
            let late = if other.master.as_ref() == Some(&me.id) {
                match self.view_beside(node, other).await {
                    Some(theirs) if has_yielded(&theirs) => theirs.me().slots.common(&missing),
                    Some(_) => continue,
                    None => self.left_with(node, view, &other.id, &missing, topology).await,
                }
            } else {
                self.orphaned_at(node, view, other, &missing).await
            };
            for slots in Vec::from_iter(late.iter()).chunks(CLAIMED_AT_ONCE) {
                // Assign each slot with `SETSLOT IMPORTING` and then `SETSLOT NODE`. That sequence raises the node's
                // configuration epoch, so that the other nodes accept its claim on the slot.
                let claims = Vec::from_iter(slots.iter().flat_map(|slot| {
                    [set_slot(*slot, "IMPORTING", &other.id), set_slot(*slot, "NODE", &me.id)]
                }));
                match self.links.run(node, claims).await {
                    // A concurrent topology update has just assigned one of the slots.
                    Err(NodeError::Refused(reason)) if reason.contains("already the owner") => {}
                    claimed => claimed?,
                }
                pushed = Pushed::Changed;
            }
        }
        Ok(pushed)
    }

    /// Which of `slots` belong to the silent master `old`. A replica that was cut off from it may still take the source
    /// of a migration for their owner, so each supposed owner is asked.
    async fn left_with(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        old: &NodeId,
        slots: &SlotSet,
        topology: &Topology,
    ) -> SlotSet {
        let of_old =
            |view: &GossipView| view.get(old).map(|it| it.slots.common(slots)).unwrap_or_default();
        let mut left = of_old(view);
        for member in topology.members.iter().filter(|it| it.id != *old) {
            let supposed =
                view.get(&member.id).map(|it| it.slots.common(slots)).unwrap_or_default();
            if !supposed.is_empty()
                && let Some(theirs) = self.view_beside(node, member).await
            {
                of_old(&theirs).common(&supposed).ranges().iter().for_each(|it| left.insert(*it));
            }
        }
        left
    }

    /// Which of `slots` the node takes `source` to own, while `source` knows no owner for them. It gave them to a master
    /// that it has forgotten since.
    async fn orphaned_at(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        source: &TopologyNode,
        slots: &SlotSet,
    ) -> SlotSet {
        let supposed = view.get(&source.id).map(|it| it.slots.common(slots)).unwrap_or_default();
        if supposed.is_empty() {
            return supposed;
        }
        let theirs = self.view_beside(node, source).await;
        theirs.map(|it| supposed.without(&it.served())).unwrap_or_default()
    }

    /// Reads `CLUSTER NODES` from the database node `member`, logging in with the credentials of `node`. `None` unless
    /// `member` answers promptly.
    pub(super) async fn view_beside(
        &self,
        node: &NodeAccess,
        member: &TopologyNode,
    ) -> Option<GossipView> {
        timeout(PING, self.view_of(&node.to(&member.addr), &member.id)).await.ok()?.ok()
    }
}
