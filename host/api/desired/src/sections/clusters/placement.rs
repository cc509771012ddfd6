//! The field `placement` of a cluster in the desired state: the site and failover priority of each node.

use std::collections::BTreeMap;

use portolan_dns::InvalidField;
use portolan_shards::{ClusterView, Placement, Shards};
use portolan_types::message;
use serde_json::json;

use crate::error::DesiredError;
use crate::fields::{Fields, without};

/// The site and priority of nodes, keyed by node address.
pub(super) type Placements = BTreeMap<String, Placement>;

/// The site and failover priority of each node of a cluster, including nodes that have neither.
fn of_all(cluster: &ClusterView) -> Placements {
    let nodes = cluster.shards.iter().flat_map(|shard| &shard.nodes);
    let placements = nodes.map(|node| {
        let (site, priority) = (node.site.clone(), node.priority);
        (node.addr.to_string(), Placement { site, priority })
    });
    placements.collect()
}

/// The site and priority of each node in the cluster. Nodes that have neither are left out.
pub(super) fn of(cluster: &ClusterView) -> Placements {
    let mut placements = of_all(cluster);
    placements.retain(|_, it| *it != Placement::default());
    placements
}

pub(super) fn normal(placements: &Placements) -> Fields {
    let unset = json!({"site": null, "priority": null});
    let all = placements.iter();
    all.filter(|(_, it)| **it != Placement::default())
        .map(|(addr, it)| (addr.clone(), without(it, &unset).into()))
        .collect()
}

/// Sets the site and failover priority of each node of a cluster, and clears both for nodes that are not in `wanted`.
pub(super) async fn write(
    shards: &Shards,
    namespace: &str,
    name: &str,
    wanted: &Placements,
) -> Result<(), DesiredError> {
    let stored = of_all(&shards.inventory.cluster(namespace, name, false).await?);
    // Put the node's address into the error's message, not into its field path: a field path is split at dots, which
    // addresses contain.
    let refusal = |addr: &str, why: &str| InvalidField::new("placement", message!("{addr}: {why}"));
    if let Some(addr) = wanted.keys().find(|addr| !stored.contains_key(*addr)) {
        let why = "the cluster has no such node, and `apply` adds none; see `portolan node list`";
        return Err(refusal(addr, why).into());
    }
    for (addr, before) in &stored {
        let after = wanted.get(addr).cloned().unwrap_or_default();
        if after == *before {
            continue;
        }
        let change = |placement: &mut Placement| placement.clone_from(&after);
        if let Err(error) = shards.configurator.place_node(namespace, name, addr, change).await {
            let refused = DesiredError::from(error).into_refusal()?;
            return Err(refusal(addr, &refused.message).into());
        }
    }
    Ok(())
}
