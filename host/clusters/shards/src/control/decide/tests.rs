//! Tests of the leader's whole decision on failovers and repairs, over several probe rounds.

mod last_copy;
mod placement;

use std::time::Duration;

use portolan_engine::{
    ClusterState, DataUnit, EngineKind, Lineage, LogComparison, NodeError, Probe, Role, SinceStart,
    WriteRefusal,
};
use portolan_types::Message;
use tokio::time::Instant;

use super::*;
use crate::control::holds::HoldState;
use crate::group::DownVotes;
use crate::model::samples::cluster;
use crate::probed::ProbeResult;

/// A test leader that runs probe rounds and always succeeds in storing its decisions.
struct Leader {
    cluster: Cluster,
    health: ProbeHistory,
    options: ShardsOptions,
    now: Instant,
    comparison: Option<LogComparison>,
    since_start: SinceStart,
    /// Whether a master that does not answer the leader is listening and reachable for the other voters.
    is_reached_by_others: bool,
    /// Whether the master's address accepts no connection.
    is_silent: bool,
    holds: HoldState,
}

impl Leader {
    /// A leader with `shards` shards. Each has a master and a replica that were probed at sequence number 100.
    fn of(shards: usize) -> Self {
        let mut leader = Self::new(cluster(shards, 2));
        let well = vec![[master("first", 100), replica(true, 100)]; shards].concat();
        for _ in 0..2 {
            leader.round(&well);
        }
        leader
    }

    fn new(cluster: Cluster) -> Self {
        let now = Instant::now();
        Self {
            cluster,
            health: ProbeHistory::new(now),
            options: ShardsOptions::default(),
            now,
            comparison: None,
            since_start: SinceStart::default(),
            is_reached_by_others: false,
            is_silent: false,
            holds: HoldState::default(),
        }
    }

    /// Simulates a probe round, one second after the previous one.
    fn round(&mut self, seen: &[ProbeResult]) -> RoundPlan {
        self.now += Duration::from_secs(1);
        let mut seen = seen.to_vec();
        for ((_, node), seen) in self.cluster.nodes().zip(&mut seen) {
            seen.iter_mut().for_each(|probe| probe.id = Some(node.id.clone()));
        }
        self.health.record_probes(&self.cluster, &seen, |_| false, &self.options, self.now);
        let evidence = self.cluster.probed(&seen).map(|shard| {
            let (master, seen) = shard.master().unwrap();
            let compared = shard.answering().map(|(it, _)| (it.id.clone(), self.comparison));
            let down = if self.is_reached_by_others { 1 } else { 2 };
            Evidence {
                has_ended: seen.is_err() && !self.is_reached_by_others,
                votes: self.health.is_down(&master.id).then_some(DownVotes { down, voters: 3 }),
                is_silent: self.is_silent,
                comparisons: compared.collect(),
                since_start: Some(self.since_start),
                ..Evidence::default()
            }
        });
        let observation = RoundProbes {
            evidence: evidence.collect(),
            seen,
            is_settled: true,
            holds: self.holds.clone(),
            ..RoundProbes::default()
        };
        let plan = decide(&RoundInputs {
            cluster: &self.cluster,
            observation: &observation,
            health: &self.health,
            options: &self.options,
            compares: false,
            differing: &[],
        });
        self.cluster = plan.cluster.clone();
        plan.record_in(&mut self.health);
        plan
    }

    fn rounds(&mut self, count: usize, seen: &[ProbeResult]) -> RoundPlan {
        (0..count).map(|_| self.round(seen)).reduce(|_, last| last).unwrap()
    }

    /// The port of the first shard's current master, which identifies that node in the tests. When a test starts, the
    /// master is the node on port 1.
    fn master(&self) -> u16 {
        self.cluster.shards[0].master().unwrap().addr.port()
    }
}

fn master(process: &str, sequence: u64) -> ProbeResult {
    Ok(Probe {
        process: Some(process.into()),
        ..Probe::new(ClusterState::At(1), Role::Master, sequence)
    })
}

fn replica(is_linked: bool, sequence: u64) -> ProbeResult {
    Ok(Probe { is_linked, ..Probe::new(ClusterState::At(1), Role::Slave, sequence) })
}

fn with(mut seen: ProbeResult, change: impl FnOnce(&mut Probe)) -> ProbeResult {
    change(seen.as_mut().unwrap());
    seen
}

