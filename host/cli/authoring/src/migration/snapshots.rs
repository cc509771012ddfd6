//! Generates the clusters on which the conformance suite tests a migration policy, and carries its plans out. They are the
//! same in each run, and simple ones come first.

use portolan_sandbox::migration::{
    Figure, Limits, Metric, MoveOutcome, Node, Plan, RecentMove, Role, Shard, SlotRange,
    SlotStatistics, Snapshot, Source, Trigger,
};

use crate::dice::Dice;

const SLOTS: usize = 16_384;
const NOW_MS: u64 = 1_700_000_000_000;
/// The slots of one block have the same load, which keeps a saved snapshot short.
const BLOCK: usize = 256;

/// A cluster with the true figures of its slots, of which its snapshot shows what the servers would tell.
pub(super) struct Model {
    pub(super) snapshot: Snapshot,
    /// The position of each slot's shard.
    owners: Vec<usize>,
    /// The keys and the commands per second of each slot.
    truth: Vec<(u64, u64)>,
    /// The metrics that are known for single slots.
    measured: Vec<Metric>,
}

impl Model {
    pub(super) fn generate(seed: u64, has_statistics: bool) -> Self {
        let dice = &mut Dice(seed);
        let (count, is_troubled) = (2 + dice.below(1 + seed as usize / 6), seed >= 8);
        let odd = |dice: &mut Dice| is_troubled && dice.below(6) == 0;
        let mut cuts = Vec::from_iter((1..count).map(|_| dice.below(SLOTS / BLOCK + 1) * BLOCK));
        cuts.sort_unstable();
        let owners =
            Vec::from_iter((0..SLOTS).map(|slot| cuts.partition_point(|cut| *cut <= slot)));
        let blocks = Vec::from_iter(
            (0..SLOTS / BLOCK).map(|_| (dice.pick(&[0, 20, 20, 90]), dice.pick(&[0, 1, 1, 4]))),
        );
        let mut truth = Vec::from_iter((0..SLOTS).map(|slot| blocks[slot / BLOCK]));
        for _ in 0..dice.below(3) {
            truth[dice.below(SLOTS)] = (dice.pick(&[1, 300_000]), dice.pick(&[0, 30_000]));
        }
        let (mut shards, mut nodes) = (vec![], vec![]);
        for index in 0..count as u32 {
            let id = 10 + 3 * u64::from(index);
            let weight = if odd(dice) { dice.pick(&[0, 200]) } else { 100 };
            let draining = odd(dice);
            shards.push(Shard {
                id,
                index,
                slots: vec![],
                weight,
                zone: None,
                labels: vec![],
                draining,
                figures: vec![],
            });
            for number in 0..dice.pick(&[1, 2, 2, 3]) {
                let reachable = !odd(dice);
                nodes.push(Node {
                    id: format!("node-{index}-{number}"),
                    shard: id,
                    role: if number == 0 { Role::Master } else { Role::Replica },
                    reachable,
                    lag: (number > 0 && reachable).then_some(0),
                    disk_used: None,
                    disk_total: None,
                    memory_used: reachable.then_some(1 << 30),
                    memory_total: reachable.then_some(16 << 30),
                    eviction_policy: reachable.then(|| "noeviction".to_owned()),
                    host: format!("host-{}", dice.below(3)),
                    site: None,
                    priority: if odd(dice) { 0 } else { 100 },
                    drained: number > 0 && odd(dice),
                    in_sync: number > 0 && reachable,
                });
            }
        }
        let range = |dice: &mut Dice| {
            let first = dice.below(SLOTS - 100) as u16;
            SlotRange { first, last: first + 99 }
        };
        let moved = RecentMove {
            range: SlotRange { first: 0, last: 99 },
            from_shard: 13,
            to_shard: 10,
            outcome: MoveOutcome::Done,
            ended_at_ms: NOW_MS - 60_000,
        };
        let trigger = dice.pick(&[Trigger::Manual, Trigger::Manual, Trigger::Periodic]);
        let snapshot = Snapshot {
            cluster: "orders".to_owned(),
            namespace: "shop".to_owned(),
            version: 7,
            sampled_at_ms: NOW_MS,
            sample_age_ms: 0,
            shards,
            nodes,
            statistics: vec![],
            active: vec![],
            recent: Vec::from_iter(is_troubled.then_some(moved)),
            limits: Limits {
                cool_down_ms: if trigger == Trigger::Periodic { 600_000 } else { 0 },
                max_slots_per_move: None,
                max_fill_percent: Some(90),
            },
            excluded: Vec::from_iter(odd(dice).then(|| range(dice))),
            trigger,
            seed,
            past_plans: vec![],
        };
        let all = [Metric::Keys, Metric::Bytes, Metric::Cpu, Metric::Network];
        let measured = all[..if has_statistics { dice.pick(&[2, 4]) } else { 0 }].to_vec();
        let mut model = Self { snapshot, owners, truth, measured };
        model.observe();
        model
    }

