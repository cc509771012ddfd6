//! How much change history is kept, and which entries are removed first. Pure.

use std::collections::HashMap;

use portolan_consensus::Key;
use portolan_types::Revision;

/// A history entry counts as large if its stored changes take at least this many bytes.
pub(crate) const LARGE_BYTES: u64 = 32 << 10;

/// The limits on the age, number and size of change history entries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) age_ms: u64,
    pub(crate) zone_entries: usize,
    pub(crate) entry_bytes: u64,
    pub(crate) zone_bytes: u64,
    pub(crate) all_bytes: u64,
}

impl Bounds {
    /// Derives the size limits as fractions of `limits.max_live_bytes`, so that the history never fills the store.
    pub(crate) fn of(max_live_bytes: u64) -> Self {
        Self {
            age_ms: 90 * 86_400_000,
            zone_entries: 5_000,
            entry_bytes: max_live_bytes / 32,
            zone_bytes: max_live_bytes / 16,
            all_bytes: max_live_bytes / 8,
        }
    }
}

/// What the periodic cleanup does with an entry of a zone's change history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Kept,
    /// The entry stays listed, but its recorded changes are deleted.
    Emptied,
    Dropped,
}

/// The metadata of a stored history entry that is known without decoding it.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) key: Key,
    pub(crate) created: Revision,
    pub(crate) at_ms: u64,
    pub(crate) own_bytes: u64,
    pub(crate) parts: Vec<Key>,
    pub(crate) part_bytes: u64,
    pub(crate) fate: Fate,
}

impl Held {
    fn bytes(&self) -> u64 {
        match self.fate {
            Fate::Kept => self.own_bytes + self.part_bytes,
            Fate::Emptied => self.own_bytes,
            Fate::Dropped => 0,
        }
    }

    fn is_large(&self) -> bool {
        self.fate == Fate::Kept && self.part_bytes >= LARGE_BYTES
    }
}

/// A callback that takes an entry of the DNS change history. It returns the entry's author, and the first label of the
/// domain name that was changed.
pub(crate) type Source<'a> = &'a dyn Fn(&Held) -> (String, String);

/// Decides for each history entry whether to keep it, to keep only its summary, or to drop it. The entries of each zone
/// must be sorted oldest first.
pub(crate) fn judge(zones: Vec<&mut Vec<Held>>, bounds: Bounds, now_ms: u64, source: Source<'_>) {
    let mut all = Vec::new();
    for zone in zones {
        let mut young = Vec::new();
        for held in zone {
            match now_ms.saturating_sub(held.at_ms) > bounds.age_ms {
                true => held.fate = Fate::Dropped,
                false => young.push(held),
            }
        }
        thin_out(&mut young, bounds.zone_entries, source);
        shrink(&mut young, bounds.zone_bytes);
        all.extend(young);
    }
    all.sort_by_key(|it| it.created);
    shrink(&mut all, bounds.all_bytes);
}

