//! Puts empty servers in the place of nodes that are gone with their data.
//!
//! A replica's place is filled without asking, because that erases nothing. A whole shard's keys are given up only with an
//! operator's consent, since its files may yet turn up. A cache that has no files needs none.

use futures_util::future::join_all;
use portolan_engine::{NodeError, NodeId, Role};
use portolan_types::message;

use super::{NewNodes, Provisioner, PushReport};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::probed::ProbedShard;

impl Provisioner {
    /// Gives the slots of a shard that has lost all its nodes to empty servers, of which the first becomes the master.
    /// Its keys are given up.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] if a node of the shard may still be serving. Nothing is stored then.
    pub async fn replace_lost_shard(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        nodes: Vec<String>,
    ) -> Result<PushReport, ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let cluster = &stored.document;
        cluster.check_sharded()?;
        if let Some(rival) = cluster.rival() {
            return Err(ShardsError::Conflict(rival.objection()));
        }
        for node in &cluster.shard(index)?.nodes {
            if self.may_be_serving(cluster, node).await {
                return Err(ShardsError::Conflict(message!(
                    "cluster-shard-is-not-lost",
                    "shard {index} is not lost, because {addr} still answers Portolan or the other nodes; nothing was changed",
                    addr = node.addr
                )));
            }
        }
        self.renew_shard(&cluster_ref, cluster, index, NewNodes { nodes, ..NewNodes::default() })
            .await
    }

    async fn may_be_serving(&self, cluster: &Cluster, node: &Node) -> bool {
        match self.nodes.probe(cluster, node).await {
            Err(NodeError::Stranger(_)) => false,
            Err(NodeError::Unreachable(_))
                if self.nodes.engine(cluster).has_ended(&node.addr).await =>
            {
                false
            }
            Err(NodeError::Unreachable(_)) => {
                let masters = cluster
                    .shards
                    .iter()
                    .filter_map(|it| it.master())
                    .filter(|it| it.id != node.id);
                let views =
                    join_all(Vec::from_iter(masters.map(|it| self.nodes.peers(cluster, it)))).await;
                views
                    .iter()
                    .flatten()
                    .any(|it| it.id == node.id && !it.is_failing && it.addr.is_some())
            }
            _ => true,
        }
    }

    /// Takes in the blank servers at the addresses of a Redis or Valkey cluster's nodes, as far as that needs no consent.
    pub(crate) async fn rejoin_blank_servers(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<(), ShardsError> {
        let cluster = &self.store.cluster(cluster_ref).await?.document;
        if cluster.rival().is_some() {
            return Ok(());
        }
        let seen = self.nodes.probe_all(cluster).await;
        let (readings, mut result) = (Readings::load(&self.store, cluster_ref).await?, Ok(()));
        for shard in Vec::from_iter(cluster.probed(&seen)) {
            let blank =
                shard.nodes().filter(|(_, it)| it.as_ref().is_err_and(NodeError::is_blank_server));
            let blank = Vec::from_iter(blank.map(|(node, _)| node));
            let has_master = matches!(shard.master(), Some((_, Ok(it))) if it.role == Role::Master);
            if has_master && !cluster.is_changing_master(shard.shard) {
                for node in blank {
                    result = result.and(self.renew_replica(cluster_ref, cluster, node).await);
                }
            } else if blank.len() == shard.shard.nodes.len() && self.had_no_files(shard, &readings)
            {
                let mut blank = blank;
                blank.sort_by_key(|it| it.role != Role::Master);
                let renewed = self.renew_shard(
                    cluster_ref,
                    cluster,
                    shard.index,
                    self.at_addresses_of(&blank)?,
                );
                result = result.and(renewed.await.map(drop));
            }
        }
        result
    }

    /// Whether each node of a shard is known to have written no files.
    fn had_no_files(&self, shard: ProbedShard<'_>, readings: &Readings) -> bool {
        shard.nodes().all(|(node, _)| {
            let files =
                self.nodes.files.get(&node.id).or_else(|| readings.files.get(&node.id).cloned());
            files.is_some_and(|it| it.keeps_nothing)
        })
    }

    /// The servers at the addresses of some nodes, with the login of the first.
    fn at_addresses_of(&self, nodes: &[&Node]) -> Result<NewNodes, ShardsError> {
        Ok(NewNodes {
            nodes: nodes.iter().map(|it| it.addr.to_string()).collect(),
            username: nodes[0].username.clone().unwrap_or_default(),
            password: self.nodes.secrets.open(nodes[0])?.unwrap_or_default(),
            ..NewNodes::default()
        })
    }

    async fn renew_replica(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        lost: &Node,
    ) -> Result<(), ShardsError> {
        let request = self.at_addresses_of(&[lost])?;
        for new in self.joining_nodes(cluster, request, std::slice::from_ref(lost)).await? {
            let renew = |cluster: &mut Cluster| cluster.renew_replica(&lost.id, new.clone());
            self.change(cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str(), renew)
                .await?;
        }
        Ok(())
    }

    async fn renew_shard(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        index: usize,
        request: NewNodes,
    ) -> Result<PushReport, ShardsError> {
        let (namespace, name) = (cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str());
        let lost = &cluster.shards[index].nodes;
        let nodes = self.joining_nodes(cluster, request, lost).await?;
        let renew = |now: &mut Cluster| {
            if !ids(&now.shard(index)?.nodes).eq(ids(lost)) {
                return Err(ShardsError::Conflict(message!(
                    "cluster-shard-has-other-nodes",
                    "shard {index} has got other nodes meanwhile; nothing was changed"
                )));
            }
            now.renew_shard(index, nodes.clone());
            Ok(())
        };
        let mut push = self.change(namespace, name, renew).await?;
        // The leader detaches a lost node if it ever answers again.
        push.failed.retain(|failed| {
            nodes.iter().any(|it| it.addr == failed.addr)
                || lost.iter().all(|it| it.addr != failed.addr)
        });
        push.warnings.extend(self.equip_new_shard(namespace, name, &nodes[0].id).await);
        Ok(push)
    }
}

fn ids(nodes: &[Node]) -> impl Iterator<Item = &NodeId> {
    nodes.iter().map(|it| &it.id)
}

/// The events for the shards that have lost all their nodes, and for the servers that have taken a lost node's address.
pub(super) fn replacements(before: &Cluster, after: &Cluster) -> Vec<NewEvent> {
    let mut events = vec![];
    for (index, shard) in after.shards.iter().enumerate() {
        let Some(old) = before.index_of(shard.id).map(|at| &before.shards[at].nodes) else {
            continue;
        };
        let is_new = |node: &&Node| old.iter().all(|it| it.id != node.id);
        if !shard.slots.is_empty() && shard.nodes.iter().all(|it| is_new(&it)) {
            let amount = message!("cluster-all-its-keys", "all its keys");
            let cause = message!(
                "cluster-empty-servers-have-slots",
                "its nodes are gone, and empty servers have taken its slots"
            );
            events.push(writes_lost(index, &amount, &cause));
        }
        for node in
            shard.nodes.iter().filter(is_new).filter(|new| old.iter().any(|it| it.addr == new.addr))
        {
            let text = message!(
                "cluster-empty-server-has-rejoined",
                "the empty server at {addr} has joined shard {index} in place of the node that it was",
                addr = node.addr
            );
            events.push((EventKind::NodeAdded, text));
        }
    }
    events
}
