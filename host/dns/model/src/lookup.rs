//! Looks up many keys of a sorted map.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::iter::Peekable;

/// Looks up keys in a sorted map, and remembers where the last one was found. If the next key follows it, one
/// comparison replaces a search. This pays off because the desired, existing and owned record sets of a zone have
/// nearly the same keys.
pub(crate) struct SortedLookup<'a, K, V> {
    map: &'a BTreeMap<K, V>,
    next: Peekable<Range<'a, K, V>>,
}

impl<'a, K: Ord, V> SortedLookup<'a, K, V> {
    pub(crate) fn new(map: &'a BTreeMap<K, V>) -> Self {
        Self { map, next: map.range::<K, _>(..).peekable() }
    }

    /// Like [`BTreeMap::get`].
    pub(crate) fn get(&mut self, key: &K) -> Option<&'a V> {
        if let Some((_, value)) = self.next.next_if(|(at, _)| *at == key) {
            return Some(value);
        }
        self.next = self.map.range::<K, _>(key..).peekable();
        let found = self.next.next_if(|(at, _)| *at == key);
        found.map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_in_any_order() {
        let map: BTreeMap<u32, u32> = [1, 2, 4, 5].map(|key| (key, 10 * key)).into();
        let mut lookup = SortedLookup::new(&map);
        for key in [1, 2, 3, 4, 5, 6, 2, 4, 0, 1, 1] {
            assert_eq!(lookup.get(&key), map.get(&key), "{key}");
        }
    }
}
