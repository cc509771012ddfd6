//! Unmanaged changes: what changed in a zone although Portolan did not ask its provider for it.
//!
//! A provider that changes another record set, by mistake or on purpose, does not report it. So the zone as
//! it was read before a write is kept and compared with the next read. Others may change the zone at the same
//! moment. A single such change is only reported. If it happens after several writes in a row, the provider
//! is held responsible.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{Observation, RecordData, RecordKey, RecordSet};

/// Writing one record set should leave the others unchanged. If others change during this many writes in a row, the DNS
/// provider is blamed, not coincidence.
const NO_COINCIDENCE: u32 = 3;

/// Detects changes in one zone that Portolan did not ask for. Detection is best effort: the state is only in memory, so
/// a restart or a change of leader resets it.
#[derive(Default)]
pub(crate) struct UnmanagedChanges {
    written: Option<LastWrite>,
    in_a_row: u32,
}

struct LastWrite {
    /// The zone, as it was read before the write.
    before: BTreeMap<RecordKey, RecordSet>,
    asked: BTreeSet<RecordKey>,
}

impl UnmanagedChanges {
    /// Records that changes to the record sets in `asked` were sent to the provider. `before` is the zone's content
    /// before those changes.
    pub(crate) fn record_write(
        &mut self,
        before: Observation,
        asked: impl Iterator<Item = RecordKey>,
    ) {
        self.written = Some(LastWrite { before: before.sets, asked: asked.collect() });
    }

    /// Adds `keys` to the record sets that Portolan itself has changed since the last full read of the zone, so that
    /// they are not reported as outside changes.
    pub(crate) fn record_more(&mut self, keys: impl Iterator<Item = RecordKey>) {
        if let Some(written) = &mut self.written {
            written.asked.extend(keys);
        }
    }

    /// Returns the record sets that changed at the DNS provider since Portolan's last write, but were not part of that
    /// write. Only the first call after each write makes this comparison.
    pub(crate) fn compare(&mut self, now: &Observation) -> Vec<RecordKey> {
        let Some(LastWrite { before, asked }) = self.written.take() else {
            return vec![];
        };
        fn data(set: Option<&RecordSet>) -> Option<&RecordData> {
            set.map(|set| &set.data)
        }
        let keys = before.keys().chain(now.sets.keys());
        let changed: BTreeSet<&RecordKey> = keys
            .filter(|key| !asked.contains(key))
            .filter(|key| data(before.get(key)) != data(now.sets.get(key)))
            .collect();
        self.in_a_row = match changed.is_empty() {
            true => 0,
            false => self.in_a_row + 1,
        };
        changed.into_iter().cloned().collect()
    }

    /// Detects a DNS provider that changes record sets that Portolan did not ask it to change. Returns after how many
    /// writes in a row this has happened. `None` if that could still be a coincidence.
    pub(crate) fn is_no_coincidence(&self) -> Option<u32> {
        (self.in_a_row >= NO_COINCIDENCE).then_some(self.in_a_row)
    }
}

#[cfg(test)]
mod tests {
    use portolan_dns::{DomainName, LineCode, RecordType, RecordValue, SetId, ZoneName};

    use super::*;

    fn zone(sets: &[(&str, u32)]) -> Observation {
        let zone = ZoneName::parse("example.com").unwrap();
        let set = |(name, ttl): &(&str, u32)| {
            let key = RecordKey {
                name: DomainName::in_zone(name, &zone).unwrap(),
                rtype: RecordType::parse("A").unwrap(),
                line: LineCode::default_line(),
                set_id: SetId::none(),
            };
            let data = RecordData { ttl: *ttl, values: Vec::<RecordValue>::new() };
            (key.clone(), RecordSet::desired(key, data))
        };
        Observation { sets: sets.iter().map(set).collect(), ..Observation::default() }
    }

    #[test]
    fn only_sets_that_were_not_written_count_as_unmanaged_changes() {
        let (before, after) =
            (zone(&[("a", 1), ("b", 1), ("c", 1)]), zone(&[("a", 2), ("b", 2), ("c", 2)]));
        let key = |name: &str| zone(&[(name, 1)]).sets.into_keys();
        let mut changes = UnmanagedChanges::default();
        changes.record_write(before, key("a"));
        changes.record_more(key("b"));
        let found = changes.compare(&after);
        assert_eq!(found, key("c").collect::<Vec<_>>());
        assert_eq!(changes.compare(&after), []);
    }
}
