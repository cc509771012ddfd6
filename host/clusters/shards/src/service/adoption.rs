//! Takes over a topology that another tool has given to the nodes.

use std::collections::{BTreeMap, HashMap};
use std::iter::once;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{ClusterState, NodeId, Role, SlotSet, Topology, TopologyNode};
use portolan_types::message;
use tokio::time::{sleep, timeout};

use super::clusters::shards_of;
use super::host_names::keep_names;
use super::{Provisioner, PushReport};
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Shard};
use crate::probed::ProbeResult;

/// How long gossiping nodes get to agree on their topology. After that, the view of one master is used.
const AGREE_WITHIN: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

impl Provisioner {
    /// Adopts the topology that the nodes report: the nodes, the masters, and the owners of slots. A shard keeps its id
    /// and its traits if one of its nodes still belongs to it.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] while slots are moving, or if the reported topology is incomplete.
    pub async fn adopt(&self, namespace: &str, name: &str) -> Result<PushReport, ShardsError> {
        self.await_agreement(&self.store.find(namespace, name).await?.1.document).await;
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        if let Some(job) = queue.jobs.iter().find(|job| job.is_running()) {
            return Err(ShardsError::Conflict(message!(
                "cluster-migration-under-way",
                "migration {id} is under way: wait for it, then adopt",
                id = job.id
            )));
        }
        let cluster = stored.document;
        if cluster.is_watched {
            return self.track(&cluster_ref, &cluster).await.map(|()| PushReport::default());
        }
        self.nothing_open(&cluster).await?;
        let topology = self.newest_topology(&cluster).await?;
        let shards = self.shards_with_logins(&cluster, &topology)?;
        let adopt = |cluster: &mut Cluster| {
            cluster.adopt(topology.version, shards.clone());
            cluster.note_removed(topology.removed.iter().cloned());
            cluster.check().map_err(|reason| {
                ShardsError::Conflict(message!("cluster-topology-nodes-report-incomplete", "the topology that the nodes report is incomplete: {reason}; repair it there before \
                     you adopt it"))
            })
        };
        // Send no commands to nodes that the adopted topology no longer lists: they may belong to another cluster by
        // now.
        let (cluster_ref, _, after) = self.commit_change(namespace, name, adopt).await?;
        Ok(self.nodes.push_to_all(&cluster_ref, &after, false).await)
    }

    /// The shards of a topology, with credentials. A node that the cluster does not have yet gets the credentials of
    /// the cluster's first node.
    pub(super) fn shards_with_logins(
        &self,
        cluster: &Cluster,
        topology: &Topology,
    ) -> Result<Vec<Shard>, ShardsError> {
        let (username, password) = match cluster.nodes().next() {
            Some((_, node)) => {
                (node.username.clone(), self.nodes.secrets.open(node)?.unwrap_or_default())
            }
            None => Default::default(),
        };
        let known: HashMap<&NodeId, &Node> =
            cluster.nodes().map(|(_, node)| (&node.id, node)).collect();
        let login = |id: &NodeId| match known.get(id) {
            Some(node) => Ok((node.username.clone(), node.sealed_password.clone())),
            None => Ok((username.clone(), self.nodes.secrets.seal(id, &password)?)),
        };
        shards_of(topology, login)
    }

    /// The topology with the highest version among the nodes, or a master's topology if the nodes have no versions.
    pub(super) async fn newest_topology(&self, cluster: &Cluster) -> Result<Topology, ShardsError> {
        let seen = self.nodes.probe_all(cluster).await;
        if !cluster.mode.is_sharded() {
            return self.topology_of_set(cluster, &seen).await;
        }
        let candidates = cluster.nodes().zip(&seen).filter_map(|((_, node), seen)| {
            // Do not read the topology from a replica whose replication Portolan has stopped. Portolan stopped it by
            // giving it an altered topology that does not name its master.
            let probe = seen.as_ref().ok().filter(|probe| !probe.is_held)?;
            let rank = match probe.cluster_state {
                ClusterState::At(version) => (version, true, true),
                // A node that was removed from the cluster is a master that knows nobody.
                ClusterState::Gossip => (0, !probe.is_alone, probe.role == Role::Master),
                ClusterState::Outside => return None,
            };
            Some((rank, node))
        });
        let newest = candidates.max_by_key(|(rank, _)| *rank);
        let (_, node) = newest.ok_or_else(none_knows_a_topology)?;
        let access = self.nodes.access(cluster, node)?;
        let engine = self.nodes.engine(cluster);
        let topology = engine.topology(&access).await.map_err(ShardsError::node(&node.addr))?;
        let mut topology = topology.ok_or_else(|| {
            ShardsError::Conflict(message!(
                "cluster-is-in-no-cluster",
                "{addr} is in no cluster",
                addr = node.addr
            ))
        })?;
        if cluster.uses_gossip() {
            let stored = Vec::from_iter(cluster.nodes().map(|(_, node)| node.addr.clone()));
            keep_names(&mut topology, &self.nodes.peers(cluster, node).await, &stored).await;
        }
        Ok(topology)
    }

