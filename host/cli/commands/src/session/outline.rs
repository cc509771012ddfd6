//! Any JSON as an indented outline, for output that only people read.

use serde_json::Value;

use crate::session::table::json_text;

/// Formats JSON as an indented outline, with each key and list item on its own line.
pub fn outline(value: &Value) -> String {
    let mut lines = Vec::new();
    below(value, 0, &mut lines);
    lines.join("\n")
}

fn below(value: &Value, depth: usize, lines: &mut Vec<String>) {
    let indent = "  ".repeat(depth);
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                entry(format!("{indent}{key}:"), value, depth, lines);
            }
        }
        Value::Array(items) => {
            for item in items {
                entry(format!("{indent}-"), item, depth, lines);
            }
        }
        leaf => lines.push(format!("{indent}{}", json_text(leaf))),
    }
}

fn entry(head: String, value: &Value, depth: usize, lines: &mut Vec<String>) {
    let text = match value {
        Value::Null => "none".to_owned(),
        Value::Object(fields) if fields.is_empty() => "none".to_owned(),
        Value::Array(items) if items.is_empty() => "none".to_owned(),
        Value::Object(_) | Value::Array(_) => {
            lines.push(head);
            return below(value, depth + 1, lines);
        }
        leaf => json_text(leaf),
    };
    lines.push(format!("{head} {text}"));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn whatever_json_is_given_appears_in_the_outline() {
        let value = json!({
            "policy": "even-slots", "score": {"before": 0.5, "after": null},
            "shards": [{"index": 0, "slots": 8192}, "more"], "rejected": []
        });
        // The expected text lists the keys alphabetically, because `serde_json` sorts the keys of an object.
        let expected = "\
policy: even-slots
rejected: none
score:
  after: none
  before: 0.5
shards:
  -
    index: 0
    slots: 8192
  - more";
        assert_eq!(outline(&value), expected);
        assert_eq!(outline(&json!("a sentence")), "a sentence");
        assert_eq!(outline(&json!(null)), "");
    }
}
