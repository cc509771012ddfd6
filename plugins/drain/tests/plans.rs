//! Tests the drain policy's plans for various clusters, and the properties that every plan must have.

#![allow(clippy::unwrap_used, reason = "a test that fails says so")]

use portolan_drain::Drain;
use portolan_plugin::{
    balancing::{Policy, policy},
    migration::{
        ActiveMove, Budget, Error, Figure, Metric, Plan, Shard, SlotStatistics, Snapshot, Source,
    },
    testing::clusters::{AMPLE, apply, budgets, cluster, config, range, snapshots, sound, unknown},
};
use proptest::prelude::*;

fn plan(settings: &str, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
    let policy: Drain = policy(settings).unwrap();
    policy.propose(snapshot, budget)
}

fn counts(snapshot: &Snapshot) -> Vec<usize> {
    let count = |shard: &Shard| shard.slots.iter().map(|range| range.count()).sum();
    snapshot.shards.iter().map(count).collect()
}

/// A cluster of four shards with equal numbers of slots.
fn even() -> Snapshot {
    cluster(&[
        &[range(0, 4_095)],
        &[range(4_096, 8_191)],
        &[range(8_192, 12_287)],
        &[range(12_288, 16_383)],
    ])
}

#[test]
fn a_draining_shard_is_emptied_over_the_others_by_weight() {
    let mut snapshot = even();
    snapshot.shards[3].draining = true;
    let plan = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(plan.moves.len(), 3);
    let mut after = counts(&apply(&snapshot, &plan));
    after.sort_unstable();
    assert_eq!(after, [0, 5461, 5461, 5462]);
    assert_eq!((plan.score_before, plan.score_after), (25.0, 0.0));
    assert_eq!(
        plan.moves[0].text,
        "shard 3 is being emptied and has 4096 slots left; 1366 of them go to shard 0, which has 4096 \
         and is due 5462"
    );

    snapshot.shards[0].weight = 200;
    snapshot.shards[1].weight = 0;
    let plan = self::plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(counts(&apply(&snapshot, &plan)), [8192, 4096, 4096, 0]);
}

const MIB: u64 = 1 << 20;

/// The last shard is to be emptied. It holds 20 MiB in small slots, and `big` MiB in slot 15000. The others can take
/// `rooms` MiB.
fn short_of_room(big: u64, rooms: [u64; 3]) -> Snapshot {
    let mut snapshot = even();
    (snapshot.shards[3].draining, snapshot.limits.max_fill_percent) = (true, Some(100));
    let holds = |range, mib: u64| SlotStatistics { bytes: Some(mib * MIB), ..unknown(range) };
    snapshot.statistics = vec![
        holds(range(12_288, 14_999), 10),
        holds(range(15_000, 15_000), big),
        holds(range(15_001, 16_383), 10),
    ];
    for (node, room) in snapshot.nodes.iter_mut().zip(rooms) {
        (node.memory_used, node.memory_total) = (Some((100 - room) * MIB), Some(100 * MIB));
    }
    snapshot
}

#[test]
fn slots_go_where_they_fit() {
    for (big, rooms) in [(0, [2, 30, 2]), (30, [32, 12, 12]), (30, [12, 12, 32]), (5, [9, 9, 9])] {
        let snapshot = short_of_room(big, rooms);
        let plan = plan("{}", &snapshot, &AMPLE).unwrap();
        assert_eq!(sound(&snapshot, &AMPLE, &plan), Ok(()));
        assert_eq!(counts(&apply(&snapshot, &plan))[3], 0, "{rooms:?}: {plan:?}");
        assert!(plan.moves.len() <= 12, "{rooms:?}: {} moves", plan.moves.len());
        for (shard, room) in (100..).zip(rooms) {
            let arriving = plan.moves.iter().filter(|it| it.to_shard == shard);
            assert!(
                arriving.filter_map(|it| it.estimated_bytes).sum::<u64>() <= room * MIB,
                "{rooms:?}"
            );
        }
    }
}

#[test]
fn slots_go_where_they_fit_if_only_the_size_of_their_shard_is_known() {
    let mut snapshot = Snapshot { statistics: vec![], ..short_of_room(0, [2, 30, 2]) };
    let total = (20 * MIB) as f64;
    snapshot.shards[3].figures.push(Figure {
        metric: Metric::Bytes,
        source: Source::Average,
        total,
    });
    let plan = plan("{}", &snapshot, &AMPLE).unwrap();
    let after = counts(&apply(&snapshot, &plan));
    // 2 MiB are a tenth of the shard's 4,096 slots.
    assert!(after[3] == 0 && after[0].max(after[2]) <= 4_096 + 409, "{after:?}");
}

