//! The operator's decisions about a server whose data Portolan would not overwrite or trust by itself.

use portolan_engine::{DataUnit, EngineKind, HiddenKeys, Probe, Role};
use portolan_types::message;

use super::{Configurator, PushReport};
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::model::{Cluster, Loss, Node, StrayLoss};

impl Configurator {
    /// Accepts the server that answers at a node's address as that node, whatever its data. If the node is a replica,
    /// that data is then overwritten. `node` is an id or an address.
    pub async fn adopt_node(
        &self,
        namespace: &str,
        name: &str,
        node: &str,
    ) -> Result<(), ShardsError> {
        let cluster = self.store.find(namespace, name).await?.1.document;
        let (_, node) = cluster.find_node(node)?;
        let process = self.vouched(&cluster, node).await?.process;
        let noted = self.note(namespace, name, |cluster| {
            cluster.change_node(&node.id, |node| node.adopted.clone_from(&process));
            Ok(())
        });
        noted.await.map(drop)
    }

    /// Makes the data of the server at a node's address the data of its shard. The node is the master afterwards, and
    /// the other nodes give up what they have.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] if the server follows a master, if the shard takes part in a migration, or if the node
    /// is a replica in a cluster of Redis or Valkey.
    pub async fn keep_data_of(
        &self,
        namespace: &str,
        name: &str,
        node: &str,
    ) -> Result<PushReport, ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let cluster = &stored.document;
        let (index, node) = cluster.find_node(node)?;
        if let Some(rival) = cluster.rival() {
            return Err(ShardsError::Conflict(rival.objection()));
        }
        let (addr, probe) = (&node.addr, self.vouched(cluster, node).await?);
        if probe.is_linked || cluster.uses_gossip() && node.role == Role::Slave {
            return Err(ShardsError::Conflict(message!(
                "cluster-replica-has-no-data-to-keep",
                "{addr} is a replica, and has its master's data: to restore a backup, put it on the master while the \
                 replicas are stopped"
            )));
        }
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        if let Some(job) =
            queue.jobs.iter().find(|it| it.is_running() && it.concerns(cluster, index))
        {
            return Err(ShardsError::Conflict(message!(
                "cluster-keep-data-during-migration",
                "migration {id} from or to shard {index} is under way: cancel it first",
                id = job.id
            )));
        }
        let slots = self.nodes.slots_missing_from_backup(cluster, node, &queue).await?;
        let uncovered = (!slots.is_empty()).then(|| {
            let cause = message!(
                "cluster-backup-predates-migration",
                "the backup of {addr} seems older than their migration, so look for them in the backup of the shard that they came from"
            );
            writes_lost(index, &message!("cluster-keys-of-slots", "keys of the slots {slots}"), &cause)
        });
        let after = self.store.update(&cluster_ref, |cluster| {
            cluster.check_managed()?;
            cluster.change_node(&node.id, |it| it.adopted.clone_from(&probe.process));
            let events = let_win(cluster, node, probe.sequence)?;
            if let Some(event) = &uncovered {
                cluster.shards[index].stray_loss = None;
                cluster.shards[index].note_stray_loss(event);
            }
            Ok(events.into_iter().chain(uncovered.clone()).collect())
        });
        let after = after.await?;
        // Nodes that are down, as during a restore, get the topology from the leader.
        let is_concerned = |it: &Node| it.id == node.id || it.outage.is_none() && !it.needs_resync;
        let mut push = self.nodes.push_to(&cluster_ref, &after, false, is_concerned).await;
        push.warnings.extend(uncovered.map(|(_, text)| text));
        Ok(push)
    }

    /// Takes from the master of a shard the keys that it has in the slots of other shards.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] while slots are moving. After any other error, the request can be repeated.
    pub async fn settle_hidden_keys(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        fate: HiddenKeys,
    ) -> Result<(), ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let cluster = &stored.document;
        let Some(holder) = cluster.shard(index)?.master() else { return Ok(()) };
        let jobs = self.store.jobs(&cluster_ref).await?;
        let (slots, keys) =
            self.nodes.hidden_keys((&cluster_ref, cluster), &jobs, holder).await?.ok_or_else(
                || {
                    ShardsError::Conflict(message!(
                        "cluster-hidden-keys-wait",
                        "slots are moving or are half moved; finish that first"
                    ))
                },
            )?;
        let mut returned = 0;
        for (shard, owner) in cluster.shards.iter().filter_map(|it| Some((it, it.master()?))) {
            for range in slots.common(&shard.slots).ranges() {
                let transfer = self.nodes.transfer(cluster, *range, holder, owner)?;
                let settled = self.nodes.door(cluster).settle_hidden_keys(&transfer, fate).await;
                returned += settled.map_err(ShardsError::node(&holder.addr))?;
            }
        }
        let text = message!(
            "cluster-hidden-keys-settled",
            "of the {keys} keys that {addr} had in slots of other shards, {returned} have gone to their owners, and the rest is deleted",
            addr = holder.addr
        );
        match keys {
            0 => Ok(()),
            _ => self.store.record(&cluster_ref, &[(EventKind::Resynced, text)]).await.map(drop),
        }
    }

    /// Probes the server at a node's address as if it were adopted. That fails if it has the id, the tag or the data
    /// directory of another node.
    async fn vouched(&self, cluster: &Cluster, node: &Node) -> Result<Probe, ShardsError> {
        let probe = async {
            let adopted = self.nodes.ask(cluster, node).await?.process;
            self.nodes.probe(cluster, &Node { adopted, ..node.clone() }).await
        };
        probe.await.map_err(ShardsError::node(&node.addr))
    }
}

/// Makes `winner` the master, and records that the other nodes' data is given up. The leader then trusts the winner's
/// data, and reports the loss.
fn let_win(
    cluster: &mut Cluster,
    winner: &Node,
    sequence: u64,
) -> Result<Vec<NewEvent>, ShardsError> {
    let (index, now) = cluster.find_node(winner.id.as_str())?;
    let (is_promoted, is_kvrocks) =
        (now.role == Role::Slave, cluster.engine == EngineKind::Kvrocks);
    if is_promoted {
        cluster.promote(index, &winner.id, Some(sequence))?;
    } else if cluster.shards[index].is_handing_over() {
        cluster.abort_handover(index);
    }
    let (addr, shard) = (&winner.addr, &mut cluster.shards[index]);
    for node in &mut shard.nodes {
        if node.id == winner.id {
            (node.needs_resync, node.strayed_at, node.compare_from) = (false, 0, None);
        } else {
            node.has_synced = false;
            if is_promoted {
                // The winner may share no history with the others, whatever their sequence numbers say.
                node.shared_up_to = Some(0);
                node.needs_resync |= is_kvrocks && shard.replaced.as_ref() != Some(&node.id);
            }
        }
    }
    let reason =
        message!("cluster-operator-kept-data", "an operator has chosen the data of {addr}");
    let loss = Loss::new(0, DataUnit::Writes, reason.clone());
    shard.loss = Some(Loss { kept_by: Some(addr.clone()), is_accepted: true, ..loss });
    shard.stray_loss =
        Some(StrayLoss { reports: vec![], kept_by: vec![winner.id.clone()], is_accepted: true });
    let text = message!(
        "cluster-master-by-its-data",
        "{addr} is the master of shard {index}, because {reason}"
    );
    Ok(vec![(EventKind::Failover, text)])
}
