//! Shows clusters, their shards and their nodes.

use futures_util::future::join_all;
use portolan_consensus::Consistency;
use portolan_engine::{Role, SlotSet};
use portolan_types::{Message, message};

use super::replica_sets::unknown_replica;
use super::{parse_cluster, parse_name};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::model::Rival;
use crate::model::{Cluster, Node, no_shard};
use crate::moves::Job;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::nodes::subscribed_sentinels;
use crate::probed::ProbeResult;
use crate::store::ClusterStore;
use crate::views::{
    CertificateUsage, CertificateView, ClusterView, NodeStatus, NodeView, ShardView,
};

/// Shows clusters and their nodes, and changes nothing.
#[derive(Clone)]
pub struct Inventory {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
}

impl Inventory {
    /// The names of the clusters in a namespace, in order.
    pub async fn clusters(&self, namespace: &str) -> Result<Vec<String>, ShardsError> {
        let namespace = parse_name(namespace, "namespace")?;
        let clusters = self.store.namespace(&namespace).await?.document.clusters;
        Ok(clusters.into_iter().map(String::from).collect())
    }

    /// A cluster, with its passwords if `reveal` is set.
    pub async fn cluster(
        &self,
        namespace: &str,
        name: &str,
        reveal: bool,
    ) -> Result<ClusterView, ShardsError> {
        Ok(self.viewed(namespace, name, reveal).await?.0)
    }

