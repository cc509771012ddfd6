//! Adds and removes shards and nodes, and sends the new topology to the nodes.

use std::collections::HashSet;

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_engine::{NodeAddr, NodeError, NodeId, Role, check_identity};
use portolan_types::{Message, ToMessage as _, message};

use super::inspection::Admission;
use super::lost_servers::replacements;
use super::{NewNodes, Provisioner, PushReport};
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::keys;
use crate::model::{Cluster, NewNode, Node, Outage, Shard};
use crate::names::ClusterRef;

impl Provisioner {
    /// Adds a shard without slots. If this fails, the stored cluster is unchanged.
    pub async fn create_shard(
        &self,
        namespace: &str,
        name: &str,
        nodes: NewNodes,
    ) -> Result<PushReport, ShardsError> {
        let cluster = self.store.find(namespace, name).await?.1.document;
        cluster.check_sharded()?;
        let nodes = self.joining_nodes(&cluster, nodes, &[]).await?;
        let mut push =
            self.change(namespace, name, |cluster| cluster.add_shard(nodes.clone())).await?;
        push.warnings.extend(self.equip_new_shard(namespace, name, &nodes[0].id).await);
        Ok(push)
    }

    /// Copies the server-side functions (`FUNCTION LOAD`) of an existing master to a new shard's master, and returns
    /// warnings about other differences between the two. Failures are ignored, because each migration repeats this.
    pub(super) async fn equip_new_shard(
        &self,
        namespace: &str,
        name: &str,
        master: &NodeId,
    ) -> Vec<Message> {
        let prepared = async {
            let cluster = self.store.find(namespace, name).await.ok()?.1.document;
            let mut serving = cluster.shards.iter().filter(|shard| !shard.slots.is_empty());
            let source = serving.find_map(|shard| {
                shard.master().filter(|it| it.outage.is_none() && it.id != *master)
            })?;
            let target = cluster.shard_of(master)?.master()?;
            self.nodes.prepare_target(&cluster, source, target).await.ok()
        };
        prepared
            .await
            .into_iter()
            .flat_map(|found| [found.refusal, found.warning])
            .flatten()
            .collect()
    }

    /// Removes a shard that owns no slots. Its nodes forget the cluster. An error stores nothing.
    pub async fn delete_shard(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
    ) -> Result<PushReport, ShardsError> {
        let (cluster_ref, cluster) = self.store.find(namespace, name).await?;
        cluster.document.check_sharded()?;
        let id = cluster.document.shard(index)?.id;
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        if let Some(job) = queue.towards(id) {
            return Err(ShardsError::Conflict(message!(
                "cluster-migration-moves-slots-shard-wait",
                "migration {id} moves the slots {slots} to shard {index}: wait for it or cancel it",
                id = job.id,
                slots = job.slots
            )));
        }
        let halves = self.nodes.half_moved_slots(&cluster.document, &Vec::from(queue.jobs)).await;
        if let Some(refusal) = halves.iter().find_map(|it| it.keeps_shard(index)) {
            return Err(ShardsError::Conflict(refusal));
        }
        // Look the shard up by its id, because its index may have changed meanwhile.
        self.change(namespace, name, |cluster| match cluster.index_of(id) {
            Some(index) => cluster.remove_shard(index).map(drop),
            None => Err(ShardsError::NotFound(message!("cluster-shard", "shard {index}"))),
        })
        .await
    }

    /// Adds a node to a shard. If this fails, the stored cluster is unchanged.
    pub async fn create_node(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        node: NewNodes,
        role: Role,
    ) -> Result<PushReport, ShardsError> {
        let cluster = self.store.find(namespace, name).await?.1.document;
        cluster.shard(index)?;
        let mut nodes = self.joining_nodes(&cluster, node, &[]).await?;
        let node = nodes.pop().ok_or_else(|| {
            ShardsError::invalid(
                "addr",
                message!("cluster-name-node-address", "name the node's address"),
            )
        })?;
        self.change(namespace, name, |cluster| cluster.add_node(index, node.clone(), role)).await
    }

