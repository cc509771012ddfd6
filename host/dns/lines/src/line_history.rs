//! A day of latencies and outages between one ISP line and one site. Pure: the time is an argument.

use std::collections::BTreeMap;

use portolan_types::Document;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How many outages the history stores. Beyond that, the two outages that are closest in time are merged.
const MAX_OUTAGES: usize = 64;

/// Whether the clients of a line can reach a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Reachability {
    /// All checks pass.
    Up,
    /// All health checks pass again, but the site gets its ISP lines back only once it is stable.
    Returning,
    /// Some of the site's addresses or services fail their checks.
    Partial,
    /// The site's own check fails, or all checks of its services fail.
    Down,
    /// The site's health checks have not produced a verdict yet.
    Unknown,
}

/// A time in which the clients of a line could not reach a site. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineOutage {
    /// When the outage began.
    pub from_ms: u64,
    /// When the outage ended. Missing while it lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Whether the outage affected only some of the site's addresses or services.
    pub partial: bool,
}

/// The latencies and outages between one line and one site during the last day. It takes a few kilobytes at most.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineHistory {
    /// The mean latency in each ten-minute step, by the step's start time. Both are in milliseconds.
    pub latencies: BTreeMap<u64, u32>,
    /// The outages, oldest first.
    pub outages: Vec<LineOutage>,
}

impl Document for LineHistory {}

impl LineHistory {
    /// How far the history reaches back: one day.
    pub const SPAN_MS: u64 = 86_400_000;
    /// The history stores one latency for each step of this length: ten minutes.
    pub const STEP_MS: u64 = 600_000;

    /// The start of the ten-minute step that contains `at_ms`.
    pub fn step_of(at_ms: u64) -> u64 {
        at_ms - at_ms % Self::STEP_MS
    }

    /// Whether the history has neither latencies nor outages.
    pub fn is_empty(&self) -> bool {
        self.latencies.is_empty() && self.outages.is_empty()
    }

    /// Adds a site's current reachability and latency, as seen from an ISP line, to the history. Only the first latency
    /// of each ten-minute interval is stored, but every start and end of an outage is. Entries older than a day are
    /// removed.
    pub fn record(&mut self, now_ms: u64, state: Reachability, latency_ms: Option<u32>) {
        let step_ms = Self::step_of(now_ms);
        if let Some(latency_ms) = latency_ms {
            self.latencies.entry(step_ms).or_insert(latency_ms);
        }
        let failing = matches!(state, Reachability::Down | Reachability::Partial);
        let partial = failing.then_some(state == Reachability::Partial);
        let open = self.outages.last_mut().filter(|it| it.until_ms.is_none());
        if open.as_ref().map(|it| it.partial) != partial {
            if let Some(open) = open {
                open.until_ms = Some(now_ms.max(open.from_ms));
            }
            self.outages.extend(partial.map(|partial| LineOutage {
                from_ms: now_ms,
                until_ms: None,
                partial,
            }));
        }
        // Drop entries more than a day away in either direction, because a former leader's clock may have been ahead.
        let is_recent = |at_ms: u64| at_ms.abs_diff(step_ms) <= Self::SPAN_MS;
        self.latencies.retain(|at_ms, _| is_recent(*at_ms));
        self.outages.retain(|it| it.until_ms.is_none_or(is_recent));
        if self.outages.len() > MAX_OUTAGES {
            self.join_closest();
        }
    }

    fn join_closest(&mut self) {
        let gap = |at: &usize| {
            let ended_ms = self.outages[at - 1].until_ms.unwrap_or(0);
            self.outages[*at].from_ms.saturating_sub(ended_ms)
        };
        if let Some(at) = (1..self.outages.len()).min_by_key(gap) {
            let later = self.outages.remove(at);
            let earlier = &mut self.outages[at - 1];
            earlier.until_ms = later.until_ms;
            earlier.partial &= later.partial;
        }
    }
}

#[cfg(test)]
mod tests {
    use Reachability::{Down, Partial, Unknown, Up};

    use super::*;

    #[test]
    fn outages_begin_and_end_and_probes_within_a_step_change_nothing() {
        let mut history = LineHistory::default();
        for (at_ms, state) in [(1, Up), (2, Partial), (3, Down), (4, Down), (5, Up), (6, Down)] {
            history.record(at_ms, state, Some(at_ms as u32 * 10));
        }
        let outages = history.outages.iter();
        let outages: Vec<_> = outages.map(|it| (it.from_ms, it.until_ms, it.partial)).collect();
        assert_eq!(outages, [(2, Some(3), true), (3, Some(5), false), (6, None, false)]);
        assert_eq!(history.latencies, [(0, 10)].into());

        history.record(2 * LineHistory::SPAN_MS, Down, None);
        assert_eq!(history.outages[0].from_ms, 6, "it still lasts");
        history.record(2 * LineHistory::SPAN_MS, Unknown, None);
        history.record(4 * LineHistory::SPAN_MS, Unknown, None);
        assert!(history.is_empty());
    }

    #[test]
    fn history_of_a_flapping_site_stays_small_and_covers_the_last_days_outages() {
        let mut history = LineHistory::default();
        let minutes = (0..3 * 1_440).map(|minute| minute * 60_000);
        let is_down = |at_ms: &u64| (at_ms / 60_000).is_multiple_of(7);
        for at_ms in minutes.clone() {
            history.record(at_ms, if is_down(&at_ms) { Down } else { Up }, Some(100));
        }
        assert!(serde_json::to_vec(&history).unwrap().len() < 8 << 10);
        for at_ms in minutes.skip(2 * 1_440).filter(is_down) {
            let covers =
                |it: &LineOutage| (it.from_ms..it.until_ms.unwrap_or(u64::MAX)).contains(&at_ms);
            assert!(history.outages.iter().any(covers), "{at_ms}");
        }
    }
}
