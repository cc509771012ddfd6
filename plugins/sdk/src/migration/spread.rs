//! Turns the target slot counts of shards into moves.

use super::{Draft, SlotMap, SlotRange, Why};

/// Proposes moves until every shard has as many slots as `goals` says, or the budget is used up.
/// `givers` are the shards that have too many, the most urgent first.
///
/// Each shard in `givers` hands its surplus slots to the shard that is furthest below its goal. The longest range that
/// fits moves first. Ties go to the range that fragments the slot map least, and then to the cheapest to move.
pub fn spread(
    map: &mut SlotMap,
    draft: &mut Draft,
    goals: &[usize],
    givers: &[usize],
    why: impl Fn(&SlotMap, SlotRange, usize, usize) -> Why,
) {
    let mut lacks: Vec<usize> =
        (0..goals.len()).map(|shard| goals[shard].saturating_sub(map.owned(shard))).collect();
    for &giver in givers {
        let mut surplus = map.owned(giver).saturating_sub(goals[giver]);
        while surplus > 0 {
            let neediest = (0..lacks.len())
                .filter(|&shard| lacks[shard] > 0)
                .max_by_key(|&shard| (lacks[shard], usize::MAX - shard));
            let Some(taker) = neediest else {
                break;
            };
            let wanted = surplus.min(lacks[taker]);
            let Some(range) = pick(map, draft, giver, taker, wanted.min(draft.room())) else {
                if let Some(range) = map.movable(giver).first().and_then(|range| range.head(wanted))
                {
                    draft.reject_over_budget(map, range, giver, taker);
                }
                break;
            };
            let why = why(map, range, giver, taker);
            draft.propose(map, range, giver, taker, why);
            surplus -= range.count();
            lacks[taker] -= range.count();
        }
    }
}

/// The best range of at most `count` slots to move, or `None` if the budget allows none.
fn pick(
    map: &SlotMap,
    draft: &Draft,
    giver: usize,
    taker: usize,
    count: usize,
) -> Option<SlotRange> {
    if count == 0 {
        return None;
    }
    let movable = map.movable(giver);
    let longest = movable.iter().map(|range| range.count()).max()?;
    let count = count.min(longest);
    let mut best: Option<(Rank, SlotRange)> = None;
    for range in movable {
        // Take slots only from the ends of a range, because a hole in the middle would split the source shard's range.
        let ends = [SlotRange::head, SlotRange::tail];
        for end in ends {
            let Some(range) = largest(map, draft, range, count, end) else {
                continue;
            };
            let rank = Rank::of(map, range, giver, taker);
            if best.as_ref().is_none_or(|(least, _)| rank.is_better_than(least)) {
                best = Some((rank, range));
            }
        }
    }
    best.map(|(_, range)| range)
}

/// The longest range of up to `count` slots, taken from one end of `range`, whose data fits into the plan's budget of
/// bytes to move.
fn largest(
    map: &SlotMap,
    draft: &Draft,
    range: SlotRange,
    count: usize,
    end: fn(SlotRange, usize) -> Option<SlotRange>,
) -> Option<SlotRange> {
    let affordable =
        |count: &usize| end(range, *count).is_some_and(|piece| draft.affords(map, piece));
    let most = count.min(range.count());
    if affordable(&most) {
        return end(range, most);
    }
    // Binary search works because a longer slot range never has fewer bytes than a shorter one. The only exception is a
    // range whose size is unknown, because one of its slots has no statistics.
    let (mut fits, mut too_many) = (0, most);
    while fits + 1 < too_many {
        let middle = usize::midpoint(fits, too_many);
        if affordable(&middle) {
            fits = middle;
        } else {
            too_many = middle;
        }
    }
    end(range, fits)
}

/// How suitable a slot range is for a move from one shard to another.
struct Rank {
    slots: usize,
    /// By how much the move increases the total number of separate slot ranges that its source and target shards own.
    torn: i32,
    cost: f64,
}

impl Rank {
    fn of(map: &SlotMap, range: SlotRange, giver: usize, taker: usize) -> Self {
        let before = usize::from(range.first).checked_sub(1);
        let around = [before, Some(usize::from(range.last) + 1)];
        let owners = around.map(|slot| slot.and_then(|slot| map.owner(slot)));
        let count = |shard| {
            let own = owners.iter().filter(|owner| **owner == Some(shard));
            i32::try_from(own.count()).unwrap_or_default()
        };
        Self {
            slots: range.count(),
            torn: (count(giver) - 1) + (1 - count(taker)),
            cost: map.cost(range),
        }
    }

    fn is_better_than(&self, other: &Self) -> bool {
        let longer = other.slots.cmp(&self.slots);
        let torn = self.torn.cmp(&other.torn);
        let order = longer.then(torn).then(self.cost.total_cmp(&other.cost));
        order.is_lt()
    }
}
