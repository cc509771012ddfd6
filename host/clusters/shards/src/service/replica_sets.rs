//! Finds the nodes of a running replica set, and gives servers outside cluster mode their ids.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures_util::future::try_join_all;
use portolan_consensus::Consistency;
use portolan_engine::{
    ClusterMode, ClusterState, EngineKind, NodeAddr, NodeError, NodeId, NodeTls, Probe, Role,
    SlotSet, tagged_anew, watched_by_sentinel,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::net::lookup_host;
use zeroize::Zeroizing;

use super::NewNodes;
use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::shards::Shards;

/// The most addresses that an import tries.
const MAX_NODES: usize = 128;

/// A running Sentinel that watches the replica set to import.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SentinelSource {
    /// Its address, `host:port`.
    pub addr: String,
    /// The name by which it and its clients know the master. If left out, the name of the cluster.
    #[serde(default)]
    pub master_name: Option<String>,
    /// The user at the Sentinel. If left out, the default user.
    #[serde(default)]
    pub username: String,
    /// The password of the Sentinel, not that of the nodes.
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
}

impl SentinelSource {
    /// The nodes that it watches under a name, the master first.
    pub(super) async fn nodes(
        &self,
        name: &str,
        tls: Option<&NodeTls>,
    ) -> Result<Vec<NodeAddr>, ShardsError> {
        let addr = self
            .addr
            .parse()
            .map_err(ShardsError::invalid_name("sentinel.addr"))?;
        let login = NewNodes {
            username: self.username.clone(),
            password: self.password.clone(),
            ..NewNodes::default()
        };
        watched_by_sentinel(&login.access(&addr, tls), name)
            .await
            .map_err(ShardsError::node(&addr))
    }
}

impl Shards {
    /// The replica set that the `seeds` belong to, and a warning for each node that does not answer.
    pub(super) async fn discover(
        &self,
        kind: EngineKind,
        seeds: Vec<NodeAddr>,
        from: &NewNodes,
        tls: Option<&NodeTls>,
    ) -> Result<(Cluster, Vec<String>), ShardsError> {
        let engine = self.nodes.engines.of(kind, ClusterMode::ReplicaSet);
        let (mut addrs, mut tried) = (seeds, BTreeSet::new());
        let (mut found, mut unreached) = (vec![], vec![]);
        let mut at = 0;
        while let Some(addr) = addrs.get(at).cloned() {
            at += 1;
            // A node keeps the first of its addresses: the operator's, and not the one that it announces.
            let sockets = sockets(&addr).await;
            if !sockets.is_disjoint(&tried) {
                continue;
            }
            tried.extend(sockets);
            if found.len() + unreached.len() == MAX_NODES {
                return Err(ShardsError::invalid(
                    "nodes",
                    format!("a replica set with more than {MAX_NODES} nodes cannot be imported"),
                ));
            }
            let access = from.access(&addr, tls);
            match engine.probe(&access).await {
                Ok(probe) => {
                    addrs.extend(probe.follows.clone());
                    addrs.extend(
                        engine
                            .replicas(&access)
                            .await
                            .map_err(ShardsError::node(&addr))?,
                    );
                    found.push((addr, probe));
                }
                // Kvrocks announces its port in clear, even if it replicates over TLS.
                Err(error @ (NodeError::Unreachable(_) | NodeError::Tls(_))) => {
                    unreached.push(format!("{addr} is left out, because it {error}"));
                }
                Err(error) => return Err(ShardsError::node(&addr)(error)),
            }
        }
        found.sort_by_key(|(_, probe)| probe.role != Role::Master);
        check_one_master(&found, &unreached).await?;
        let mut shard = Shard {
            slots: SlotSet::all(),
            ..Shard::default()
        };
        for (addr, probe) in found {
            self.check_free(&keys::address(&addr), &addr).await?;
            let id = self.new_id(&addr, &probe).await?;
            if probe.role == Role::Master {
                shard.forks.add(1, probe.sequence);
            }
            shard
                .nodes
                .push(Node::new(self.new_node(from, id, addr, 0)?, probe.role));
        }
        Ok((
            Cluster {
                mode: ClusterMode::ReplicaSet,
                ..Cluster::of(kind, 1, vec![shard])
            },
            unreached,
        ))
    }

