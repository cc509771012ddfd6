//! Finds the moves that even out a load which is known for each slot.

use portolan_plugin::migration::{Draft, SLOTS, SlotMap, SlotRange, Why};

use crate::balance::Balance;
use crate::packing::{Bin, Heavy, pack};

/// The most slots that are placed one by one.
const MOST_HEAVIES: usize = 256;
/// How many of the idlest shards are tried as the target of a range.
const MOST_TARGETS: usize = 4;

/// What a search aims at. The figures are parts of a shard's share.
pub(crate) struct Aim {
    /// Nothing moves unless a shard is this far above its share, and half as far above the best that it can reach.
    pub(crate) threshold: f64,
    /// The least load that a move takes away.
    pub(crate) least: f64,
    /// For each shard, whether its load is high enough to matter.
    pub(crate) matters: Vec<bool>,
}

impl Aim {
    /// How far a shard may stay above the best that it can reach.
    fn tolerance(&self) -> f64 {
        self.threshold / 4.0
    }
}

/// A range of slots that goes to another shard.
#[derive(Clone, Copy)]
pub(crate) struct Transfer {
    pub(crate) range: SlotRange,
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) load: f64,
}

impl Transfer {
    pub(crate) fn apply(&self, carried: &mut [f64]) {
        carried[self.from] -= self.load;
        carried[self.to] += self.load;
    }
}

/// The transfers that fit into the budget of `draft`, the most useful first. Empty if they would not lower the score.
pub(crate) fn search(balance: &Balance, map: &SlotMap, draft: &Draft, aim: &Aim) -> Vec<Transfer> {
    let mut kept = Search {
        balance,
        aim,
        map: map.clone(),
        draft: draft.clone(),
        carried: balance.carried(),
        found: vec![],
    };
    loop {
        let useful = kept.round();
        if useful.is_empty() {
            return kept.found;
        }
        useful.into_iter().for_each(|it| kept.make(it));
    }
}

/// What each shard has to keep once the heavy slots are placed.
struct Floors {
    /// The load that may not move, with all of its heavy slots.
    packed: Vec<f64>,
    /// The same with only the heaviest. The others may still fit into a gap.
    least: Vec<f64>,
}

/// Tries moves on copies of the slot map and of the plan.
#[derive(Clone)]
struct Search<'a> {
    balance: &'a Balance,
    aim: &'a Aim,
    map: SlotMap<'a>,
    draft: Draft,
    carried: Vec<f64>,
    found: Vec<Transfer>,
}

