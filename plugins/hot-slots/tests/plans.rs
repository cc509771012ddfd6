//! Tests the hot-slots policy's plans for various clusters, and the properties that every plan must have.

#![allow(clippy::unwrap_used, reason = "a test that fails says so")]

use portolan_hot_slots::HotSlots;
use portolan_plugin::{
    balancing::{Figure, Metric, PastPlan, PlanOutcome, Policy as _, Source, Trigger, policy},
    migration::{self, Budget, MoveOutcome, Plan, RecentMove, SlotRange, SlotStatistics, Snapshot},
    testing::clusters::{
        AMPLE, SAMPLED_AT_MS, apply, budgets, cluster, config, range, snapshots, sound, unknown,
    },
};
use proptest::prelude::*;

fn plan(settings: &str, snapshot: &Snapshot, budget: &Budget) -> Plan {
    let policy: HotSlots = policy(settings).unwrap();
    policy.propose(snapshot, budget).unwrap()
}

fn ops(range: SlotRange, ops: f64) -> SlotStatistics {
    SlotStatistics { ops_per_second: Some(ops), ..unknown(range) }
}

/// The commands of the busiest shard.
fn fullest(snapshot: &Snapshot) -> f64 {
    let loads = portolan_plugin::migration::per_slot(snapshot, Metric::Ops);
    let of = |slots: &[SlotRange]| {
        slots.iter().flat_map(|it| it.indices()).filter_map(|it| loads[it]).sum()
    };
    snapshot.shards.iter().map(|it| of(&it.slots)).fold(0.0, f64::max)
}

/// Three shards. Slots 100-109 of the first carry a high load.
fn hot() -> Snapshot {
    Snapshot {
        statistics: vec![
            ops(range(0, 99), 1_000.0),
            ops(range(100, 109), 9_000.0),
            ops(range(110, 5_461), 5_200.0),
            ops(range(5_462, 10_922), 6_100.0),
            ops(range(10_923, 16_383), 3_300.0),
        ],
        ..cluster(&[&[range(0, 5_461)], &[range(5_462, 10_922)], &[range(10_923, 16_383)]])
    }
}

#[test]
fn the_hot_slots_go_to_the_idlest_shard() {
    let plan = plan("{}", &hot(), &AMPLE);
    assert!(plan.moves.iter().all(|it| it.from_shard == 100));
    assert_eq!(plan.moves[0].to_shard, 102);
    let fullest = fullest(&apply(&hot(), &plan));
    assert!(fullest <= 8_200.0 * 1.05, "{fullest}");
    let hot_slots = plan.moves.iter().filter(|it| it.range.first >= 100 && it.range.last <= 109);
    assert!(hot_slots.map(|it| it.range.count()).sum::<usize>() >= 7, "{:?}", plan.moves);
    let text = &plan.moves[0].text;
    assert!(
        text.starts_with(
            "shard 0 carries 15200 commands/s, 85 % above its share of 8200 commands/s; slots "
        ),
        "{text}"
    );
    assert!(plan.moves[0].priority > plan.moves[1].priority);
}