    /// Checks nodes that are to join a cluster. If the request has no password and the nodes need one, the cluster's
    /// credentials are tried. They take the place of the nodes `lost`.
    pub(super) async fn joining_nodes(
        &self,
        cluster: &Cluster,
        mut nodes: NewNodes,
        lost: &[Node],
    ) -> Result<Vec<NewNode>, ShardsError> {
        if cluster.mode.is_sharded() {
            cluster.check_managed()?;
        }
        let admission = Admission {
            kind: Some(cluster.engine),
            mode: cluster.mode,
            tls: self.nodes.secrets.tls(cluster.sealed_tls.as_ref())?,
            master: cluster.shard(0)?.master().map(|master| master.addr.clone()),
            removed: cluster.removed.iter().cloned().collect(),
            vacated: lost.iter().map(|it| it.addr.clone()).collect(),
            gets_slots: lost.iter().any(|it| it.role == Role::Master),
        };
        let mut checked = self.inspector.new_nodes(&nodes, &admission).await;
        let needs_password =
            matches!(&checked, Err(ShardsError::Node { error: NodeError::Password(_), .. }));
        if needs_password
            && nodes.password.is_empty()
            && let Some((_, member)) = cluster.nodes().next()
            && let Some(password) = self.nodes.secrets.open(member)?
        {
            nodes.password = password;
            if nodes.username.is_empty() {
                nodes.username = member.username.clone().unwrap_or_default();
            }
            checked = self.inspector.new_nodes(&nodes, &admission).await;
        }
        let mut joining = checked?.1;
        for new in &mut joining {
            if let Some(old) = lost.iter().find(|it| it.addr == new.addr) {
                new.originals = self.nodes.inherited_originals(old, &new.id)?;
            }
        }
        Ok(joining)
    }

    /// Removes a replica from a shard, and makes the replica forget the cluster. If this fails, the stored cluster is
    /// unchanged.
    pub async fn delete_node(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        id: &str,
    ) -> Result<PushReport, ShardsError> {
        check_node_name(id)?;
        self.change(namespace, name, |cluster| {
            cluster.shard(index)?;
            let id = cluster.find_node(id)?.1.id.clone();
            cluster.remove_node(index, &id).map(drop)
        })
        .await
    }

    /// Changes the address of a node that has moved.
    ///
    /// # Errors
    /// [`ShardsError`], for example if another node answers at the new address. Nothing is stored then.
    pub async fn readdress_node(
        &self,
        namespace: &str,
        name: &str,
        id: &str,
        addr: &str,
    ) -> Result<PushReport, ShardsError> {
        check_node_name(id)?;
        let addr: NodeAddr = addr.parse().map_err(ShardsError::invalid_name("addr"))?;
        let cluster = self.store.find(namespace, name).await?.1.document;
        let (_, node) = cluster.find_node(id)?;
        let id = node.id.clone();
        let moved = Node { addr: addr.clone(), ..node.clone() };
        let probe = self.nodes.ask(&cluster, &moved).await;
        let probe = probe.map_err(ShardsError::node(&addr))?;
        let is_itself = !cluster.mode.is_sharded() && check_identity(&id, &probe).is_ok();
        let there = probe.id;
        if !is_itself && there.as_ref() != Some(&id) {
            let there = there.map_or_else(
                || message!("cluster-no-id", "no id"),
                |id| message!("cluster-id", "the id {id}"),
            );
            return Err(ShardsError::Conflict(message!(
                "cluster-node-not-another-one",
                "the node at {addr} has {there}, not {id}: it is another one; add it as a node and \
                 remove the old one"
            )));
        }
        let pushed =
            self.change(namespace, name, |cluster| cluster.readdress(&id, addr.clone())).await?;
        if node.addr != addr && node.outage == Some(Outage::Stranger) {
            let lifted = self.nodes.lift_quarantine(&cluster, node).await;
            if let Err(error) = lifted {
                tracing::warn!(addr = %node.addr, %error, "the server at a former address may stay read-only");
            }
        }
        Ok(pushed)
    }

    /// Changes a cluster and the addresses that are reserved for it. Then sends the topology to its nodes, and detaches
    /// removed ones.
    pub(super) async fn change(
        &self,
        namespace: &str,
        name: &str,
        change: impl Fn(&mut Cluster) -> Result<(), ShardsError> + Send + Sync,
    ) -> Result<PushReport, ShardsError> {
        let change = &change;
        let removing = move |cluster: &mut Cluster| {
            // An operator may add and remove nodes of a watch-only replica set. In a watch-only sharded cluster that is
            // refused, because Portolan reads the node list from the cluster itself.
            if cluster.is_watched && !cluster.mode.is_sharded() {
                return change(cluster);
            }
            cluster.check_managed()?;
            let before = cluster.clone();
            change(cluster)?;
            let gone: Vec<Node> = gone(&before, cluster).into_iter().cloned().collect();
            cluster.leaving.extend(gone);
            Ok(())
        };
        let (cluster_ref, before, after) = self.commit_change(namespace, name, removing).await?;
        let mut push = self.nodes.push_to_all(&cluster_ref, &after, false).await;
        push.warnings = self.nodes.warnings(&after, gone(&after, &before)).await;
        if after.is_watched {
            return Ok(push);
        }
        let gone = gone(&before, &after);
        let unreached = self.nodes.detach_all(&cluster_ref, &after, gone.clone()).await;
        let detached = gone.iter().filter(|node| {
            let mut unreached = unreached.iter();
            !unreached.any(|unreached| unreached.addr == node.addr)
        });
        let detached: Vec<NodeId> = detached.map(|node| node.id.clone()).collect();
        if let Err(error) = self.store.clear_leaving(&cluster_ref, &detached).await {
            // Only log a failure to store that the removed nodes were disconnected from the cluster. The leader will
            // disconnect them again, which is harmless.
            tracing::warn!(%error, cluster = %cluster_ref.cluster, "could not store that removed nodes were detached");
        }
        push.failed.extend(unreached);
        Ok(push)
    }

