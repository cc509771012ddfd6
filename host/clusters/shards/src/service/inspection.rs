//! Checks whether nodes can join a cluster.

use std::collections::BTreeMap;
use std::collections::{HashMap, HashSet};

use futures_util::future::try_join_all;
use portolan_consensus::documents::{PutDocument as _, Stored};
use portolan_consensus::{Consistency, Revision, Space, Txn};
use portolan_engine::{ClusterMode, EngineKind, Inspection, NodeAccess, NodeAddr, NodeId, NodeTls};
use portolan_engine::{ClusterState, Probe};
use portolan_types::message;

use super::replica_sets::follows;
use super::{Inventory, NewNodes};
use crate::error::ShardsError;
use crate::keys;
use crate::model::NewNode;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::placement::Placement;
use crate::store::ClusterStore;

/// The requirements that a server must meet to be added to a cluster as a node.
pub(super) struct Admission {
    /// The required kind of server. `None` allows any kind, as long as all nodes have the same.
    pub(super) kind: Option<EngineKind>,
    pub(super) mode: ClusterMode,
    pub(super) tls: Option<NodeTls>,
    /// The master of the replica set that is being joined. A new node must be empty, unless it already replicates from
    /// this master.
    pub(super) master: Option<NodeAddr>,
    /// The ids of the nodes that the cluster has lately removed. A server that returns with one of them gets a new id.
    pub(super) removed: Vec<NodeId>,
    /// The addresses of the nodes that the servers replace, which they may have.
    pub(super) vacated: Vec<NodeAddr>,
    /// Whether the servers get slots that nobody serves. Redis needs `CLUSTER ADDSLOTSRANGE` for that.
    pub(super) gets_slots: bool,
}

/// Checks servers before they become nodes.
#[derive(Clone)]
pub(crate) struct Inspector {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) inventory: Inventory,
}

impl Inspector {
    /// Adds a write to `txn` that reserves a node's address or id for the cluster `owner`. `key` is the address key or
    /// the id key of the node at `addr`.
    pub(super) async fn claim(
        &self,
        txn: Txn,
        owner: &ClusterRef,
        key: &str,
        addr: &NodeAddr,
    ) -> Result<Txn, ShardsError> {
        self.check_free(key, addr).await?;
        Ok(txn.put_if(Space::Shards, key, Revision::ZERO, owner))
    }

    pub(super) async fn check_free(&self, key: &str, addr: &NodeAddr) -> Result<(), ShardsError> {
        let owner: Option<Stored<ClusterRef>> =
            self.store.load(key, Consistency::Linearizable).await?;
        match owner {
            Some(Stored { document, .. }) => Err(ShardsError::OtherCluster {
                plain: ShardsError::Exists(message!(
                    "cluster-node-belongs-another",
                    "node {addr} belongs to another cluster"
                ))
                .into(),
                named: Box::new(ShardsError::Exists(message!(
                    "cluster-node-belongs-namespace",
                    "node {addr} belongs to cluster {cluster} in namespace {namespace}",
                    cluster = document.cluster,
                    namespace = document.namespace
                ))),
                other: document,
            }),
            None => Ok(()),
        }
    }

    /// Validates the addresses of new nodes, and checks that each node can join a cluster.
    pub(super) async fn new_nodes(
        &self,
        request: &NewNodes,
        expected: &Admission,
    ) -> Result<(EngineKind, Vec<NewNode>), ShardsError> {
        let mut seen = HashSet::new();
        let mut addrs = Vec::new();
        for (index, text) in request.nodes.iter().enumerate() {
            let at = format!("nodes[{index}]");
            let addr: NodeAddr = text.parse().map_err(ShardsError::invalid_name(&at))?;
            if !seen.insert(addr.clone()) {
                return Err(ShardsError::Exists(message!(
                    "cluster-node-is-named-twice",
                    "node {addr} is named twice"
                )));
            }
            if !expected.vacated.contains(&addr) {
                self.check_free(&keys::address(&addr), &addr).await?;
            }
            addrs.push(addr);
        }
        let found = addrs.iter().map(|addr| self.check_fit(addr, request, expected));
        let found = try_join_all(found).await?;
        let Some((kind, _)) = found.first() else {
            return Err(ShardsError::invalid(
                "nodes",
                message!("cluster-least-one-node-needed", "at least one node is needed"),
            ));
        };
        let kind = *kind;
        if let Some(at) = found.iter().position(|(other, _)| *other != kind) {
            return Err(ShardsError::invalid(
                format!("nodes[{at}]"),
                message!(
                    "cluster-node-node",
                    "{addrs} is a {found} node and {other_addrs} is a {kind} node: all nodes of a cluster must be of the same \
                     kind",
                    addrs = addrs[at],
                    found = found[at].0,
                    other_addrs = addrs[0]
                ),
            ));
        }
        named_twice(&addrs, &found).await?;
        let nodes = addrs.into_iter().zip(found).map(|(addr, (_, found))| {
            self.new_node(request, found.id.unwrap_or_else(NodeId::random), addr, &found.probe)
        });
        let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        request.place(nodes.iter_mut().map(|node| (&node.addr, &mut node.placement)))?;
        Ok((kind, nodes))
    }