    /// The id for a server that joins a replica set.
    pub(super) async fn new_id(
        &self,
        addr: &NodeAddr,
        probe: &Probe,
    ) -> Result<NodeId, ShardsError> {
        self.has_stale_tag(addr, probe).await?;
        Ok(tagged_anew(
            &probe.id.clone().unwrap_or_else(NodeId::random),
        ))
    }

    /// Whether a server has kept its tag from a deleted replica set; an error if the tag is that of a node.
    async fn has_stale_tag(&self, addr: &NodeAddr, probe: &Probe) -> Result<bool, ShardsError> {
        let (Some(id), ClusterState::At(_)) = (&probe.id, probe.cluster_state) else {
            return Ok(false);
        };
        let key = keys::node(id);
        match self
            .store
            .load::<ClusterRef>(&key, Consistency::Linearizable)
            .await?
        {
            Some(owner) => Err(ShardsError::Exists(format!(
                "{} has the tag of a node of {}; if its configuration file is a copy, remove `proc-title-template` \
                 (Kvrocks: `migrate-pipeline-size`) from it and restart it",
                addr, owner.document
            ))),
            None => Ok(true),
        }
    }

    /// Removes the stale tags of servers that join a replica set, which would make them strangers. That also lifts
    /// their fences, so it is the last step before a valid request is stored.
    pub(super) async fn remove_stale_tags(
        &self,
        cluster: &Cluster,
        joining: Vec<&Node>,
    ) -> Result<(), ShardsError> {
        let engine = self.nodes.engine(cluster);
        let tagged = joining.into_iter().map(|node| async move {
            let access = self.nodes.secrets.access(cluster, node)?;
            let probe = engine
                .probe(&access)
                .await
                .map_err(ShardsError::node(&node.addr))?;
            let is_stale = self.has_stale_tag(&node.addr, &probe).await?;
            Ok::<_, ShardsError>(is_stale.then_some(access))
        });
        for access in try_join_all(tagged).await?.into_iter().flatten() {
            let reset = engine.reset(&access).await;
            reset.map_err(ShardsError::node(&access.addr))?;
        }
        Ok(())
    }

    /// An error if clients know another replica set by this name at the Sentinel port.
    pub(super) async fn check_sentinel_name(
        &self,
        owner: &ClusterRef,
        name: &str,
    ) -> Result<(), ShardsError> {
        for (other, cluster) in self.topologies().await? {
            let theirs = cluster
                .settings
                .sentinel_name
                .as_deref()
                .unwrap_or(other.cluster.as_str());
            if other != *owner && !cluster.mode.is_sharded() && theirs == name {
                return Err(ShardsError::Conflict(format!(
                    "clients know {other} as {name}: give one of the two another `sentinel_name`"
                )));
            }
        }
        Ok(())
    }
}

/// Checks that the first node is the only master, and that all others follow it. Anything else would lose its data.
async fn check_one_master(
    found: &[(NodeAddr, Probe)],
    unreached: &[String],
) -> Result<(), ShardsError> {
    let Some(((master, _), replicas)) = found
        .split_first()
        .filter(|((_, probe), _)| probe.role == Role::Master)
    else {
        let reasons: Vec<_> = unreached.iter().map(|it| format!("; {it}")).collect();
        return Err(ShardsError::Conflict(format!(
            "no master answers, so the replica set cannot be imported{}",
            reasons.concat()
        )));
    };
    for (addr, probe) in replicas {
        if !follows(probe, master).await {
            return Err(ShardsError::Conflict(format!(
                "{addr} is not a direct replica of the master {master}: make it one with REPLICAOF before you import them"
            )));
        }
    }
    Ok(())
}

/// Whether a node is a replica of the server at `master`, under whichever name.
pub(super) async fn follows(probe: &Probe, master: &NodeAddr) -> bool {
    match &probe.follows {
        Some(theirs) => {
            theirs == master || !sockets(theirs).await.is_disjoint(&sockets(master).await)
        }
        None => false,
    }
}

async fn sockets(addr: &NodeAddr) -> BTreeSet<SocketAddr> {
    lookup_host((addr.host(), addr.port()))
        .await
        .into_iter()
        .flatten()
        .collect()
}
