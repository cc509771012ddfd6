//! Creates, shows, synchronises and deletes clusters.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use portolan_consensus::documents::PutDocument as _;
use portolan_consensus::{Consistency, Revision, Space, Txn};
use portolan_engine::{
    ClusterMode, EngineKind, NodeAccess, NodeAddr, NodeError, NodeId, NodeTls, Role, SetTag,
    TlsSettings, Topology, unwritable_file,
};
use portolan_types::{Message, message, now_ms};
use zeroize::Zeroizing;

use super::inspection::Admission;
use super::replica_sets::tag_advice;
use super::{Inspector, Namespaces, PushReport, parse_cluster};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, NewNode, Node, Outage, Shard};
use crate::moves::plans::KEPT_SNAPSHOTS;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::placement::{Placement, spread};
use crate::store::ClusterStore;

/// Nodes to add, and the credentials that they share.
#[derive(Clone, Default)]
pub struct NewNodes {
    /// The addresses of the nodes, as `host:port`.
    pub nodes: Vec<String>,
    /// The user name; empty for the default user.
    pub username: String,
    /// The password, or empty if the nodes need none.
    pub password: Zeroizing<String>,
    /// The sites and priorities of some of the nodes, by address.
    pub placement: BTreeMap<String, Placement>,
}

impl NewNodes {
    /// The user name; none for the default user.
    pub(super) fn username(&self) -> Option<String> {
        (!self.username.is_empty()).then(|| self.username.clone())
    }

    /// Applies the requested placements to the nodes. Fails if a placement names an address that is not among them.
    pub(super) fn place<'a>(
        &self,
        nodes: impl Iterator<Item = (&'a NodeAddr, &'a mut Placement)>,
    ) -> Result<(), ShardsError> {
        let mut nodes: BTreeMap<_, _> = nodes.collect();
        for (addr, placement) in &self.placement {
            let addr: NodeAddr = addr.parse().map_err(ShardsError::invalid_name("placement"))?;
            placement.check()?;
            let node = nodes.get_mut(&addr).ok_or_else(|| {
                ShardsError::invalid(
                    "placement",
                    message!("cluster-is-none-of-nodes", "{addr} is none of the nodes"),
                )
            })?;
            placement.clone_into(node);
        }
        Ok(())
    }

    /// Read-only access to one of the new nodes, with the shared credentials.
    pub(super) fn access(&self, addr: &NodeAddr, tls: Option<&NodeTls>) -> NodeAccess {
        NodeAccess {
            is_read_only: true,
            tls: tls.cloned(),
            username: self.username(),
            password: (!self.password.is_empty()).then(|| self.password.clone()),
            ..NodeAccess::new(addr.clone())
        }
    }
}

/// A cluster to create.
#[derive(Clone, Default)]
pub struct NewCluster {
    pub name: String,
    /// The cluster's nodes. Consecutive nodes form a shard.
    pub nodes: NewNodes,
    /// Nodes per shard, the master included; 0 means 1.
    pub replicas: usize,
    /// The kind of server that the nodes run, or `None` to detect it.
    pub engine: Option<EngineKind>,
    /// Whether the nodes run in cluster mode or form a replica set. All nodes of a replica set form one shard.
    pub mode: ClusterMode,
    /// The TLS settings, or `None` for plaintext connections.
    pub tls: Option<TlsSettings>,
    /// Whether to spread each shard across sites and hosts instead of forming it from consecutive nodes. `None` spreads
    /// them if any node has a site.
    pub spread: Option<bool>,
}

/// Creates, imports and deletes clusters, and adds and removes their shards and nodes.
#[derive(Clone)]
pub struct Provisioner {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) namespaces: Namespaces,
    pub(crate) inspector: Inspector,
}