impl Search<'_> {
    /// The next transfers, if a shard is still worth relieving.
    fn round(&self) -> Vec<Transfer> {
        let (balance, threshold) = (self.balance, self.aim.threshold);
        let mut tried = Self { found: vec![], ..self.clone() };
        let floors = tried.place_heavies();
        let best = tried.goals(&floors.packed, &tried.takers());
        let is_worth_it = |shard: usize| {
            let (load, due) = (self.carried[shard], balance.due(shard));
            self.may_give(shard)
                && load > due * (1.0 + threshold)
                && load - best[shard] > due * threshold / 2.0
        };
        if !balance.shards().any(is_worth_it) {
            return vec![];
        }
        // A shard that has taken much may in turn give slots to one in which the first did not fit.
        while tried.level_out(&floors.least) && tried.draft.room() > 0 {}
        let per_move =
            self.map.snapshot().limits.max_slots_per_move.map_or(SLOTS, |it| it as usize);
        in_order(balance, self.carried.clone(), joined(tried.found, per_move))
    }

    fn may_give(&self, shard: usize) -> bool {
        self.aim.matters[shard] || self.carried[shard] > self.balance.load(shard)
    }

    fn takers(&self) -> Vec<usize> {
        self.balance.shards().filter(|&shard| self.map.can_take(shard).is_ok()).collect()
    }

    fn allows(&self, range: SlotRange, to: usize) -> bool {
        self.draft.affords(&self.map, range) && self.map.fits(range, to)
    }

    fn make(&mut self, transfer: Transfer) {
        let why = Why { priority: 0, code: "", text: String::new(), gain: 0.0 };
        self.draft.propose(&mut self.map, transfer.range, transfer.from, transfer.to, why);
        transfer.apply(&mut self.carried);
        self.found.push(transfer);
    }

    /// Moves the heavy slots that cannot stay together.
    fn place_heavies(&mut self) -> Floors {
        let (balance, takers) = (self.balance, self.takers());
        let mut bins = vec![Bin::default(); self.carried.len()];
        balance
            .shards()
            .for_each(|it| (bins[it].due, bins[it].carried) = (balance.due(it), self.carried[it]));
        let smallest_due = balance.shards().map(|it| balance.due(it)).fold(f64::MAX, f64::min);
        let mut heavies = vec![];
        for slot in 0..SLOTS {
            let owned =
                self.map.owner(slot).filter(|&it| bins[it].due > 0.0).zip(balance.loads.get(slot));
            let Some((home, load)) = owned else { continue };
            if self.map.hold_of(slot).is_some() || !self.may_give(home) {
                bins[home].floor += load;
            } else if load > smallest_due * self.aim.tolerance()
                && load >= bins[home].due * self.aim.least
            {
                heavies.push(Heavy { slot: slot as u16, load, home, targets: vec![] });
            }
        }
        heavies.sort_by(|one, other| other.load.total_cmp(&one.load));
        heavies.truncate(MOST_HEAVIES);
        for heavy in &mut heavies {
            let (range, home) = (single(heavy), heavy.home);
            heavy.targets =
                takers.iter().copied().filter(|&to| to != home && self.allows(range, to)).collect();
        }
        let places = loop {
            let places = pack(&heavies, &bins, self.aim.tolerance());
            let Some(first) = self.first_misfit(&heavies, &places) else { break places };
            // That shard is full once it has the heavier slots, so the others need another place.
            heavies[first..].iter_mut().for_each(|it| it.targets.retain(|&to| to != places[first]));
        };
        let mut floors = Vec::from_iter(bins.iter().map(|it| it.floor));
        let mut least = floors.clone();
        for (heavy, mut to) in heavies.iter().zip(places) {
            match to != heavy.home && self.draft.room() > 0 && self.allows(single(heavy), to) {
                true => self.make(Transfer {
                    range: single(heavy),
                    from: heavy.home,
                    to,
                    load: heavy.load,
                }),
                false => to = heavy.home,
            }
            floors[to] += heavy.load;
            least[to] = least[to].max(bins[to].floor + heavy.load);
        }
        Floors { packed: floors, least }
    }

    /// The index of the first heavy slot for which its place has no room left after those before it.
    fn first_misfit(&self, heavies: &[Heavy], places: &[usize]) -> Option<usize> {
        let mut tried = self.clone();
        heavies.iter().zip(places).position(|(heavy, &to)| {
            if to == heavy.home || tried.draft.room() == 0 {
                return false;
            }
            let fits = tried.map.fits(single(heavy), to);
            if fits && tried.allows(single(heavy), to) {
                tried.make(Transfer {
                    range: single(heavy),
                    from: heavy.home,
                    to,
                    load: heavy.load,
                });
            }
            !fits
        })
    }

    /// The load that each shard should end with: the same part of its share for all, as far as `floors` allow.
    fn goals(&self, floors: &[f64], takers: &[usize]) -> Vec<f64> {
        let at = |level: f64| {
            let mut goals = self.carried.clone();
            for shard in self.balance.shards() {
                let most = if takers.contains(&shard) { f64::MAX } else { self.carried[shard] };
                goals[shard] = (level * self.balance.due(shard)).max(floors[shard]).min(most);
            }
            goals
        };
        let all: f64 = self.carried.iter().sum();
        let levels = self.balance.shards().map(|it| self.carried[it] / self.balance.due(it));
        let (mut low, mut high) = (0.0, levels.fold(1.0, f64::max));
        for _ in 0..50 {
            let middle = f64::midpoint(low, high);
            *(if at(middle).iter().sum::<f64>() < all * (1.0 - 1e-12) {
                &mut low
            } else {
                &mut high
            }) = middle;
        }
        at(high)
    }

    /// Evens the shards out as far as `floors` allow. Returns whether that has moved anything.
    fn level_out(&mut self, floors: &[f64]) -> bool {
        let (mut takers, found) = (self.takers(), self.found.len());
        loop {
            let (goals, before) = (self.goals(floors, &takers), takers.len());
            if !self.relieve_all(&goals) && self.draft.room() > 0 {
                // Some shards could not be filled, so the others have to take more.
                takers.retain(|&it| {
                    goals[it] - self.carried[it] <= self.balance.due(it) * self.aim.tolerance()
                });
            }
            if takers.len() == before {
                return self.found.len() > found;
            }
        }
    }

    /// Brings each shard down to its goal, the fullest first. Returns whether all have got there.
    fn relieve_all(&mut self, goals: &[f64]) -> bool {
        let (balance, mut has_all) = (self.balance, true);
        let mut givers = Vec::from_iter(balance.shards().filter(|&shard| self.may_give(shard)));
        loop {
            let excess = |shard: usize| (self.carried[shard] - goals[shard]) / balance.due(shard);
            givers.sort_by(|&one, &other| excess(one).total_cmp(&excess(other)));
            let Some(&from) = givers.last().filter(|&&it| excess(it) > self.aim.tolerance()) else {
                return has_all;
            };
            if !self.relieve(from, goals) {
                has_all = false;
                givers.pop();
            }
        }
    }

    /// The best range with a load between `least` and `most` that the budget and the target's room allow.
    fn pick(&self, (from, to): (usize, usize), least: f64, most: f64) -> Option<Transfer> {
        let (loads, slots) = (&self.balance.loads, self.draft.room());
        let mut most = most;
        loop {
            let (range, load) =
                match loads.pick(&self.map, from, (least, most), slots, |it| self.allows(it, to)) {
                    Some(found) => found,
                    None => {
                        // The ranges with this much load hold too many bytes, if there are any.
                        most = loads.pick(&self.map, from, (least, most), slots, |_| true)?.1 / 2.0;
                        continue;
                    }
                };
            return Some(Transfer { range, from, to, load });
        }
    }

    /// Moves one range from a shard to another that is below its goal. Returns whether there was one.
    fn relieve(&mut self, from: usize, goals: &[f64]) -> bool {
        let room = |shard: usize| goals[shard] - self.carried[shard];
        let mut takers = self.takers();
        takers.retain(|&shard| {
            shard != from && room(shard) > -self.aim.tolerance() * self.balance.due(shard)
        });
        takers.sort_by(|&one, &other| room(other).total_cmp(&room(one)));
        let least = self.balance.due(from) * self.aim.least;
        // If no range fits exactly, its target may end up to the tolerance above its goal.
        let found = takers.into_iter().take(MOST_TARGETS).find_map(|to| {
            [0.0, self.aim.tolerance()].into_iter().find_map(|slack| {
                let most = (room(to) + slack * self.balance.due(to)).min(-room(from));
                self.pick((from, to), least, most)
            })
        });
        found.inspect(|it| self.make(*it)).is_some()
    }
}

