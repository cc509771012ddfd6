//! The load of each slot, and the search for a range with a given load.

use portolan_plugin::balancing::{Snapshot, Source};
use portolan_plugin::migration::{SlotMap, SlotRange, per_slot, runs};

use crate::Load;

/// A slot range is good enough to move if it carries at least this fraction of the load that should be moved. The
/// shortest such range is chosen, because every moved slot has a cost.
const GOOD_ENOUGH: f64 = 0.8;

/// The load of each slot.
pub(crate) struct Loads(Vec<Option<f64>>);

impl Loads {
    /// The loads, and whether some are only the even share of a shard's total.
    pub(crate) fn of(snapshot: &Snapshot, map: &SlotMap, load: Load) -> (Self, bool) {
        let (mut loads, mut has_averages) = (per_slot(map.snapshot(), load.metric()), false);
        for shard in &snapshot.shards {
            let figure = shard.figure(load.metric()).filter(|it| it.source == Source::Average);
            let Some(figure) = figure.filter(|it| it.total.is_finite() && it.total >= 0.0) else {
                continue;
            };
            let owned: usize = shard.slots.iter().map(|it| it.count()).sum();
            for slots in shard.slots.iter().map(|it| it.indices()) {
                loads.get_mut(slots).unwrap_or_default().fill(Some(figure.total / owned as f64));
                has_averages = true;
            }
        }
        (Self(loads), has_averages)
    }

    /// The total load of the slots for which `counts` returns true. The loads are added in slot order, so the same
    /// slots always give exactly the same floating-point sum.
    pub(crate) fn sum(&self, counts: impl Fn(usize) -> bool) -> f64 {
        let slots = self.0.iter().enumerate();
        let numbers = slots.filter_map(|(slot, load)| load.filter(|_| counts(slot)));
        numbers.fold(0.0, |sum, load| sum + load)
    }

    pub(crate) fn get(&self, slot: usize) -> Option<f64> {
        self.0[slot]
    }

    pub(crate) fn is_known(&self, slot: usize) -> bool {
        self.0[slot].is_some()
    }

    /// The slot of a shard with the highest load, and that load.
    pub(crate) fn hottest(&self, map: &SlotMap, shard: usize) -> Option<(SlotRange, f64)> {
        let slots = (0..self.0.len()).filter(|&slot| map.owner(slot) == Some(shard));
        let loads = slots.filter_map(|slot| Some((slot, self.0[slot]?)));
        let (slot, load) =
            loads.max_by(|(a, one), (b, other)| one.total_cmp(other).then(b.cmp(a)))?;
        let slot = u16::try_from(slot).ok()?;
        let range = SlotRange { first: slot, last: slot };
        Some((range, load))
    }

    /// Picks the best range of slots to move away from a shard. Its load must be between `least` and `most`. It must
    /// have at most `slots` slots and satisfy `affordable`. The shortest range with a load of nearly `most` wins, or
    /// else the range with the highest load.
    pub(crate) fn pick(
        &self,
        map: &SlotMap,
        shard: usize,
        (least, most): (f64, f64),
        slots: usize,
        affordable: impl Fn(SlotRange) -> bool,
    ) -> Option<(SlotRange, f64)> {
        let movable = |slot| {
            map.owner(slot) == Some(shard) && map.hold_of(slot).is_none() && self.is_known(slot)
        };
        let nearly = least.max(most * GOOD_ENOUGH);
        let mut shortest: Option<(SlotRange, f64)> = None;
        let mut fullest: Option<(SlotRange, f64)> = None;
        for run in runs(movable) {
            let window = Window::of(&self.0, run);
            for (range, load) in window.shortest(nearly) {
                let is_shorter = shortest.is_none_or(|(best, _)| range.count() < best.count());
                if is_shorter && load <= most && range.count() <= slots && affordable(range) {
                    shortest = Some((range, load));
                }
            }
            for (range, load) in window.fullest(most, slots) {
                let is_fuller = fullest.is_none_or(|(_, best)| load > best);
                if is_fuller && load >= least && affordable(range) {
                    fullest = Some((range, load));
                }
            }
        }
        shortest.or(fullest)
    }
}

/// A run of consecutive slots with their loads, which is searched for a slot range to move.
struct Window {
    run: SlotRange,
    /// Prefix sums of the load: for each slot in the range `run`, the total load of the slots before it in that range.
    before: Vec<f64>,
}

impl Window {
    fn of(loads: &[Option<f64>], run: SlotRange) -> Self {
        let mut before = vec![0.0];
        let mut sum = 0.0;
        for slot in run.indices() {
            sum += loads[slot].unwrap_or_default();
            before.push(sum);
        }
        Self { run, before }
    }

    /// Returns a range of hash slots within this window (a run of consecutive slots), and the range's load. `first` and
    /// `end` are positions in the window, and `end` is exclusive.
    fn range(&self, first: usize, end: usize) -> Option<(SlotRange, f64)> {
        let range = self.run.head(end)?.tail(end.checked_sub(first)?)?;
        Some((range, self.before[end] - self.before[first]))
    }

    /// For each slot, finds the shortest slot range that ends at it and has a load of at least `least`. Returns these
    /// ranges with their loads.
    fn shortest(&self, least: f64) -> Vec<(SlotRange, f64)> {
        let mut ranges = Vec::new();
        let mut first = 0;
        for end in 1..self.before.len() {
            while first + 1 < end && self.before[end] - self.before[first + 1] >= least {
                first += 1;
            }
            if self.before[end] - self.before[first] >= least {
                ranges.extend(self.range(first, end));
            }
        }
        ranges
    }

    /// Finds candidate slot ranges to move: for each slot, the longest range that ends there. A range may have a load
    /// of at most `most`, and at most `slots` slots. Slots without load are trimmed from both ends.
    fn fullest(&self, most: f64, slots: usize) -> Vec<(SlotRange, f64)> {
        let mut ranges = Vec::new();
        let mut first = 0;
        for end in 1..self.before.len() {
            while first < end
                && (self.before[end] - self.before[first] > most || end - first > slots)
            {
                first += 1;
            }
            let is_idle = |slot: usize| self.before[slot + 1] <= self.before[slot];
            let busy = (first..end).find(|&slot| !is_idle(slot));
            if let Some(busy) = busy.filter(|_| !is_idle(end - 1)) {
                ranges.extend(self.range(busy, end));
            }
        }
        ranges
    }
}
