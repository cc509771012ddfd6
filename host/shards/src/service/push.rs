//! Pushes the stored topology to nodes. Every push goes through [`Shards::tell`].

use futures_util::future::join_all;
use portolan_consensus::documents::{Stored, encode, until_settled};
use portolan_consensus::{Consistency, Space, Txn};
use portolan_engine::{
    EngineKind, Member, NodeAddr, NodeError, NodeId, Past, Pushed, Role, SlotRange, SlotSet,
    Strayed, Topology,
};
use schemars::JsonSchema;
use serde::Serialize;

use crate::error::ShardsError;
use crate::events::EventKind;
use crate::keys;
use crate::migration::Migrations;
use crate::model::{Cluster, Node, Shard};
use crate::names::Place;
use crate::shards::Shards;

/// The result of pushing a topology to nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Push {
    /// The version that was pushed.
    pub version: u64,
    /// The nodes that have it.
    pub reached: Vec<NodeAddr>,
    /// The nodes that do not, and why.
    pub failed: Vec<Unreached>,
}

/// A node that did not get the topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Unreached {
    /// Its address.
    pub addr: NodeAddr,
    /// The reason.
    pub reason: String,
}

impl Push {
    /// Adds the result of a later push.
    pub(super) fn and(mut self, later: Self) -> Self {
        self.reached.extend(later.reached);
        self.failed.extend(later.failed);
        self
    }
}

impl Unreached {
    pub(super) fn new(node: &Node, error: ShardsError) -> Self {
        let unreached = Self {
            addr: node.addr.clone(),
            reason: match error {
                // The address is in `addr` already.
                ShardsError::Node { error, .. } => error.to_string(),
                error => error.to_string(),
            },
        };
        tracing::warn!(addr = %unreached.addr, reason = %unreached.reason, "a node did not get its topology");
        unreached
    }
}

impl Shards {
    /// Pushes to all nodes in parallel, so an unreachable node does not delay the others.
    pub(crate) async fn push_to_all(&self, place: &Place, cluster: &Cluster, force: bool) -> Push {
        self.push_to(place, cluster, force, |_| true).await
    }

    /// Pushes to the `wanted` nodes in parallel.
    pub(super) async fn push_to(
        &self,
        place: &Place,
        cluster: &Cluster,
        force: bool,
        wanted: impl Fn(&Node) -> bool,
    ) -> Push {
        let topology = self.topology(place, cluster).await;
        let nodes = cluster.nodes().map(|(_, node)| node);
        let pushes = nodes.filter(|node| wanted(node)).map(|node| {
            let topology = &topology;
            async move {
                if node.needs_resync && !force {
                    // Whether it was resynchronised can be seen only before the push.
                    let text = format!("node {} has to be resynchronised", node.addr);
                    return Err(Unreached::new(node, ShardsError::Conflict(text)));
                }
                let told = self.tell(place, cluster.engine, node, topology, force);
                match told.await {
                    Ok(_) => Ok(node.addr.clone()),
                    Err(error) => Err(Unreached::new(node, error)),
                }
            }
        });
        let mut push = Push {
            version: cluster.version,
            ..Push::default()
        };
        for pushed in join_all(pushes).await {
            match pushed {
                Ok(addr) => push.reached.push(addr),
                Err(unreached) => push.failed.push(unreached),
            }
        }
        push
    }