fn held(sequence: u64) -> ProbeResult {
    with(replica(false, sequence), |it| it.is_held = true)
}

fn gone() -> ProbeResult {
    Err(NodeError::unreachable("gone".into()))
}

fn kinds(events: &[NewEvent]) -> Vec<EventKind> {
    events.iter().map(|(kind, _)| *kind).collect()
}

fn repairs(plan: &RoundPlan) -> Vec<(u16, Repair)> {
    let repairs = plan.repairs.iter();
    repairs.map(|(node, repair)| (node.addr.port(), *repair)).collect()
}

#[test]
fn masters_that_die_together_are_replaced_by_one_decision() {
    let mut leader = Leader::of(4);
    let plan = leader.rounds(3, &vec![[gone(), replica(false, 100)]; 4].concat());
    assert_eq!(kinds(&plan.events), [EventKind::Failover; 4]);
    assert_eq!(plan.notices, []);
}

#[test]
fn a_replica_is_held_until_its_master_is_back_with_all_data() {
    let mut leader = Leader::of(1);
    let ended = leader.round(&[gone(), replica(false, 100)]);
    assert_eq!(repairs(&ended), [(2, Repair::Hold)]);
    let back = leader.round(&[master("second", 103), held(100)]);
    assert_eq!(repairs(&back), [(2, Repair::Release)]);
    assert_eq!(leader.master(), 1);
    assert_eq!(kinds(&back.events), [EventKind::NodeUp]);
}

#[test]
fn a_replica_that_was_silent_is_released_only_after_a_comparison() {
    let diverged = LogComparison::Diverged { shared: Some(100), missing: 1 };
    for (compared, lost) in [(LogComparison::Contained, None), (diverged, Some(1))] {
        let mut leader = Leader::of(1);
        leader.rounds(4, &[master("second", 103), gone()]);
        assert_eq!(leader.cluster.shards[0].nodes[1].compare_from, Some(100));
        leader.comparison = Some(compared);
        let back = leader.round(&[master("second", 103), held(101)]);
        // A replica with the last copy of a write stays disconnected from its master.
        assert_eq!(repairs(&back), Vec::from_iter(lost.is_none().then_some((2, Repair::Release))));
        let shard = &leader.cluster.shards[0];
        assert_eq!(shard.loss.as_ref().map(|it| it.count), lost);
        assert_eq!(shard.nodes[1].needs_resync, lost.is_some());
    }
}

#[test]
fn a_stalled_replica_is_waited_for_briefly_if_it_has_the_most_data() {
    let stalled = || Err(NodeError::timed_out(Duration::from_millis(500)));
    for (sequence, rounds, successor) in [(107, 4, 3), (107, 7, 2), (100, 4, 2)] {
        let mut leader = Leader::new(cluster(1, 3));
        leader.rounds(2, &[master("first", 100), replica(true, 100), replica(true, 100)]);
        leader.round(&[master("first", 110), replica(true, 100), replica(true, sequence)]);
        for round in 0..=rounds {
            let third = if round < rounds { stalled() } else { replica(true, 107) };
            if leader.master() == 1 {
                leader.round(&[gone(), replica(true, 100), third]);
            }
        }
        assert_eq!(leader.master(), successor, "at {sequence}, for {rounds} s");
    }
}

#[test]
fn a_replica_that_misses_one_probe_is_waited_for() {
    let mut leader = Leader::new(cluster(1, 3));
    leader.rounds(2, &[master("first", 100), replica(true, 100), replica(true, 100)]);
    leader.rounds(2, &[gone(), replica(true, 100), replica(true, 106)]);
    leader.round(&[gone(), replica(true, 100), gone()]);
    assert_eq!(leader.master(), 1);
    leader.round(&[gone(), replica(true, 100), replica(true, 106)]);
    assert_eq!(leader.master(), 3);
}

