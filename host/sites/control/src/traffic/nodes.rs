//! Forecasts for services whose records point to the nodes of a cluster. This module does no I/O.

use std::collections::BTreeSet;

use portolan_lines::NodeRole;
use portolan_site_model::{MasterMove, Scenario, SiteChange, is_same_site};
use portolan_steering::PlacedNode;

pub(crate) fn stands_at(node: &PlacedNode, site: &str) -> bool {
    node.site.as_ref().is_some_and(|it| is_same_site(it, site))
}

/// Selects the database nodes whose addresses go into a service's DNS records, if the service points to nodes with this
/// `role`.
pub(crate) fn answered(nodes: &[PlacedNode], role: NodeRole) -> Vec<&PlacedNode> {
    let is_read =
        move |it: &PlacedNode| role == NodeRole::Replica && it.is_readable && !it.is_drained;
    let each = nodes.chunk_by(|one, other| one.shard == other.shard).flat_map(|shard| {
        let has_readers = shard.iter().any(is_read);
        shard.iter().filter(move |it| if has_readers { is_read(it) } else { it.is_master })
    });
    each.collect()
}

/// The sites of some nodes. A node without a site is represented by its address.
pub(crate) fn sites(nodes: &[&PlacedNode]) -> Vec<String> {
    let names = nodes.iter().map(|it| it.site.as_ref().unwrap_or(&it.addr));
    BTreeSet::from_iter(names).into_iter().cloned().collect()
}

/// Predicts the state of the database nodes after the master changes in `moves`.
pub(crate) fn after(
    nodes: &[PlacedNode],
    scenario: &Scenario,
    moves: &[&MasterMove],
) -> Vec<PlacedNode> {
    let mut nodes = nodes.to_vec();
    for node in &mut nodes {
        if let Some(moved) = moves.iter().find(|it| it.shard == node.shard) {
            node.is_master = moved.to == node.addr;
            node.is_readable = !node.is_master && (node.is_readable || moved.from == node.addr);
        }
        if stands_at(node, &scenario.site) {
            node.is_drained = scenario.change != SiteChange::Return;
        }
    }
    nodes
}
