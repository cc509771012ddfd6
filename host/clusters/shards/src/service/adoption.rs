//! Takes over a topology that another tool has given to the nodes.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{ClusterState, NodeId, Role, SlotSet, Topology};
use portolan_types::message;
use tokio::time::{sleep, timeout};

use super::clusters::shards_of;
use super::host_names::keep_names;
use super::{Provisioner, PushReport};
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Shard};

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
        cluster.check_sharded()?;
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
        let candidates = cluster.nodes().zip(&seen).filter_map(|((_, node), seen)| {
            // Do not read the topology from a replica whose replication Portolan has stopped. Portolan stopped it by
            // giving it an altered topology that does not name its master.
            let probe = seen.as_ref().ok().filter(|probe| !probe.is_held)?;
            let version = match probe.cluster_state {
                ClusterState::At(version) => version,
                ClusterState::Gossip => u64::from(probe.role == Role::Master),
                ClusterState::Outside => return None,
            };
            Some((version, node))
        });
        let newest = candidates.max_by_key(|(version, _)| *version);
        let (_, node) = newest.ok_or_else(|| {
            ShardsError::Conflict(message!(
                "cluster-no-node-answers-knows-topology",
                "no node that answers knows a topology"
            ))
        })?;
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

    /// The roles and slots that all answering nodes report. `None` if they disagree.
    pub(super) async fn agreed_roles(&self, cluster: &Cluster) -> Option<Roles> {
        let mut asked = vec![];
        for (_, node) in cluster.nodes() {
            asked.push(async move {
                let (engine, access) = self.nodes.reach(cluster, node).ok()?;
                let topology =
                    self.nodes.in_time(cluster, engine.topology(&access)).await.ok()??;
                Some(roles(topology))
            });
        }
        let mut views = join_all(asked).await.into_iter().flatten();
        let first = views.next().unwrap_or_default();
        views.all(|view| view == first).then_some(first)
    }
}

/// The master and the slots of each node.
type Roles = BTreeMap<NodeId, (Option<NodeId>, SlotSet)>;

pub(super) fn roles(topology: Topology) -> Roles {
    topology.members.into_iter().map(|it| (it.id, (it.master, it.slots))).collect()
}
