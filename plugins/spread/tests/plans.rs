//! Tests the plans of the policy `spread`.

#![allow(clippy::unwrap_used, reason = "a test that fails says so")]

use portolan_plugin::balancing::{Budget, Node, Plan, Policy as _, Role, Snapshot, Trigger};
use portolan_plugin::testing::clusters::{AMPLE, cluster, config, range};
use portolan_spread::Spread;
use proptest::prelude::*;

/// Shards whose nodes are on the hosts that these letters name, the master first. The node `1b0` is the first of shard 1.
fn on(hosts: &[impl AsRef<str>]) -> Snapshot {
    let slots = Vec::from_iter((0..hosts.len() as u16).map(|it| [range(it, it)]));
    let mut snapshot = cluster(&Vec::from_iter(slots.iter().map(|it| &it[..])));
    for (index, (master, hosts)) in
        std::mem::take(&mut snapshot.nodes).into_iter().zip(hosts).enumerate()
    {
        snapshot.nodes.extend(hosts.as_ref().chars().enumerate().map(|(at, host)| Node {
            id: format!("{index}{host}{at}"),
            host: host.into(),
            role: if at == 0 { Role::Master } else { Role::Replica },
            in_sync: at > 0,
            ..master.clone()
        }));
    }
    snapshot
}

fn changes(snapshot: &Snapshot) -> Vec<(String, Option<u64>)> {
    let plan = Spread.propose(snapshot, &AMPLE).unwrap();
    assert_eq!(plan.node_changes.is_empty(), !plan.nothing_to_do.is_empty());
    plan.node_changes.into_iter().map(|it| (it.node, it.to_shard)).collect()
}

#[test]
fn a_master_leaves_a_crowded_host_also_through_a_third() {
    assert_eq!(changes(&on(&["ab", "bc", "ca"])), []);
    assert_eq!(changes(&on(&["ab", "bc", "ac"])), [("2c1".to_owned(), None)]);
    let chain = on(&["ab", "ab", "bc"]);
    assert_eq!(changes(&chain), [("0b1".to_owned(), None), ("2c1".to_owned(), None)]);
    let half = Spread.propose(&chain, &Budget { max_moves: 1, ..AMPLE }).unwrap();
    assert_eq!(half.node_changes, [], "half a chain helps nobody");
}

#[test]
fn a_replica_that_may_not_take_over_is_left_alone() {
    let obstacles: [fn(&mut Node); 4] = [
        |it| it.drained = true,
        |it| it.priority = 0,
        |it| it.in_sync = false,
        |it| it.site = Some("west".into()),
    ];
    for obstacle in obstacles {
        let mut snapshot = on(&["ab", "aa"]);
        assert_eq!(changes(&snapshot).len(), 1);
        obstacle(&mut snapshot.nodes[1]);
        assert_eq!(changes(&snapshot), []);
    }
}

#[test]
fn a_shard_without_a_replica_gets_one_that_is_spare_and_on_another_host() {
    assert_eq!(changes(&on(&["a", "bca"])), [("1c1".to_owned(), Some(100))]);
    assert_eq!(changes(&on(&["a", "bbc"])), [("1b1".to_owned(), Some(100))]);
    assert_eq!(changes(&on(&["a", "aaa"])).len(), 1);
    assert_eq!(changes(&on(&["a", "bc"])), []);
    assert_eq!(changes(&on(&["a", "d", "bcc"])).len(), 1);
    assert_eq!(changes(&Snapshot { trigger: Trigger::Periodic, ..on(&["a", "bca"]) }), []);
}

/// The most masters that one host has after a plan.
fn most_masters(snapshot: &Snapshot, plan: &Plan) -> usize {
    let host_of = |shard| {
        let mut nodes = snapshot.nodes.iter().filter(|it| it.shard == shard);
        let takes_over = |node: &&Node| {
            plan.node_changes.iter().any(|it| it.node == node.id && it.to_shard.is_none())
        };
        nodes
            .clone()
            .find(takes_over)
            .or_else(|| nodes.next())
            .unwrap()
            .host
            .chars()
            .next()
            .unwrap()
    };
    most_alike(&Vec::from_iter(snapshot.shards.iter().map(|it| host_of(it.id))))
}

fn most_alike(hosts: &[char]) -> usize {
    hosts.iter().map(|host| hosts.iter().filter(|it| *it == host).count()).max().unwrap()
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn no_other_choice_of_masters_is_better(hosts in prop::collection::vec("[a-d]{1,3}", 1..7)) {
        let snapshot = on(&hosts);
        let plan = Spread.propose(&snapshot, &AMPLE).unwrap();
        let choices = hosts.iter().fold(vec![vec![]], |choices, own| {
            choices.iter().flat_map(|it: &Vec<char>| own.chars().map(move |host| [&it[..], &[host]].concat())).collect()
        });
        prop_assert_eq!(most_masters(&snapshot, &plan), choices.iter().map(|it| most_alike(it)).min().unwrap());
        prop_assert_eq!(plan.score_after < plan.score_before, !plan.node_changes.is_empty());
        let mut nodes = Vec::from_iter(plan.node_changes.iter().map(|it| &it.node));
        nodes.sort();
        nodes.dedup();
        prop_assert_eq!(nodes.len(), plan.node_changes.len());
    }
}