    /// Changes the cluster as the daemon would.
    pub(super) fn carry_out(&mut self, plan: &Plan) {
        let snapshot = &mut self.snapshot;
        for step in &plan.moves {
            let to =
                snapshot.shards.iter().position(|it| it.id == step.to_shard).unwrap_or_default();
            self.owners[usize::from(step.range.first)..=usize::from(step.range.last)].fill(to);
        }
        for change in &plan.node_changes {
            let shard = snapshot.nodes.iter().find(|it| it.id == change.node).map(|it| it.shard);
            for node in snapshot.nodes.iter_mut().filter(|it| Some(it.shard) == shard) {
                match (change.to_shard, node.id == change.node) {
                    (Some(to), true) => node.shard = to,
                    (None, true) => (node.role, node.in_sync) = (Role::Master, false),
                    (None, false) if node.role == Role::Master => {
                        (node.role, node.in_sync) = (Role::Replica, true)
                    }
                    _ => {}
                }
            }
        }
        snapshot.version += 1;
        self.observe();
    }

    /// Derives the slots, figures and statistics of the snapshot.
    fn observe(&mut self) {
        let value = |metric, (keys, commands): (u64, u64)| match metric {
            Metric::Keys => keys,
            Metric::Bytes => keys * 500,
            Metric::Ops => commands,
            Metric::Cpu => commands * 3,
            Metric::Network => commands * 200,
        };
        let Snapshot { shards, nodes, statistics, .. } = &mut self.snapshot;
        statistics.clear();
        shards.iter_mut().for_each(|it| (it.slots, it.figures) = (vec![], vec![]));
        let slots = Vec::from_iter(self.owners.iter().zip(&self.truth));
        let (mut first, mut sums) = (0, vec![(0, 0); shards.len()]);
        let answers =
            |id| nodes.iter().any(|it| it.shard == id && it.role == Role::Master && it.reachable);
        for run in slots.chunk_by(PartialEq::eq) {
            let ((&owner, &(keys, commands)), count) = (run[0], run.len() as u64);
            let (range, sum) = (
                SlotRange { first, last: first + (count - 1) as u16 },
                (keys * count, commands * count),
            );
            first = range.last + 1;
            match shards[owner].slots.last_mut().filter(|it| it.last + 1 == range.first) {
                Some(last) => last.last = range.last,
                None => shards[owner].slots.push(range),
            }
            sums[owner] = (sums[owner].0 + sum.0, sums[owner].1 + sum.1);
            let known = |metric| self.measured.contains(&metric).then(|| value(metric, sum));
            if answers(shards[owner].id) && !self.measured.is_empty() {
                statistics.push(SlotStatistics {
                    range,
                    keys: known(Metric::Keys),
                    bytes: known(Metric::Bytes),
                    ops_per_second: None,
                    cpu_usec_per_second: known(Metric::Cpu).map(|it| it as f64),
                    network_bytes_per_second: known(Metric::Network).map(|it| it as f64),
                    biggest_key_bytes: (keys > 0).then_some(500),
                });
            }
        }
        for (shard, sum) in shards.iter_mut().zip(sums).filter(|(it, _)| answers(it.id)) {
            for metric in [Metric::Keys, Metric::Bytes, Metric::Ops, Metric::Cpu, Metric::Network] {
                let source = match metric {
                    _ if self.measured.contains(&metric) => Source::Measured,
                    Metric::Cpu | Metric::Network => continue,
                    _ => Source::Average,
                };
                shard.figures.push(Figure { metric, source, total: value(metric, sum) as f64 });
            }
        }
    }
}