    /// Changes a cluster and the addresses that are reserved for it in the store. Returns the cluster before and after
    /// the change.
    pub(super) async fn commit_change(
        &self,
        namespace: &str,
        name: &str,
        change: impl Fn(&mut Cluster) -> Result<(), ShardsError> + Send + Sync,
    ) -> Result<(ClusterRef, Cluster, Cluster), ShardsError> {
        let change = &change;
        until_settled(|| async move {
            let (cluster_ref, stored) = self.store.find(namespace, name).await?;
            let before = stored.document;
            let mut after = before.clone();
            change(&mut after)?;
            // Validate the changed cluster, because another request may have added the same node since this request
            // checked it.
            after.check().map_err(|error| ShardsError::Conflict(error.to_message()))?;
            let key = keys::cluster(&cluster_ref);
            let mut txn = Txn::new().put_if(Space::Shards, &key, stored.modified, &after);
            let (had, has) = (keys::owned_keys(&before), keys::owned_keys(&after));
            for (key, addr) in has.iter().filter(|(key, _)| !had.contains_key(*key)) {
                txn = self.inspector.claim(txn, &cluster_ref, key, addr).await?;
            }
            for key in had.keys().filter(|key| !has.contains_key(*key)) {
                txn = txn.delete(Space::Shards, key.as_str());
            }
            if !after.mode.is_sharded() {
                self.inspector.remove_stale_tags(&after, gone(&after, &before)).await?;
            }
            self.store.commit_with(&cluster_ref, txn, &membership_events(&before, &after)).await?;
            Ok::<_, ShardsError>((cluster_ref, before, after))
        })
        .await
    }
}

/// Fails unless a text is a node's id or an address.
fn check_node_name(text: &str) -> Result<(), ShardsError> {
    match text.parse::<NodeAddr>() {
        Ok(_) => Ok(()),
        Err(_) => text.parse::<NodeId>().map(drop).map_err(ShardsError::invalid_name("node id")),
    }
}

/// The events for shards and nodes that were added or removed.
fn membership_events(before: &Cluster, after: &Cluster) -> Vec<NewEvent> {
    use EventKind::{NodeAdded, NodeRemoved, ShardAdded, ShardRemoved};
    let mut events = replacements(before, after);
    let sides = [
        (after, before, "added", ShardAdded, NodeAdded),
        (before, after, "removed", ShardRemoved, NodeRemoved),
    ];
    for (with, without, verb, of_shard, of_node) in sides {
        for (index, shard) in with.shards.iter().enumerate() {
            let other: Option<&Shard> = without.index_of(shard.id).map(|at| &without.shards[at]);
            let is_there = |node: &Node| {
                other.is_some_and(|it| {
                    it.nodes.iter().any(|it| it.addr == node.addr || it.id == node.id)
                })
            };
            let nodes = shard.nodes.iter().filter(|node| !is_there(node));
            let addrs: Vec<&str> = nodes.map(|node| node.addr.as_str()).collect();
            match other {
                None => events.push((
                    of_shard,
                    message!(
                        "cluster-shard-was-with",
                        "shard {index} was {verb}, with {addrs}",
                        addrs = addrs.join(", "),
                        verb = Message::word(verb)
                    ),
                )),
                Some(_) => events.extend(addrs.iter().map(|addr| {
                    let text = match of_node {
                        NodeAdded => message!(
                            "cluster-was-added-to-shard",
                            "{node} was added to shard {index}",
                            node = addr
                        ),
                        _ => message!(
                            "cluster-was-removed-from-shard",
                            "{node} was removed from shard {index}",
                            node = addr
                        ),
                    };
                    (of_node, text)
                })),
            }
        }
    }
    events
}

/// The nodes of `before` that `after` does not have.
fn gone<'a>(before: &'a Cluster, after: &Cluster) -> Vec<&'a Node> {
    let stays: HashSet<&NodeId> = after.nodes().map(|(_, node)| &node.id).collect();
    let nodes = before.nodes().map(|(_, node)| node);
    nodes.filter(|node| !stays.contains(&node.id)).collect()
}
