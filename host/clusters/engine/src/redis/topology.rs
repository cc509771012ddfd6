//! Brings a node's view of the cluster in line with a topology, by commands that lose no data.

use std::time::Duration;

use portolan_types::{Message, message};
use redis::Cmd;
use tokio::time::{Instant, sleep};

use super::promote::has_given_up_master;
use super::view::GossipView;
use super::{LOOK_AGAIN, Redis};
use crate::link::command;
use crate::names::{NodeAddr, NodeId};
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::settings::{REPLICA_MIGRATION, require_replicas};
use crate::slots::SlotSet;
use crate::topology::{PushMode, Pushed, Role, Topology, TopologyNode};

/// How long gossip may take to tell a node about its master.
pub(super) const GOSSIP: Duration = Duration::from_secs(5);
/// How long to wait for `MEET` messages in flight. A node sends a `MEET` on its next tick, and ticks ten times a
/// second.
const MEETS_ARRIVE: Duration = Duration::from_millis(300);

impl Redis {
    /// Makes a node forget its cluster, and repeats this until the node stays alone. A `CLUSTER MEET` message that is
    /// still on its way would make it rejoin.
    pub(super) async fn leave_cluster(&self, permit: &Permit) -> Result<(), NodeError> {
        let node = permit.server();
        let deadline = Instant::now() + GOSSIP;
        while Instant::now() < deadline {
            self.execute(node, &["CLUSTER", "RESET"]).await?;
            sleep(MEETS_ARRIVE).await;
            // Read the raw `CLUSTER NODES`, because a parsed view leaves out the nodes that are in a handshake.
            let known: String = self.ask(node, &["CLUSTER", "NODES"]).await?;
            if known.trim().lines().count() == 1 {
                return Ok(());
            }
        }
        Err(NodeError::Refused(message!(
            "node-other-nodes-keep-introducing-cluster",
            "other nodes keep introducing it to their cluster: have them forget it"
        )))
    }

