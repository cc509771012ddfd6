//! The sites and hosts of a cluster's nodes, and which nodes should be masters.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::ShardsError;
use crate::model::{Cluster, NewNode, Node, Shard};
use crate::names::Name;

/// The priority of a server whose operator has set none.
pub(crate) const DEFAULT_PRIORITY: u32 = 100;

/// The site and the failover priority that an operator gives a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Placement {
    /// The node's site, by the name that the site has in DNS steering.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// Among replicas with the same data, the one with the lowest priority becomes the master, but one with 0 never
    /// does. If left out, the server's own `replica-priority` applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
}

impl Placement {
    /// Whether the node's placement has neither a site nor a priority.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks the name of the site.
    pub fn check(&self) -> Result<(), ShardsError> {
        let site = self.site.as_deref().map(str::parse::<Name>).transpose();
        site.map(drop).map_err(ShardsError::invalid_name("site"))
    }
}

/// Orders nodes so that each run of `per_shard` nodes, a future shard, spans as many sites and hosts as possible. Each
/// shard's first node is its master: the node with the best priority. Ties go to the host with the fewest masters.
pub(crate) fn spread(mut nodes: Vec<NewNode>, per_shard: usize) -> Vec<NewNode> {
    let count = (nodes.len() / per_shard).max(1);
    let given: HashMap<_, _> = nodes.iter().map(|node| node.addr.clone()).zip(0..).collect();
    // Sort the nodes by site and host, then assign them to the shards round robin, so that nodes at the same site or on
    // the same host go to different shards.
    nodes.sort_by_cached_key(|node| (node.placement.site.clone(), node.addr.host().to_owned()));
    let mut shards = vec![vec![]; count];
    for (at, node) in nodes.into_iter().enumerate() {
        shards[at % count].push(node);
    }
    let mut masters: HashMap<String, usize> = HashMap::new();
    for shard in &mut shards {
        shard.sort_by_key(|node| {
            let priority = node.placement.priority.unwrap_or(DEFAULT_PRIORITY);
            (priority == 0, priority, masters.get(node.addr.host()), given.get(&node.addr))
        });
        if let Some(master) = shard.first() {
            *masters.entry(master.addr.host().to_owned()).or_default() += 1;
        }
    }
    shards.concat()
}

impl Cluster {
    /// Whether any node of the cluster is assigned to a site, or is still marked as evacuated from one.
    pub fn has_sites(&self) -> bool {
        self.nodes().any(|(_, it)| it.site().is_some() || it.evacuation.is_some())
    }
}

impl Shard {
    /// The sites of the shard's nodes.
    pub fn sites(&self) -> BTreeSet<&str> {
        self.nodes.iter().filter_map(Node::site).collect()
    }

    /// The site of the shard's master.
    pub fn master_site(&self) -> Option<&str> {
        self.master()?.site()
    }
}

/// One warning for each place that has all nodes of some shards, and one for a site that would keep accepting writes if
/// it were cut off.
pub(crate) fn warnings(cluster: &Cluster) -> impl Iterator<Item = Message> {
    in_one_place(cluster).chain(self_sufficient_site(cluster))
}

/// Warns if one site has the majority of a Redis or Valkey cluster's masters. If that site is cut off, its masters keep
/// accepting writes, because they still form a majority.
fn self_sufficient_site(cluster: &Cluster) -> Option<Message> {
    if !cluster.uses_gossip() || cluster.settings.min_replicas_to_write > Some(0) {
        return None;
    }
    let serving = || cluster.shards.iter().filter(|it| !it.slots.is_empty());
    let led_from = |site| serving().filter(move |it| it.master().is_some_and(|it| it.is_at(site)));
    let sites: BTreeSet<&str> = serving().filter_map(Shard::master_site).collect();
    let site = sites.into_iter().find(|site| 2 * led_from(site).count() > serving().count())?;
    let can_be_replaced = led_from(site).any(|shard| shard.nodes.iter().any(|it| !it.is_at(site)));
    can_be_replaced.then(|| {
        message!("cluster-site-majority-masters-if-cut", "the site {site} has the majority of the masters, so if it is cut off they go on taking writes that are \
             lost afterwards: spread the masters, or set `min_replicas_to_write`")
    })
}

fn in_one_place(cluster: &Cluster) -> impl Iterator<Item = Message> {
    let mut places: BTreeMap<(Option<&str>, Option<&str>), Vec<usize>> = BTreeMap::new();
    for (index, shard) in cluster.shards.iter().enumerate() {
        let [first, _, ..] = &shard.nodes[..] else {
            continue;
        };
        let (host, mut nodes) = (first.addr.host(), shard.nodes.iter());
        let place = match first.site() {
            Some(site) if nodes.clone().all(|it| it.is_at(site)) => (Some(site), None),
            // Warn about a shared host only if the nodes are not at different sites: nodes at several sites may be
            // reached through one host.
            _ if shard.sites().len() < 2 && nodes.all(|it| it.addr.host() == host) => {
                (None, Some(host))
            }
            _ => continue,
        };
        places.entry(place).or_default().push(index);
    }
    places.into_iter().map(|((site, host), indexes)| {
        let (host, all) = (host.unwrap_or_default(), Vec::from_iter(indexes.iter().map(usize::to_string)).join(", "));
        match (site, &indexes[..]) {
            (Some(site), [index]) => message!("cluster-shard-all-copies-one-place-site", "shard {index} has all copies in one place, the site {site}: add a replica elsewhere"),
            (None, [index]) => message!("cluster-shard-all-copies-one-place", "shard {index} has all copies in one place, the host {host}: add a replica elsewhere"),
            (Some(site), _) => message!("cluster-shards-all-copies-at-site", "each of the shards {all} has all copies in one place, the site {site}: add replicas elsewhere"),
            (None, _) => message!("cluster-shards-all-copies-on-host", "each of the shards {all} has all copies in one place, the host {host}: add replicas elsewhere"),
        }
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::samples::new;

    proptest! {
        #[test]
        fn no_shard_has_more_than_its_share_of_a_site_or_host(places in prop::collection::vec((0..3u8, 0..3u8, 0..3u32), 12), per_shard in 1..5usize) {
            let nodes: Vec<_> = places.iter().zip(1..).map(|((site, host, priority), port)| NewNode {
                addr: format!("h{site}{host}:{port}").parse().unwrap(),
                placement: Placement { site: Some(site.to_string()), priority: Some(*priority) },
                ..new(1)
            }).collect();
            let spread = spread(nodes.clone(), per_shard);
            prop_assert_eq!(spread.iter().map(|it| &it.id).collect::<BTreeSet<_>>().len(), 12);
            for shard in spread.chunks(per_shard) {
                for place in shard.iter().flat_map(|it| [&it.addr.host()[..2], it.addr.host()]) {
                    let there = |nodes: &[NewNode]| nodes.iter().filter(|it| it.addr.host().starts_with(place)).count();
                    prop_assert!(there(shard) <= there(&nodes).div_ceil(12 / per_shard));
                }
                let best = shard.iter().filter_map(|it| it.placement.priority).filter(|it| *it > 0).min();
                prop_assert_eq!(shard[0].placement.priority, best.or(Some(0)));
            }
        }
    }
}
