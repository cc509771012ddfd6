//! The settings of plugins, which are text on the command line, and get their types from the plugin's JSON Schema.

use portolan_api_types::plugins;
use portolan_sandbox::PluginState;
use serde_json::{Map, Value, json};

use crate::{ClientError, Session};

/// The most subschemas to visit for one value, because `$ref`s may form a cycle.
const MAX_PARTS: usize = 256;

/// The schema of a plugin's settings; null if it is not known, which leaves it to the server to refuse a wrong type.
pub(crate) async fn schema_of(
    session: &Session,
    plugin: &str,
    given: &[(String, String)],
) -> Result<Value, ClientError> {
    if given.is_empty() {
        return Ok(Value::Null);
    }
    // The embedded DNS server has no manifest with a schema, so declare its string settings here. Its other settings
    // (numbers and an object) need no schema, because the CLI infers their types correctly from the given text.
    if plugin == "local" {
        let (text, texts) =
            (json!({"type": "string"}), json!({"type": "array", "items": {"type": "string"}}));
        return Ok(json!({"properties": {"contact": text, "ns": texts, "lines": texts}}));
    }
    let mut versions = match session.fetch(plugins::list()).await {
        Ok(all) => all.plugins,
        Err(error) if error.status() == Some(403) || error.is_of_later_release() => {
            let unsure = given
                .iter()
                .filter(|(_, text)| matches!(guess(text), Value::Number(_) | Value::Bool(_)));
            for (key, text) in unsure {
                session.note(&format!(
                    "warning: the schema of {plugin} cannot be read, which needs the right plugins:read; if {key} is \
                     text, write '{key}=\"{text}\"'"
                ));
            }
            return Ok(Value::Null);
        }
        Err(error) => return Err(error.into()),
    };
    versions.retain(|it| it.status.name == plugin);
    versions.sort_by_key(|it| it.status.state != PluginState::Ready);
    let asks = versions.into_iter().find_map(|it| it.status.asks);
    Ok(asks.map(|it| it.settings).unwrap_or_default())
}

/// Converts each `KEY=VALUE` to the type that the schema requires for its key. `null` stays null, and JSON of the right
/// type stays as it is.
pub fn typed_settings(schema: &Value, given: &[(String, String)]) -> Map<String, Value> {
    let objects = parts(schema, vec![schema]);
    let setting = |(key, text): &(String, String)| {
        let mut own = Vec::from_iter(objects.iter().filter_map(|it| it["properties"].get(key)));
        if own.is_empty() {
            let patterns = objects.iter().filter_map(|it| it["patternProperties"].as_object());
            own.extend(patterns.flat_map(Map::values));
            own.extend(objects.iter().map(|it| &it["additionalProperties"]));
        }
        let own = parts(schema, own);
        let value = match guess(text) {
            Value::Null => Value::Null,
            _ if is_list(&own, text) => {
                let items = parts(schema, own.iter().map(|it| &it["items"]).collect());
                let each = text.split(',').map(str::trim).filter(|it| !it.is_empty());
                each.map(|item| typed(&items, item)).collect()
            }
            _ => typed(&own, text),
        };
        (key.clone(), value)
    };
    given.iter().map(setting).collect()
}

/// Whether `text` is to be read as a comma-separated list: the schema expects an array, and the text is not JSON.
fn is_list(schemas: &[&Value], text: &str) -> bool {
    allows(schemas, &json!([]))
        && !allows(schemas, &typed(schemas, text))
        && !text.starts_with(['[', '{'])
}

fn typed(schemas: &[&Value], text: &str) -> Value {
    match guess(text) {
        guessed if allows(schemas, &guessed) || !allows(schemas, &text.into()) => guessed,
        _ => text.into(),
    }
}

/// Parses `text` as JSON, or else returns it as a string.
fn guess(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

/// Whether one of the JSON schemas allows this value's type, either in its `type` or by having a value of that type in
/// its `enum` or `const`.
fn allows(schemas: &[&Value], value: &Value) -> bool {
    schemas.iter().any(|schema| {
        let mut names = schema["type"].as_array().into_iter().flatten().chain([&schema["type"]]);
        let mut choices =
            schema["enum"].as_array().into_iter().flatten().chain(schema.get("const"));
        names.any(|name| {
            name == type_of(value) || name == "integer" && (value.is_i64() || value.is_u64())
        }) || choices.any(|choice| type_of(choice) == type_of(value))
    })
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// The given schemas, plus all that they reach through `$ref`, `allOf`, `anyOf` and `oneOf`.
fn parts<'a>(root: &'a Value, mut found: Vec<&'a Value>) -> Vec<&'a Value> {
    for next in 0..MAX_PARTS {
        let Some(&schema) = found.get(next) else {
            break;
        };
        let pointer = schema["$ref"].as_str().and_then(|it| it.strip_prefix('#'));
        found.extend(pointer.and_then(|pointer| root.pointer(pointer)));
        for combination in ["allOf", "anyOf", "oneOf"] {
            found.extend(schema[combination].as_array().into_iter().flatten());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn value(own: Value, text: &str) -> Value {
        let schema = json!({"properties": {"a": own}, "$defs": {"id": {"type": "string"}, "circle": {"$ref": "#/$defs/circle"}}});
        typed_settings(&schema, &[("a".to_owned(), text.to_owned())])["a"].clone()
    }

    #[test]
    fn a_value_has_the_type_that_its_schema_wants() {
        let string = json!({"type": "string"});
        let list = |items: &Value| json!({"type": "array", "items": items});
        for (own, text, expected) in [
            (string.clone(), "123456", json!("123456")),
            (string.clone(), "1e5", json!("1e5")),
            (string.clone(), "true", json!("true")),
            (string.clone(), "[1]", json!("[1]")),
            (string.clone(), "\"7\"", json!("7")),
            (string.clone(), "null", json!(null)),
            (json!({"type": ["string", "null"]}), "7", json!("7")),
            (json!({"type": ["string", "integer"]}), "7", json!(7)),
            (json!({"type": ["string", "integer"]}), "7.5", json!("7.5")),
            (json!({"enum": ["1", "2"]}), "2", json!("2")),
            (json!({"anyOf": [{"$ref": "#/$defs/id"}]}), "7", json!("7")),
            (json!({"$ref": "#/$defs/circle"}), "7", json!(7)),
            (json!({"type": "number"}), "0.5", json!(0.5)),
            (json!({"type": "number"}), "many", json!("many")),
            (list(&string), "1, b", json!(["1", "b"])),
            (list(&string), "", json!([])),
            (list(&string), "[\"a,b\"]", json!(["a,b"])),
            (list(&string), "[a,b]", json!("[a,b]")),
            (list(&json!({"type": "integer"})), "2", json!([2])),
            (json!(null), "7", json!(7)),
            (json!(true), "b=c", json!("b=c")),
        ] {
            assert_eq!(value(own.clone(), text), expected, "{own} {text}");
        }
        let open = json!({"additionalProperties": string});
        assert_eq!(typed_settings(&open, &[("b".into(), "7".into())])["b"], "7");
    }

    proptest! {
        #[test]
        fn a_string_setting_arrives_exactly_as_typed(text in "[-+0-9a-eE.,:{}\\[\\] ]{0,12}") {
            prop_assert_eq!(value(json!({"type": "string"}), &text), json!(text));
        }
    }
}
