//! Records when the leader committed its entries, to measure a member's lag in time. That says more than the number of
//! entries that it lacks.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The most samples that are kept. With one sample a second, they measure a lag of up to ten minutes exactly.
const MAX_SAMPLES: usize = 600;

/// Samples of the commit index with their times, oldest first.
#[derive(Default)]
pub(crate) struct CommitTimes(Mutex<VecDeque<(u64, Instant)>>);

impl CommitTimes {
    pub(crate) fn record(&self, committed: u64, now: Instant) {
        let mut samples = self.0.lock();
        if samples.back().is_none_or(|(last, _)| *last < committed) {
            samples.push_back((committed, now));
        }
        if samples.len() > MAX_SAMPLES {
            samples.pop_front();
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// How far in time a member that has the log up to `index` lags: the time since the next entry was committed. This
    /// is a lower bound, because commit times are only sampled.
    pub(crate) fn lag_of(&self, index: u64, now: Instant) -> Duration {
        let samples = self.0.lock();
        let first = samples.iter().find(|(committed, _)| *committed > index);
        first.map_or(Duration::ZERO, |(_, at)| now.saturating_duration_since(*at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_missing_entry_counts() {
        let (times, start) = (CommitTimes::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        for (second, committed) in [(0, 5), (1, 5), (10, 9), (20, 30)] {
            times.record(committed, at(second));
        }
        let lacked = |index| times.lag_of(index, at(60)).as_secs();
        assert_eq!([4, 5, 8, 9, 30].map(lacked), [60, 50, 50, 40, 0]);
    }
}