fn single(heavy: &Heavy) -> SlotRange {
    SlotRange { first: heavy.slot, last: heavy.slot }
}

/// Joins neighbours that take the same way, up to `most_slots` in one.
fn joined(mut transfers: Vec<Transfer>, most_slots: usize) -> Vec<Transfer> {
    transfers.sort_by_key(|it| it.range.first);
    transfers.dedup_by(|next, kept| {
        let follows = (kept.from, kept.to, kept.range.last + 1)
            == (next.from, next.to, next.range.first)
            && kept.range.count() + next.range.count() <= most_slots;
        if follows {
            (kept.range.last, kept.load) = (next.range.last, kept.load + next.load);
        }
        follows
    });
    transfers
}

/// Orders transfers so that each leaves the lowest score, and drops the last ones unless they lower it.
fn in_order(
    balance: &Balance,
    mut carried: Vec<f64>,
    mut transfers: Vec<Transfer>,
) -> Vec<Transfer> {
    let mut ordered = vec![];
    let (mut lowest, mut useful) = (balance.score(&carried), 0);
    loop {
        let scores = transfers.iter().map(|it| {
            let mut after = carried.clone();
            it.apply(&mut after);
            balance.score(&after)
        });
        let Some((next, score)) =
            scores.enumerate().min_by(|(_, one), (_, other)| one.total_cmp(other))
        else {
            break;
        };
        let transfer = transfers.remove(next);
        transfer.apply(&mut carried);
        ordered.push(transfer);
        if score < lowest - 1e-6 {
            (lowest, useful) = (score, ordered.len());
        }
    }
    ordered.truncate(useful);
    ordered
}
