//! Which shard owns each slot, and which slots may move.

use std::collections::BTreeSet;

use super::{Error, Metric, Node, Role, SLOTS, Shard, SlotRange, Snapshot, Source, runs};

/// A view of a cluster snapshot by slot, as if the slot migrations in progress had succeeded. Shards are identified by
/// their position in [`Snapshot::shards`].
#[derive(Clone)]
pub struct SlotMap<'a> {
    snapshot: &'a Snapshot,
    owners: Vec<Option<usize>>,
    holds: Vec<Option<Hold>>,
    bytes: Sums,
    keys: Sums,
    /// For each shard, the bytes that are on their way to it or planned for it.
    incoming: Vec<f64>,
}

/// Why a slot must not move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The operator has excluded the slot from moving.
    Excluded,
    /// The slot is being moved.
    Active,
    /// The slot moved recently and is in its cool-down.
    CoolingDown,
    /// The slot cannot be moved, because the plan being built already has a move for it.
    Planned,
}

/// Why a shard cannot give or take slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// A short, stable code for the reason, such as `unreachable`.
    pub code: &'static str,
    /// The reason in a sentence.
    pub text: String,
}

impl<'a> SlotMap<'a> {
    /// Builds a per-slot map from a cluster snapshot. Fails, with the reason, if the snapshot is inconsistent.
    pub fn new(snapshot: &'a Snapshot) -> Result<Self, Error> {
        Self::with_bytes(snapshot, &per_slot(snapshot, Metric::Bytes))
    }

    /// Like [`SlotMap::new`], but where only a shard's total size is known, each of its slots counts as an equal part.
    /// That suits a policy that only estimates whether moves fit, and promises no balance of sizes.
    pub fn with_average_sizes(snapshot: &'a Snapshot) -> Result<Self, Error> {
        let mut bytes = per_slot(snapshot, Metric::Bytes);
        for shard in &snapshot.shards {
            let average = shard.figure(Metric::Bytes).filter(|it| it.source == Source::Average);
            let Some(figure) = average else { continue };
            let owned: usize = shard.slots.iter().map(|range| range.count()).sum();
            for range in &shard.slots {
                for slot in bytes.get_mut(range.indices()).into_iter().flatten() {
                    slot.get_or_insert(figure.total / owned as f64);
                }
            }
        }
        Self::with_bytes(snapshot, &bytes)
    }

    fn with_bytes(snapshot: &'a Snapshot, bytes: &[Option<f64>]) -> Result<Self, Error> {
        let mut map = Self {
            snapshot,
            owners: vec![None; SLOTS],
            holds: vec![None; SLOTS],
            bytes: Sums::of(bytes),
            keys: Sums::of(&per_slot(snapshot, Metric::Keys)),
            incoming: vec![0.0; snapshot.shards.len()],
        };
        let unusable = |text: String| Err(Error::Unusable(text));
        let mut ids = BTreeSet::new();
        for (position, shard) in snapshot.shards.iter().enumerate() {
            if !ids.insert(shard.id) {
                return unusable(format!("two shards have the id {}", shard.id));
            }
            for range in &shard.slots {
                let Some(slots) = map.owners.get_mut(range.indices()) else {
                    return unusable(format!("{range} is no range of slots"));
                };
                if slots.iter().any(Option::is_some) {
                    return unusable(format!("two shards own a slot of {range}"));
                }
                slots.fill(Some(position));
            }
        }

        let now = snapshot.sampled_at_ms.saturating_add(snapshot.sample_age_ms);
        for recent in &snapshot.recent {
            let until = recent.ended_at_ms.saturating_add(snapshot.limits.cool_down_ms);
            if now < until {
                map.hold(recent.range, Hold::CoolingDown);
            }
        }
        for range in &snapshot.excluded {
            map.hold(*range, Hold::Excluded);
        }
        for active in &snapshot.active {
            let target = snapshot.shards.iter().position(|shard| shard.id == active.to_shard);
            let Some(target) = target else {
                let (range, to) = (active.range, active.to_shard);
                return unusable(format!("{range} is on its way to shard {to}, which is unknown"));
            };
            map.give(active.range, target);
            map.hold(active.range, Hold::Active);
        }
        Ok(map)
    }

