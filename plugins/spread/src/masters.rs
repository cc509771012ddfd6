//! Evens masters out over hosts.

use std::collections::{BTreeMap, VecDeque};

use portolan_plugin::balancing::{Node, NodeChange};

use crate::spread::Team;

/// The number of masters on each host that has any.
pub(crate) fn counts<'a>(teams: &[Team<'a>]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for team in teams {
        *counts.entry(team.master.host.as_str()).or_default() += 1;
    }
    counts
}

/// Gives shards other masters until no host has two more than another that could take one, or `left` handovers are used up.
pub(crate) fn even_out(teams: &mut Vec<Team>, left: &mut usize) -> Vec<NodeChange> {
    let (start, before) = (teams.clone(), counts(teams));
    let changed = |teams: &[Team]| {
        teams.iter().zip(&start).filter(|(now, then)| now.master.id != then.master.id).count()
    };
    while let Some(chain) = chain(teams, &start) {
        let mut tried = teams.clone();
        for (position, node) in chain {
            tried[position].master = node;
        }
        if changed(&tried) > *left {
            break;
        }
        *teams = tried;
    }
    *left -= changed(teams);
    let mut changes = Vec::new();
    for (team, then) in
        teams.iter_mut().zip(&start).filter(|(now, then)| now.master.id != then.master.id)
    {
        let count = |node: &Node| before.get(node.host.as_str()).copied().unwrap_or(0);
        let (old, new) = (then.master, team.master);
        let text = format!(
            "the master of shard {} is one of {} on the host {}, and {} has {}",
            team.shard.index,
            count(old),
            old.host,
            new.host,
            count(new)
        );
        changes.push(NodeChange {
            node: new.id.clone(),
            to_shard: None,
            reason: "shared-host".to_owned(),
            text,
        });
        team.replicas.retain(|it| it.id != new.id);
        team.replicas.push(old);
    }
    changes
}

/// The shortest chain of handovers from a crowded host to one with at least two masters fewer, as the positions of the
/// shards with their new masters. Each host in between loses one master and gets another.
fn chain<'a>(teams: &[Team<'a>], start: &[Team<'a>]) -> Option<Vec<(usize, &'a Node)>> {
    let counts = counts(teams);
    let mut crowded = Vec::from_iter(counts.iter().map(|(host, count)| (*host, *count)));
    crowded.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    crowded.into_iter().filter(|(_, count)| *count > 1).find_map(|(host, count)| {
        let mut chains = BTreeMap::from([(host, Vec::new())]);
        let mut waiting = VecDeque::from([host]);
        while let Some(from) = waiting.pop_front() {
            let mut steps = Vec::new();
            for (position, then) in
                start.iter().enumerate().filter(|(it, _)| teams[*it].master.host == from)
            {
                let nodes =
                    then.successors().chain([then.master]).filter(|it| it.site == then.master.site);
                steps.extend(nodes.map(|node| (position, node)));
            }
            let masters_at = |node: &Node| counts.get(node.host.as_str()).copied().unwrap_or(0);
            steps.sort_by_key(|(_, node)| (masters_at(node), node.priority));
            for (position, node) in steps {
                if chains.contains_key(node.host.as_str()) {
                    continue;
                }
                let chain = [&chains[from][..], &[(position, node)]].concat();
                if masters_at(node) + 2 <= count {
                    return Some(chain);
                }
                chains.insert(&node.host, chain);
                waiting.push_back(&node.host);
            }
        }
        None
    })
}
