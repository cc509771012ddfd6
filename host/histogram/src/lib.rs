//! A replacement for the crate `base2histogram`, with only the parts that openraft and `raft-log` use.
//!
//! The original crate (up to 0.2.4) fills tables for all 16 precisions when its first histogram is created: 26 MiB in
//! every member, for statistics that Portolan does not read. This replacement has a bucket for each power of two, and
//! no tables. Delete it, and its `[patch]` in the workspace's manifest, once the original builds only the tables that
//! are used.

#![forbid(unsafe_code)]

use std::fmt;
use std::marker::PhantomData;

/// A histogram with one bucket for each power of two.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()>([u64; 65], PhantomData<T>);

impl Default for Histogram {
    fn default() -> Self {
        Self::new()
    }
}

impl Histogram {
    /// Creates an empty histogram.
    pub fn new() -> Self {
        Self([0; 65], PhantomData)
    }

    /// Counts a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts a value several times.
    pub fn record_n(&mut self, value: u64, times: u64) {
        self.0[(u64::BITS - value.leading_zeros()) as usize] += times;
    }

    /// How many values were counted.
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The percentiles, each rounded down to a power of two.
    pub fn percentile_stats(&self) -> PercentileStats {
        let samples = self.total();
        let permilles = [1, 10, 50, 100, 500, 900, 990, 999];
        let [p0_1, p1, p5, p10, p50, p90, p99, p99_9] = permilles.map(|permille| {
            let (rank, mut seen) = ((samples * permille).div_ceil(1_000), 0);
            let digits = self.0.iter().position(|count| {
                seen += count;
                seen >= rank
            });
            digits.and_then(|it| it.checked_sub(1)).map_or(0, |it| 1 << it)
        });
        PercentileStats { samples, p0_1, p1, p5, p10, p50, p90, p99, p99_9 }
    }
}

/// The number of values, and their percentiles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

/// A text rendering of histograms, with one line for each.
#[derive(Default)]
pub struct AsciiChart(String);

impl AsciiChart {
    /// Creates an empty chart.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a histogram.
    #[must_use]
    pub fn add(self, name: &str, histogram: Histogram) -> Self {
        Self(format!("{}{name}: {}\n", self.0, histogram.percentile_stats()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_any_size_are_counted() {
        let mut histogram = Histogram::new();
        for (value, times) in [(0, 500), (1, 400), (100, 90), (u64::MAX, 10)] {
            histogram.record_n(value, times);
        }
        let it = histogram.percentile_stats();
        assert_eq!([it.samples, it.p50, it.p90, it.p99, it.p99_9], [1_000, 0, 1, 64, 1 << 63]);
    }
}