/// Reduces a zone's change history to `most` entries. Entries are grouped by author and by the first label of their
/// domain name. Those with many newer entries in their group are dropped first. So a program that writes
/// `_acme-challenge` all day evicts only its own entries, even if people share its token.
fn thin_out(entries: &mut [&mut Held], most: usize, source: Source<'_>) {
    if entries.len() <= most {
        return;
    }
    let mut authors: HashMap<String, usize> = HashMap::new();
    let mut labels: HashMap<String, usize> = HashMap::new();
    let mut ranked = Vec::new();
    for (newer, held) in entries.iter_mut().rev().enumerate() {
        let (author, label) = source(held);
        let (by_author, at_label) = (authors.entry(author), labels.entry(label));
        let (by_author, at_label) = (by_author.or_default(), at_label.or_default());
        *by_author += 1;
        *at_label += 1;
        ranked.push(((*by_author * *at_label, newer), held));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    for (_, held) in ranked.into_iter().skip(most) {
        held.fate = Fate::Dropped;
    }
}

/// Shrinks a zone's change history to `room` bytes. First it reduces large entries to their summaries, oldest first,
/// until they fill at most half of `room`. This keeps them from crowding out small entries. Then it drops the oldest
/// entries.
fn shrink(entries: &mut [&mut Held], room: u64) {
    let mut total: u64 = entries.iter().map(|it| it.bytes()).sum();
    let large = entries.iter().filter(|it| it.is_large());
    let mut large: u64 = large.map(|it| it.part_bytes).sum();
    for held in entries.iter_mut().filter(|it| it.is_large()) {
        if total > room && large > room / 2 {
            held.fate = Fate::Emptied;
            total -= held.part_bytes;
            large -= held.part_bytes;
        }
    }
    for held in entries {
        if total > room {
            total -= held.bytes();
            held.fate = Fate::Dropped;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds {
        age_ms: 1_000,
        zone_entries: 5,
        entry_bytes: 2 * LARGE_BYTES,
        zone_bytes: 4 * LARGE_BYTES,
        all_bytes: 6 * LARGE_BYTES,
    };

    /// Builds a zone's history entries, one millisecond apart, starting at `first_ms`. Each pair is an entry's key,
    /// written as `AUTHOR LABEL`, and the size of its changes in bytes.
    fn zone(first_ms: u64, entries: &[(&str, u64)]) -> Vec<Held> {
        let held = (first_ms..).zip(entries).map(|(at_ms, (key, bytes))| Held {
            key: (*key).into(),
            created: Revision(at_ms),
            at_ms,
            own_bytes: 100,
            parts: Vec::new(),
            part_bytes: *bytes,
            fate: Fate::Kept,
        });
        held.collect()
    }

    /// Returns a string for each zone, with one letter per entry: Kept, Emptied or Dropped.
    fn fates(mut zones: Vec<Vec<Held>>, now_ms: u64) -> Vec<String> {
        let source = |held: &Held| {
            let (author, label) = held.key.split_once(' ').unwrap();
            (author.to_owned(), label.to_owned())
        };
        judge(zones.iter_mut().collect(), BOUNDS, now_ms, &source);
        let letter = |held: &Held| format!("{:?}", held.fate).remove(0);
        let letters = |zone: &Vec<Held>| zone.iter().map(letter).collect::<String>();
        zones.iter().map(letters).collect()
    }

    #[test]
    fn entries_past_the_maximum_age_are_dropped() {
        assert_eq!(fates(vec![zone(0, &[("ann www", 1); 3])], 1_001), ["DKK"]);
    }

    #[test]
    fn frequent_changes_at_one_label_evict_only_their_own_entries() {
        for robot in ["robot _acme-challenge", "ann _acme-challenge"] {
            let entries = [&[("ann www", 1), ("ann mail", 1)][..], &[(robot, 1); 8]].concat();
            let fates = fates(vec![zone(0, &entries)], 10).remove(0);
            assert_eq!(fates, "KKDDDDDKKK", "{robot}");
        }
    }

    #[test]
    fn old_large_entries_are_emptied_before_any_entry_is_dropped() {
        let (small, large) = (("ann www", 1), ("ann @", 2 * LARGE_BYTES));
        assert_eq!(fates(vec![zone(0, &[small, large, large, large])], 10), ["KEEK"]);
        let zones = [0, 10, 20].map(|first_ms| zone(first_ms, &[small, large]));
        assert_eq!(fates(zones.into(), 30), ["KE", "KK", "KK"]);
    }

    #[test]
    fn small_entries_do_not_push_out_the_newest_large_one() {
        let (small, large) = (("ann www", LARGE_BYTES - 1), ("ann @", 2 * LARGE_BYTES));
        assert_eq!(fates(vec![zone(0, &[small, small, small, large])], 10), ["DDKK"]);
    }
}
