//! Parses the JSON bodies of requests. An error has the path of the wrong field.

use std::fmt::Display;

use portolan_steering_store::SteeringError;
use portolan_types::{ToMessage as _, from_json, message};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Adjusts the schema of a request body: makes `field` optional, because the URL path gives it, and forbids unknown
/// fields.
pub(crate) fn named_by_path(field: &'static str) -> impl FnMut(&mut schemars::Schema) {
    move |schema| {
        schema.insert("additionalProperties".to_owned(), false.into());
        if let Some(Value::Array(required)) = schema.get_mut("required") {
            required.retain(|name| name != field);
        }
    }
}

/// Parses a body. The error names the field by its path.
pub(crate) fn parse<T: DeserializeOwned>(body: Value) -> Result<T, SteeringError> {
    from_json(&body).map_err(|error| {
        let at = match error.path().to_string() {
            root if root == "." => String::new(),
            path => path,
        };
        SteeringError::invalid(at, error.into_inner().to_message())
    })
}

/// Refuses a body whose `field` differs from the name in the path.
pub(crate) fn check_name<T: PartialEq + Display>(
    field: &str,
    given: Option<&T>,
    path: &T,
) -> Result<(), SteeringError> {
    match given.is_some_and(|given| given != path) {
        true => {
            Err(SteeringError::invalid(field, message!("dns-path-says", "the path says {path}")))
        }
        false => Ok(()),
    }
}

/// A document as a request would give it, with a merge patch applied.
pub(crate) fn patched(document: &impl Serialize, patch: &Value) -> Result<Value, SteeringError> {
    let mut document = serde_json::to_value(document)
        .map_err(|error| SteeringError::invalid("", error.to_message()))?;
    merge(&mut document, patch);
    Ok(document)
}

/// Refuses a merge patch that would replace the whole document.
pub(crate) fn check_patch(patch: &Value) -> Result<(), SteeringError> {
    let wrong = || {
        SteeringError::invalid(
            "",
            message!("dns-merge-patch-json-object", "a merge patch is a JSON object"),
        )
    };
    patch.as_object().map(drop).ok_or_else(wrong)
}

/// Applies a JSON merge patch (RFC 7396).
fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        *target = patch.clone();
        return;
    };
    if !target.is_object() {
        *target = Value::Object(serde_json::Map::new());
    }
    if let Value::Object(target) = target {
        for (name, value) in patch {
            match value {
                Value::Null => {
                    target.remove(name);
                }
                value => merge(target.entry(name.clone()).or_insert(Value::Null), value),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn merges_like_the_examples_of_the_rfc() {
        // The examples of RFC 7396, appendix A: target, patch, result.
        let cases = [
            (json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": "b"}), json!({"b": "c"}), json!({"a": "b", "b": "c"})),
            (json!({"a": "b"}), json!({"a": null}), json!({})),
            (json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"})),
            (
                json!({"a": {"b": "c"}}),
                json!({"a": {"b": "d", "c": null}}),
                json!({"a": {"b": "d"}}),
            ),
            (json!({"a": "foo"}), json!("bar"), json!("bar")),
            (json!([1, 2]), json!({"a": "b", "c": null}), json!({"a": "b"})),
            (json!({}), json!({"a": {"bb": {"ccc": null}}}), json!({"a": {"bb": {}}})),
        ];
        for (mut target, patch, result) in cases {
            merge(&mut target, &patch);
            assert_eq!(target, result, "{patch}");
        }
    }
}
