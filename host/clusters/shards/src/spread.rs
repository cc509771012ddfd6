//! Finds out whether the policy `spread` would make a cluster safer.

use std::collections::{BTreeMap, BTreeSet};

use portolan_engine::Role;
use portolan_types::{Message, message};

use crate::model::{Cluster, Node, Outage, Shard};

/// What other roles for the cluster's replicas would mend. It names only what can be mended.
pub(crate) fn needs(cluster: &Cluster) -> Option<Message> {
    bare_shard(cluster).or_else(|| crowded_host(cluster))
}

fn successors(shard: &Shard) -> impl Iterator<Item = &Node> {
    shard.nodes.iter().filter(|it| it.serves_reads() && !it.is_barred())
}

/// Whether another replica can take over, and lies as far from the master.
fn is_spare(shard: &Shard, replica: &Node) -> bool {
    let Some(master) = shard.master().filter(|it| it.outage.is_none()) else { return false };
    let distance = |it: &Node| (it.site() != master.site(), it.addr.host() != master.addr.host());
    successors(shard).any(|it| it.id != replica.id && distance(it) >= distance(replica))
}

fn bare_shard(cluster: &Cluster) -> Option<Message> {
    let is_replica = |it: &Node| {
        it.role == Role::Slave && (it.is_drained || it.outage.is_none_or(|it| it == Outage::Behind))
    };
    let is_bare = |it: &Shard| {
        !it.slots.is_empty() && !it.traits.draining && !it.nodes.iter().any(is_replica)
    };
    let hosts = BTreeSet::from_iter(cluster.nodes().map(|(_, it)| it.addr.host()));
    let mut shards = cluster.shards.iter().enumerate().filter(|(_, it)| is_bare(it));
    let (bare, rich) = shards.find_map(|(bare, shard)| {
        let master = shard.master().filter(|it| it.outage.is_none())?;
        let is_useful = |it: &Node| hosts.len() == 1 || it.addr.host() != master.addr.host();
        let can_spare = |rich: &Shard| {
            !rich.slots.is_empty() && successors(rich).any(|it| is_useful(it) && is_spare(rich, it))
        };
        Some((bare, cluster.shards.iter().position(can_spare)?))
    })?;
    Some(message!(
        "cluster-shard-lacks-replica",
        "shard {bare} has no replica, and shard {rich} can spare one"
    ))
}

/// Looks for a chain of handovers, each within its master's site, from a host to one with at least two masters fewer.
fn crowded_host(cluster: &Cluster) -> Option<Message> {
    let serving = cluster.shards.iter().filter(|it| !it.slots.is_empty());
    let masters = Vec::from_iter(serving.filter_map(|it| Some((it, it.master()?))));
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, master) in &masters {
        *counts.entry(master.addr.host()).or_default() += 1;
    }
    counts.iter().find_map(|(host, count)| {
        let (mut reached, mut next) = (vec![*host], 0);
        while let Some(from) = reached.get(next).copied() {
            next += 1;
            for (shard, master) in
                masters.iter().filter(|(_, it)| it.addr.host() == from && it.outage.is_none())
            {
                for to in successors(shard)
                    .filter(|it| it.site() == master.site())
                    .map(|it| it.addr.host())
                {
                    let fewer = counts.get(to).copied().unwrap_or(0);
                    if fewer + 2 <= *count {
                        return Some(message!(
                            "cluster-masters-share-host",
                            "the host {host} has {count} masters, and {to} has {fewer}"
                        ));
                    }
                    reached.extend(Some(to).filter(|it| !reached.contains(it)));
                }
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    /// Shards whose nodes are on the hosts that these letters name, the master first.
    fn on(hosts: &[&str]) -> Cluster {
        let mut cluster = cluster(hosts.len(), 3);
        for (shard, hosts) in cluster.shards.iter_mut().zip(hosts) {
            shard.nodes.truncate(hosts.len());
            for (node, host) in shard.nodes.iter_mut().zip(hosts.chars()) {
                (node.addr, node.has_synced) =
                    (format!("{host}:{}", node.addr.port()).parse().unwrap(), true);
            }
        }
        cluster
    }

    fn need(cluster: &Cluster) -> String {
        needs(cluster).unwrap_or_default().to_string()
    }

    #[test]
    fn a_crowded_host_is_named_only_if_handovers_can_relieve_it() {
        assert_eq!(need(&on(&["ab", "bc", "ca"])), "");
        assert_eq!(need(&on(&["aa", "aa"])), "");
        let mut chain = on(&["ab", "ab", "bc"]);
        assert_eq!(need(&chain), "the host a has 2 masters, and c has 0");
        chain.shards[2].nodes[1].placement.priority = Some(0);
        assert_eq!(need(&chain), "");
        let mut apart = on(&["ab", "ab"]);
        apart.shards.iter_mut().for_each(|it| it.nodes[1].placement.site = Some("west".into()));
        assert_eq!(need(&apart), "");
    }

    #[test]
    fn a_shard_without_a_replica_is_named_only_if_another_can_spare_one() {
        assert_eq!(need(&on(&["a", "bc"])), "");
        assert_eq!(need(&on(&["a", "baa"])), "");
        let mut cluster = on(&["ab", "bca"]);
        assert_eq!(need(&cluster), "");
        cluster.shards[0].nodes[1].outage = Some(Outage::Down);
        assert_eq!(need(&cluster), "shard 0 has no replica, and shard 1 can spare one");
        cluster.shards[0].nodes[1].is_drained = true;
        assert_eq!(need(&cluster), "");
    }
}