impl Provisioner {
    /// Creates a cluster from nodes that are reachable, empty and in no cluster, and sends them its topology.
    ///
    /// # Errors
    /// [`ShardsError`] with the field or the node that is wrong. Nothing is stored then.
    pub async fn create_cluster(
        &self,
        namespace: &str,
        request: NewCluster,
    ) -> Result<PushReport, ShardsError> {
        let cluster_ref = parse_cluster(namespace, &request.name, "name")?;
        self.store.namespace(&cluster_ref.namespace).await?;
        let key = keys::cluster(&cluster_ref);
        let known = self.store.load::<Cluster>(&key, Consistency::Linearizable);
        if known.await?.is_some() {
            return Err(exists(&cluster_ref));
        }
        let (mode, count) = (request.mode, request.nodes.nodes.len());
        let per_shard = match mode {
            ClusterMode::Sharded => request.replicas.max(1),
            ClusterMode::ReplicaSet if request.replicas <= 1 || request.replicas == count => count,
            ClusterMode::ReplicaSet => {
                return Err(ShardsError::invalid(
                    "replicas",
                    message!(
                        "cluster-all-nodes-replica-set-form",
                        "all nodes of a replica set form one shard: leave this out"
                    ),
                ));
            }
        };
        let sealed_tls = self.nodes.secrets.seal_tls(request.tls.as_ref())?;
        let admission = Admission {
            kind: request.engine,
            mode,
            tls: self.nodes.secrets.tls(sealed_tls.as_ref())?,
            master: None,
            removed: vec![],
            vacated: vec![],
            gets_slots: mode.is_sharded(),
        };
        let (kind, mut nodes) = self.inspector.new_nodes(&request.nodes, &admission).await?;
        let has_sites = nodes.iter().any(|node| node.placement.site.is_some());
        if mode.is_sharded() && request.spread.unwrap_or(has_sites) {
            nodes = spread(nodes, per_shard);
        }
        let mut cluster = Cluster { mode, sealed_tls, ..Cluster::lay_out(kind, nodes, per_shard)? };
        if !mode.is_sharded() {
            let first = &cluster.shards[0].nodes[0];
            cluster.tag = Some(SetTag::of(&first.id));
            // Keep readers away from the future replicas: until they get the topology, each is a standalone master.
            for replica in &mut cluster.shards[0].nodes[1..] {
                replica.outage = Some(Outage::Behind);
            }
        }
        self.choose_fence(&mut cluster).await;
        self.store_new(&cluster_ref, &cluster).await?;
        let blockers = self.rehearse_new(&cluster_ref, &cluster).await;
        // The mark comes before the replicas do, so that their first copy has it.
        self.nodes.mark_first(&cluster).await;
        let mut push = self.nodes.push_to_all(&cluster_ref, &cluster, false).await;
        push.notes.extend(super::default_fence::advice(&cluster_ref, &cluster));
        Ok(PushReport {
            warnings: [self.first_warnings(&cluster).await, blockers].concat(),
            ..push
        })
    }

    /// The warnings about the servers of a cluster that has just been created, imported or taken over.
    async fn first_warnings(&self, cluster: &Cluster) -> Vec<Message> {
        let nodes = Vec::from_iter(cluster.nodes().map(|(_, node)| node));
        let saved = nodes.iter().filter(|_| !cluster.mode.is_sharded()).map(|node| async {
            let saved = self.nodes.in_time(cluster, self.nodes.door(cluster).save_settings(node));
            matches!(saved.await, Err(NodeError::Refused(_))).then(|| (*node, unwritable_file()))
        });
        let unsaved = join_all(Vec::from_iter(saved)).await.into_iter().flatten().collect();
        self.nodes.warnings_with(cluster, nodes, unsaved).await
    }

    /// Adds to `report` what an operator should know about a running cluster that was just imported or taken over.
    pub(super) async fn with_advice(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        mut report: PushReport,
    ) -> PushReport {
        report.warnings.splice(..0, self.first_warnings(cluster).await);
        report.warnings.extend(self.rehearse_new(cluster_ref, cluster).await);
        report.notes.extend(tag_advice(cluster));
        report.notes.extend(super::default_fence::advice(cluster_ref, cluster));
        report
    }

    /// Makes a failover dry run in a cluster that was just stored, and returns a warning for each failure.
    async fn rehearse_new(&self, cluster_ref: &ClusterRef, cluster: &Cluster) -> Vec<Message> {
        let rehearsal = self.nodes.rehearse(cluster_ref, cluster, false).await;
        let mut blockers = rehearsal.blockers.clone();
        blockers.retain(|it| !it.is_silence);
        let warnings = blockers.iter().filter_map(|blocker| {
            let (_, node) = cluster.nodes().find(|(_, it)| it.id == blocker.node)?;
            Some(message!(
                "cluster-failover-not-work",
                "a failover would not work: {addr} {text}",
                addr = node.addr,
                text = blocker.text
            ))
        });
        let warnings = warnings.collect();
        self.nodes.blockers.set_own(cluster_ref, blockers);
        warnings
    }

