//! Switches a cluster from watch-only to managed, and back.

use futures_util::future::join_all;
use portolan_consensus::documents::until_settled;
use portolan_engine::{
    ClusterState, EngineKind, MARK_LIBRARY, Role, check_identity, replaced_settings,
};
use portolan_types::mode::Mode;
use portolan_types::{Joined as _, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::replica_sets::tag_advice;
use super::{Provisioner, PushReport};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node, Rival};
use crate::names::ClusterRef;
use crate::probed::ProbeResult;

/// What Portolan would change on a cluster's servers if it managed the cluster.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TakeoverPreview {
    /// The cluster's current mode.
    pub mode: Mode,
    /// What Portolan changes on the servers while it manages them.
    pub changes: Vec<Message>,
    /// Why Portolan cannot start managing the watch-only cluster at present.
    pub obstacles: Vec<Message>,
    /// What the servers cannot guarantee, even while Portolan manages them.
    #[serde(default)]
    pub warnings: Vec<Message>,
}

impl Provisioner {
    /// What Portolan would change on the cluster's servers if it started managing them. The nodes are only probed.
    pub async fn preview(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<TakeoverPreview, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let cluster = stored.document;
        let obstacles = match cluster.is_watched {
            true => obstacles(&cluster, &self.nodes.probe_all(&cluster).await),
            false => vec![],
        };
        let nodes = cluster.nodes().map(|(_, node)| node).collect();
        Ok(TakeoverPreview {
            warnings: self.nodes.warnings(&cluster, nodes).await,
            mode: Mode::of(cluster.is_watched),
            changes: changes(&cluster)
                .into_iter()
                .chain(super::default_fence::advice(&cluster_ref, &cluster))
                .collect(),
            obstacles,
        })
    }

    /// Sets a cluster to managed or watch-only. Roles, slots and data are not changed. Returns `None` if the cluster
    /// already has that mode.
    pub async fn set_mode(
        &self,
        namespace: &str,
        name: &str,
        mode: Mode,
    ) -> Result<Option<PushReport>, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        match mode {
            _ if mode == Mode::of(stored.document.is_watched) => {
                let confirmed = self.store.update(&cluster_ref, |cluster| {
                    cluster.is_restored &= mode != Mode::of(cluster.is_watched);
                    Ok(vec![])
                });
                confirmed.await.map(|_| None)
            }
            Mode::Manage => Box::pin(self.take_over(&cluster_ref, stored.document)).await.map(Some),
            Mode::Watch => Box::pin(self.step_back(&cluster_ref)).await.map(Some),
        }
    }

    /// Starts managing a watched cluster. As with an import, the operator thereby vouches that the servers that answer
    /// are the cluster's nodes.
    async fn take_over(
        &self,
        cluster_ref: &ClusterRef,
        mut cluster: Cluster,
    ) -> Result<PushReport, ShardsError> {
        if cluster.mode.is_sharded() {
            self.await_agreement(&cluster).await;
            self.track(cluster_ref, &cluster).await?;
            cluster = self.store.cluster(cluster_ref).await?.document;
            self.nothing_open(&cluster).await?;
        }
        let seen = self.nodes.probe_all(&cluster).await;
        let answers = Vec::from_iter(
            cluster
                .nodes()
                .zip(&seen)
                .filter_map(|((_, node), seen)| Some((node, seen.as_ref().ok()?))),
        );
        let nodes = Vec::from_iter(answers.iter().map(|(node, _)| *node));
        let mut refusals = obstacles(&cluster, &seen);
        let blockers = Vec::from_iter(nodes.iter().map(|node| self.nodes.blocker(&cluster, node)));
        refusals.extend(join_all(blockers).await.into_iter().flatten());
        if !refusals.is_empty() {
            return Err(ShardsError::Conflict(refusals.first_few(3, "; ")));
        }
        if !cluster.mode.is_sharded() {
            self.remove_other_tags(&Cluster { is_watched: false, ..cluster.clone() }, &nodes)
                .await?;
        }
        let managed = self.store.update(cluster_ref, |now| {
            if now.version != cluster.version {
                return Err(ShardsError::Conflict(still_changing()));
            }
            (now.is_watched, now.is_restored) = (false, false);
            for (node, probe) in &answers {
                now.change_node(&node.id, |node| node.adopted.clone_from(&probe.process));
            }
            Ok(vec![event(Mode::Manage)])
        });
        let managed = managed.await?;
        let mut push = self.nodes.push_to_all(cluster_ref, &managed, false).await;
        self.nodes.mark_first(&managed).await;
        push.warnings.extend(managed.rival().map(Rival::objection));
        Ok(self.with_advice(cluster_ref, &managed, push).await)
    }

    /// Removes the markers with which another Portolan group identified these servers as the nodes of a replica set.
    async fn remove_other_tags(
        &self,
        cluster: &Cluster,
        nodes: &[&Node],
    ) -> Result<(), ShardsError> {
        let mut tagged = vec![];
        for node in nodes {
            let probe =
                self.nodes.ask(cluster, node).await.map_err(ShardsError::node(&node.addr))?;
            tagged.extend(check_identity(&node.id, &probe).is_err().then_some(*node));
        }
        self.inspector.remove_stale_tags(cluster, tagged).await
    }

    async fn step_back(&self, cluster_ref: &ClusterRef) -> Result<PushReport, ShardsError> {
        let readings = Readings::load(&self.store, cluster_ref).await?;
        let managed = until_settled(|| async {
            let (stored, (_, queue)) =
                tokio::try_join!(self.store.cluster(cluster_ref), self.store.queue(cluster_ref))?;
            let is_migrating = queue.jobs.iter().any(|it| it.is_pending());
            if is_migrating || stored.document.is_failing_over() {
                return Err(ShardsError::Conflict(still_changing()));
            }
            self.store
                .amend(cluster_ref, &stored, watched(&stored.document), &[event(Mode::Watch)])
                .await?;
            Ok(stored.document)
        });
        let managed = managed.await?;
        let mut warnings = self.nodes.release_all(&managed, &readings).await;
        warnings.extend(managed.leaving.iter().map(|node| {
            message!(
                "cluster-left-undetached",
                "{addr} was removed while it was down, and still takes itself for a node",
                addr = node.addr
            )
        }));
        Ok(PushReport { version: managed.version, warnings, ..PushReport::default() })
    }
}

