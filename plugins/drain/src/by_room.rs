//! Places slots by the room that their targets have, for a cluster in which a division by weight would not fit.

use portolan_plugin::migration::{Draft, SlotMap, SlotRange, Why};

use crate::drain::percent;

/// A slot is placed by itself if it has more than this part of all that is to move.
const BIG: u64 = 50;

/// Moves the slots of the shards in `leaving` to those in `takers`. The big slots go first, while there is most choice.
pub(crate) fn place(
    map: &mut SlotMap,
    draft: &mut Draft,
    leaving: &[usize],
    takers: &[usize],
    priority: impl Fn(usize) -> u32,
) {
    let leaving =
        Vec::from_iter(leaving.iter().copied().filter(|&shard| map.can_give(shard).is_ok()));
    let mut placer = Placer { map, draft, takers, priority: &priority };
    let all = placer.bytes_left(&leaving);
    let mut big = vec![];
    for &from in &leaving {
        let slots = placer.map.movable(from).into_iter().flat_map(|it| it.first..=it.last);
        let slots = slots.map(|slot| SlotRange { first: slot, last: slot });
        big.extend(slots.filter(|it| placer.bytes(*it) > all / BIG).map(|it| (it, from)));
    }
    big.sort_by_key(|(slot, _)| std::cmp::Reverse(placer.bytes(*slot)));
    for (slot, from) in big {
        placer.give(slot, from, u64::MAX);
    }
    for &from in &leaving {
        for mut rest in placer.map.movable(from) {
            loop {
                let portion = placer.portion(placer.bytes_left(&leaving));
                // A slot that fits nowhere is passed over.
                let given = placer.give(rest, from, portion).unwrap_or(rest.count());
                let Some(tail) = rest.tail(rest.count().saturating_sub(given.max(1))) else {
                    break;
                };
                rest = tail;
            }
        }
    }
}

struct Placer<'a, 'b> {
    map: &'a mut SlotMap<'b>,
    draft: &'a mut Draft,
    takers: &'a [usize],
    priority: &'a dyn Fn(usize) -> u32,
}

impl Placer<'_, '_> {
    fn bytes(&self, range: SlotRange) -> u64 {
        self.map.bytes(range).unwrap_or_default()
    }

    fn room(&self, shard: usize) -> u64 {
        self.map.room(shard).unwrap_or(u64::MAX)
    }

    fn bytes_left(&self, leaving: &[usize]) -> u64 {
        let ranges = leaving.iter().flat_map(|&shard| self.map.movable(shard));
        ranges.fold(0, |sum, range| sum.saturating_add(self.bytes(range)))
    }

    /// How many of `bytes` the roomiest shard takes if all that take any are left with the same room.
    fn portion(&self, bytes: u64) -> u64 {
        let mut rooms =
            Vec::from_iter(self.takers.iter().map(|&shard| u128::from(self.room(shard))));
        rooms.sort_unstable_by(|one, other| other.cmp(one));
        let (mut sum, mut level) = (0, 0);
        for (room, count) in rooms.iter().zip(1..) {
            sum += room;
            level = level.max(sum.saturating_sub(bytes.into()) / count);
        }
        let portion = rooms.first().map_or(0, |most| most - level);
        // Without a least portion, the last bytes would travel in ever smaller moves.
        u64::try_from(portion).unwrap_or(u64::MAX).max(bytes.min(1 << 16))
    }

    /// Gives the roomiest shard the first slots of `range`, about `portion` bytes of them. Returns their number, which is 0
    /// if the first slot does not fit. `None` if the budget is used up.
    fn give(&mut self, range: SlotRange, from: usize, portion: u64) -> Option<usize> {
        let to = self
            .takers
            .iter()
            .copied()
            .max_by_key(|&shard| (self.room(shard), usize::MAX - shard))?;
        let (room, first) = (self.room(to), range.head(1)?);
        let (giver, taker) = (self.map.shards()[from].index, self.map.shards()[to].index);
        if self.bytes(first) > room {
            let text = format!(
                "slots stay on shard {giver}: they fit nowhere, because the roomiest shard, {taker}, can take only {} more",
                mib(room)
            );
            let is_small = self.bytes(first) <= self.bytes(range) / range.count() as u64 * 2;
            self.draft.reject(
                self.map,
                if is_small { range } else { first },
                from,
                None,
                "no-room",
                text,
            );
            return Some(if is_small { range.count() } else { 0 });
        }
        let most = room.min(portion.max(self.bytes(first)));
        let heads =
            (1..=range.count().min(self.draft.room())).filter_map(|count| range.head(count));
        let head = heads
            .take_while(|it| self.bytes(*it) <= most && self.draft.affords(self.map, *it))
            .last();
        let Some(head) = head else {
            self.draft.reject_over_budget(self.map, range, from, to);
            return None;
        };
        let has_room = match self.map.room(to) {
            Some(room) => format!("has room for {}", mib(room)),
            None => "has no limit".to_owned(),
        };
        let why = Why {
            priority: (self.priority)(from),
            code: "drain",
            text: format!(
                "shard {giver} is being emptied; slots {head} with {} go to shard {taker}, which {has_room}",
                mib(self.bytes(head))
            ),
            gain: percent(head.count(), self.map),
        };
        self.draft.propose(self.map, head, from, to, why);
        Some(head.count())
    }
}

fn mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / 1_048_576.0)
}
