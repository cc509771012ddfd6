//! Decides which slots move together, and which keys one `MIGRATE` carries. Nothing here does I/O.

use std::collections::VecDeque;
use std::time::Duration;

/// The most keys of one `MIGRATE`, and of one group. Source and target are blocked while a `MIGRATE` runs.
pub(super) const KEYS_AT_ONCE: u64 = 1_000;
/// The most bytes of one `MIGRATE` and of one group, unless they are those of a single key.
const BYTES_AT_ONCE: u64 = 4 << 20;
/// The most slots of a group, including the empty ones.
pub(super) const SLOTS_AT_ONCE: usize = 64;
/// How long the keys of a group should travel. Commands with several keys may get `TRYAGAIN` in an open slot.
const GROUP_TIME: Duration = Duration::from_millis(8);
/// The bounds of a group's slots with keys. Opening a group takes two round trips, which two `MIGRATE` hide. Near
/// servers gain from more, because they rewrite their topology file after each request that changes it.
const WIDTH: (u128, u128) = (2, 32);

/// The keys of one slot that one `MIGRATE` moves.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) database: u32,
    pub(super) keys: Vec<Vec<u8>>,
    pub(super) bytes: u64,
}

impl Batch {
    /// As many of the first keys as fit; at least one. A key has no size if it is gone.
    pub(super) fn of(database: u32, mut keys: Vec<Vec<u8>>, sizes: &[Option<u64>]) -> Self {
        let (mut count, mut bytes) = (0, 0_u64);
        for size in sizes.iter().take(keys.len()) {
            let more = bytes.saturating_add(size.unwrap_or(0));
            if count > 0 && more > BYTES_AT_ONCE {
                break;
            }
            (count, bytes) = (count + 1, more);
        }
        keys.truncate(count);
        Self { database, keys, bytes }
    }
}

/// A slot on its way.
#[derive(Debug, Default)]
pub(super) struct Slot {
    pub(super) number: u16,
    /// Whether the source regards itself as the owner.
    pub(super) at_source: bool,
    /// Whether the target regards itself as the owner.
    pub(super) at_target: bool,
    /// The number of its keys in the source's database 0.
    pub(super) keys: u64,
    /// Its first keys, once it is measured.
    pub(super) batch: Batch,
    /// Whether it needs more than one short `MIGRATE`.
    pub(super) is_big: bool,
}

impl Slot {
    /// Notes the slot's first keys, out of the `listed` ones.
    pub(super) fn measured(&mut self, batch: Batch, listed: usize) {
        self.is_big |=
            self.keys > KEYS_AT_ONCE || batch.keys.len() < listed || batch.bytes > BYTES_AT_ONCE;
        self.batch = batch;
    }
}

/// How many slots with keys a group should have, if one `MIGRATE` takes this long with its round trip.
pub(super) fn width_for(pace: Duration) -> usize {
    (GROUP_TIME.as_micros() / pace.as_micros().max(1)).clamp(WIDTH.0, WIDTH.1) as usize
}

/// Takes the next group: the first slot, and the following ones that fit beside it. Empty slots at the front are a group
/// of their own, so that they do not stay open if the target refuses the keys behind them.
pub(super) fn take_group(slots: &mut VecDeque<Slot>, width: usize) -> Vec<Slot> {
    let width = if slots.front().is_some_and(|it| it.keys == 0) { 0 } else { width };
    let (mut filled, mut keys, mut bytes) = (0, 0, 0_u64);
    let fitting = slots.iter().take(SLOTS_AT_ONCE).take_while(|it| {
        (filled, keys, bytes) = (
            filled + usize::from(it.keys > 0),
            keys + it.keys,
            bytes.saturating_add(it.batch.bytes),
        );
        !it.is_big && filled <= width && keys <= KEYS_AT_ONCE && bytes <= BYTES_AT_ONCE
    });
    let count = fitting.count().max(1).min(slots.len());
    slots.drain(..count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_keys_go_alone() {
        const HUGE: Option<u64> = Some(257 << 20);
        let size =
            |sizes: &[Option<u64>]| Batch::of(0, vec![vec![]; sizes.len()], sizes).keys.len();
        assert_eq!(size(&[Some(50); 100]), 100);
        assert_eq!(size(&[HUGE, Some(50)]), 1);
        assert_eq!(size(&[Some(50), None, HUGE]), 2);
        assert_eq!(size(&[Some(1 << 20); 100]), 4);
    }

    #[test]
    fn a_group_is_as_wide_as_the_distance_allows_and_a_big_slot_is_alone() {
        let slot = |keys| Slot { keys, is_big: keys > KEYS_AT_ONCE, ..Slot::default() };
        let mut slots = VecDeque::from([0, 0, 30, 0, 0, 30, 30, 5_000, 600, 600].map(slot));
        let width = width_for(Duration::from_millis(5));
        let groups = std::iter::repeat_with(|| take_group(&mut slots, width).len());
        assert_eq!(Vec::from_iter(groups.take(7)), [2, 4, 1, 1, 1, 1, 0]);
        assert_eq!((width, width_for(Duration::from_micros(200))), (2, 32));
    }
}