    /// Deletes a cluster from the store. Its nodes keep their roles and their data. Returns a report with warnings if
    /// some of Portolan's settings could not be undone on them.
    pub async fn delete_cluster(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<PushReport>, ShardsError> {
        // Read the cluster before waiting for the namespace lock. Without a Raft quorum, this read fails. Concurrent
        // requests then fail together, instead of each waiting for its turn at the lock.
        let (cluster_ref, known) = self.store.find(namespace, name).await?;
        self.nodes.conclude_failovers(&cluster_ref, &known.document).await?;
        let deleted = self.namespaces.change_namespace(|| async {
            let (cluster_ref, stored) = self.store.find(namespace, name).await?;
            let mut holder = self.store.namespace(&cluster_ref.namespace).await?;
            holder.document.clusters.remove(&cluster_ref.cluster);
            let key = keys::cluster(&cluster_ref);
            let holder_key = keys::namespace(&cluster_ref.namespace);
            let mut txn = Txn::new()
                .guard(Space::Shards, key.as_str(), stored.modified)
                .delete(Space::Shards, key)
                .delete(Space::Shards, keys::events(&cluster_ref))
                .delete(Space::Shards, keys::migrations(&cluster_ref))
                .delete(Space::Shards, keys::plans(&cluster_ref))
                .delete(Space::Shards, keys::sequences(&cluster_ref))
                .put_if(Space::Shards, &holder_key, holder.modified, &holder.document);
            let snapshots = (0..KEPT_SNAPSHOTS).map(|plan| keys::snapshot(&cluster_ref, plan));
            for key in keys::owned_keys(&stored.document).into_keys().chain(snapshots) {
                txn = txn.delete(Space::Shards, key);
            }
            let readings = Readings::load(&self.store, &cluster_ref).await?;
            self.store.commit(txn).await?;
            Ok::<_, ShardsError>((stored.document, readings))
        });
        let (cluster, readings) = deleted.await?;
        self.nodes.last_loads.forget(&cluster_ref);
        let warnings = self.nodes.release_all(&cluster, &readings).await;
        Ok((!warnings.is_empty()).then(|| PushReport {
            version: cluster.version,
            warnings,
            ..PushReport::default()
        }))
    }

    /// Sends the topology to all nodes again.
    pub async fn sync(
        &self,
        namespace: &str,
        name: &str,
        force: bool,
    ) -> Result<PushReport, ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let cluster = &stored.document;
        Ok(self.nodes.push_to_all(&cluster_ref, cluster, force).await)
    }

    /// Stores a new cluster, reserves the addresses of its nodes for it, and adds it to its namespace.
    pub(super) async fn store_new(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<(), ShardsError> {
        let prepare = || self.creation(cluster_ref, cluster);
        if !cluster.mode.is_sharded() {
            // Validate the transaction first without committing it, so that a request that is refused changes no
            // server.
            prepare().await.map(drop)?;
            let nodes = cluster.nodes().map(|(_, node)| node).collect();
            self.inspector.remove_stale_tags(cluster, nodes).await?;
        }
        let commit = || async { Ok(self.store.commit(prepare().await?).await?) };
        self.namespaces.change_namespace(commit).await.map(drop)
    }

    /// The transaction that stores a new cluster and reserves its nodes' addresses and ids for it.
    pub(super) async fn creation(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<Txn, ShardsError> {
        let mut holder = self.store.namespace(&cluster_ref.namespace).await?;
        if !holder.document.clusters.insert(cluster_ref.cluster.clone()) {
            return Err(exists(cluster_ref));
        }
        let holder_key = keys::namespace(&cluster_ref.namespace);
        let mut txn = Txn::new()
            .put_if(Space::Shards, &keys::cluster(cluster_ref), Revision::ZERO, cluster)
            .put_if(Space::Shards, &holder_key, holder.modified, &holder.document);
        for (key, addr) in keys::owned_keys(cluster) {
            txn = self.inspector.claim(txn, cluster_ref, &key, addr).await?;
        }
        Ok(txn)
    }
}

fn exists(ClusterRef { namespace, cluster }: &ClusterRef) -> ShardsError {
    ShardsError::Exists(message!(
        "cluster-in-namespace",
        "cluster {cluster} in namespace {namespace}"
    ))
}

/// The credentials for a node: the user name, and the sealed password.
pub(super) type NodeLogin = (Option<String>, Option<String>);

/// The shards of a topology, ordered by their lowest slot. `login` returns the credentials for each node.
pub(super) fn shards_of(
    topology: &Topology,
    login: impl Fn(&NodeId) -> Result<NodeLogin, ShardsError>,
) -> Result<Vec<Shard>, ShardsError> {
    let created_at = now();
    let members = || topology.members.iter();
    let mut shards = Vec::new();
    for master in members().filter(|member| member.role == Role::Master) {
        let replicas = members().filter(|member| member.master.as_ref() == Some(&master.id));
        let nodes = std::iter::once(master).chain(replicas).map(|member| {
            let (username, sealed_password) = login(&member.id)?;
            let node = NewNode {
                id: member.id.clone(),
                addr: member.addr.clone(),
                created_at,
                username,
                sealed_password,
                sequence: 0,
                process: None,
                placement: Placement::default(),
                originals: BTreeMap::new(),
            };
            Ok(Node::new(node, member.role))
        });
        shards.push(Shard {
            nodes: nodes.collect::<Result<_, ShardsError>>()?,
            slots: master.slots.clone(),
            ..Shard::default()
        });
    }
    // Shards without slots come last.
    shards.sort_by_key(|shard| {
        let first = shard.slots.ranges().first().copied();
        (first.is_none(), first)
    });
    Ok(shards)
}

/// The current time, in seconds since 1970.
pub(super) fn now() -> u64 {
    now_ms() / 1_000
}