    /// The topology of a replica set. Its nodes hold only a version and a role, so the master is the one that all nodes
    /// with the highest version name. It may have been added since the stored topology. A node that stands alone without
    /// a version has left, and may hold somebody else's data by now.
    async fn topology_of_set(
        &self,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) -> Result<Topology, ShardsError> {
        let versions = Vec::from_iter(cluster.nodes().zip(seen).filter_map(|((_, node), seen)| {
            let probe = seen.as_ref().ok().filter(|it| !it.is_held && !it.is_fenced)?;
            let ClusterState::At(version) = probe.cluster_state else {
                return None;
            };
            Some((version, node, probe.follows.as_ref().unwrap_or(&node.addr)))
        }));
        let &(version, witness, named) =
            versions.iter().max_by_key(|it| it.0).ok_or_else(none_knows_a_topology)?;
        if let Some((.., other)) = versions.iter().find(|it| it.0 == version && it.2 != named) {
            return Err(ShardsError::Conflict(message!(
                "cluster-nodes-name-two-masters",
                "the nodes disagree on their master: {named} or {other}; make one of them a replica of the other"
            )));
        }
        let master = match cluster.nodes().find(|(_, node)| node.addr == *named) {
            Some((_, node)) => node.id.clone(),
            None => {
                let added = Node { addr: named.clone(), ..witness.clone() };
                let probe =
                    self.nodes.ask(cluster, &added).await.map_err(ShardsError::node(named))?;
                let is_ours =
                    probe.cluster_state == ClusterState::At(version) && probe.role == Role::Master;
                probe.id.filter(|_| is_ours).ok_or_else(|| {
                    ShardsError::Conflict(message!(
                        "cluster-is-in-no-cluster",
                        "{addr} is in no cluster",
                        addr = named
                    ))
                })?
            }
        };
        let has_left = |seen: &ProbeResult| {
            seen.as_ref().is_ok_and(|it| {
                it.cluster_state == ClusterState::Outside && it.role == Role::Master
            })
        };
        let others = cluster
            .nodes()
            .zip(seen)
            .filter(|((_, node), seen)| node.id != master && !has_left(seen));
        let replicas = others.map(|((_, node), _)| TopologyNode {
            id: node.id.clone(),
            addr: node.addr.clone(),
            role: Role::Slave,
            master: Some(master.clone()),
            slots: SlotSet::default(),
        });
        let slots = cluster.shards[0].slots.clone();
        let head = TopologyNode {
            id: master.clone(),
            addr: named.clone(),
            role: Role::Master,
            master: None,
            slots,
        };
        Ok(Topology {
            version,
            members: once(head).chain(replicas).collect(),
            ..Topology::default()
        })
    }

    /// Waits until all nodes that answer report the same nodes, masters and slots. Just after a change, gossip has
    /// reached only some of them.
    pub(super) async fn await_agreement(&self, cluster: &Cluster) {
        let agreed = async {
            while cluster.uses_gossip() && self.agreed_roles(cluster).await.is_none() {
                sleep(LOOK_AGAIN).await;
            }
        };
        let _ = timeout(AGREE_WITHIN, agreed).await;
    }

    /// The roles and slots that all answering nodes report, except those that have left. `None` if they disagree.
    pub(super) async fn agreed_roles(&self, cluster: &Cluster) -> Option<Roles> {
        let mut asked = vec![];
        for (_, node) in cluster.nodes() {
            asked.push(async move {
                let (engine, access) = self.nodes.reach(cluster, node).ok()?;
                let topology =
                    self.nodes.in_time(cluster, engine.topology(&access)).await.ok()??;
                let has_left = matches!(&topology.members[..], [only] if only.slots.is_empty());
                (!has_left).then(|| roles(topology))
            });
        }
        let mut views = join_all(asked).await.into_iter().flatten();
        let first = views.next().unwrap_or_default();
        views.all(|view| view == first).then_some(first)
    }
}

fn none_knows_a_topology() -> ShardsError {
    ShardsError::Conflict(message!(
        "cluster-no-node-answers-knows-topology",
        "no node that answers knows a topology"
    ))
}

/// The master and the slots of each node.
type Roles = BTreeMap<NodeId, (Option<NodeId>, SlotSet)>;

pub(super) fn roles(topology: Topology) -> Roles {
    topology.members.into_iter().map(|it| (it.id, (it.master, it.slots))).collect()
}