#[test]
fn equal_amounts_of_memory_are_spread_by_the_limits_unless_weights_say_otherwise() {
    let halves = [range(0, 8_191), range(8_192, 16_383)];
    let bytes = |range| SlotStatistics { bytes: Some(900 << 20), ..unknown(range) };
    let mut snapshot =
        Snapshot { statistics: halves.map(bytes).into(), ..cluster(&[&halves[..1], &halves[1..]]) };
    let slots_of_first = |snapshot: &Snapshot| {
        let after = apply(snapshot, &plan(r#"{ "metric": "bytes" }"#, snapshot, &AMPLE));
        after.shards[0].slots.iter().map(|it| it.indices().count()).sum::<usize>()
    };
    assert_eq!(slots_of_first(&snapshot), 8_192);
    for node in &mut snapshot.nodes {
        let gib = if node.shard == snapshot.shards[0].id { 1 } else { 3 };
        (node.memory_used, node.memory_total) = (Some(900 << 20), Some(gib << 30));
    }
    assert!((3_950..4_250).contains(&slots_of_first(&snapshot)), "a quarter");
    snapshot.shards[1].weight = 101;
    assert_eq!(slots_of_first(&snapshot), 8_192);
}

#[test]
fn plan_without_moves_explains_why() {
    let calm = |settings: &str, snapshot: &Snapshot| {
        let plan = plan(settings, snapshot, &AMPLE);
        assert_eq!(plan.moves, []);
        plan.nothing_to_do[0].clone()
    };
    assert_eq!(
        calm(r#"{ "threshold_percent": 90 }"#, &hot()),
        "the busiest shard, 0, carries 15200 commands/s where its share is 8200 commands/s, and up to \
         90 % more is fine"
    );
    assert_eq!(
        calm(r#"{ "min_load": 20000 }"#, &hot()),
        "shard 0 is 85 % above its share, but carries just 15200 commands/s, and less than 20000 \
         commands/s does not matter"
    );
    assert_eq!(
        calm(r#"{ "metric": "cpu" }"#, &hot()),
        "the statistics say too little of `cpu` on shards 0, 1, 2"
    );
    let old = Snapshot { sample_age_ms: 400_000, ..hot() };
    assert_eq!(calm("{}", &old), "the statistics are 400 s old, and more than 300 s is too old");
}

#[test]
fn slot_too_hot_for_any_shard_is_not_moved() {
    let mut snapshot = hot();
    snapshot.statistics = vec![
        ops(range(0, 99), 100.0),
        ops(range(100, 100), 9_000.0),
        ops(range(101, 5_461), 100.0),
        ops(range(5_462, 10_922), 3_100.0),
        ops(range(10_923, 16_383), 2_700.0),
    ];
    let stuck = plan("{}", &snapshot, &AMPLE);
    assert_eq!(stuck.moves, []);
    let rejected = &stuck.rejected[0];
    assert_eq!((rejected.range, rejected.reason.as_str()), (range(100, 100), "too-hot"));
    assert_eq!(
        stuck.nothing_to_do,
        [
            "shard 0 carries 9200 commands/s, 84 % above its share of 5000 commands/s; slot 100 alone \
          carries 9000 commands/s, and no move can divide a slot"
        ]
    );
    let picky = plan(r#"{ "min_gain_percent": 80 }"#, &hot(), &AMPLE);
    assert_eq!(picky.moves, []);
    assert_eq!(picky.rejected[0].reason, "small-gain");
}

#[test]
fn recently_moved_slots_wait_for_the_cool_down() {
    let mut snapshot = hot();
    snapshot.recent = vec![RecentMove {
        range: range(100, 109),
        from_shard: 102,
        to_shard: 100,
        outcome: MoveOutcome::Done,
        ended_at_ms: SAMPLED_AT_MS - 60_000,
    }];
    let resting = plan("{}", &snapshot, &AMPLE);
    assert!(resting.moves.iter().all(|m| m.range.last < 100 || m.range.first > 109));
    snapshot.limits.cool_down_ms = 60_000;
    assert_eq!(plan("{}", &snapshot, &AMPLE).moves, plan("{}", &hot(), &AMPLE).moves);
}

/// Three shards of which only the commands in all are known.
fn averages(commands: [f64; 3]) -> Snapshot {
    let mut snapshot = Snapshot { statistics: vec![], ..hot() };
    for (shard, total) in snapshot.shards.iter_mut().zip(commands) {
        shard.figures.push(Figure { metric: Metric::Ops, source: Source::Average, total });
    }
    snapshot
}

#[test]
fn with_only_averages_one_step_is_tried_and_no_other_until_it_has_helped() {
    let (policy, mut snapshot) =
        (policy::<HotSlots>("{}").unwrap(), averages([3_000.0, 10.0, 0.0]));
    let budget = Budget { max_slots: 1_024, ..AMPLE };
    for (outcome, moves) in [
        (None, 1),
        (Some(PlanOutcome::Pending), 0),
        (Some(PlanOutcome::NoGain), 0),
        (Some(PlanOutcome::Gain), 1),
    ] {
        snapshot.past_plans = Vec::from_iter(
            outcome.map(|outcome| PastPlan { evens_out: Some(Metric::Ops), outcome }),
        );
        let plan = policy.propose(&snapshot, &budget).unwrap();
        assert_eq!((plan.moves.len(), plan.score_after), (moves, plan.score_before), "{outcome:?}");
        for step in plan.moves {
            assert_eq!((step.range.count(), step.to_shard, step.expected_gain), (1_024, 102, 0.0));
            assert!(step.text.contains("nothing is promised"), "{}", step.text);
        }
    }
}

#[test]
fn processor_time_is_preferred_unless_the_settings_speak_of_commands() {
    let mut snapshot = averages([3_000.0, 10.0, 0.0]);
    snapshot.statistics = hot().statistics;
    for statistics in &mut snapshot.statistics {
        statistics.cpu_usec_per_second = statistics.ops_per_second.take();
    }
    for shard in &mut snapshot.shards {
        shard.figures.push(Figure { metric: Metric::Cpu, source: Source::Measured, total: 0.0 });
    }
    for (settings, metric, reason) in
        [("{}", Metric::Cpu, "hot"), (r#"{"min_load": 5}"#, Metric::Ops, "trial")]
    {
        let plan = policy::<HotSlots>(settings).unwrap().propose(&snapshot, &AMPLE).unwrap();
        assert_eq!((plan.evens_out, plan.moves[0].reason.as_str()), (Some(metric), reason));
    }
}

#[test]
fn a_schedule_believes_a_little_processor_time_only_if_the_commands_agree() {
    for (commands, acts) in [([2_000.0; 3], false), ([4_000.0, 1_000.0, 1_000.0], true)] {
        let mut snapshot = Snapshot { trigger: Trigger::Periodic, ..averages(commands) };
        snapshot.statistics = hot().statistics;
        snapshot
            .statistics
            .iter_mut()
            .for_each(|it| it.cpu_usec_per_second = it.ops_per_second.take());
        let plan =
            policy::<HotSlots>(r#"{"metric": "cpu"}"#).unwrap().propose(&snapshot, &AMPLE).unwrap();
        assert_eq!(!plan.moves.is_empty(), acts, "{commands:?}");
    }
}

/// The least load that the fullest of three shards can have, if `heavies` cannot be divided and `light` can.
fn best_possible(heavies: &[f64], light: f64) -> f64 {
    let placements = (0..3_usize.pow(heavies.len() as u32)).map(|mut choice| {
        let mut loads = [0.0; 3];
        for load in heavies {
            (loads[choice % 3], choice) = (loads[choice % 3] + load, choice / 3);
        }
        loads.into_iter().fold(0.0, f64::max)
    });
    placements.fold(f64::MAX, f64::min).max((heavies.iter().sum::<f64>() + light) / 3.0)
}

#[test]
fn wrong_settings_are_named() {
    for (settings, expected) in [
        (r#"{ "metric": "heat" }"#, "unknown variant `heat`"),
        (r#"{ "threshold_percent": 0 }"#, "`threshold_percent` is 0; it is from 1 to 1000"),
        (r#"{ "min_load": -1 }"#, "`min_load` is -1; it is 0 or more"),
    ] {
        let error = policy::<HotSlots>(settings).err().unwrap();
        assert!(format!("{error:?}").contains(expected), "{error:?}");
    }
}

fn settings() -> impl Strategy<Value = String> {
    let metric = prop::sample::select(vec!["ops", "cpu", "network", "bytes", "keys"]);
    let min_load = prop_oneof![3 => Just(0_u32), 1 => 0..2_000_000_u32];
    let settings = (metric, min_load, 1..100_u32, 1..50_u32);
    settings.prop_map(|(metric, min_load, threshold, gain)| {
        format!(
            r#"{{ "metric": "{metric}", "min_load": {min_load}, "threshold_percent": {threshold},
                  "min_gain_percent": {} }}"#,
            f64::from(gain) / 4.0
        )
    })
}

/// The cluster after a plan, in which the moved keys take room at their targets.
fn carry_out(snapshot: &Snapshot, plan: &Plan) -> Snapshot {
    let mut after = apply(snapshot, plan);
    // The estimate of each move is rounded, so their sum is not what arrives.
    let sizes = migration::per_slot(snapshot, migration::Metric::Bytes);
    for node in &mut after.nodes {
        let moves = plan.moves.iter().filter(|it| it.to_shard == node.shard);
        let arrived: f64 = moves.flat_map(|it| &sizes[it.range.indices()]).flatten().sum();
        node.disk_used = node.disk_used.map(|used| used + arrived.round() as u64);
    }
    after
}

/// Generates cluster snapshots with nearly complete statistics, and with enough healthy shards for the balancing policy
/// to have slots to move.
fn busy() -> impl Strategy<Value = Snapshot> {
    snapshots().prop_map(|mut snapshot| {
        let first = snapshot.statistics.first().map(|statistics| statistics.range.first);
        if let Some(first) = first.filter(|first| *first > 0) {
            snapshot.statistics.insert(0, ops(range(0, first - 1), 1_000.0));
        }
        for statistics in &mut snapshot.statistics {
            let known = statistics.bytes.unwrap_or(500);
            statistics.keys.get_or_insert(known);
            statistics.bytes.get_or_insert(known);
            statistics.ops_per_second.get_or_insert(0.0);
            statistics.cpu_usec_per_second.get_or_insert(known as f64);
            statistics.network_bytes_per_second.get_or_insert(known as f64);
        }
        for shard in snapshot.shards.iter_mut().step_by(2) {
            shard.draining = false;
            shard.weight = shard.weight.max(1);
        }
        for node in snapshot.nodes.iter_mut().step_by(2) {
            node.reachable = true;
        }
        snapshot
    })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_plan_is_sound_and_deterministic(
        snapshot in prop_oneof![1 => snapshots(), 3 => busy()],
        budget in budgets(),
        settings in settings(),
    ) {
        let first = plan(&settings, &snapshot, &budget);
        prop_assert_eq!(sound(&snapshot, &budget, &first), Ok(()));
        prop_assert_eq!(&first, &plan(&settings, &snapshot, &budget));
    }

    #[test]
    fn one_plan_brings_the_fullest_shard_near_the_best_possible(
        heavies in prop::collection::btree_map(0..160_u16, 1..10_000_u32, 0..9),
        light in prop::array::uniform3(prop_oneof![Just(0_u32), 1..300_u32]),
    ) {
        let mut snapshot = Snapshot { statistics: vec![], ..hot() };
        for block in 0..164_u16 {
            let (first, last) = (block * 100, (block * 100 + 99).min(16_383));
            snapshot.statistics.push(ops(range(first, first), heavies.get(&block).map_or(0.0, |it| f64::from(*it))));
            snapshot.statistics.push(ops(range(first + 1, last), f64::from(light[usize::from(block / 55)])));
        }
        let heavies = Vec::from_iter(heavies.into_values().map(f64::from));
        let all: f64 = snapshot.statistics.iter().filter_map(|it| it.ops_per_second).sum();
        let best = best_possible(&heavies, all - heavies.iter().sum::<f64>());
        let plan = plan(r#"{"min_load": 0}"#, &snapshot, &Budget { max_moves: 256, ..AMPLE });
        let achieved = fullest(&apply(&snapshot, &plan));
        let most = if plan.moves.is_empty() { 1.1 } else { 1.07 };
        prop_assert!(achieved <= best * most + 1e-6, "{achieved} where {best} is possible: {:?}", plan.moves);
    }

    #[test]
    fn once_carried_out_there_is_nothing_left_to_do(
        snapshot in busy(),
        budget in budgets(),
        settings in settings(),
    ) {
        let part = plan(&settings, &snapshot, &budget);
        let between = carry_out(&snapshot, &part);
        let rest = plan(&settings, &between, &AMPLE);
        prop_assert!((rest.score_before - part.score_after).abs() < 1e-6);
        let last = plan(&settings, &carry_out(&between, &rest), &AMPLE);
        prop_assert_eq!(&last.moves, &[], "after {:?}", rest.moves);
        prop_assert!((last.score_before - rest.score_after).abs() < 1e-6);
    }
}
