//! The migration policy that spreads masters and replicas. It moves no slots.

use portolan_plugin::balancing::{
    Budget, Description, Error, Node, NodeChange, Plan, Policy, Role, Shard, Snapshot, Trigger,
};
use serde::Deserialize;

use crate::{masters, replicas};

/// The policy has no settings.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {}

/// Spreads masters over hosts, and replicas over shards.
pub struct Spread;

/// A shard that serves slots, with its nodes as the plan leaves them.
#[derive(Clone)]
pub(crate) struct Team<'a> {
    pub(crate) shard: &'a Shard,
    pub(crate) master: &'a Node,
    pub(crate) replicas: Vec<&'a Node>,
    /// Whether the plan gives the shard a replica.
    pub(crate) is_joined: bool,
}

impl<'a> Team<'a> {
    /// The replicas that could take over now.
    pub(crate) fn successors(&self) -> impl Iterator<Item = &'a Node> {
        let is_fit = |it: &&Node| it.reachable && it.in_sync && !it.drained && it.priority > 0;
        self.replicas.iter().copied().filter(is_fit).filter(|_| self.master.reachable)
    }

    /// Whether the shard has no replica. One that is drained will return.
    pub(crate) fn is_bare(&self) -> bool {
        !self.is_joined
            && !self.shard.draining
            && !self.replicas.iter().any(|it| it.reachable || it.drained)
    }
}

impl Policy for Spread {
    type Settings = Settings;

    fn describe() -> Description {
        Description {
            summary: "Evens masters out over the hosts of their site, and gives a shard without a replica one that another \
                      can spare."
                .to_owned(),
            score: "The pairs of masters that share a host, and the shards without a replica.".to_owned(),
            triggers: vec![Trigger::Manual, Trigger::Periodic],
            metrics: Vec::new(),
        }
    }

    fn new(_: Settings) -> Result<Self, Error> {
        Ok(Self)
    }

    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
        let mut teams = teams(snapshot);
        let before = score(&teams);
        let mut left = budget.max_moves as usize;
        // A schedule may not erase a replica's copy.
        let is_reviewed = !matches!(snapshot.trigger, Trigger::Periodic | Trigger::Hot);
        let mut node_changes: Vec<NodeChange> = masters::even_out(&mut teams, &mut left);
        if is_reviewed {
            node_changes.extend(replicas::share(&mut teams, left));
        }
        let mut nothing_to_do = Vec::new();
        if node_changes.is_empty() {
            nothing_to_do.push(match budget.max_moves {
                0 => "the plan's budget of moves is used up".to_owned(),
                _ => "no handover within the budget would spread the masters better over the hosts of their site".to_owned(),
            });
            nothing_to_do.extend(teams.iter().filter(|it| it.is_bare()).take(20).map(|it| {
                let why = match is_reviewed {
                    true => "no other shard can spare one on another host",
                    false => "only a plan that an operator asks for gives it one",
                };
                format!("shard {} has no replica, and {why}", it.shard.index)
            }));
        }
        Ok(Plan {
            moves: Vec::new(),
            score_before: before,
            score_after: score(&teams),
            nothing_to_do,
            rejected: Vec::new(),
            node_changes,
            evens_out: None,
        })
    }
}

fn teams(snapshot: &Snapshot) -> Vec<Team<'_>> {
    let serving = snapshot.shards.iter().filter(|it| !it.slots.is_empty());
    let teams = serving.filter_map(|shard| {
        let nodes = snapshot.nodes.iter().filter(|it| it.shard == shard.id);
        let master = nodes.clone().find(|it| it.role == Role::Master)?;
        let replicas = nodes.filter(|it| it.role == Role::Replica).collect();
        Some(Team { shard, master, replicas, is_joined: false })
    });
    teams.collect()
}

fn score(teams: &[Team]) -> f64 {
    let pairs: usize = masters::counts(teams).values().map(|it| it * (it - 1) / 2).sum();
    (pairs + teams.iter().filter(|it| it.is_bare()).count()) as f64
}