    fn hold(&mut self, range: SlotRange, hold: Hold) {
        if let Some(slots) = self.holds.get_mut(range.indices()) {
            slots.fill(Some(hold));
        }
    }

    fn give(&mut self, range: SlotRange, to: usize) {
        self.incoming[to] += self.bytes.over(range).unwrap_or_default();
        if let Some(slots) = self.owners.get_mut(range.indices()) {
            slots.fill(Some(to));
        }
    }

    /// Assigns a range to the shard `to`, and marks it as planned so that it cannot be moved again.
    pub(super) fn relocate(&mut self, range: SlotRange, to: usize) {
        self.give(range, to);
        self.hold(range, Hold::Planned);
    }

    /// The snapshot that the slot map was made from.
    pub fn snapshot(&self) -> &'a Snapshot {
        self.snapshot
    }

    /// The shards, in the order of their positions.
    pub fn shards(&self) -> &'a [Shard] {
        &self.snapshot.shards
    }

    /// The shard that owns a slot.
    pub fn owner(&self, slot: usize) -> Option<usize> {
        self.owners.get(slot).copied().flatten()
    }

    /// Why a slot must not move, or `None` if it may.
    pub fn hold_of(&self, slot: usize) -> Option<Hold> {
        self.holds.get(slot).copied().flatten()
    }

    /// How many slots a shard owns.
    pub fn owned(&self, shard: usize) -> usize {
        let mine = |owner: &&Option<usize>| **owner == Some(shard);
        self.owners.iter().filter(mine).count()
    }

    /// How many slots all shards own.
    pub fn assigned(&self) -> usize {
        self.owners.iter().flatten().count()
    }

    /// The slots of a shard that may move.
    pub fn movable(&self, shard: usize) -> Vec<SlotRange> {
        runs(|slot| self.owners[slot] == Some(shard) && self.holds[slot].is_none())
    }

    /// The slots of a shard that must not be moved for the reason given in `hold`.
    pub fn held(&self, shard: usize, hold: Hold) -> Vec<SlotRange> {
        runs(|slot| self.owners[slot] == Some(shard) && self.holds[slot] == Some(hold))
    }

    /// How much data a range holds, or `None` if the statistics do not cover all of its slots.
    pub fn bytes(&self, range: SlotRange) -> Option<u64> {
        self.bytes.over(range).map(|bytes| bytes.round() as u64)
    }

    /// The cost of moving a range, to compare ranges of equal length: bytes if they are known, keys
    /// otherwise.
    pub fn cost(&self, range: SlotRange) -> f64 {
        let bytes = self.bytes.over(range);
        bytes.or_else(|| self.keys.over(range)).unwrap_or_default()
    }

    /// Whether slots can be moved away from a shard.
    pub fn can_give(&self, shard: usize) -> Result<(), Obstacle> {
        self.reachable_master(shard).map(drop)
    }

    /// Whether slots can be moved to a shard.
    pub fn can_take(&self, shard: usize) -> Result<(), Obstacle> {
        let index = self.shards()[shard].index;
        if self.shards()[shard].draining {
            return Err(Obstacle {
                code: "target-draining",
                text: format!("shard {index} is being drained"),
            });
        }
        let master = self.reachable_master(shard)?;
        let Some(most) = self.snapshot.limits.max_fill_percent else {
            return Ok(());
        };
        for (what, used, total) in [
            ("disk", master.disk_used, master.disk_total),
            ("memory", master.memory_used, master.memory_total),
        ] {
            let (Some(used), Some(total @ 1..)) = (used, total) else {
                continue;
            };
            let percent = u128::from(used) * 100 / u128::from(total);
            if percent >= u128::from(most) {
                return Err(Obstacle {
                    code: "target-full",
                    text: format!(
                        "the {what} of shard {index}'s master is {percent} % full, and the limit is \
                         {most} %"
                    ),
                });
            }
        }
        Ok(())
    }

    /// How many more bytes the fullest node of a shard can take, beside those that are on their way to it or planned for
    /// it. `None` if nothing limits the shard.
    pub fn room(&self, shard: usize) -> Option<u64> {
        let percent = u64::from(self.snapshot.limits.max_fill_percent?);
        let nodes = self.snapshot.nodes.iter().filter(|it| it.shard == self.shards()[shard].id);
        let limits = nodes
            .flat_map(|it| [it.disk_used.zip(it.disk_total), it.memory_used.zip(it.memory_total)]);
        let rooms = limits.flatten().filter(|(_, total)| *total > 0);
        let room = rooms
            .map(|(used, total)| (total.saturating_mul(percent) / 100).saturating_sub(used))
            .min()?;
        Some(room.saturating_sub(self.incoming[shard].round() as u64))
    }

    /// Whether a range fits into a shard's [room](Self::room), with an eighth of its size to spare for the server's tables
    /// and buffers. A range of unknown size fits.
    pub fn fits(&self, range: SlotRange, shard: usize) -> bool {
        let both = self.bytes.over(range).zip(self.room(shard));
        both.is_none_or(|(bytes, room)| bytes * 1.125 <= room as f64)
    }

    fn reachable_master(&self, shard: usize) -> Result<&'a Node, Obstacle> {
        let (id, index) = (self.shards()[shard].id, self.shards()[shard].index);
        let masters = self.snapshot.nodes.iter();
        let mut masters =
            masters.filter(|node| node.shard == id && matches!(node.role, Role::Master));
        masters.find(|node| node.reachable).ok_or_else(|| Obstacle {
            code: "unreachable",
            text: format!("the master of shard {index} cannot be reached"),
        })
    }
}

