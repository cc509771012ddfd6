//! Deletes timeline records that are too old or too many. This happens only along with other writes, so an idle group
//! writes nothing.

use std::collections::BTreeMap;

use super::{Ledger, all, load};
use crate::availability::Gaps;
use crate::case::Case;
use crate::entry::{Entry, EntryKind};
use crate::keys::{self, SPACE};
use crate::{DAY_MS, KEPT_DAYS};

/// How many timeline entries are kept in each of two quotas: operators' changes, and all other entries.
const MAX_ENTRIES: [usize; 2] = [10_000, 20_000];
/// How many incidents that have ended are kept.
const MAX_INCIDENTS: usize = 1_000;
/// The limits on the number of timeline entries are enforced only after this many new entries have been added. Counting
/// the entries is slow, because it decodes each one.
const COUNTED_AFTER: u64 = 1_000;

/// Returns the index of the limit in [`MAX_ENTRIES`] that a timeline entry counts against. It is 0 for operators'
/// changes and the DNS provider updates that accompany them. It is 1 for everything else.
fn share_of(entry: &Entry) -> usize {
    usize::from(entry.kind != EntryKind::Change && entry.event != Entry::RECORDS_SENT)
}

impl Ledger {
    pub(super) fn prune(&mut self, has_incidents: bool) {
        // When expiring old timeline entries, do not count periods in which nothing was being recorded. Otherwise a
        // forward jump of the clock would delete them early.
        let oldest_ms = match self.is_clock_settled {
            true => load::<Gaps>(&self.state, keys::GAPS)
                .unwrap_or_default()
                .observed_before(self.now_ms, KEPT_DAYS * DAY_MS),
            false => 0,
        };
        let oldest = keys::entries_at(oldest_ms);
        let old = self.state.list(SPACE, keys::ENTRIES).take_while(|row| *row.key < *oldest);
        self.writes.extend(old.map(|row| (row.key.to_string(), None)));
        if self.head.last_entry / COUNTED_AFTER > self.counted_entry / COUNTED_AFTER {
            self.counted_entry = self.head.last_entry;
            self.thin_out_entries();
        }
        if has_incidents {
            self.prune_incidents(oldest_ms);
        }
    }

    /// Enforces each quota by deleting the oldest entries of the source that has the most. So a noisy client, zone or
    /// cluster displaces only its own entries.
    fn thin_out_entries(&mut self) {
        if self.state.list(SPACE, keys::ENTRIES).count() <= MAX_ENTRIES[0] {
            return;
        }
        let mut shares = MAX_ENTRIES.map(|_| BTreeMap::<_, Vec<String>>::new());
        for entry in all::<Entry>(&self.state, keys::ENTRIES) {
            let (share, key) = (share_of(&entry), keys::entry(&entry));
            shares[share].entry((entry.event, entry.subject)).or_default().push(key);
        }
        for (sources, most) in shares.into_iter().zip(MAX_ENTRIES) {
            let ranked = sources.into_values().flat_map(|keys| keys.into_iter().rev().enumerate());
            let mut ranked =
                Vec::from_iter(ranked.map(|(newer, key)| (newer, std::cmp::Reverse(key))));
            ranked.sort_unstable();
            self.writes.extend(ranked.into_iter().skip(most).map(|(_, key)| (key.0, None)));
        }
    }

    fn prune_incidents(&mut self, oldest_ms: u64) {
        let open = self.cases.values().filter(|it| it.is_open()).count();
        let mut surplus =
            self.state.list(SPACE, keys::INCIDENTS).count().saturating_sub(MAX_INCIDENTS + open);
        for Case { incident, .. } in all::<Case>(&self.state, keys::INCIDENTS) {
            let Some(ended_ms) = incident.ended_ms else { continue };
            if surplus == 0 && ended_ms >= oldest_ms {
                break;
            }
            surplus = surplus.saturating_sub(1);
            self.writes.push((keys::incident(incident.number), None));
        }
    }
}
