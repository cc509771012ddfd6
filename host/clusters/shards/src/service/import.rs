//! Imports a running database cluster, with the topology that its nodes report.

use futures_util::future::join_all;
use portolan_engine::{
    ClusterMode, EngineKind, NodeAccess, NodeAddr, NodeError, NodeId, NodeTls, Role, TlsSettings,
    Topology,
};
use portolan_types::mode::Mode;
use portolan_types::{Joined as _, Message, message};

use super::clusters::shards_of;
use super::host_names::keep_names;
use super::inventory::sentinels_warning;
use super::replica_sets::carry_over;
use super::{NewNodes, Provisioner, PushReport, SentinelSource, parse_cluster, parse_name};
use crate::error::ShardsError;
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::nodes::Unreached;
use crate::nodes::subscribed_sentinels;
use crate::options::ClusterSettings;
use crate::probed::ProbeResult;

/// A running cluster to import.
#[derive(Clone, Default)]
pub struct ImportRequest {
    /// Some of the cluster's nodes, and the credentials that all nodes share.
    pub nodes: NewNodes,
    /// The TLS settings, or `None` for plaintext connections.
    pub tls: Option<TlsSettings>,
    /// A Sentinel that knows the nodes of a replica set.
    pub sentinel: Option<SentinelSource>,
    /// Whether Portolan manages the cluster or only watches it.
    pub mode: Mode,
}

impl Provisioner {
    /// Imports a running cluster. The topology comes from the first given node that belongs to a cluster. If none does,
    /// the nodes are imported as a replica set. No node changes its role. Returns which nodes are reachable at the
    /// addresses that they announce. After an error, nothing is stored.
    pub async fn import_cluster(
        &self,
        namespace: &str,
        name: &str,
        request: ImportRequest,
    ) -> Result<PushReport, ShardsError> {
        let cluster_ref = parse_cluster(namespace, name, "cluster")?;
        self.store.namespace(&cluster_ref.namespace).await?;
        let (cluster, mut report) = self.find(&cluster_ref, name, &request).await?;
        self.store_new(&cluster_ref, &cluster).await?;
        if cluster.mode == ClusterMode::ReplicaSet && !cluster.is_watched {
            // Sending the topology also stores each node's id on its server, to recognise that server later.
            let push = self.nodes.push_to_all(&cluster_ref, &cluster, false).await;
            self.nodes.mark_first(&cluster).await;
            let seen = self.nodes.probe_all(&cluster).await;
            // If several Sentinels watch the imported cluster, assume that they have a quorum, as they usually do.
            // The leader checks this shortly afterwards.
            let are_several = subscribed_sentinels(&seen) > Some(1);
            let sentinels = sentinels_warning(are_several, &seen);
            report = PushReport {
                warnings: sentinels.into_iter().chain(report.warnings).collect(),
                ..push
            };
        }
        Ok(self.with_advice(&cluster_ref, &cluster, report).await)
    }

    /// A dry run of an import: stores the cluster as its nodes know it, and sends the nodes nothing that changes them.
    /// Returns the warnings that reading the nodes gives. Call it only on a trial copy of the store, whose writes are
    /// discarded.
    pub async fn rehearse_import(
        &self,
        namespace: &str,
        name: &str,
        request: ImportRequest,
    ) -> Result<PushReport, ShardsError> {
        let cluster_ref = parse_cluster(namespace, name, "cluster")?;
        let (cluster, mut report) = self.find(&cluster_ref, name, &request).await?;
        self.store.commit(self.creation(&cluster_ref, &cluster).await?).await?;
        let nodes = cluster.nodes().map(|(_, node)| node).collect();
        report.warnings.splice(..0, self.nodes.warnings(&cluster, nodes).await);
        Ok(report)
    }