#[test]
fn writes_that_reach_the_successor_before_its_takeover_are_not_lost() {
    let node = |role, sequence, id: &str, forked_at: Option<u64>| {
        let lineage = Lineage {
            id: id.into(),
            parent: forked_at.map(|at| ("old".to_owned(), at)),
            keys: 1,
            expiring: 0,
            is_logged: false,
            log_bytes: None,
            base_bytes: None,
            unsaved: 0,
        };
        Ok(Probe {
            is_linked: false,
            lineage: Some(lineage),
            ..Probe::new(ClusterState::Gossip, role, sequence)
        })
    };
    for (forked_at, told) in [(9_000, None), (8_000, Some("up to 1000 bytes"))] {
        let mut cluster = cluster(1, 2);
        cluster.engine = EngineKind::Redis;
        let [old, new] = [0, 1].map(|it| cluster.shards[0].nodes[it].id.clone());
        cluster.promote(0, &new, Some(100)).unwrap();
        cluster.doubt_history(&old, 100);
        let mut leader = Leader::new(cluster);
        let former = node(Role::Slave, 9_000, "old", None);
        let mut events =
            leader.round(&[former.clone(), node(Role::Slave, 5_000, "old", None)]).events;
        events.extend(
            leader.round(&[former, node(Role::Master, 9_000, "new", Some(forked_at))]).events,
        );
        events.retain(|(kind, _)| *kind == EventKind::WritesLost);
        assert_eq!(events.len(), usize::from(told.is_some()), "{events:?}");
        assert!(told.is_none_or(|it| events[0].1.contains(it)), "{events:?}");
    }
}

#[test]
fn the_shortfall_of_a_linked_successor_is_counted_after_its_takeover() {
    let with_history = |seen: ProbeResult, parent| {
        let lineage = Lineage {
            id: "new".into(),
            parent,
            keys: 0,
            expiring: 0,
            is_logged: false,
            log_bytes: None,
            base_bytes: None,
            unsaved: 0,
        };
        with(seen, |it| it.lineage = Some(lineage))
    };
    let mut leader = Leader::of(1);
    leader.round(&[master("first", 500), replica(true, 100)]);
    let chosen = leader.rounds(3, &[gone(), with_history(replica(true, 100), None)]);
    assert_eq!(kinds(&chosen.events), [EventKind::Failover]);
    let forked = Some(("old".to_owned(), 300));
    let events = leader.round(&[gone(), with_history(master("replica", 320), forked)]).events;
    assert!(events[0].1.contains("at least 200 "), "{events:?}");
}

#[test]
fn a_successor_that_copies_its_restarted_master_just_before_its_takeover_is_reported() {
    let on = |seen, id: &str, parent: Option<(&str, u64)>| {
        let lineage = Lineage {
            id: id.into(),
            parent: parent.map(|(id, at)| (id.to_owned(), at)),
            keys: 5,
            expiring: 0,
            is_logged: true,
            log_bytes: None,
            base_bytes: None,
            unsaved: 0,
        };
        with(seen, |it| it.lineage = Some(lineage))
    };
    for (parent, is_reported) in
        [(("old", 100), false), (("between", 150), false), (("restarted", 0), true)]
    {
        let mut leader = Leader::of(1);
        leader.rounds(3, &[gone(), on(held(100), "old", None)]);
        assert_eq!(leader.master(), 2);
        let promoted = with(replica(false, 200), |it| it.role = Role::Master);
        leader.rounds(2, &[gone(), on(promoted, "new", Some(parent))]);
        let events = kinds(&leader.health.take_events());
        let losses = events.iter().filter(|it| **it == EventKind::WritesLost).count();
        assert_eq!(losses, usize::from(is_reported), "{parent:?}");
    }
}

#[test]
fn voters_that_reach_a_master_release_its_replicas_only_if_it_was_never_gone() {
    let mut leader = Leader::of(1);
    let silent = [gone(), held(100)];
    leader.round(&silent);
    leader.is_reached_by_others = true;
    for _ in 0..5 {
        assert_eq!(repairs(&leader.round(&silent)), []);
    }

    leader.rounds(2, &[master("second", 100), replica(true, 100)]);
    assert_eq!(repairs(&leader.rounds(3, &silent)), [(2, Repair::Release)]);
}

#[test]
fn a_master_that_returns_with_less_data_is_replaced_at_once() {
    let mut leader = Leader::of(1);
    let plan = leader.round(&[master("second", 60), held(100)]);
    assert_eq!(kinds(&plan.events), [EventKind::Failover]);
    assert_eq!(leader.master(), 2);
}

#[test]
fn a_takeover_that_has_failed_in_an_earlier_outage_costs_no_write() {
    for (sequence, successor) in [(102, 3), (100, 2)] {
        let mut leader = Leader::new(cluster(1, 3));
        let well = [master("first", 100), replica(true, 100), replica(true, 100)];
        leader.rounds(2, &well);
        let failed = leader.cluster.shards[0].nodes[2].id.clone();
        leader.health.record_failed_takeover(&failed);
        leader.round(&well);
        leader.round(&[master("second", 60), held(100), held(sequence)]);
        assert_eq!(leader.master(), successor);
    }
}

