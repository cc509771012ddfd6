//! Computes the chart of the last hour's samples. The chart is one unit wide for each second shown, and 100 units high.

use minijinja::{Error, Value, context};
use portolan_types::Sample;

use crate::render::typed;

const STEP_S: u64 = 30;
/// The chart draws its highest value this far above the bottom, which leaves room at the top for the width of the line.
const HEIGHT: f32 = 88.0;
const BOTTOM: f32 = 96.0;

/// The template function `hour_chart(samples, now_ms)`, which draws the last hour's samples. An interval without a
/// sample is left as a gap.
pub(crate) fn chart(samples: &Value, now_ms: u64) -> Result<Value, Error> {
    let samples: Vec<Sample> = typed(samples)?;
    let age_s =
        |it: &Sample| (now_ms / 1_000 / STEP_S * STEP_S + STEP_S).saturating_sub(it.at_ms / 1_000);
    let width = samples.first().map_or(0, age_s).max(1).next_multiple_of(300);
    let highest = samples.iter().map(|it| it.value).fold(0.0, f32::max);
    let (mut path, mut end) = (String::new(), None);
    for sample in &samples {
        let x = width.saturating_sub(age_s(sample));
        let y = BOTTOM - HEIGHT * (sample.value / highest.max(f32::MIN_POSITIVE));
        let pen = if end.replace(x + STEP_S) == Some(x) { 'L' } else { 'M' };
        path += &format!("{pen}{x} {y:.0}h{STEP_S}");
    }
    Ok(context! { width, highest, path })
}

#[cfg(test)]
mod tests {
    use super::*;
    use minijinja::value::Serde;

    #[test]
    fn a_time_without_a_sample_is_a_gap_and_not_a_zero() {
        let samples =
            [(0, 0.0), (30_000, 4.0), (90_000, 2.0)].map(|(at_ms, value)| Sample { at_ms, value });
        let drawn = chart(&Value::from(Serde(samples)), 100_000).unwrap();
        assert_eq!(drawn.get_attr("path").unwrap().as_str(), Some("M180 96h30L210 8h30M270 52h30"));
    }
}
