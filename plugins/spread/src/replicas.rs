//! Gives shards without a replica one that another shard can spare.

use std::collections::BTreeSet;

use portolan_plugin::balancing::{Node, NodeChange, Role};

use crate::spread::Team;

/// Moves up to `most` spare replicas.
pub(crate) fn share(teams: &mut [Team], most: usize) -> Vec<NodeChange> {
    let nodes = teams.iter().flat_map(|it| it.replicas.iter().chain([&it.master]));
    let is_one_host = BTreeSet::from_iter(nodes.map(|it| &it.host)).len() == 1;
    let mut changes = Vec::new();
    for bare in 0..teams.len() {
        let (shard, master) = (teams[bare].shard, teams[bare].master);
        if changes.len() == most || !teams[bare].is_bare() || !master.reachable {
            continue;
        }
        let offers = teams.iter().enumerate().flat_map(|(position, team)| {
            team.successors()
                .filter(move |it| can_spare(team, it))
                .map(move |node| (position, node))
        });
        // A copy on its master's host would die with it. One at another site also outlives the site.
        let best = offers.filter(|(_, node)| is_one_host || node.host != master.host).max_by_key(
            |(position, node)| {
                let rich = &teams[*position];
                (node.host == rich.master.host, rich.successors().count(), node.site != master.site)
            },
        );
        let Some((rich, node)) = best else { continue };
        let text = format!(
            "shard {} has no replica, and shard {} has {}",
            shard.index,
            teams[rich].shard.index,
            teams[rich].replicas.iter().filter(|it| it.reachable).count()
        );
        changes.push(NodeChange {
            node: node.id.clone(),
            to_shard: Some(shard.id),
            reason: "no-replica".to_owned(),
            text,
        });
        teams[rich].replicas.retain(|it| it.id != node.id);
        teams[bare].is_joined = true;
    }
    changes
}

/// Whether a shard is as safe without one of its replicas: another can take over, and lies as far from the master.
fn can_spare(team: &Team, spare: &Node) -> bool {
    let distance = |node: &Node| (node.site != team.master.site, node.host != team.master.host);
    // A master that hands over in this plan becomes a replica, and has all data.
    let former = team
        .replicas
        .iter()
        .copied()
        .filter(|it| it.role == Role::Master && it.priority > 0 && !it.drained);
    team.successors().chain(former).any(|it| it.id != spare.id && distance(it) >= distance(spare))
}