    pub(super) async fn viewed(
        &self,
        namespace: &str,
        name: &str,
        reveal: bool,
    ) -> Result<(ClusterView, Cluster), ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        let moving = queue.jobs.iter().filter(|job| job.is_running());
        let view = ClusterView::of(name, &stored.document, moving, &self.nodes.secrets, reveal)?;
        Ok((view, stored.document))
    }

    /// A cluster with the current state of its nodes, as this member sees them.
    pub async fn cluster_with_status(
        &self,
        namespace: &str,
        name: &str,
        reveal: bool,
    ) -> Result<ClusterView, ShardsError> {
        let (mut view, cluster) = self.viewed(namespace, name, reveal).await?;
        self.look(&parse_cluster(namespace, name, "cluster")?, &mut view, &cluster).await?;
        Ok(view)
    }

    /// Adds the current state of the nodes to the API representation of a cluster.
    pub(super) async fn look(
        &self,
        cluster_ref: &ClusterRef,
        view: &mut ClusterView,
        cluster: &Cluster,
    ) -> Result<(), ShardsError> {
        let seen = self.nodes.probe_all(cluster).await;
        for (view, shard) in view.shards.iter_mut().zip(cluster.probed(&seen)) {
            view.add_status(shard);
        }
        let nodes = view.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        for (node, _) in nodes.zip(&seen).filter(|(_, seen)| seen.is_ok()) {
            node.failover_blockers.extend(self.nodes.blockers.of(cluster_ref, &node.id));
        }
        if cluster.uses_gossip() && !cluster.is_watched {
            let jobs = self.store.jobs(cluster_ref).await?;
            self.add_open_slots((cluster_ref, cluster), &jobs, view, &seen).await?;
            self.add_hidden_keys((cluster_ref, cluster), &jobs, view, &seen).await;
        }
        self.add_refusals(cluster_ref, view).await?;
        let answering = cluster.nodes().zip(&seen).filter(|(_, seen)| seen.is_ok());
        let answering: Vec<&Node> = answering.map(|((_, node), _)| node).collect();
        if let Some(tls) = &mut view.tls {
            tls.certificates.extend(self.node_certificates(cluster, &answering).await);
        }
        view.warnings = self.nodes.warnings(cluster, answering).await;
        view.warnings.extend(match cluster.is_watched {
            true => Some(Rival::Incumbent.objection()),
            false => sentinels_warning(cluster.is_left_to_sentinels, &seen),
        });
        if let Some(text) = unknown_replica(cluster_ref, cluster, &seen).await
            && let Some(master) = view.shards[0].nodes.iter_mut().find(|it| it.role == Role::Master)
        {
            view.warnings.push(message!("{addr} {text}", addr = master.addr));
            master.failover_blockers.push(text);
        }
        Ok(())
    }

    /// Adds why the leader does not replace the masters that are down, if that is its last word on them.
    async fn add_refusals(
        &self,
        cluster_ref: &ClusterRef,
        view: &mut ClusterView,
    ) -> Result<(), ShardsError> {
        let is_down = |it: &&NodeView| {
            it.role == Role::Master
                && matches!(it.status, Some(NodeStatus::Down { .. } | NodeStatus::Loading))
        };
        if !view.shards.iter().flat_map(|it| &it.nodes).any(|it| is_down(&it)) {
            return Ok(());
        }
        let events = self.stored_events(cluster_ref, Consistency::Stale).await?;
        for shard in &mut view.shards {
            let Some(master) = shard.nodes.iter().find(is_down) else { continue };
            let last =
                events.iter().rfind(|it| it.text.datum("addr") == Some(master.addr.as_str()));
            shard.failover_refusal =
                last.filter(|it| it.kind == EventKind::FailoverRefused).map(|it| it.text.clone());
        }
        Ok(())
    }

    /// Adds the keys that masters have in the slots of other shards, if any slot has ever moved.
    async fn add_hidden_keys(
        &self,
        place: (&ClusterRef, &Cluster),
        jobs: &[Job],
        view: &mut ClusterView,
        seen: &[ProbeResult],
    ) {
        if jobs.is_empty() {
            return;
        }
        let asked = place.1.probed(seen).map(|shard| async move {
            let (master, seen) = shard.master()?;
            let probe = seen.as_ref().ok().filter(|it| it.role == Role::Master)?;
            self.nodes.hidden_keys_advice(place, jobs, shard.index, (master, probe)).await
        });
        for (view, advice) in view.shards.iter_mut().zip(join_all(Vec::from_iter(asked)).await) {
            view.hidden_keys = advice;
        }
    }

    /// Adds the half-moved slots that no migration is going to finish by itself.
    async fn add_open_slots(
        &self,
        (cluster_ref, cluster): (&ClusterRef, &Cluster),
        jobs: &[Job],
        view: &mut ClusterView,
        seen: &[ProbeResult],
    ) -> Result<(), ShardsError> {
        let pending = |jobs: &[Job]| {
            let jobs = jobs.iter().filter(|job| job.is_pending() && !job.is_stuck());
            SlotSet::from(Vec::from_iter(jobs.map(|job| job.slots)))
        };
        let before = pending(jobs);
        let asked = cluster.probed(seen).map(|shard| async move {
            let (master, _) = shard.master().filter(|(_, seen)| seen.is_ok())?;
            Some(self.nodes.open_slots(cluster, master).await)
        });
        let mut open =
            Vec::from_iter(join_all(asked).await.into_iter().map(Option::unwrap_or_default));
        // After a failover, one end or both have no marks.
        if open.iter().any(|it| !it.without(&before).is_empty())
            || jobs.iter().any(|job| job.step().is_some_and(|it| !before.contains(it.slots)))
        {
            for half in self.nodes.half_moved_slots(cluster, jobs).await {
                half.slots.ranges().iter().for_each(|it| open[half.at].insert(*it));
            }
        }
        // A migration may have begun or ended while the masters were asked.
        let after = pending(&self.store.jobs(cluster_ref).await?);
        for (view, open) in view.shards.iter_mut().zip(open) {
            view.open_slots = open.without(&before).without(&after);
        }
        Ok(())
    }

    /// One shard of a cluster.
    pub async fn shard(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        reveal: bool,
    ) -> Result<ShardView, ShardsError> {
        let mut cluster = self.cluster(namespace, name, reveal).await?;
        if index < cluster.shards.len() {
            Ok(cluster.shards.swap_remove(index))
        } else {
            Err(no_shard(index, cluster.shards.len()))
        }
    }

    /// The nodes of a shard.
    pub async fn nodes(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        reveal: bool,
    ) -> Result<Vec<NodeView>, ShardsError> {
        Ok(self.shard(namespace, name, index, reveal).await?.nodes)
    }

    /// The certificates that these nodes present.
    async fn node_certificates(&self, cluster: &Cluster, nodes: &[&Node]) -> Vec<CertificateView> {
        let Ok(Some(tls)) = &self.nodes.secrets.tls(cluster.sealed_tls.as_ref()) else {
            return vec![];
        };
        let patience = self.nodes.probe_timeout(cluster);
        let asked = nodes.iter().map(|node| async move {
            let info = tls.certificate_of(&node.addr, patience).await?;
            Some(CertificateView {
                name: node.addr.to_string(),
                ..CertificateView::of(CertificateUsage::Node, &info)
            })
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

/// The warning for nodes that Sentinels watch.
pub(super) fn sentinels_warning(have_quorum: bool, seen: &[ProbeResult]) -> Option<Message> {
    if have_quorum {
        return Some(Rival::Sentinels.objection());
    }
    let count = subscribed_sentinels(seen).filter(|count| *count > 0)?;
    Some(message!(
        "cluster-sentinels-still-act-nodes-connected",
        "Sentinels still act on its nodes ({count} connected), and may undo a failover: stop them once the clients ask Portolan"
    ))
}
