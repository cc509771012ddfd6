//! The timestamps of the timeline, which keep increasing even if the system clock is set back.
//!
//! If the system clock is set back, the timeline's own clock is ahead of it. The timeline's clock then pauses, so that
//! the system clock can catch up. It still runs during incidents and briefly after each record, so that outages keep
//! their true lengths. Timestamps that were written while the system clock was far ahead are corrected.

use bytes::Bytes;
use portolan_consensus::State;
use portolan_consensus::documents::decode;
use serde_json::Value;

use super::{Ledger, all, load};
use crate::DAY_MS;
use crate::availability::{Gaps, History};
use crate::case::Case;
use crate::entry::Entry;
use crate::keys::{self, SPACE};

/// How far the timeline's time may be ahead of the system clock before the clock counts as set back. The clocks of two
/// leaders may differ by this much, and one update of the timeline may take this long.
const SLACK_MS: u64 = 10_000;
/// How long the timeline's own clock keeps running after each new record, in milliseconds. This matters after the
/// system clock is set back: the timeline's clock then pauses until the system clock has caught up. The extra running
/// time lets alerts that wait on a timer be sent.
const AFTERMATH_MS: u64 = 120_000;
/// After the system clock is set back, the timeline's own clock is ahead of it. Event timestamps are then moved forward
/// by that gap, if they are within this many milliseconds of the system clock. One hour covers events that are reported
/// late, and most expiry times of cached DNS answers.
const NEAR_MS: u64 = 3_600_000;
/// The furthest that an event's timestamp may lie in the future, in milliseconds. An outage's end is post-dated by the
/// DNS TTL, but never by this much.
const HORIZON_MS: u64 = 7 * DAY_MS;

impl Ledger {
    /// Begins an update of the timeline at the system time `clock_ms`. The store snapshot `state` must include all
    /// writes that `take_writes` has returned.
    pub fn advance(&mut self, state: State, clock_ms: u64) {
        if self.lead_ms() > SLACK_MS
            && (self.now_ms < self.head.written_ms + AFTERMATH_MS
                || self.cases.values().any(Case::is_open))
        {
            self.now_ms += clock_ms.saturating_sub(self.clock_ms).min(SLACK_MS);
        }
        (self.state, self.clock_ms, self.now_ms) = (state, clock_ms, self.now_ms.max(clock_ms));
    }

    /// The system time of the current update. The timeline's own timestamps are ahead of it if the clock was set back.
    pub fn clock_ms(&self) -> u64 {
        self.clock_ms
    }

    fn lead_ms(&self) -> u64 {
        self.now_ms - self.clock_ms
    }

    /// Converts a system clock timestamp to the timeline's own clock. The two differ only after the system clock was
    /// set back, because the timeline's clock does not follow it backwards.
    pub(super) fn recorded(&self, at_ms: u64) -> u64 {
        match self.lead_ms() {
            _ if at_ms > self.now_ms + HORIZON_MS => self.now_ms,
            ..=SLACK_MS => at_ms,
            lead_ms if at_ms.abs_diff(self.clock_ms) < NEAR_MS.min(lead_ms / 2) => at_ms + lead_ms,
            _ => at_ms.max(self.now_ms),
        }
    }

    /// Repairs timeline records that are dated in the future because the system clock was wrong. A repair is made in
    /// two cases: the clock jumped forward and then back again, or the clock is now stable but still over a day behind
    /// the records. Returns true after a repair. The caller must then store and reload the ledger.
    pub fn rewind(&mut self) -> bool {
        if self.lead_ms() <= SLACK_MS {
            return false;
        }
        let (state, clock_ms) = (self.state.clone(), self.clock_ms);
        let gaps: Gaps = load(&state, keys::GAPS).unwrap_or_default();
        let (floor_ms, by_ms) = match gaps.around(clock_ms) {
            Some((from_ms, until_ms)) if until_ms - from_ms + SLACK_MS >= self.lead_ms() => {
                (from_ms, until_ms - from_ms)
            }
            _ if self.is_clock_settled && self.lead_ms() > DAY_MS => (0, self.lead_ms()),
            _ => return false,
        };
        let moved = |at_ms: u64| {
            if at_ms > clock_ms {
                at_ms.saturating_sub(by_ms).clamp(floor_ms, clock_ms)
            } else {
                at_ms
            }
        };
        for mut entry in all::<Entry>(&state, keys::ENTRIES).filter(|it| it.at_ms > clock_ms) {
            let old_key = keys::entry(&entry);
            entry.at_ms = moved(entry.at_ms);
            self.put(keys::entry(&entry), &entry);
            self.writes.push((old_key, None));
        }
        for (key, record) in
            state.range(SPACE, keys::INCIDENTS, "").chain(state.range(SPACE, keys::OPEN, ""))
        {
            let mut document = serde_json::from_slice(&record.value).unwrap_or_default();
            if move_times(&mut document, &moved) {
                self.writes.push((key.to_string(), Some(Bytes::from(document.to_string()))));
            }
        }
        for (key, record) in state.range(SPACE, keys::AVAILABILITY, "") {
            let Ok(mut history) = decode::<History>(&key, &record.value) else { continue };
            let future = Vec::from_iter(history.changes().take_while(|it| it.0 > clock_ms));
            future
                .iter()
                .rev()
                .for_each(|(at_ms, condition)| history.set(moved(*at_ms), *condition));
            if !future.is_empty() {
                self.put(key.to_string(), &history);
            }
        }
        self.put(keys::GAPS.to_owned(), &gaps.moved(moved));
        self.head.notices.iter_mut().for_each(|it| it.at_ms = moved(it.at_ms));
        self.now_ms = moved(self.now_ms);
        (self.clock_ms, self.is_clock_settled) = (self.now_ms, false);
        true
    }
}

/// Replaces each timestamp (each `*_ms` field) in a JSON document with the result of calling `moved` on it. Returns
/// whether any has changed.
fn move_times(document: &mut Value, moved: &impl Fn(u64) -> u64) -> bool {
    let mut is_changed = false;
    for item in document.as_array_mut().into_iter().flatten() {
        is_changed |= move_times(item, moved);
    }
    for (name, value) in document.as_object_mut().into_iter().flatten() {
        is_changed |= match value.as_u64().filter(|_| name.ends_with("_ms")) {
            Some(at_ms) => std::mem::replace(value, moved(at_ms).into()) != *value,
            None => move_times(value, moved),
        };
    }
    is_changed
}