#[test]
fn new_writes_do_not_hide_that_a_master_has_lost_old_ones() {
    let mut leader = Leader::of(1);
    leader.comparison = Some(LogComparison::Diverged { shared: Some(60), missing: 40 });
    leader.round(&[master("second", 130), held(100)]);
    assert_eq!(leader.master(), 2);
    assert_eq!(leader.cluster.shards[0].nodes[0].shared_up_to, Some(60));
}

#[test]
fn without_automatic_failover_the_last_copy_is_held_until_the_loss_is_accepted() {
    let mut leader = Leader::of(1);
    leader.options.automatic_failover = false;
    let seen = [master("second", 60), held(100)];
    assert_eq!(repairs(&leader.rounds(5, &seen)), []);
    let loss = leader.cluster.shards[0].loss.as_mut().unwrap();
    assert_eq!((loss.count, loss.kept_by.as_ref().unwrap().port()), (40, 2));
    loss.is_accepted = true;
    assert_eq!(repairs(&leader.round(&seen)), [(2, Repair::Release)]);
    assert_eq!(leader.cluster.shards[0].loss, None);
}

#[test]
fn a_loss_that_is_seen_too_late_is_counted_once() {
    let mut leader = Leader::of(1);
    let seen = [master("second", 0), replica(true, 0)];
    let plan = leader.round(&seen);
    assert_eq!(kinds(&plan.events), [EventKind::WritesLost]);
    assert!(plan.events[0].1.contains("at least 100 writes"));
    assert_eq!(leader.round(&seen).events, []);
    assert!(leader.cluster.shards[0].loss.is_some());
}

#[test]
fn a_restarted_redis_master_is_judged_by_the_data_it_has_loaded() {
    let lineage = |id: &str, keys, log_bytes: Option<u64>| Lineage {
        id: id.into(),
        parent: None,
        keys,
        expiring: 0,
        is_logged: log_bytes.is_some(),
        log_bytes,
        base_bytes: None,
        unsaved: 0,
    };
    let says = |seen, lineage| {
        with(seen, |it| (it.cluster_state, it.lineage) = (ClusterState::Gossip, Some(lineage)))
    };
    let is_replaced_after = |log_bytes, loaded: Lineage, streamed: u64, writes| {
        let mut cluster = cluster(1, 2);
        cluster.engine = EngineKind::Redis;
        let mut leader = Leader::new(cluster);
        leader.since_start.writes = writes;
        let old = || lineage("old", 50, log_bytes);
        leader.round(&[says(master("first", 900), old()), says(replica(true, 900), old())]);
        leader.round(&[says(master("second", 0), loaded), says(held(900 + streamed), old())]);
        leader.master() == 2
    };
    let is_replaced = |log_bytes, loaded| is_replaced_after(log_bytes, loaded, 0, 0);
    let snapshot =
        |up_to| Lineage { parent: Some(("old".into(), up_to)), ..lineage("new", 50, None) };
    assert!(is_replaced(None, lineage("new", 0, None)));
    assert!(is_replaced(None, snapshot(700)));
    assert!(!is_replaced(None, snapshot(900)));
    assert!(!is_replaced(Some(999), lineage("new", 50, Some(999))));
    assert!(is_replaced(Some(999), lineage("new", 50, Some(800))));
    assert!(is_replaced(Some(999), lineage("new", 49, Some(999))));

    // The replica's offset has grown by 100 bytes since the last probe. The master stays only if its append-only file
    // accounts for them.
    let stays = |grown: u64, writes| {
        !is_replaced_after(Some(999), lineage("new", 50, Some(999 + grown)), 100, writes)
    };
    assert!(stays(100, 0) && stays(130, 0));
    assert!(stays(86, 0), "one ping is not logged");
    assert!(!stays(99, 0) && !stays(60, 0));
    assert!(!stays(130, 1), "its own write may hide a gap");
}

#[test]
fn a_master_that_its_replica_hears_stays_until_its_writes_have_long_ended() {
    let mut leader = Leader::of(1);
    let hears =
        |sequence| [gone(), with(replica(true, sequence), |it| it.last_contact_s = Some(1))];
    for sequence in 101..200 {
        leader.round(&hears(sequence));
    }
    leader.rounds(29, &hears(199));
    assert_eq!(leader.master(), 1);
    leader.round(&hears(199));
    assert_eq!(leader.master(), 2);
}

