//! Stores the changes that others have made to the nodes and slots of a cluster that is watched, or restored from
//! an older backup.

use std::collections::BTreeMap;

use portolan_engine::{NodeAddr, NodeId, Role, SlotSet, Topology};
use portolan_types::message;

use super::Provisioner;
use super::adoption::roles;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Shard};
use crate::names::ClusterRef;

impl Provisioner {
    /// Updates the stored topology of a cluster that [follows its nodes](Cluster::follows_nodes) if they report another.
    /// A topology that is incomplete, or on which the nodes disagree, is left for a later attempt.
    pub(crate) async fn track(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<(), ShardsError> {
        // The probe rounds follow the master of a watched replica set.
        if cluster.is_watched && !cluster.mode.is_sharded() {
            return Ok(());
        }
        let Ok(topology) = self.newest_topology(cluster).await else {
            return Ok(());
        };
        let reported = with_deposed(cluster, &topology);
        let shards = self.shards_with_logins(cluster, &reported)?;
        let differs = layout(&shards) != layout(&cluster.shards);
        let is_news = match cluster.uses_gossip() {
            true => differs && self.agreed_roles(cluster).await == Some(roles(topology.clone())),
            false => {
                topology.version > cluster.version || topology.version == cluster.version && differs
            }
        };
        if !is_news
            || Cluster::of(cluster.engine, topology.version, shards.clone()).check().is_err()
            || self.may_be_own_change(cluster_ref, cluster, &reported).await?
        {
            return Ok(());
        }
        let adopt = |now: &mut Cluster| {
            if now.follows_nodes() && now.version == cluster.version {
                now.adopt(topology.version, shards.clone());
                if !now.uses_gossip() {
                    now.version = topology.version;
                }
            }
            Ok(())
        };
        let (_, before, after) = self
            .commit_change(cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str(), adopt)
            .await?;
        match &[failovers(&before, &after), departures(&before, &after)].concat()[..] {
            [] => Ok(()),
            events => self.store.record(cluster_ref, events).await,
        }
    }

    /// Whether the reported topology may differ because this group is changing it. The queue is read last, because a
    /// migration that ends meanwhile changes the stored version.
    async fn may_be_own_change(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        reported: &Topology,
    ) -> Result<bool, ShardsError> {
        if cluster.is_watched {
            return Ok(false);
        }
        let is_unsettled = cluster.uses_gossip()
            && (cluster.may_be_ahead_of(reported) || self.nothing_open(cluster).await.is_err());
        Ok(is_unsettled
            || self.store.queue(cluster_ref).await?.1.jobs.iter().any(|it| it.is_running()))
    }
}

/// Returns a copy of the topology that lists each replaced master as a replica of its successor. Redis and Valkey list
/// such a node as a master without slots until it returns. It would otherwise look like a shard of its own.
fn with_deposed(cluster: &Cluster, topology: &Topology) -> Topology {
    let (mut mended, all) = (topology.clone(), || topology.members.iter());
    for member in
        mended.members.iter_mut().filter(|it| it.role == Role::Master && it.slots.is_empty())
    {
        let is_alone = all().all(|it| it.master.as_ref() != Some(&member.id));
        let former = cluster.shard_of(&member.id).filter(|_| is_alone && cluster.uses_gossip());
        let mut peers = former.into_iter().flat_map(|shard| &shard.nodes);
        if let Some(successor) =
            peers.find(|node| all().any(|it| it.id == node.id && !it.slots.is_empty()))
        {
            (member.role, member.master) = (Role::Slave, Some(successor.id.clone()));
        }
    }
    mended
}

/// The address of each node, with the master and the slots of its shard.
fn layout(shards: &[Shard]) -> BTreeMap<&NodeId, (&NodeAddr, Option<&NodeId>, &SlotSet)> {
    let nodes = shards.iter().flat_map(|shard| {
        let master = shard.master().map(|it| &it.id);
        shard.nodes.iter().map(move |node| (&node.id, (&node.addr, master, &shard.slots)))
    });
    nodes.collect()
}

/// The failover events for shards whose master was changed outside Portolan.
fn failovers(before: &Cluster, after: &Cluster) -> Vec<NewEvent> {
    let events = after.shards.iter().enumerate().filter_map(|(index, shard)| {
        let (old, new) = (before.shards[before.index_of(shard.id)?].master()?, shard.master()?);
        let text = message!(
            "cluster-taken-over-by-others",
            "{addr} has taken over shard {index} from {old}, as somebody else decided",
            addr = new.addr,
            old = old.addr
        );
        (old.id != new.id).then_some((EventKind::Failover, text))
    });
    events.collect()
}

/// The events for the nodes of a restored cluster that have left it since its backup.
fn departures(before: &Cluster, after: &Cluster) -> Vec<NewEvent> {
    let gone =
        before.nodes().filter(|(_, node)| !before.is_watched && after.shard_of(&node.id).is_none());
    let events = gone.map(|(_, node)| {
        let text = message!(
            "cluster-node-left-since-backup",
            "{addr} has left the cluster since the backup, and is not touched; add it again if it belongs here",
            addr = node.addr
        );
        (EventKind::NodeRemoved, text)
    });
    events.collect()
}
