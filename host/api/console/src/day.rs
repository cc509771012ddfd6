//! Computes the chart of one day's latencies and outages between an ISP line and a site. The chart is 1,440 units wide,
//! one for each minute, and 100 units high.

use minijinja::value::Serde;
use minijinja::{Error, Value};
use serde::{Deserialize, Serialize};

use crate::render::typed;

const MINUTE_MS: u64 = 60_000;
const DAY_MINUTES: u64 = 1_440;
/// The interval that each latency value of the API covers.
const STEP_MS: u64 = 10 * MINUTE_MS;
/// The height at which the chart draws the highest latency. It is below the full height, to leave room for the stroke.
const TOP: u64 = 85;
const BOTTOM: u64 = 95;

#[derive(Deserialize)]
struct Day {
    latencies: Vec<DayStep>,
    outages: Vec<Outage>,
}

#[derive(Deserialize)]
struct DayStep {
    from_ms: u64,
    latency_ms: u64,
}

#[derive(Deserialize)]
struct Outage {
    from_ms: u64,
    until_ms: Option<u64>,
    partial: bool,
}

#[derive(Debug, PartialEq, Serialize)]
struct Chart {
    /// The latencies as an SVG path, with a gap where none was measured.
    path: String,
    bands: Vec<Band>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Band {
    x: u64,
    width: u64,
    partial: bool,
}

/// The template function `day_chart(cell, now_ms, highest_ms)`. All charts of one ISP line get the same `highest_ms`,
/// so that they have the same scale.
pub(crate) fn chart(day: &Value, now_ms: u64, highest_ms: u64) -> Result<Value, Error> {
    Ok(Value::from(Serde(draw(&typed(day)?, now_ms, highest_ms))))
}

fn draw(day: &Day, now_ms: u64, highest_ms: u64) -> Chart {
    let x = |at_ms: u64| DAY_MINUTES.saturating_sub(now_ms.saturating_sub(at_ms) / MINUTE_MS);
    let (mut path, mut ended_ms) = (String::new(), None);
    for step in &day.latencies {
        let y = BOTTOM - (step.latency_ms * TOP / highest_ms.max(1)).min(TOP);
        let (left, until_ms) = (x(step.from_ms), step.from_ms + STEP_MS);
        let verb = if ended_ms == Some(step.from_ms) { 'L' } else { 'M' };
        path += &format!("{verb}{left} {y}H{}", x(until_ms));
        ended_ms = Some(until_ms);
    }
    let bands = day.outages.iter().map(|outage| {
        let left = x(outage.from_ms).min(DAY_MINUTES - 1);
        Band {
            x: left,
            width: x(outage.until_ms.unwrap_or(now_ms)).saturating_sub(left).max(1),
            partial: outage.partial,
        }
    });
    let bands = bands.collect();
    Chart { path, bands }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn chart_has_latency_gaps_and_shows_very_short_and_old_outages() {
        let at = |minute: u64| (DAY_MINUTES + minute) * MINUTE_MS;
        let step = |minute, latency_ms| json!({"from_ms": at(minute), "latency_ms": latency_ms});
        let day = json!({"latencies": [step(0, 0), step(10, 40), step(50, 20)], "outages": [
            {"from_ms": 0, "until_ms": at(5), "partial": true}, {"from_ms": at(DAY_MINUTES) - 1, "partial": false},
        ]});
        let chart = draw(&from_value(day).unwrap(), at(DAY_MINUTES), 40);
        assert_eq!(chart.path, "M0 95H10L10 10H20M50 53H60");
        let bands: Vec<_> = chart.bands.iter().map(|it| (it.x, it.width)).collect();
        assert_eq!(bands, [(0, 5), (1_439, 1)]);
    }
}