/// The value of a metric for each slot. The value for a range is spread evenly over its slots.
pub fn per_slot(snapshot: &Snapshot, metric: Metric) -> Vec<Option<f64>> {
    let mut slots = vec![None; SLOTS];
    for statistics in &snapshot.statistics {
        let number = match metric {
            Metric::Keys => statistics.keys.map(|keys| keys as f64),
            Metric::Bytes => statistics.bytes.map(|bytes| bytes as f64),
            Metric::Ops => statistics.ops_per_second,
            Metric::Cpu => statistics.cpu_usec_per_second,
            Metric::Network => statistics.network_bytes_per_second,
        };
        let number = number.filter(|number| number.is_finite() && *number >= 0.0);
        if let (Some(number), Some(slots)) = (number, slots.get_mut(statistics.range.indices())) {
            let count = slots.len().max(1) as f64;
            slots.fill(Some(number / count));
        }
    }
    slots
}

/// Prefix sums of a per-slot metric, to sum it over any range. For each slot: the sum of all slots before it, and how
/// many of those have no value.
#[derive(Clone)]
struct Sums(Vec<(f64, usize)>);

impl Sums {
    fn of(numbers: &[Option<f64>]) -> Self {
        let mut sums = vec![(0.0, 0)];
        let (mut sum, mut missing) = (0.0, 0);
        for number in numbers {
            sum += number.unwrap_or_default();
            missing += usize::from(number.is_none());
            sums.push((sum, missing));
        }
        Self(sums)
    }

    /// The sum over a range, or `None` if one of its slots has no value.
    fn over(&self, range: SlotRange) -> Option<f64> {
        let (before, unknown) = self.0.get(usize::from(range.first))?;
        let (sum, missing) = self.0.get(usize::from(range.last) + 1)?;
        (missing == unknown).then(|| (sum - before).max(0.0))
    }
}