    /// Reads the running cluster that an import request names, and changes nothing. Also returns a report with the
    /// warnings found so far. For a sharded cluster, the report lists the reachable nodes too.
    async fn find(
        &self,
        cluster_ref: &ClusterRef,
        name: &str,
        request: &ImportRequest,
    ) -> Result<(Cluster, PushReport), ShardsError> {
        let sealed_tls = self.nodes.secrets.seal_tls(request.tls.as_ref())?;
        let (from, tls) = (&request.nodes, self.nodes.secrets.tls(sealed_tls.as_ref())?);
        let mut seeds = from.nodes.clone();
        let (mut settings, mut notes) = (ClusterSettings::default(), vec![]);
        if let Some(sentinel) = &request.sentinel {
            let theirs = sentinel.master_name.as_deref().unwrap_or(name);
            parse_name(theirs, "sentinel.master_name")?;
            self.inspector.check_sentinel_name(cluster_ref, theirs).await?;
            let watched = sentinel.watched(theirs, tls.as_ref()).await?;
            seeds.extend(watched.nodes.iter().map(NodeAddr::to_string));
            settings.sentinel_name = (theirs != name).then(|| theirs.to_owned());
            notes = carry_over(&watched, &self.nodes.options, &mut settings);
        }
        let (mut cluster, left_out) = self.known_by_any(&seeds, from, tls.as_ref()).await?;
        if cluster.uses_gossip() {
            cluster.sealed_tls = sealed_tls.clone();
            self.await_agreement(&cluster).await;
            cluster = self.known_by_any(&seeds, from, tls.as_ref()).await?.0;
        }
        (cluster.sealed_tls, cluster.settings) = (sealed_tls, settings);
        cluster.is_watched = request.mode == Mode::Watch;
        if let Some(sentinel) = &request.sentinel {
            cluster.sentinel_login = sentinel.login(&self.nodes)?;
        }
        let nodes = cluster.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        from.place(nodes.map(|node| (&node.addr, &mut node.placement)))?;
        self.choose_fence(&mut cluster).await;
        let mut report = PushReport::default();
        if cluster.mode.is_sharded() || cluster.is_watched {
            report = reached(&cluster, &self.nodes.probe_all(&cluster).await)?;
            self.nothing_open(&cluster).await?;
        }
        report.warnings = [left_out, notes].concat();
        Ok((cluster, report))
    }

    /// Returns what another Portolan group needs to import this cluster: the sorted node addresses, and the first
    /// node's credentials in plain text. If the password cannot be decrypted, it is left out and is no error. So
    /// applying a configuration can still replace it.
    pub async fn seeds(&self, namespace: &str, name: &str) -> Result<NewNodes, ShardsError> {
        let cluster = self.store.find(namespace, name).await?.1.document;
        let mut nodes = Vec::from_iter(cluster.nodes().map(|(_, node)| node));
        nodes.sort_by_cached_key(|node| node.addr.to_string());
        let username = nodes.first().and_then(|node| node.username.clone());
        let password = nodes.first().and_then(|node| self.nodes.secrets.open(node).ok().flatten());
        Ok(NewNodes {
            nodes: nodes.iter().map(|node| node.addr.to_string()).collect(),
            username: username.unwrap_or_default(),
            password: password.unwrap_or_default(),
            ..NewNodes::default()
        })
    }

    /// Builds a cluster from the topology that a seed node has sent.
    fn described(
        &self,
        seed: &NodeAddr,
        kind: EngineKind,
        topology: &Topology,
        from: &NewNodes,
    ) -> Result<Cluster, ShardsError> {
        let login =
            |id: &NodeId| Ok((from.username(), self.nodes.secrets.seal(id, &from.password)?));
        let shards = shards_of(topology, login)?;
        let mut cluster = Cluster::of(kind, topology.version, shards);
        cluster.note_removed(topology.removed.iter().cloned());
        cluster.check().map_err(|reason| {
            ShardsError::Conflict(message!("cluster-describes-incomplete", "the cluster that {seed} describes is incomplete: {reason}; repair it before you import it"))
        })?;
        Ok(cluster)
    }

