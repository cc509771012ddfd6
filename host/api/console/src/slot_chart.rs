//! Computes the charts of memory and load over the slots.

use minijinja::value::Serde;
use minijinja::{Error, Value};
use serde::{Deserialize, Serialize};

use crate::render::typed;
use crate::slots::range;

#[derive(Deserialize)]
struct Measurement {
    shards: Vec<Vec<Figure>>,
    ranges: Vec<serde_json::Map<String, serde_json::Value>>,
}

#[derive(Deserialize)]
struct Figure {
    metric: String,
    source: String,
    total: f64,
}

#[derive(Debug, PartialEq, Serialize)]
struct Chart {
    /// The worst source of the figures.
    source: String,
    /// The value at the top of the chart.
    highest: f64,
    columns: Vec<Column>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Column {
    first: usize,
    count: usize,
    shard: usize,
    value: f64,
}

/// `slot_chart(measurement, metric)` in a template; none unless every shard that has answered has the metric.
pub(crate) fn chart(measurement: &Value, metric: &str) -> Result<Value, Error> {
    Ok(Value::from(Serde(draw(&typed(measurement)?, metric))))
}

/// One column for each range. If only averages are known, one column spans adjacent ranges and has their shard's total.
fn draw(measurement: &Measurement, metric: &str) -> Option<Chart> {
    let figure =
        |shard: usize| measurement.shards.get(shard)?.iter().find(|it| it.metric == metric);
    let answered = (0..measurement.shards.len()).filter(|it| !measurement.shards[*it].is_empty());
    let figures: Vec<&Figure> = answered.map(figure).collect::<Option<_>>()?;
    let source = ["average", "sampled", "measured"]
        .into_iter()
        .find(|it| figures.iter().any(|figure| figure.source == *it))?;
    let columns = measurement.ranges.iter().filter_map(|entry| {
        let (slots, shard) = (
            range(entry.get("slots")?.as_str()?)?,
            usize::try_from(entry.get("shard")?.as_u64()?).ok()?,
        );
        let value =
            if source == "average" { figure(shard)?.total } else { entry.get(metric)?.as_f64()? };
        (value > 0.0).then(|| Column { first: *slots.start(), count: slots.count(), shard, value })
    });
    let mut columns = Vec::from_iter(columns);
    columns.dedup_by(|next, kept| {
        let joins = source == "average"
            && (kept.shard, kept.first + kept.count) == (next.shard, next.first);
        kept.count += if joins { next.count } else { 0 };
        joins
    });
    let highest = columns.iter().map(|it| it.value).fold(0.0, f64::max);
    Some(Chart { source: source.to_owned(), highest, columns })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_measured_metric_has_a_column_for_each_range_and_an_average_one_for_its_shard() {
        let measurement = from_value(json!({
            "shards": [[{"metric": "bytes", "source": "sampled", "total": 9}, {"metric": "ops", "source": "average", "total": 70}]],
            "ranges": [{"slots": "0-63", "shard": 0, "bytes": 2}, {"slots": "64-127", "shard": 0, "bytes": 7}],
        }));
        let drawn = |metric| {
            let chart = draw(measurement.as_ref().unwrap(), metric)?;
            Some((
                chart.source,
                chart.highest,
                Vec::from_iter(chart.columns.iter().map(|it| (it.first, it.count))),
            ))
        };
        assert_eq!(drawn("bytes"), Some(("sampled".into(), 7.0, vec![(0, 64), (64, 64)])));
        assert_eq!(drawn("ops"), Some(("average".into(), 70.0, vec![(0, 128)])));
        assert_eq!(drawn("cpu"), None);
    }
}