    /// Applies a topology to a node.
    pub(super) async fn push_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let member = topology.members.iter().find(|member| member.id == *id);
        let member = member.ok_or_else(|| {
            NodeError::Refused(message!(
                "node-is-not-in-its-topology",
                "{id} is not in its topology"
            ))
        })?;
        let view = self.view_of(node, id).await?;
        // During the promotion of a replica, stop it from reconnecting to its failed master. That master may restart at
        // any moment with little or no data, and the replica would copy that state.
        let is_exposed = topology.appointed.contains(id) && has_given_up_master(&view, topology);
        let is_held_here = is_exposed
            && self.is_held(node).await == Ok(false)
            && self.invalidate_password(node).await.is_ok();
        let pushed = self.align(node, view, member, topology, mode).await;
        if pushed != Ok(Pushed::MasterIsBack) && (is_held_here || is_exposed && pushed.is_ok()) {
            self.restore_password(node).await?;
        }
        pushed
    }

    /// Brings a node's peers, role and slots in line with the topology.
    async fn align(
        &self,
        node: &NodeAccess,
        mut view: GossipView,
        member: &TopologyNode,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let (id, force) = (&member.id, mode.force);
        self.disable_replica_migration(node).await?;
        if force && self.part(node, &view, topology).await? == Pushed::Changed {
            view = self.view_of(node, id).await?;
        }
        let handshakes = self.meet(node, &view, topology).await?;
        let met = if handshakes.is_empty() { Pushed::Unchanged } else { Pushed::Changed };
        let (watched, placed) = tokio::join!(
            self.watch_handshakes(node, handshakes),
            self.place(node, &view, member, topology, mode)
        );
        let placed = placed?;
        if placed == Pushed::MasterIsBack {
            return Ok(placed);
        }
        watched?;
        if met == Pushed::Changed {
            self.hears_of_all(node, topology).await?;
        }
        // Forget removed nodes last, so that an error here does not block the other repairs.
        let forgot = self.forget(node, &view, topology, force).await?;
        if force {
            self.serves_clients(node).await?;
        }
        Ok(if [met, placed, forgot].contains(&Pushed::Changed) {
            Pushed::Changed
        } else {
            Pushed::Unchanged
        })
    }

    /// Gives a node the role and the slots that its entry in the topology (`member`) specifies.
    async fn place(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        member: &TopologyNode,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let id = &member.id;
        let followed = self.follow_sources(node, view, topology).await?;
        // Set `min-replicas-to-write` right away only on a node that is to be a master. On a replaced master, the
        // current value is what blocks writes. It must stay until the node has become a replica.
        if member.master.is_none() {
            self.set_write_quorum(node, topology).await?;
        }
        let placed = match (&member.master, view.me().role) {
            (Some(master), _) => {
                let placed =
                    self.follow(node, (id, master), topology, mode.permit_for(node)).await?;
                self.set_write_quorum(node, topology).await?;
                placed
            }
            (None, Role::Slave) if is_own(topology, id, view) => {
                let is_decided = mode.force || topology.appointed.contains(id);
                let permit = mode.permit_for(node).ok_or_else(|| {
                    NodeError::Refused(message!(
                        "cluster-it-is-still-replica",
                        "it is still a replica"
                    ))
                })?;
                self.promote(permit, view, topology, is_decided).await?
            }
            (None, Role::Slave) => self.free(node, view, topology, mode).await?,
            (None, Role::Master) => self.claim(node, view, member, topology).await?,
        };
        Ok(if placed == Pushed::Unchanged { followed } else { placed })
    }

    /// Lifts a node's fence, and sets its `min-replicas-to-write` to the topology's value, if there is one.
    async fn set_write_quorum(
        &self,
        node: &NodeAccess,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        self.lift_fence(node).await?;
        match topology.min_replicas {
            Some(count) => self.links.run(node, require_replicas(count)).await,
            None => Ok(()),
        }
    }

    /// Makes a replica drop its data and take a full copy of its master. `CLUSTER RESET` on a replica begins a new
    /// replication history, which forces the copy.
    pub(super) async fn copy_anew(
        &self,
        permit: &Permit,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let node = permit.server();
        let view = self.view(node).await?;
        let id = &view.me().id;
        if view.me().role == Role::Slave {
            self.execute(node, &["CLUSTER", "RESET"]).await?;
        }
        self.push_topology(node, id, topology, PushMode::with(permit)).await.map(drop)
    }

    /// Reads a node's `CLUSTER NODES`. Fails unless the node has the id `id`.
    pub(super) async fn view_of(
        &self,
        node: &NodeAccess,
        id: &NodeId,
    ) -> Result<GossipView, NodeError> {
        let view = self.view(node).await?;
        let actual = &view.me().id;
        if actual == id {
            return Ok(view);
        }
        Err(NodeError::Refused(message!(
            "node-id-not-reset-another-server",
            "its id is {actual} and not {id}: it was reset, or another server runs there"
        )))
    }

    /// Sends `CLUSTER FORGET` for each peer that a node knows but that is not in the topology. Otherwise the node could
    /// lose its slots to such a peer from a foreign cluster. The node's own master is skipped, because Redis refuses to
    /// forget it.
    async fn part(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        let mut pushed = Pushed::Unchanged;
        for entry in &view.entries {
            let is_needed = view.me().master.as_ref() == Some(&entry.id);
            if !is_needed && !topology.members.iter().any(|member| member.id == entry.id) {
                self.execute(node, &["CLUSTER", "FORGET", entry.id.as_str()]).await?;
                pushed = Pushed::Changed;
            }
        }
        Ok(pushed)
    }

    /// Makes a node forget nodes that are no longer in the cluster.
    async fn forget(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        let (mut pushed, mut strangers) = (Pushed::Unchanged, vec![]);
        for entry in &view.entries {
            if topology.members.iter().any(|member| member.id == entry.id) {
                continue;
            }
            if force || topology.removed.contains(&entry.id) {
                self.execute(node, &["CLUSTER", "FORGET", entry.id.as_str()]).await?;
                pushed = Pushed::Changed;
            } else {
                let addr = entry.addr.as_ref().map_or("?", NodeAddr::as_str);
                strangers.push(format!("{} ({addr})", entry.id));
            }
        }
        if strangers.is_empty() {
            return Ok(pushed);
        }
        Err(NodeError::Refused(message!(
            "node-knows-nodes-nobody-added-here",
            "it knows nodes that nobody added here: {strangers}; adopt them with `portolan cluster sync NS/NAME --adopt`, or have \
             them forgotten with `portolan cluster sync NS/NAME --force`",
            strangers = strangers.join(", ")
        )))
    }

    /// Makes a master claim the slots that the topology assigns to it and that no node currently owns.
    async fn claim(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        member: &TopologyNode,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        if self.claim_late_slots(node, view, member, topology).await? == Pushed::Changed {
            return Ok(Pushed::Changed);
        }
        let desired = member.slots.without(&topology.migrating);
        let free = desired.without(&view.served());
        if !free.is_empty() {
            let mut command = Cmd::new();
            command.arg("CLUSTER").arg("ADDSLOTSRANGE");
            for range in free.ranges() {
                command.arg(range.first()).arg(range.last());
            }
            let refused = match self.links.ask::<redis::Value>(node, &command).await {
                Ok(_) => return Ok(Pushed::Changed),
                Err(error @ NodeError::Refused(_)) => error,
                Err(error) => return Err(error),
            };
            // `ADDSLOTSRANGE` was refused. That is no error if the node has the slots by now, because a concurrent
            // topology update may have just assigned them.
            let now = self.view_of(node, &member.id).await?;
            return match free.without(&now.me().slots).is_empty() {
                true => Ok(Pushed::Unchanged),
                false => Err(refused),
            };
        }
        let elsewhere = desired.without(&view.me().slots);
        if elsewhere.is_empty() {
            return Ok(Pushed::Unchanged);
        }
        let owner = elsewhere.iter().next().and_then(|slot| view.owner(slot));
        Err(NodeError::Refused(message!(
            "node-nodes-given-slots-adopt-post",
            "the nodes have given its slots {elsewhere} to {owner}: adopt that with `portolan cluster sync NS/NAME --adopt`, \
             then migrate them back if you want them here",
            owner = owner.map_or(message!("node-another", "another node"), Message::verbatim)
        )))
    }

    /// Keeps a node from changing its shard on its own: servers move replicas to masters that have none, and
    /// make a master that has lost its last slot a replica of the new owner.
    async fn disable_replica_migration(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let words = ["CONFIG", "SET", REPLICA_MIGRATION, "no"];
        match self.execute(node, &words).await {
            // Ignore a refusal of `CONFIG`: if the node changes its shard by itself, the next topology update undoes
            // that.
            Ok(()) | Err(NodeError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Resets a node that replicates from a master of another shard. The node becomes an empty master. If Portolan does
    /// not know that other master, the reset needs `force`. A failover may have made that master the node's rightful
    /// successor.
    async fn free(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let followed = view.me().master.as_ref();
        if let Some(stranger) = followed.filter(|id| !mode.force && !is_known(topology, id)) {
            return Err(NodeError::Refused(message!(
                "node-follows-nobody-added-here",
                "it follows {stranger}, a node that nobody added here: adopt that with \
                 `portolan cluster sync NS/NAME --adopt`, or undo it with `portolan cluster sync NS/NAME --force`"
            )));
        }
        let permit = mode.permit_for(node).ok_or_else(|| {
            NodeError::Refused(message!(
                "node-keeps-foreign-copy",
                "it follows another shard, and may not drop its data"
            ))
        })?;
        self.execute(permit.server(), &["CLUSTER", "RESET"]).await?;
        self.rejoin(node, topology).await?;
        self.hears_of_all(node, topology).await?;
        Ok(Pushed::Changed)
    }

    /// Waits until a node that has just met the other nodes has learned of all of them and their slots through gossip.
    /// Stops waiting after the time that gossip should need.
    async fn hears_of_all(&self, node: &NodeAccess, topology: &Topology) -> Result<(), NodeError> {
        let slots = topology.members.iter().flat_map(|m| m.slots.ranges());
        let slots: SlotSet = slots.copied().collect::<Vec<_>>().into();
        let deadline = Instant::now() + GOSSIP;
        while Instant::now() < deadline {
            let view = self.view(node).await?;
            let knows_all = topology.members.iter().all(|m| view.get(&m.id).is_some());
            if knows_all && slots.without(&view.served()).is_empty() {
                break;
            }
            sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }

    /// Waits until a node has left the state `CLUSTERDOWN`.
    async fn serves_clients(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let deadline = Instant::now() + GOSSIP;
        while self.read_state(node).await?.is_cluster_down {
            if Instant::now() > deadline {
                return Err(NodeError::Refused(message!(
                    "node-clusterdown-not-reach-masters-all",
                    "CLUSTERDOWN: it does not reach the masters of all slots yet"
                )));
            }
            sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }

    /// Makes a node replicate from `master`, as soon as the node has learnt of that master through gossip.
    async fn follow(
        &self,
        node: &NodeAccess,
        (id, master): (&NodeId, &NodeId),
        topology: &Topology,
        permit: Option<&Permit>,
    ) -> Result<Pushed, NodeError> {
        let deadline = Instant::now() + GOSSIP;
        loop {
            let view = self.view_of(node, id).await?;
            let me = view.me();
            if me.role == Role::Slave && me.master.as_ref() == Some(master) {
                return Ok(Pushed::Unchanged);
            }
            let known = view.get(master).is_some_and(|m| m.role == Role::Master)
                && !is_replaced(topology, master, &view);
            // Send `CLUSTER REPLICATE` only to a node without slots. A master that still has slots becomes a replica by
            // itself, as soon as it hears of their new owner.
            if known && (me.role == Role::Slave || me.slots.is_empty()) {
                let replicate = command(&["CLUSTER", "REPLICATE", master.as_str()]);
                let Some(permit) = permit else {
                    self.invalidate_password(node).await?;
                    return self.links.run(node, [replicate]).await.map(|()| Pushed::Changed);
                };
                if !self.would_miss_keys(node, &view, master, topology).await? {
                    let mut followed = self.links.run(node, [replicate.clone()]).await;
                    if matches!(followed, Err(NodeError::Refused(_)))
                        && self.drop_migrated_keys(permit, topology).await?
                    {
                        followed = self.links.run(node, [replicate]).await;
                    }
                    return followed.map(|()| Pushed::Changed);
                }
                // `CLUSTER RESET` on a replica begins a new replication history, which forces a full copy.
                self.links.run(node, [replicate, command(&["CLUSTER", "RESET"])]).await?;
                self.rejoin(node, topology).await?;
            }
            if Instant::now() > deadline {
                return Err(NodeError::Refused(if known {
                    message!(
                        "node-still-serves-follows-nobody",
                        "it still serves {slots} and follows nobody",
                        slots = me.slots
                    )
                } else {
                    message!(
                        "node-not-heard-yet-master",
                        "it has not heard yet that {master} is a master"
                    )
                }));
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Whether a demoted master needs a full resync, because a partial resync would leave it without keys. On demotion,
    /// a master deletes its keys if the new master's slots differ from its own. Redis 7.0 keeps its replication offset
    /// nevertheless, so the new master would send only the writes since the failover.
    async fn would_miss_keys(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        master: &NodeId,
        topology: &Topology,
    ) -> Result<bool, NodeError> {
        let member = |id: &NodeId| topology.members.iter().find(|it| it.id == *id);
        // Also check a demoted master that is already a replica. A master that loses its last slots to another shard
        // starts to follow that shard's master by itself.
        let followed = view.me().master.as_ref().and_then(member);
        let is_apart =
            view.me().role == Role::Master || followed.is_some_and(|it| it.role == Role::Master);
        let Some(master) = member(master).filter(|_| is_apart) else {
            return Ok(false);
        };
        let own = self.read_state(node).await?;
        let Some(history) = own.lineage.filter(|_| own.sequence > 0) else {
            return Ok(false);
        };
        let theirs = self.read_state(&node.to(&master.addr)).await?.lineage;
        Ok(theirs.is_some_and(|it| it.keys > 0 && it.continues_up_to(&history) >= own.sequence))
    }
}

/// Whether the node `id` currently replicates from a node of its own shard. The node is about to become a master.
fn is_own(topology: &Topology, id: &NodeId, view: &GossipView) -> bool {
    let mut replaced = topology.members.iter().filter(|member| member.master.as_ref() == Some(id));
    let followed = view.me().master.as_ref();
    // A replica that Portolan has chosen for promotion may still follow a master that was already removed from the
    // topology. Count that master as belonging to the replica's own shard.
    let is_removed = followed.is_some_and(|master| topology.removed.contains(master));
    replaced.any(|member| Some(&member.id) == followed)
        || is_removed && topology.appointed.contains(id)
}

/// Whether a node is in a topology, or was removed from it.
fn is_known(topology: &Topology, id: &NodeId) -> bool {
    topology.removed.contains(id) || topology.members.iter().any(|member| member.id == *id)
}

/// Whether, in one node's view, `master` has been replaced by one of its replicas.
fn is_replaced(topology: &Topology, master: &NodeId, view: &GossipView) -> bool {
    let mut replicas =
        topology.members.iter().filter(|member| member.master.as_ref() == Some(master));
    replicas.any(|member| {
        let entry = view.get(&member.id);
        entry.is_some_and(|entry| !entry.slots.is_empty())
    })
}

/// The IP address of a node: `CLUSTER MEET` accepts no host names.
pub(super) async fn resolve(addr: &NodeAddr) -> Result<String, NodeError> {
    let first = crate::network::resolve(addr).await.into_iter().flatten().next();
    let host = addr.host();
    let unknown = || {
        NodeError::Refused(message!(
            "node-name-another-no-address",
            "the name {host} of another node has no address"
        ))
    };
    Ok(first.ok_or_else(unknown)?.ip().to_string())
}
