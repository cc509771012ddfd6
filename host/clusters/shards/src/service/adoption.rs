//! Takes over a topology that another tool has given to the nodes.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{ClusterState, NodeAddr, NodeId, Role, SlotSet, Topology};
use portolan_types::message;
use tokio::time::{sleep, timeout};

use super::clusters::shards_of;
use super::host_names::keep_names;
use super::{Provisioner, PushReport};
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;

/// How long nodes that gossip get to agree on their topology. After that, the view of one master counts.
const AGREE_WITHIN: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

impl Provisioner {
    /// Adopts the topology that the nodes report: the members, the masters, and the owners of slots. A shard
    /// keeps its id and its traits if one of its nodes still belongs to it.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] while slots are moving, or if the reported topology is incomplete.
    pub async fn adopt(&self, namespace: &str, name: &str) -> Result<PushReport, ShardsError> {
        self.await_agreement(&self.store.find(namespace, name).await?.1.document).await;
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        if let Some(job) = queue.jobs.iter().find(|job| job.state.is_under_way()) {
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
        // A node that the others no longer know may belong to another cluster by now, so it is not detached.
        let (cluster_ref, _, after) = self.commit_change(namespace, name, adopt).await?;
        Ok(self.nodes.push_to_all(&cluster_ref, &after, false).await)
    }

    /// Adopts the topology of a watched cluster if it has changed. One that is incomplete or disputed is left for later.
    pub(crate) async fn track(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<(), ShardsError> {
        let Ok(topology) = self.newest_topology(cluster).await else {
            return Ok(());
        };
        let shards = self.shards_with_logins(cluster, &topology)?;
        let differs = layout(&shards) != layout(&cluster.shards);
        let is_news = match cluster.uses_gossip() {
            true => differs && self.agreed_roles(cluster).await == Some(roles(topology.clone())),
            false => {
                topology.version > cluster.version || topology.version == cluster.version && differs
            }
        };
        if !is_news
            || Cluster::of(cluster.engine, topology.version, shards.clone()).check().is_err()
        {
            return Ok(());
        }
        let adopt = |now: &mut Cluster| {
            if now.is_watched && now.version == cluster.version {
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
        match &failovers(&before, &after)[..] {
            [] => Ok(()),
            events => self.store.record(cluster_ref, events).await,
        }
    }

    /// The shards of a topology. A node that the cluster does not have yet gets the login of its first node.
    fn shards_with_logins(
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

    /// The topology with the highest version among the nodes; that of a master if the nodes have no versions.
    async fn newest_topology(&self, cluster: &Cluster) -> Result<Topology, ShardsError> {
        let seen = self.nodes.probe_all(cluster).await;
        let candidates = cluster.nodes().zip(&seen).filter_map(|((_, node), seen)| {
            // The topology of a held replica does not name its master.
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
        let access = self.nodes.secrets.access(cluster, node)?;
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

    /// Waits until all nodes that answer report the same members, masters and slots. Just after a change, each knows only a part.
    pub(super) async fn await_agreement(&self, cluster: &Cluster) {
        let agreed = async {
            while cluster.uses_gossip() && self.agreed_roles(cluster).await.is_none() {
                sleep(LOOK_AGAIN).await;
            }
        };
        let _ = timeout(AGREE_WITHIN, agreed).await;
    }

    /// What all nodes that answer report; none if they disagree.
    async fn agreed_roles(&self, cluster: &Cluster) -> Option<Roles> {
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

fn roles(topology: Topology) -> Roles {
    topology.members.into_iter().map(|it| (it.id, (it.master, it.slots))).collect()
}

/// The address of each node, with the master and the slots of its shard.
fn layout(shards: &[Shard]) -> BTreeMap<&NodeId, (&NodeAddr, Option<&NodeId>, &SlotSet)> {
    let nodes = shards.iter().flat_map(|shard| {
        let master = shard.master().map(|it| &it.id);
        shard.nodes.iter().map(move |node| (&node.id, (&node.addr, master, &shard.slots)))
    });
    nodes.collect()
}

/// The events for the shards that somebody else has given another master.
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
