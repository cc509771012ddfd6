//! Finds the nodes of a running replica set, and gives servers outside cluster mode their ids.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use portolan_consensus::Consistency;
use portolan_engine::{
    ClusterMode, ClusterState, EngineKind, NodeAddr, NodeError, NodeId, NodeTls, Probe, Role,
    SetTag, SlotSet, WatchedMaster, tag_line, tagged_anew, watched_by_sentinel,
};
use portolan_types::{Joined as _, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Inspector, NewNodes};
use crate::error::ShardsError;
use crate::keys;
use crate::model::SentinelLogin;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::options::{ClusterSettings, ShardsOptions};
use crate::probed::ProbeResult;
use crate::sealed::SENTINEL_CONTEXT;

/// The upper limit of `failover_after`.
const MAX_FAILOVER_AFTER: u32 = 1_000;
/// The most addresses that an import tries.
const MAX_NODES: usize = 128;

/// A running Sentinel that watches the replica set to import.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SentinelSource {
    /// The Sentinel's address, as `host:port`.
    pub addr: String,
    /// The name by which the Sentinel and its clients know the master. If left out, the name of the cluster.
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
    /// The Sentinel credentials to store. `None` if the Sentinel needs no password.
    pub(super) fn login(&self, nodes: &Nodes) -> Result<Option<SentinelLogin>, ShardsError> {
        if self.password.is_empty() {
            return Ok(None);
        }
        Ok(Some(SentinelLogin {
            addr: self.addr.parse().map_err(ShardsError::invalid_name("sentinel.addr"))?,
            username: Some(self.username.clone()).filter(|it| !it.is_empty()),
            sealed_password: nodes.secrets.seal_in(SENTINEL_CONTEXT, &self.password)?,
        }))
    }

    /// Asks the Sentinel about the master that it watches under `name`.
    pub(super) async fn watched(
        &self,
        name: &str,
        tls: Option<&NodeTls>,
    ) -> Result<WatchedMaster, ShardsError> {
        let addr = self.addr.parse().map_err(ShardsError::invalid_name("sentinel.addr"))?;
        let login = NewNodes {
            username: self.username.clone(),
            password: self.password.clone(),
            ..NewNodes::default()
        };
        watched_by_sentinel(&login.access(&addr, tls), name).await.map_err(ShardsError::node(&addr))
    }
}

/// Converts the Sentinel's `down-after-milliseconds` into the cluster's `failover_after`. Returns notes about that, and
/// about Sentinel settings that have no equivalent.
pub(super) fn carry_over(
    watched: &WatchedMaster,
    options: &ShardsOptions,
    settings: &mut ClusterSettings,
) -> Vec<Message> {
    let mut notes = vec![];
    let interval_ms = options.probe_interval().as_millis();
    if let Some(down_after_ms) = watched.down_after.map(|it| it.as_millis()) {
        // The first missed probe may begin at the very moment at which the master stalls.
        let probes = u32::try_from(down_after_ms.div_ceil(interval_ms) + 1)
            .unwrap_or(u32::MAX)
            .clamp(1, MAX_FAILOVER_AFTER);
        settings.failover_after = Some(probes);
        notes.push(message!(
            "cluster-sentinel-down-after-milliseconds-failover",
            "the Sentinel has `down-after-milliseconds {down_after_ms}`, so `failover_after` is {probes} probes of \
             {interval_ms} ms; without that setting it is {failover_after}",
            failover_after = options.failover_after
        ));
    }
    let scripts = watched.scripts.iter();
    notes.extend(scripts.map(|name| {
        message!(
            "cluster-portolan-not-run-sentinel-add",
            "Portolan does not run the Sentinel's `{name}`: add a webhook instead"
        )
    }));
    notes
}

/// Tells the operator the line by which a server with a generated configuration belongs to a replica set.
pub(super) fn tag_advice(cluster: &Cluster) -> Option<Message> {
    Some(message!(
        "cluster-line-for-generated-configuration",
        "If the servers' configuration is generated at each start, add the line `{line}`, by which Portolan recognises \
         them.",
        line = tag_line(cluster.engine, cluster.tag?)
    ))
}

/// Why a failover would strand a server that replicates from the master of a replica set but is not among its stored
/// nodes, as the end of a sentence about the master.
pub(super) async fn unknown_replica(
    cluster_ref: &ClusterRef,
    cluster: &Cluster,
    seen: &[ProbeResult],
) -> Option<Message> {
    let shard = cluster.probed(seen).next()?;
    let listed = &shard.master()?.1.as_ref().ok()?.replicas;
    // Do not warn if the master lists no more replicas than Portolan knows. Comparing addresses alone could give a
    // false warning, because a known replica may announce a different address.
    if listed.len()
        <= shard
            .replicas()
            .filter(|(_, seen)| !seen.as_ref().is_err_and(NodeError::is_absence))
            .count()
    {
        return None;
    }
    let mut known = BTreeSet::new();
    for (node, _) in shard.nodes() {
        known.extend(node.addr.sockets().await);
    }
    let mut unknown = vec![];
    for addr in listed {
        if addr.sockets().await.is_disjoint(&known) {
            unknown.push(addr.as_str());
        }
    }
    let addr = unknown.first()?;
    Some(message!(
        "cluster-follows-master-no-node-here",
        "is followed by {addr}, which is no node here and would not follow the next master: detach it, or add it with \
         `portolan node add {cluster_ref} 0 {addr}`"
    ))
}

