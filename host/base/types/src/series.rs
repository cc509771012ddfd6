//! The last hour of a measurement, for a chart. It is kept in memory, and never in the store.

use std::collections::VecDeque;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const STEP_MS: u64 = 30_000;
const STEPS: u64 = 120;

/// The highest value that was measured in an interval of 30 seconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ChartSample")]
pub struct Sample {
    /// When the interval began, in milliseconds since 1970.
    pub at_ms: u64,
    /// The highest value in the interval.
    pub value: f32,
}

/// A time series that keeps the highest measurement of each 30-second interval of the last hour.
#[derive(Debug, Clone, Default)]
pub struct Series {
    last_step: u64,
    /// The value of each 30-second step, newest first. A step without a measurement is NaN.
    values: VecDeque<f32>,
}

impl Series {
    /// Adds a measurement. If the clock has gone back, the series starts over.
    pub fn add(&mut self, at_ms: u64, value: f32) {
        let step = at_ms / STEP_MS;
        match step.checked_sub(std::mem::replace(&mut self.last_step, step)) {
            Some(passed @ ..STEPS) => {
                self.values.truncate((STEPS - passed) as usize);
                (0..passed).for_each(|_| self.values.push_front(f32::NAN));
            }
            _ => self.values.clear(),
        }
        let earlier = self.values.pop_front().unwrap_or(f32::NAN);
        self.values.push_front(earlier.max(value));
    }

    /// The 30-second intervals that have a measurement, oldest first.
    pub fn samples(&self, now_ms: u64) -> Vec<Sample> {
        let all =
            self.values.iter().enumerate().rev().map(|(age, &value)| Sample {
                at_ms: (self.last_step - age as u64) * STEP_MS,
                value,
            });
        all.filter(|it| !it.value.is_nan() && it.at_ms + STEPS * STEP_MS > now_ms).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_has_the_peaks_of_one_hour_and_no_value_for_a_gap() {
        let mut series = Series::default();
        let shown = |series: &Series, now_ms| {
            Vec::from_iter(series.samples(now_ms).iter().map(|it| (it.at_ms, it.value)))
        };
        for (at_ms, value) in [(30_000, 2.0), (31_000, 5.0), (32_000, 1.0), (95_000, 0.0)] {
            series.add(at_ms, value);
        }
        assert_eq!(shown(&series, 95_000), [(30_000, 5.0), (90_000, 0.0)]);
        assert_eq!(shown(&series, 3_650_000), [(90_000, 0.0)]);
        (4..1_000).for_each(|step| series.add(step * STEP_MS, 1.0));
        assert_eq!(series.values.len(), 120);
        series.add(60_000, 7.0);
        assert_eq!(shown(&series, 60_000), [(60_000, 7.0)]);
    }
}