#[test]
fn a_slot_that_fits_nowhere_stays_and_is_named() {
    let snapshot = short_of_room(50, [20, 20, 20]);
    let plan = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(apply(&snapshot, &plan).shards[3].slots, [range(15_000, 15_000)]);
    assert_eq!(
        (plan.rejected[0].range, plan.rejected[0].reason.as_str()),
        (range(15_000, 15_000), "no-room")
    );
}

#[test]
fn settings_name_shards_to_empty_and_the_smallest_goes_first() {
    let mut snapshot = even();
    snapshot.shards[0].draining = true;
    snapshot.shards[1].slots = vec![range(4_096, 8_000)];
    let plan = plan(r#"{ "shards": [103, 101] }"#, &snapshot, &AMPLE).unwrap();
    let to: Vec<u64> = plan.moves.iter().map(|proposed| proposed.to_shard).collect();
    assert_eq!(to, [102, 102], "neither to the other one nor to the draining one");
    let first = &plan.moves[0];
    assert_eq!((first.from_shard, first.priority), (101, 1000));
    assert_eq!(plan.moves[1].priority, 999);

    let error = self::plan(r#"{ "shards": [9] }"#, &snapshot, &AMPLE).unwrap_err();
    assert_eq!(
        error,
        Error::Invalid("`shards` names 9, and the cluster has 100, 101, 102, 103".to_owned())
    );
}

#[test]
fn plan_explains_why_slots_stay() {
    let mut snapshot = even();
    snapshot.shards[0].draining = true;
    snapshot.excluded = vec![range(0, 9)];
    snapshot.active = vec![ActiveMove {
        range: range(100, 199),
        from_shard: 100,
        to_shard: 101,
        started_at_ms: 0,
    }];
    let some = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(counts(&apply(&snapshot, &some))[0], 110);
    let rejected = &some.rejected[0];
    assert_eq!((rejected.range, rejected.reason.as_str()), (range(0, 9), "excluded"));

    for node in &mut snapshot.nodes[1..] {
        node.reachable = false;
    }
    let none = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(none.moves, []);
    assert_eq!(
        none.nothing_to_do[1],
        "the master of shard 1 cannot be reached, so it takes no slots"
    );
}

#[test]
fn an_empty_or_unmarked_cluster_has_nothing_to_do() {
    let mut snapshot = even();
    let unmarked = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(unmarked.nothing_to_do, ["no shard is marked as draining"]);
    snapshot.shards[2].draining = true;
    snapshot.shards[2].slots.clear();
    let done = plan("{}", &snapshot, &AMPLE).unwrap();
    assert_eq!(done.nothing_to_do, ["shard 2 has no slots any more"]);
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_plan_is_sound_and_deterministic(snapshot in snapshots(), budget in budgets()) {
        let first = plan("{}", &snapshot, &budget).unwrap();
        prop_assert_eq!(sound(&snapshot, &budget, &first), Ok(()));
        prop_assert_eq!(&first, &plan("{}", &snapshot, &budget).unwrap());
        for proposed in &first.moves {
            let from = snapshot.shards.iter().find(|shard| shard.id == proposed.from_shard).unwrap();
            prop_assert!(from.draining, "only shards to empty give slots");
        }
    }

    #[test]
    fn once_carried_out_there_is_nothing_left_to_do(
        snapshot in snapshots(),
        budget in budgets(),
        named in 100..104_u64,
    ) {
        let named = if snapshot.shards.iter().any(|shard| shard.id == named) {
            format!(r#"{{ "shards": [{named}] }}"#)
        } else {
            "{}".to_owned()
        };
        let part = plan(&named, &snapshot, &budget).unwrap();
        prop_assert_eq!(sound(&snapshot, &budget, &part), Ok(()));
        let between = apply(&snapshot, &part);
        let rest = plan(&named, &between, &AMPLE).unwrap();
        prop_assert!((rest.score_before - part.score_after).abs() < 1e-9);
        let last = plan(&named, &apply(&between, &rest), &AMPLE).unwrap();
        prop_assert_eq!(&last.moves, &[]);
        prop_assert!((last.score_before - rest.score_after).abs() < 1e-9);
    }
}
