//! Connects DNS steering with databases: a service's DNS records can point to the nodes of a cluster, or to the active
//! instance of a plugin-managed database such as PostgreSQL.

mod hosts;

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use portolan_consensus::Member;
use portolan_lines::{ClusterTarget, NodeRole};
use portolan_shards::{CLUSTER_PREFIX, Node, Shards};
use portolan_sites::resources::states;
use portolan_steering::{Clusters, NodesUnknown, PlacedNode};
use portolan_types::{ToMessage as _, message};

use self::hosts::HostAddresses;

/// Gives DNS steering the addresses of database nodes and of site resource instances, for services whose records point
/// to them.
pub(crate) struct ClusterNodes {
    shards: Arc<Shards>,
    member: Member,
    hosts: HostAddresses,
}

impl ClusterNodes {
    pub(crate) fn new(shards: Arc<Shards>, member: Member) -> Self {
        Self { shards, member, hosts: HostAddresses::default() }
    }

    async fn addresses(&self, node: &Node) -> Result<Vec<IpAddr>, NodesUnknown> {
        Some(self.hosts.of(node.addr.host()).await).filter(|it| !it.is_empty()).ok_or_else(|| NodesUnknown(message!("daemon-node-host-name-record-needs", "the host name of the node {addr} does not resolve, and the record needs an IP address", addr = node.addr)))
    }
}

#[async_trait]
impl Clusters for ClusterNodes {
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown> {
        let topology = self.shards.inventory.topology(&target.namespace, &target.cluster).await;
        let all = topology.map_err(|it| NodesUnknown(it.to_message()))?.shards;
        let shards = match target.shard {
            None => &all[..],
            Some(index) => all.get(index..=index).ok_or_else(|| {
                let (cluster, count) = (&target.cluster, all.len());
                NodesUnknown(message!(
                    "daemon-shards-no-shard",
                    "{cluster} has {count} shards, and no shard {index}"
                ))
            })?,
        };
        let nodes = shards.iter().flat_map(|shard| match target.role {
            NodeRole::Master => Vec::from_iter(shard.announced_master()),
            NodeRole::Replica => shard.readers(),
        });
        shards.iter().flat_map(|it| &it.nodes).for_each(|it| self.hosts.follow(it.addr.host()));
        let lookups = Vec::from_iter(nodes.map(|it| self.addresses(it)));
        Ok(try_join_all(lookups).await?.concat())
    }

    async fn hosts_moved(&self) {
        self.hosts.moved().await;
    }

    async fn placement(&self, target: &ClusterTarget) -> Vec<PlacedNode> {
        let topology = self.shards.inventory.topology(&target.namespace, &target.cluster).await;
        let all = topology.iter().flat_map(|it| &it.shards).enumerate();
        let shards = all.filter(|(index, _)| target.shard.is_none_or(|only| only == *index));
        let nodes = shards.flat_map(|(index, shard)| {
            shard.nodes.iter().map(move |node| PlacedNode {
                shard: index,
                addr: node.addr.to_string(),
                site: node.site().map(str::to_owned),
                is_master: shard.announced_master().is_some_and(|it| it.id == node.id),
                is_readable: Node { is_drained: false, ..node.clone() }.serves_reads(),
                is_drained: node.is_drained,
            })
        });
        nodes.collect()
    }

    async fn active(&self, resource: &str) -> Result<IpAddr, NodesUnknown> {
        states::address(&self.member, resource).await
    }

    async fn instances(&self, resource: &str) -> Vec<PlacedNode> {
        states::nodes(&self.member, resource).await
    }

    fn depends_on(&self, target: &ClusterTarget, key: &str) -> bool {
        let names = key.strip_prefix(CLUSTER_PREFIX).and_then(|it| it.split_once('/'));
        names == Some((&target.namespace, &target.cluster))
    }
}