    /// Pushes a topology to one node. If the node has writes that its shard does not have, that is stored
    /// first, because nothing shows them afterwards.
    pub(crate) async fn tell(
        &self,
        place: &Place,
        kind: EngineKind,
        node: &Node,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, ShardsError> {
        let engine = self.engines.of(kind);
        let access = self.secrets.access(node)?;
        let push = async |topology: &Topology| {
            let pushed = engine.push(&access, &node.id, topology, force).await;
            pushed.map_err(ShardsError::node(&node.addr))
        };
        let strayed = match push(topology).await? {
            Pushed::Strayed(strayed) => strayed,
            pushed => return Ok(pushed),
        };
        self.note_strayed(place, node, strayed).await?;
        if strayed.is_told {
            return Ok(Pushed::Changed);
        }
        let mut noted = topology.clone();
        noted.pasts.retain(|past| past.id != node.id);
        push(&noted).await
    }

    /// Records that a node has writes that its shard does not have, and whether it may keep them.
    async fn note_strayed(
        &self,
        place: &Place,
        node: &Node,
        strayed: Strayed,
    ) -> Result<(), ShardsError> {
        let Strayed {
            writes, sequence, ..
        } = strayed;
        let stored = self.load(&place.0, &place.1).await?;
        let drops_them = self.drops_writes(&stored.document, node).await;
        if drops_them && writes == 1 {
            // A node that compares histories writes one entry whenever it starts.
            return Ok(());
        }
        let what = format!(
            "{} has up to {writes} writes that its shard does not have",
            node.addr
        );
        let text = if drops_them {
            format!("{what}: it drops them as it becomes a replica")
        } else {
            format!(
                "{what}, and would keep them and miss as many writes of its master: it cannot become the \
                 master until it is resynchronised: stop it, empty its data directory and start it again, \
                 with the same `use-rsid-psync` as its master"
            )
        };
        let events = [(EventKind::NeedsResync, text)];
        let (key, events) = (&keys::cluster(&place.0, &place.1), &events);
        until_settled(|| async move {
            let mut stored = self.load(&place.0, &place.1).await?;
            let mut change = Txn::new();
            if !drops_them {
                stored.document.change_node(&node.id, |node| {
                    (node.needs_resync, node.strayed_at) = (true, sequence);
                });
                change = change
                    .guard(Space::Shards, key.as_str(), stored.modified)
                    .put(Space::Shards, key.as_str(), encode(&stored.document));
            }
            self.commit_with(place, change, events).await.map(drop)
        })
        .await
    }

    /// Whether a node that becomes a replica drops the writes that only it has: both it and its master must
    /// compare histories. A node that does not answer counts as one that does not.
    async fn drops_writes(&self, cluster: &Cluster, node: &Node) -> bool {
        let engine = self.engines.of(cluster.engine);
        let compares = async |node: &Node| match self.secrets.access(node) {
            Ok(access) => engine.compares_histories(&access).await == Ok(true),
            Err(_) => false,
        };
        let shard = cluster.shards.iter().find(|shard| {
            let mut nodes = shard.nodes.iter();
            nodes.any(|other| other.id == node.id)
        });
        match shard.and_then(Shard::master) {
            Some(master) => compares(node).await && compares(master).await,
            None => false,
        }
    }

    /// Detaches removed nodes, and returns those that could not be reached.
    pub(super) async fn detach_all(
        &self,
        place: &Place,
        cluster: &Cluster,
        nodes: Vec<&Node>,
    ) -> Vec<Unreached> {
        let rest = &self.topology(place, cluster).await;
        let gone = nodes.into_iter().map(|node| async move {
            // Another server at its address may belong to somebody else, and resetting a replica deletes its
            // data.
            if let Err(NodeError::Stranger(_)) = self.probe(cluster, node).await {
                return None;
            }
            let gone = self.detach(cluster.engine, node, rest).await;
            gone.err().map(|error| Unreached::new(node, error))
        });
        join_all(gone).await.into_iter().flatten().collect()
    }

    /// Detaches one removed node; `rest` is its cluster without it.
    pub(crate) async fn detach(
        &self,
        kind: EngineKind,
        node: &Node,
        rest: &Topology,
    ) -> Result<(), ShardsError> {
        let access = self.secrets.access(node)?;
        let gone = self.engines.of(kind).detach(&access, &node.id, rest);
        gone.await.map_err(ShardsError::node(&node.addr))
    }

    /// The topology of a cluster, as it is pushed to the nodes.
    pub(crate) async fn topology(&self, place: &Place, cluster: &Cluster) -> Topology {
        let key = keys::migrations(&place.0, &place.1);
        let queue = self.documents.load(&key, Consistency::Stale).await;
        let queue: Option<Stored<Migrations>> = queue.ok().flatten();
        let jobs = queue.iter().flat_map(|stored| &stored.document.jobs);
        let moving = jobs.filter(|job| job.state.is_under_way());
        let ranges: Vec<SlotRange> = moving.map(|job| job.slots).collect();
        topology_of(cluster, ranges.into())
    }
}

/// The masters that Portolan has chosen and that have not taken over yet.
fn appointed(cluster: &Cluster) -> Vec<NodeId> {
    let switching = cluster.shards.iter().filter(|shard| shard.is_switching);
    let masters = switching.filter_map(|shard| shard.master());
    masters.map(|master| master.id.clone()).collect()
}

fn topology_of(cluster: &Cluster, in_motion: SlotSet) -> Topology {
    let members = cluster.nodes().map(|(index, node)| {
        let shard = &cluster.shards[index];
        let is_master = node.role == Role::Master;
        Member {
            id: node.id.clone(),
            addr: node.addr.clone(),
            role: node.role,
            master: (!is_master)
                .then(|| shard.master().map(|master| master.id.clone()))
                .flatten(),
            slots: if is_master {
                shard.slots.clone()
            } else {
                SlotSet::default()
            },
        }
    });
    Topology {
        version: cluster.version,
        members: members.collect(),
        removed: cluster.removed.iter().cloned().collect(),
        in_motion,
        appointed: appointed(cluster),
        pasts: pasts(cluster),
    }
}

/// The histories of the replicas, which are compared before they learn whom to follow. A master needs none:
/// its data is the shard's history.
fn pasts(cluster: &Cluster) -> Vec<Past> {
    let replicas = cluster.nodes().filter(|(_, node)| node.role == Role::Slave);
    let pasts = replicas.map(|(index, node)| Past {
        id: node.id.clone(),
        forks: cluster.shards[index].forks.clone(),
        synced_at: node.synced_at,
        was_misled: node.version_ahead.is_some(),
        is_noted: node.needs_resync,
    });
    pasts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn only_a_master_that_was_appointed_here_and_not_seen_since_is_to_be_made_one() {
        let mut cluster = cluster(2, 2);
        let told = |cluster: &Cluster| topology_of(cluster, SlotSet::default()).appointed;
        assert_eq!(told(&cluster), []);
        let replica = cluster.shards[1].nodes[1].id.clone();
        cluster.promote(1, &replica, None).unwrap();
        assert_eq!(told(&cluster), [replica]);
        cluster.shards[1].is_switching = false;
        assert_eq!(told(&cluster), []);
    }
}
