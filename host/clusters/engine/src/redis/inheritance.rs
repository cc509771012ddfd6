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
        for range in lost.ranges() {
            let (first, last) = (range.first().to_string(), range.last().to_string());
            self.execute(replica, &["CLUSTER", "DELSLOTSRANGE", &first, &last]).await?;
        }
        Ok(())
    }

    /// Gives a promoted replica the slots that it missed in the failover. Those migrated to its old master shortly
    /// before. The old master would otherwise keep them and remain a master.
    pub(super) async fn claim_late_slots(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        me: &TopologyNode,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        let is_master =
            |id: &NodeId| view.get(id).is_some_and(|it| it.role == Role::Master && it.is_there());
        let mut arrived = me.slots.common(&topology.migrated);
        for (slots, _) in topology.imports.iter().filter(|(_, target)| *target == me.id) {
            arrived.insert(*slots);
        }
        let (missing, mut pushed) = (arrived.without(&view.me().slots), Pushed::Unchanged);
        for old in &topology.members {
            if missing.is_empty() || old.master.as_ref() != Some(&me.id) || !is_master(&old.id) {
                continue;
            }
            let has_yielded =
                |it: &GossipView| it.get(&me.id).is_some_and(|it| !it.slots.is_empty());
            let theirs = self.view_beside(node, old).await.filter(has_yielded);
            let late = theirs.map(|it| it.me().slots.common(&missing)).unwrap_or_default();
            for slot in late.iter() {
                // Assign the slot with `SETSLOT IMPORTING` and then `SETSLOT NODE`. That sequence raises the node's
                // configuration epoch, so that the other nodes accept its claim on the slot.
                self.links
                    .run(
                        node,
                        [set_slot(slot, "IMPORTING", &old.id), set_slot(slot, "NODE", &me.id)],
                    )
                    .await?;
                pushed = Pushed::Changed;
            }
        }
        Ok(pushed)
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