#[test]
fn a_master_that_accepts_connections_has_longer_for_its_next_ping() {
    for (is_silent, ago_s, master) in [(true, 3, 1), (true, 4, 2), (false, 6, 1), (false, 7, 2)] {
        let mut leader = Leader { is_silent, ..Leader::of(1) };
        leader.rounds(3, &[gone(), with(replica(true, 100), |it| it.last_contact_s = Some(ago_s))]);
        assert_eq!(leader.master(), master, "after {ago_s} s");
    }
}

#[test]
fn a_replica_with_the_priority_0_is_not_promoted() {
    let mut leader = Leader::of(1);
    let plan = leader.rounds(3, &[gone(), with(held(100), |it| it.is_barred = true)]);
    assert_eq!(kinds(&plan.notices), [EventKind::FailoverRefused]);
    assert_eq!(leader.master(), 1);
}

#[test]
fn a_master_whose_disk_refuses_writes_is_fenced_and_then_replaced() {
    let refusing = |is_storage| {
        let error = WriteRefusal { reason: "no space".into(), is_storage };
        [with(master("first", 100), |it| it.write_refusal = Some(error)), replica(true, 100)]
    };
    let mut leader = Leader::of(1);
    leader.rounds(5, &refusing(false));
    assert_eq!(leader.cluster.shards[0].handover, None, "a replica has the same limit");
    leader.rounds(2, &refusing(true));
    assert_eq!(leader.master(), 1, "it is not fenced yet");
    leader.round(&[
        with(master("first", 100), |it| it.cluster_state = ClusterState::At(2)),
        replica(true, 100),
    ]);
    assert_eq!(leader.master(), 2);
}

#[test]
fn a_fenced_master_gets_its_slots_back_if_its_replica_stays_behind() {
    let mut leader = Leader::of(1);
    let to = leader.cluster.shards[0].nodes[1].id.clone();
    leader.cluster.begin_handover(0, &to, 1_000, Message::default());
    let seen = [
        with(master("first", 120), |it| it.cluster_state = ClusterState::At(2)),
        replica(true, 110),
    ];
    leader.rounds(3, &seen);
    assert!(leader.cluster.shards[0].handover.is_some());
    let plan = leader.round(&seen);
    assert_eq!(kinds(&plan.events), [EventKind::FailoverRefused]);
    assert!(repairs(&plan).contains(&(1, Repair::Push(ClusterState::At(2)))));
    assert_eq!((leader.master(), leader.cluster.version), (1, 3));
}

#[test]
fn a_replica_gives_up_its_own_writes_only_for_a_stable_master_that_has_lost_nothing() {
    let mut leader = Leader::new(cluster(1, 2));
    leader.cluster.shards[0].nodes[1].needs_resync = true;
    let seen = [master("first", 100), replica(true, 100)];
    assert_eq!(repairs(&leader.rounds(2, &seen)), []);
    assert_eq!(repairs(&leader.rounds(2, &seen)), [(2, Repair::Resync)]);
    leader.cluster.shards[0].loss = Some(crate::Loss::new(1, DataUnit::Writes, Message::default()));
    assert_eq!(repairs(&leader.round(&seen)), []);
}

#[test]
fn a_master_that_has_handed_over_can_replace_its_successor_at_once() {
    let mut leader = Leader::of(1);
    let to = leader.cluster.shards[0].nodes[1].id.clone();
    leader.cluster.begin_handover(0, &to, 1_000, Message::default());
    let at = |version, seen| with(seen, |it| it.cluster_state = ClusterState::At(version));
    leader.round(&[at(2, master("first", 100)), replica(false, 100)]);
    assert_eq!(leader.master(), 1, "the successor is not linked");
    leader.round(&[at(2, master("first", 100)), replica(true, 100)]);
    assert_eq!(leader.master(), 2);
    leader.rounds(3, &[at(3, held(100)), gone()]);
    assert_eq!(leader.master(), 1);
}

#[test]
fn a_replica_that_returns_with_less_data_does_not_replace_its_master() {
    for sequence in [1, 40] {
        let mut leader = Leader::of(1);
        leader.rounds(2, &[gone(), gone()]);
        leader.rounds(3, &[gone(), replica(false, sequence)]);
        assert_eq!(leader.master(), 1);
    }
}
