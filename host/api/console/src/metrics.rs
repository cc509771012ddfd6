//! Reads the samples of one metric from the daemon's Prometheus text.

use minijinja::Value;

/// `metrics|samples("name")` in a template: the labels and the `value` of each sample of a metric. Supports only label
/// values that need no escaping.
pub(crate) fn samples(text: Option<&str>, metric: &str) -> Vec<Value> {
    let sample = |line: &str| {
        let (labels, value) = line.strip_prefix(metric)?.strip_prefix('{')?.rsplit_once("} ")?;
        let value = Value::from(value.parse::<f64>().ok()?);
        let labels = labels.split(',').filter_map(|label| label.split_once('='));
        let labels = labels.map(|(name, text)| (name, Value::from(text.trim_matches('"'))));
        Some(Value::from_pairs(labels.chain([("value", value)])))
    };
    text.unwrap_or_default().lines().filter_map(sample).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_metric_of_that_name_is_read() {
        let text = "# HELP calls x\ncalls{a=\"b\",c=\"d\"} 1.5\ncalls_sum{a=\"b\"} 7\n";
        let expected = json!([{"a": "b", "c": "d", "value": 1.5}]);
        assert_eq!(json!(samples(Some(text), "calls")), expected);
    }
}