    /// Discovers the cluster from the first seed (a node address in the request) that belongs to one. Later seeds are
    /// ignored, even malformed ones. If no seed is in a cluster, returns the replica set of all seeds, with a warning
    /// for each node that is left out.
    async fn known_by_any(
        &self,
        seeds: &[String],
        from: &NewNodes,
        tls: Option<&NodeTls>,
    ) -> Result<(Cluster, Vec<Message>), ShardsError> {
        let (mut addrs, mut standalone, mut first_error) = (vec![], None, None);
        for (index, seed) in seeds.iter().enumerate() {
            let at = format!("nodes[{index}]");
            let seed: NodeAddr = seed.parse().map_err(ShardsError::invalid_name(&at))?;
            match self.known_by(&from.access(&seed, tls), &at).await {
                Ok((kind, Some(mut topology))) => {
                    if kind.uses_gossip() {
                        let (engine, access) = (
                            self.nodes.engine_for(kind, ClusterMode::Sharded),
                            from.access(&seed, tls),
                        );
                        let peers =
                            engine.peers(&access).await.map_err(ShardsError::node(&seed))?;
                        let named = Vec::from_iter(seeds.iter().filter_map(|it| it.parse().ok()));
                        keep_names(&mut topology, &peers, &named).await;
                    }
                    return Ok((self.described(&seed, kind, &topology, from)?, vec![]));
                }
                Ok((kind, None)) => standalone = standalone.or(Some(kind)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            addrs.push(seed);
        }
        if let Some(kind) = standalone {
            return self.inspector.discover(kind, addrs, from, tls).await;
        }
        let nobody = || {
            ShardsError::invalid(
                "nodes",
                message!("cluster-name-node", "name a node of the cluster"),
            )
        };
        Err(first_error.unwrap_or_else(nobody))
    }

    /// The kind of server that a seed node runs, and its topology if it is in cluster mode.
    async fn known_by(
        &self,
        access: &NodeAccess,
        at: &str,
    ) -> Result<(EngineKind, Option<Topology>), ShardsError> {
        let (seed, nodes) = (&access.addr, &self.nodes);
        let (kind, _) = match nodes.detect(access, ClusterMode::Sharded).await {
            Err(NodeError::WrongServer(_)) => {
                let detected = nodes.detect(access, ClusterMode::ReplicaSet).await;
                return Ok((detected.map_err(ShardsError::node(seed))?.0, None));
            }
            detected => detected.map_err(ShardsError::node(seed))?,
        };
        let topology = nodes.engine_for(kind, ClusterMode::Sharded).topology(access).await;
        match topology.map_err(ShardsError::node(seed))? {
            Some(topology) => Ok((kind, Some(topology))),
            None => Err(ShardsError::invalid(
                at,
                message!(
                    "cluster-no-create",
                    "{seed} is in no cluster: create one instead of importing it"
                ),
            )),
        }
    }

    /// Fails if slots are half moved, so that their keys are split between two masters.
    pub(super) async fn nothing_open(&self, cluster: &Cluster) -> Result<(), ShardsError> {
        let masters = cluster.nodes().filter(|(_, node)| node.role == Role::Master);
        let open = masters.map(|(_, node)| async move {
            let slots = self.nodes.open_slots(cluster, node).await;
            (!slots.is_empty())
                .then(|| message!("cluster-at-slots-addr", "{slots} at {addr}", addr = node.addr))
        });
        let open: Vec<Message> = join_all(open).await.into_iter().flatten().collect();
        if open.is_empty() {
            return Ok(());
        }
        Err(ShardsError::Conflict(message!(
            "cluster-slots-half-moved-one-master",
            "slots are half moved from one master to another: {open}; finish that where it was started, or \
             with `redis-cli --cluster fix`, then try again",
            open = open.joined(", ")
        )))
    }
}

/// Reports which nodes of a cluster answered their probes. Fails if any master did not answer.
fn reached(cluster: &Cluster, seen: &[ProbeResult]) -> Result<PushReport, ShardsError> {
    let mut push = PushReport { version: cluster.version, ..PushReport::default() };
    let mut masters = vec![];
    for ((_, node), seen) in cluster.nodes().zip(seen) {
        let Some(reason) = absence(seen) else {
            push.reached.push(node.addr.clone());
            continue;
        };
        if node.role == Role::Master {
            masters.push(message!("{addr} {reason}", addr = node.addr));
        }
        let error = ShardsError::node(&node.addr)(reason.clone());
        push.failed.push(Unreached::new(node, error));
    }
    if masters.is_empty() {
        return Ok(push);
    }
    Err(ShardsError::Conflict(message!(
        "cluster-nodes-announce-addresses-these-masters",
        "the nodes announce addresses at which these masters cannot be reached from here: {masters}; set \
         `cluster-announce-ip` there, or repair the cluster, before you import it",
        masters = masters.joined("; ")
    )))
}

/// Returns the probe's error if it shows that the node cannot be used at the address that it announces. That means no
/// answer, a password error or a TLS error.
fn absence(seen: &ProbeResult) -> Option<&NodeError> {
    let error = seen.as_ref().err()?;
    (error.is_absence() || matches!(error, NodeError::Password(_) | NodeError::Tls(_)))
        .then_some(error)
}
