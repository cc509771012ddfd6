//! No decision lets the last copy of the data be overwritten.

use super::*;

/// Turns a probe result into that of a Redis cluster node with the given replication id and key count.
fn redis(seen: ProbeResult, history: &str, keys: u64) -> ProbeResult {
    let lineage = Lineage {
        id: history.into(),
        parent: None,
        keys,
        expiring: 0,
        is_logged: false,
        log_bytes: None,
        base_bytes: None,
        unsaved: 0,
    };
    with(seen, |it| (it.cluster_state, it.lineage) = (ClusterState::Gossip, Some(lineage)))
}

fn redis_leader() -> Leader {
    Leader::new(Cluster { engine: EngineKind::Redis, ..cluster(1, 2) })
}

#[test]
fn accepting_one_loss_does_not_accept_the_next() {
    let mut leader = Leader::of(1);
    leader.round(&[master("second", 0), replica(true, 0)]);
    leader.rounds(2, &[master("second", 70), replica(true, 70)]);
    leader.cluster.shards[0].loss.as_mut().unwrap().is_accepted = true;
    leader.round(&[master("third", 0), held(70)]);
    assert_eq!(leader.master(), 2);
}

#[test]
fn a_replica_whose_copy_no_probe_has_seen_replaces_an_emptied_master() {
    for (history, expected) in [("ours", 2), ("a stranger's", 1)] {
        let mut leader = redis_leader();
        leader.cluster.shards[0].nodes[1].has_synced = false;
        leader
            .round(&[redis(master("first", 900), "ours", 50), redis(replica(false, 0), "none", 0)]);
        leader.round(&[redis(master("second", 0), "new", 0), redis(held(900), history, 50)]);
        assert_eq!(leader.master(), expected, "{history}");
    }
}

#[test]
fn a_successor_that_restarts_before_it_has_taken_over_is_passed_over() {
    let mut leader = redis_leader();
    let old = redis(master("first", 900), "ours", 50);
    leader.round(&[old.clone(), redis(replica(true, 900), "ours", 50)]);
    let successor = leader.cluster.shards[0].nodes[1].id.clone();
    leader.cluster.promote(0, &successor, Some(900)).unwrap();
    let emptied = with(redis(replica(false, 0), "new", 0), |it| it.process = Some("second".into()));
    let plan = leader.round(&[old, emptied]);
    assert_eq!((leader.master(), kinds(&plan.events)), (1, vec![EventKind::FailoverRefused]));
}

#[test]
fn a_new_replica_takes_over_only_if_its_extra_writes_came_from_the_master() {
    for (before, expected) in [(replica(true, 40), 3), (replica(false, 120), 2)] {
        let mut leader = Leader::new(cluster(1, 3));
        let new = &mut leader.cluster.shards[0].nodes[2];
        (new.has_synced, new.synced_at) = (false, 0);
        leader.rounds(2, &[master("first", 100), replica(true, 100), before]);
        leader.rounds(3, &[gone(), held(110), held(120)]);
        assert_eq!(leader.master(), expected);
    }
}

#[test]
fn a_held_replica_that_stalls_still_replaces_a_master_with_less_data() {
    let mut leader = Leader::of(1);
    leader.holds.held.insert(leader.cluster.shards[0].nodes[1].id.clone());
    let stalled = Err(NodeError::timed_out(Duration::from_secs(1)));
    leader.rounds(60, &[master("second", 40), stalled]);
    leader.round(&[master("second", 40), held(100)]);
    assert_eq!(leader.master(), 2);
}

#[test]
fn a_held_replica_keeps_the_writes_whose_loss_new_writes_have_masked() {
    let mut leader = Leader::of(1);
    leader.cluster.shards[0].nodes[1].require_resync();
    leader.cluster.shards[0].loss =
        Some(crate::model::Loss::new(60, DataUnit::Writes, "masked".into()));
    let seen = [master("first", 120), held(100)];
    assert_eq!(leader.round(&seen).repairs, []);
    leader.cluster.shards[0].loss.as_mut().unwrap().is_accepted = true;
    assert_eq!(leader.round(&seen).repairs[0].1, Repair::Release);
}