impl Inspector {
    /// The replica set that the `seeds` belong to, and a warning for each node that does not answer.
    pub(super) async fn discover(
        &self,
        kind: EngineKind,
        seeds: Vec<NodeAddr>,
        from: &NewNodes,
        tls: Option<&NodeTls>,
    ) -> Result<(Cluster, Vec<Message>), ShardsError> {
        let engine = self.nodes.engine_for(kind, ClusterMode::ReplicaSet);
        let (mut addrs, mut tried) = (seeds, BTreeSet::new());
        let (mut found, mut unreached) = (Vec::<(NodeAddr, Probe)>::new(), vec![]);
        let mut at = 0;
        while let Some(addr) = addrs.get(at).cloned() {
            at += 1;
            // A node keeps the first address under which it was found, so the operator's address wins over the one that
            // it announces.
            let sockets = addr.sockets().await;
            if !sockets.is_disjoint(&tried) {
                continue;
            }
            tried.extend(sockets);
            if found.len() + unreached.len() == MAX_NODES {
                return Err(ShardsError::invalid(
                    "nodes",
                    message!(
                        "cluster-replica-set-more-than-nodes",
                        "a replica set with more than {MAX_NODES} nodes cannot be imported"
                    ),
                ));
            }
            let access = from.access(&addr, tls);
            match engine.probe(&access).await {
                Ok(probe) => {
                    addrs.extend(probe.follows.clone());
                    addrs.extend(probe.replicas.clone());
                    let is_same = |other: &Probe| {
                        probe.process.is_some()
                            && (&other.process, &other.id) == (&probe.process, &probe.id)
                    };
                    let is_followed =
                        found.iter().any(|(_, it)| it.follows.as_ref() == Some(&addr));
                    match found.iter_mut().find(|(_, other)| is_same(other)) {
                        // The same server answers at two addresses. Keep the address that the other nodes can use.
                        Some((known, _)) if is_followed || is_loopback(known).await => {
                            *known = addr
                        }
                        Some(_) => {}
                        None => found.push((addr, probe)),
                    }
                }
                // Prefer the error of a failover dry run, because it names all permissions that the database user
                // lacks.
                Err(error @ NodeError::Unsupported(_)) => {
                    let error = engine.rehearse(&access).await.err().unwrap_or(error);
                    return Err(ShardsError::node(&addr)(error));
                }
                // On a TLS error, leave the node out of the import instead of failing. The address may just be the
                // wrong port: Kvrocks announces its plaintext port even if it replicates over TLS.
                Err(error @ (NodeError::Unreachable(_) | NodeError::Tls(_))) => {
                    let is_announced = found.iter().any(|(_, it)| it.replicas.contains(&addr));
                    unreached.push(match is_announced && error.is_absence() {
                        true => message!(
                            "cluster-left-out-behind-nat",
                            "{addr} is left out, because it {error}; behind NAT, set `replica-announce-ip` and \
                             `replica-announce-port` there"
                        ),
                        false => message!("cluster-left-out-because", "{addr} is left out, because it {error}"),
                    });
                }
                Err(error) => return Err(ShardsError::node(&addr)(error)),
            }
        }
        found.sort_by_key(|(_, probe)| probe.role != Role::Master);
        check_one_master(&found, &unreached).await?;
        let configured = found.iter().find_map(|(_, probe)| probe.set_tag);
        let mut shard = Shard { slots: SlotSet::all(), ..Shard::default() };
        for (addr, probe) in found {
            self.check_free(&keys::address(&addr), &addr).await?;
            let id = self.new_id(&addr, &probe).await?;
            if probe.role == Role::Master {
                shard.forks.add(1, probe.sequence);
            }
            shard.nodes.push(Node::new(self.new_node(from, id, addr, &probe)?, probe.role));
        }
        let tag = configured.or(shard.master().map(|it| SetTag::of(&it.id)));
        Ok((
            Cluster { mode: ClusterMode::ReplicaSet, tag, ..Cluster::of(kind, 1, vec![shard]) },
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
        Ok(tagged_anew(&probe.id.clone().unwrap_or_else(NodeId::random)))
    }

    /// Whether a server is still marked as a node of a deleted replica set. The mark is the identity tag that Portolan
    /// writes into a server's settings. Fails if the tag belongs to an existing node.
    async fn has_stale_tag(&self, addr: &NodeAddr, probe: &Probe) -> Result<bool, ShardsError> {
        let (Some(id), ClusterState::At(_)) = (&probe.id, probe.cluster_state) else {
            return Ok(false);
        };
        let key = keys::node(id);
        match self.store.load::<ClusterRef>(&key, Consistency::Linearizable).await? {
            Some(owner) => Err(ShardsError::Exists(message!(
                "cluster-tag-node-if-configuration-file",
                "{addr} has the tag of a node of {owner}; if its configuration file is a copy, remove `proc-title-template` \
                 (Kvrocks: `migrate-pipeline-size` and `profiling-sample-record-threshold-ms`) from it and restart it",
                owner = owner.document
            ))),
            None => Ok(true),
        }
    }

    /// Removes old node ids from servers that are joining a cluster. An earlier Portolan cluster stored those ids, so
    /// the servers would seem to still belong to it. Removing them also lets the servers accept writes again, so call
    /// this only after validating the request.
    pub(super) async fn remove_stale_tags(
        &self,
        cluster: &Cluster,
        joining: Vec<&Node>,
    ) -> Result<(), ShardsError> {
        let engine = self.nodes.engine(cluster);
        let tagged = joining.into_iter().filter(|_| !cluster.is_watched).map(|node| async move {
            let access = self.nodes.access(cluster, node)?;
            let probe = engine.probe(&access).await.map_err(ShardsError::node(&node.addr))?;
            let is_stale = self.has_stale_tag(&node.addr, &probe).await?;
            Ok::<_, ShardsError>(is_stale.then_some((node, probe)))
        });
        for (node, probe) in try_join_all(tagged).await?.into_iter().flatten() {
            let reset = self.nodes.door(cluster).reset_vouched(node, &probe).await;
            reset.map_err(ShardsError::node(&node.addr))?;
        }
        Ok(())
    }

    /// Fails if clients know another replica set by this name at the Sentinel port.
    pub(super) async fn check_sentinel_name(
        &self,
        owner: &ClusterRef,
        name: &str,
    ) -> Result<(), ShardsError> {
        for (other, cluster) in self.inventory.topologies().await? {
            let theirs =
                cluster.settings.sentinel_name.as_deref().unwrap_or(other.cluster.as_str());
            if other != *owner && !cluster.mode.is_sharded() && theirs == name {
                let plain = message!(
                    "cluster-clients-know-another-replica-set",
                    "clients know another replica set as {name}: choose another `sentinel_name`"
                );
                let named = message!(
                    "cluster-clients-know-give-one-two",
                    "clients know {other} as {name}: give one of the two another `sentinel_name`"
                );
                let [plain, named] = [plain, named].map(|it| Box::new(ShardsError::Conflict(it)));
                return Err(ShardsError::OtherCluster { other, plain, named });
            }
        }
        Ok(())
    }
}

/// Checks that the first node is the only master and that all others follow it. In any other layout, a node would lose
/// its data.
async fn check_one_master(
    found: &[(NodeAddr, Probe)],
    unreached: &[Message],
) -> Result<(), ShardsError> {
    let Some(((master, _), replicas)) =
        found.split_first().filter(|((_, probe), _)| probe.role == Role::Master)
    else {
        let reasons: Vec<_> = unreached.iter().map(|it| message!("; {it}")).collect();
        return Err(ShardsError::Conflict(message!(
            "cluster-no-master-answers-replica-set",
            "no master answers, so the replica set cannot be imported{concat}",
            concat = reasons.joined("")
        )));
    };
    for (addr, probe) in replicas {
        if follows(probe, master).await {
            continue;
        }
        // A server that is listed as a replica and follows nobody there is not the one that has announced this address.
        for (lister, _) in found.iter().filter(|(_, it)| it.replicas.contains(addr)) {
            if !follows(probe, lister).await {
                return Err(ShardsError::Conflict(message!(
                    "cluster-replica-announces-other-address",
                    "a replica of {lister} announces the address {addr}, at which another server answers: behind NAT, set \
                     `replica-announce-ip` and `replica-announce-port` on each node to the address at which others reach it"
                )));
            }
        }
        return Err(ShardsError::Conflict(message!(
            "cluster-not-direct-replica-master-make",
            "{addr} is not a direct replica of the master {master}: make it one with REPLICAOF before you import them"
        )));
    }
    Ok(())
}

/// Whether a node is a replica of the server at `master`, even if it knows that server by another host name.
pub(super) async fn follows(probe: &Probe, master: &NodeAddr) -> bool {
    match &probe.follows {
        Some(theirs) => {
            theirs == master || !theirs.sockets().await.is_disjoint(&master.sockets().await)
        }
        None => false,
    }
}

async fn is_loopback(addr: &NodeAddr) -> bool {
    addr.sockets().await.iter().all(|it| it.ip().is_loopback())
}