fn event(mode: Mode) -> NewEvent {
    let text = match mode {
        Mode::Manage => message!("cluster-now-managed", "Portolan manages the cluster from now on"),
        Mode::Watch => {
            message!("cluster-now-watched", "Portolan only watches the cluster from now on")
        }
    };
    (EventKind::Authority, text)
}

fn still_changing() -> Message {
    message!(
        "cluster-mode-while-changing",
        "a failover or a migration has not ended yet; try again afterwards"
    )
}

/// Returns a watch-only copy of a cluster. It drops the pending node removals and the record of the server settings
/// that Portolan had changed.
fn watched(managed: &Cluster) -> Cluster {
    if managed.is_restored {
        return Cluster { is_restored: false, ..managed.left_to_others() };
    }

    let mut cluster =
        Cluster { is_watched: true, min_replicas: None, leaving: vec![], ..managed.clone() };
    for node in cluster.shards.iter_mut().flat_map(|shard| &mut shard.nodes) {
        (node.is_kept_from_elections, node.is_volatile) = (false, false);
        node.originals.clear();
    }
    cluster
}

/// The reasons why Portolan cannot start managing a watch-only cluster: a master that does not answer, a topology that
/// is still changing, or a node whose role would change.
fn obstacles(cluster: &Cluster, seen: &[ProbeResult]) -> Vec<Message> {
    let found = cluster.nodes().zip(seen).filter_map(|((index, node), seen)| {
        let (addr, shard) = (&node.addr, &cluster.shards[index]);
        match seen {
            Err(error) => (node.role == Role::Master).then(|| message!("{addr} {error}")),
            Ok(probe) if matches!(probe.cluster_state, ClusterState::At(at) if at > cluster.version) => Some(still_changing()),
            Ok(probe) => (!shard.is_settled_for(node, probe)).then(|| {
                message!(
                    "cluster-takeover-would-change-role",
                    "{addr} does not have its role in shard {index}, and a takeover could overwrite its data; give it that role, or stop it"
                )
            }),
        }
    });
    found.collect()
}

fn changes(cluster: &Cluster) -> Vec<Message> {
    let is_set = !cluster.mode.is_sharded();
    let mut names =
        replaced_settings(cluster.engine, cluster.mode, cluster.wanted_replicas().is_some());
    names.extend((is_set && cluster.engine == EngineKind::Redis).then_some("proc-title-template"));
    let is_barring = cluster.uses_gossip() && cluster.nodes().any(|(_, it)| it.is_barred());
    names.extend(is_barring.then_some("cluster-replica-no-failover"));
    let names = Vec::from_iter(names.iter().map(|name| format!("`{name}`"))).join(", ");
    let settings = (!names.is_empty()).then(|| {
        message!(
            "cluster-preview-settings",
            "The nodes get other values for {names}, and their own back when Portolan leaves."
        )
    });
    let file = is_set.then(|| {
        message!("cluster-preview-rewrite", "Each node rewrites its configuration file. Redis and Valkey then add a line `user default`, which stays.")
    });
    let mark = (is_set && cluster.settings.mark_data != Some(false)).then(|| {
        message!(
            "cluster-preview-mark",
            "Where the servers' files could not prove whose they are, the data gets the function library `{MARK_LIBRARY}` until \
             Portolan leaves. `portolan cluster set NS/NAME --mark-data false` declines that."
        )
    });
    let quarantine = (!cluster.uses_gossip()).then(|| {
        message!(
            "cluster-preview-quarantine",
            "A restored or unknown server at a replica's address is made read-only, and keeps its data until you decide."
        )
    });
    let roles = message!(
        "cluster-preview-roles",
        "A master that fails is replaced and fenced, and a node that leaves its role gets it back."
    );
    let restraints = match cluster.engine {
        EngineKind::Redis => message!(
            "cluster-preview-redis-holds",
            "While a master may have lost data, `masterauth` and `repl-diskless-sync-delay` keep its replicas from copying it."
        ),
        EngineKind::Kvrocks => message!(
            "cluster-preview-kvrocks-holds",
            "While a master may have lost data, its replicas follow no master."
        ),
    };
    let copies = cluster.nodes().filter(|(_, it)| it.needs_resync).map(|(_, node)| {
        message!(
            "cluster-preview-copy",
            "{addr} gets a full copy in place of its data.",
            addr = node.addr
        )
    });
    let balancing = cluster.automatic.as_ref().map(|it| {
        message!(
            "cluster-preview-balancing",
            "The policy {policy} moves slots between the shards.",
            policy = it.policy
        )
    });
    settings
        .into_iter()
        .chain(file)
        .chain(mark)
        .chain(tag_advice(cluster))
        .chain([roles, restraints])
        .chain(quarantine)
        .chain(copies)
        .chain(balancing)
        .collect()
}