    /// Builds the record of a new node, with the credentials from `request`. The server process that answered `probe`
    /// is trusted as that node, because the operator named its address.
    pub(super) fn new_node(
        &self,
        request: &NewNodes,
        id: NodeId,
        addr: NodeAddr,
        probe: &Probe,
    ) -> Result<NewNode, ShardsError> {
        Ok(NewNode {
            username: request.username(),
            sealed_password: self.nodes.secrets.seal(&id, &request.password)?,
            id,
            addr,
            created_at: super::clusters::now(),
            sequence: probe.sequence,
            process: probe.process.clone().filter(|_| probe.cluster_state != ClusterState::Gossip),
            placement: Placement::default(),
            originals: BTreeMap::new(),
        })
    }

    /// Checks that a server can join a cluster, and returns its kind, its node id and the result of probing it.
    async fn check_fit(
        &self,
        addr: &NodeAddr,
        request: &NewNodes,
        expected: &Admission,
    ) -> Result<(EngineKind, ExistingNode), ShardsError> {
        let access = request.access(addr, expected.tls.as_ref());
        let inspected = match expected.kind {
            Some(kind) => {
                let inspection = self.nodes.engine_for(kind, expected.mode).inspect(&access).await;
                inspection.map(|inspection| (kind, inspection))
            }
            None => self.nodes.detect(&access, expected.mode).await,
        };
        let (kind, inspection) = inspected.map_err(ShardsError::node(addr))?;
        let Inspection { id, in_cluster, is_empty } = inspection;
        let engine = self.nodes.engine_for(kind, expected.mode);
        let holds_keys = || {
            ShardsError::Conflict(message!(
                "cluster-node-holds-keys",
                "node {addr} holds keys: empty it (FLUSHALL) or take another node"
            ))
        };
        if !expected.mode.is_sharded() {
            let probe = engine.probe(&access).await.map_err(ShardsError::node(addr))?;
            match &expected.master {
                Some(master) if follows(&probe, master).await => {}
                _ if in_cluster => {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-node-master-replicas-already",
                        "node {addr} has a master or replicas already: import that replica set, or take another node"
                    )));
                }
                _ if !is_empty => return Err(holds_keys()),
                _ => {}
            }
            let id = Some(self.new_id(addr, &probe).await?);
            return Ok((kind, ExistingNode { id, probe }));
        }
        let probe = engine.probe(&access).await.map_err(ShardsError::node(addr))?;
        if let Some(release) = probe.release.filter(|it| expected.gets_slots && it.is_before_7()) {
            return Err(ShardsError::Conflict(message!(
                "cluster-create-needs-redis-7",
                "node {addr} runs {release}, and a new cluster needs Redis 7.0 or later: upgrade it, or create a \
                 replica set"
            )));
        }
        if in_cluster && is_empty && self.was_detached(kind, &access).await {
            self.nodes.newcomer((kind, expected.mode), &access, &probe).await?.reset().await?;
        } else if in_cluster {
            return Err(ShardsError::Conflict(message!(
                "cluster-node-already",
                "node {addr} is in a cluster already: import that cluster, or reset the node (CLUSTER \
                 RESET) first"
            )));
        }
        if !is_empty {
            return Err(holds_keys());
        }
        if kind.uses_gossip() && id.as_ref().is_some_and(|id| expected.removed.contains(id)) {
            self.nodes.newcomer((kind, expected.mode), &access, &probe).await?.renew_id().await?;
            let probe = engine.probe(&access).await.map_err(ShardsError::node(addr))?;
            return Ok((kind, ExistingNode { id: probe.id.clone(), probe }));
        }
        Ok((kind, ExistingNode { id, probe }))
    }

    /// Whether a server's topology lists only itself, with no slots. Portolan leaves a node in that state when it
    /// removes one that still has keys.
    async fn was_detached(&self, kind: EngineKind, access: &NodeAccess) -> bool {
        let topology = self.nodes.engine_for(kind, ClusterMode::Sharded).topology(access).await;
        topology.is_ok_and(|topology| {
            topology.is_some_and(|topology| match &topology.members[..] {
                [alone] => alone.slots.is_empty(),
                _ => false,
            })
        })
    }
}

/// The id and the probe result of a server that is about to be added as a node.
struct ExistingNode {
    /// The server's node id. `None` if the server has no id of its own, so that Portolan assigns one.
    id: Option<NodeId>,
    probe: Probe,
}

/// Returns an error if two of the listed addresses lead to the same node.
async fn named_twice(
    addrs: &[NodeAddr],
    found: &[(EngineKind, ExistingNode)],
) -> Result<(), ShardsError> {
    let (mut ids, mut sockets) = (HashMap::new(), HashMap::new());
    for (addr, (_, found)) in addrs.iter().zip(found) {
        let by_id = found.id.as_ref().and_then(|id| ids.insert(id, addr));
        // Also detect duplicates by their resolved IP address and port, because some servers have no node id yet.
        let by_socket = addr.sockets().await.first().and_then(|at| sockets.insert(*at, addr));
        if let Some(other) = by_id.or(by_socket) {
            return Err(ShardsError::Exists(message!(
                "cluster-node-named-twice",
                "node {addr} is named twice: it is {other} too"
            )));
        }
    }
    Ok(())
}
