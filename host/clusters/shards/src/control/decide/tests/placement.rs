//! Tests of failover decisions that involve sites, priorities and drains, and of which nodes are announced to clients.

use portolan_engine::ClusterMode;

use super::*;
use crate::model::Outage;

/// A master at the site `a`, with replicas at `b` and `c`.
fn three() -> Leader {
    let mut leader = Leader::new(cluster(1, 3));
    for (node, site) in leader.cluster.shards[0].nodes.iter_mut().zip(["a", "b", "c"]) {
        node.placement.site = Some(site.into());
    }
    leader.rounds(2, &[master("first", 100), replica(true, 100), replica(true, 100)]);
    leader
}

fn readers(leader: &Leader) -> Vec<u16> {
    leader.cluster.shards[0].readers().iter().map(|it| it.addr.port()).collect()
}

#[test]
fn a_successor_is_chosen_by_data_then_home_site_then_priority() {
    let successor = |home: &str, priority, sequence| {
        let mut leader = three();
        leader.cluster.settings.home_site = Some(home.into());
        leader.cluster.shards[0].nodes[2].placement.priority = Some(priority);
        leader.rounds(3, &[gone(), held(101), held(sequence)]);
        leader.master()
    };
    assert_eq!(successor("c", 1, 100), 2);
    assert_eq!(successor("c", 200, 101), 3);
    assert_eq!(successor("a", 200, 101), 2);
    assert_eq!(successor("a", 1, 101), 3);
    assert_eq!(successor("c", 0, 101), 2);
}

#[test]
fn a_drained_replica_is_not_promoted() {
    let mut leader = Leader::of(1);
    leader.cluster.shards[0].nodes[1].is_drained = true;
    let plan = leader.rounds(3, &[gone(), held(100)]);
    assert!(plan.notices[0].1.contains("is drained"), "{plan:?}");
    assert_eq!(leader.master(), 1);
}

#[test]
fn the_loss_of_a_whole_site_does_not_trigger_safe_mode() {
    let failovers = |sites: [&str; 3]| {
        let mut leader = Leader::new(cluster(4, 3));
        let nodes = leader.cluster.shards.iter_mut().flat_map(|it| &mut it.nodes);
        nodes.zip(sites.repeat(4)).for_each(|(node, site)| node.placement.site = Some(site.into()));
        leader
            .rounds(2, &vec![[master("first", 9), replica(true, 9), replica(true, 9)]; 4].concat());
        leader.rounds(3, &vec![[gone(), gone(), held(9)]; 4].concat()).events.len()
    };
    assert_eq!(failovers(["a", "a", "b"]), 4);
    assert_eq!(failovers(["a", "b", "a"]), 0);
}

#[test]
fn readers_leave_replicas_that_lag_or_are_down_and_fall_back_to_the_master() {
    let mut leader = three();
    leader.rounds(2, &[master("first", 20_000), replica(true, 100), replica(true, 20_000)]);
    assert_eq!(readers(&leader), [3]);
    leader.rounds(3, &[master("first", 20_000), replica(true, 11_000), gone()]);
    assert_eq!(readers(&leader), [1]);
    leader.round(&[master("first", 20_000), replica(true, 19_000), gone()]);
    assert_eq!(readers(&leader), [2]);
}

#[test]
fn readers_stay_at_the_replicas_of_a_dead_master() {
    let mut leader = three();
    leader.options.automatic_failover = false;
    leader.rounds(5, &[gone(), held(100), held(100)]);
    assert_eq!(leader.cluster.shards[0].nodes[0].outage, Some(Outage::Down));
    assert_eq!(readers(&leader), [2, 3]);
}

#[test]
fn a_second_master_of_a_replica_set_is_demoted_unless_the_first_is_down() {
    let seen = |first| [first, master("second", 100), replica(true, 100)];
    let mut leader = three();
    leader.cluster.mode = ClusterMode::ReplicaSet;
    let plan = leader.round(&seen(master("first", 100)));
    assert_eq!(repairs(&plan), [(2, Repair::Push(ClusterState::At(1)))]);
    assert_eq!(repairs(&leader.rounds(2, &seen(gone()))), []);
    leader.round(&seen(gone()));
    assert_eq!(leader.master(), 2);
}
