//! Fills in defaults and validates settings, using the JSON Schema in the plugin's manifest.
//!
//! The schema is as untrusted as the plugin. It is compiled without network or file access, and its patterns run in
//! linear time. A schema is refused if its references are circular or expand to too many values.

mod defaults;
mod setting;
mod wording;

use jsonschema::{PatternOptions, Validator};
use portolan_types::{Message, message};
use serde_json::{Value, json};

use self::defaults::Defaults;
pub use self::setting::Setting;
use crate::{BindingError, LoadError};

/// The maximum number of values and of nesting levels in a schema, after its references are expanded.
const MAX_VALUES: usize = 10_000;
const MAX_DEPTH: usize = 32;

/// JSON Schema keywords that are refused, because the size of a schema does not bound the cost of evaluating them.
const UNBOUNDED: [&str; 4] =
    ["$dynamicRef", "$recursiveRef", "unevaluatedItems", "unevaluatedProperties"];

/// How many invalid default values from a plugin's settings schema are dropped one at a time, before all of the
/// schema's defaults are ignored. Each dropped default costs another validation of the settings.
const MAX_BROKEN_DEFAULTS: usize = 8;

/// A compiled settings schema.
pub(crate) struct Schema {
    /// The name of the plugin, for errors.
    plugin: String,
    source: Value,
    validator: Validator,
}

impl Schema {
    pub(crate) fn compile(plugin: &str, schema: &Value) -> Result<Self, LoadError> {
        expanded(schema, schema, 0, &mut 0).map_err(|reason| {
            LoadError::Manifest(message!("plugin-settings", "`settings` {reason}"))
        })?;
        let validator = jsonschema::options()
            .with_pattern_options(PatternOptions::regex())
            .build(schema)
            .map_err(|error| {
                LoadError::Manifest(message!(
                    "plugin-settings-no-json-schema",
                    "`settings` is no JSON Schema: {error}"
                ))
            })?;
        Ok(Self { plugin: plugin.to_owned(), source: schema.clone(), validator })
    }

    /// Fills in the defaults and validates the settings. Returns the completed settings, or the first error. Null
    /// stands for `{}`.
    ///
    /// JSON Schema allows a default to be invalid. Such a default must not cause valid settings to be refused, so it is
    /// left out. If the defaults are invalid only in combination, all of them are left out.
    pub(crate) fn complete(&self, given: &Value) -> Result<Value, BindingError> {
        let given = match given {
            Value::Null => json!({}),
            Value::Object(_) => given.clone(),
            _ => {
                return Err(unfit(
                    "",
                    message!("plugin-must-json-object", "must be a JSON object"),
                ));
            }
        };
        let mut broken = Vec::new();
        loop {
            let mut settings = given.clone();
            let defaults = Defaults::fill(&self.source, &broken, &mut settings);
            let Some((path, reason)) = self.first_error(&settings) else {
                return Ok(settings);
            };
            match defaults.at(&path) {
                Some(default) if broken.len() < MAX_BROKEN_DEFAULTS => broken.push(default),
                _ if self.validator.is_valid(&given) => return Ok(given),
                _ => return Err(unfit(&path, reason)),
            }
        }
    }

    /// The JSON pointer of the first invalid value in the settings, and the reason.
    fn first_error(&self, settings: &Value) -> Option<(String, Message)> {
        let error = self.validator.validate(settings).err()?;
        Some((
            error.instance_path().to_string(),
            wording::reason(&self.plugin, &self.source, &error),
        ))
    }
}

fn unfit(pointer: &str, reason: Message) -> BindingError {
    let path = match pointer {
        "" => String::new(),
        _ => format!(" {pointer}"),
    };
    BindingError::Settings { path, reason }
}

/// Counts the values in a part of a schema, following its references. Fails if the schema is too large or uses
/// unsupported keywords.
fn expanded(root: &Value, part: &Value, depth: usize, count: &mut usize) -> Result<(), String> {
    *count += 1;
    if *count > MAX_VALUES || depth > MAX_DEPTH {
        return Err(format!(
            "has more than {MAX_VALUES} values or {MAX_DEPTH} levels once its references are followed"
        ));
    }
    // Refuse `$id` below the root, because it changes how references resolve.
    let is_id = |keyword: &&str| depth > 0 && part[keyword].is_string();
    let unbounded = UNBOUNDED.into_iter().find(|keyword| part.get(keyword).is_some());
    if let Some(keyword) = unbounded.or(["$id", "id"].into_iter().find(is_id)) {
        return Err(format!("uses `{keyword}`, which is not supported"));
    }
    if let Some(reference) = part["$ref"].as_str() {
        let pointer = reference.strip_prefix('#').filter(|it| !it.contains('%'));
        let target = pointer.and_then(|pointer| root.pointer(pointer));
        let wrong =
            || format!("refers to {reference:?}; refer to a part of it, like `#/$defs/name`");
        expanded(root, target.ok_or_else(wrong)?, depth + 1, count)?;
    }
    let fields = part.as_object().into_iter().flat_map(|it| it.values());
    let mut inner = fields.chain(part.as_array().into_iter().flatten());
    inner.try_for_each(|inner| expanded(root, inner, depth + 1, count))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(schema: &Value, given: Value) -> Value {
        Schema::compile("demo", schema).unwrap().complete(&given).unwrap()
    }

    #[test]
    fn defaults_are_filled_in_at_every_level_and_through_references() {
        let schema = json!({
            "$defs": {
                "port": { "type": "integer", "default": 53 },
                "peer": { "properties": { "port": { "$ref": "#/$defs/port" } } },
            },
            "allOf": [{ "properties": { "region": { "default": "north" } } }],
            "properties": {
                "port": { "$ref": "#/$defs/port", "default": 5353 },
                "primary": { "$ref": "#/$defs/peer", "default": {} },
                "proxy": { "$ref": "#/$defs/peer" },
                "others": { "items": { "$ref": "#/$defs/peer" } },
                "views": { "additionalProperties": { "$ref": "#/$defs/peer" } },
            },
            "anyOf": [{ "properties": { "maybe": { "default": 1 } } }],
            "required": ["region"],
        });
        assert_eq!(
            completed(&schema, Value::Null),
            json!({ "region": "north", "port": 5353, "primary": { "port": 53 } })
        );
        let given = json!({ "region": null, "port": 1, "others": [{}, { "port": 2 }], "views": { "CT": {} } });
        let expected = json!({
            "region": null, "port": 1, "primary": { "port": 53 },
            "others": [{ "port": 53 }, { "port": 2 }], "views": { "CT": { "port": 53 } },
        });
        assert_eq!(completed(&schema, given), expected);
        let shown = Setting::all(&schema).into_iter().map(|it| it.to_string());
        assert_eq!(
            Vec::from_iter(shown).join(", "),
            r#"others, port (default 5353), primary (default {}), proxy, region (default "north"), views"#
        );
    }

    #[test]
    fn invalid_default_does_not_make_valid_settings_fail() {
        let schema = json!({ "properties": {
            "a/b": { "type": "string", "default": null },
            "good": { "type": "integer", "default": 1 },
            "inner": { "default": {}, "properties": { "bad": { "minimum": 1, "default": 0 }, "good": { "default": 2 } } },
        }});
        assert_eq!(completed(&schema, json!({})), json!({ "good": 1, "inner": { "good": 2 } }));
        let own_mistake =
            Schema::compile("demo", &schema).unwrap().complete(&json!({ "good": "x" }));
        let error = own_mistake.unwrap_err().to_string();
        assert!(error.contains("settings /good"), "{error}");

        let either = json!({
            "properties": { "region": { "default": "north" } },
            "oneOf": [{ "required": ["region"] }, { "required": ["url"] }],
        });
        assert_eq!(completed(&either, json!({})), json!({ "region": "north" }));
        assert_eq!(completed(&either, json!({ "url": "u" })), json!({ "url": "u" }));
    }

    #[test]
    fn defaults_within_defaults_do_not_multiply() {
        let mut schema = json!({});
        for _ in 0..8 {
            schema = json!({ "properties": { "a": { "default": vec![json!({}); 100], "items": schema } } });
        }
        let size = completed(&schema, json!({})).to_string().len();
        assert!((10_000..20_000).contains(&size), "{size}");
    }

    #[test]
    fn settings_error_names_the_invalid_field() {
        let schema = json!({
            "type": "object",
            "properties": { "server": { "type": "string", "pattern": "^[a-z]+$" } },
            "required": ["server"],
            "additionalProperties": false,
        });
        let schema = Schema::compile("demo", &schema).unwrap();
        assert!(schema.complete(&json!({ "server": "localhost" })).is_ok());
        let error = schema.complete(&json!({ "server": 7 })).unwrap_err().to_string();
        assert!(error.contains("settings /server") && error.contains("must be text"), "{error}");
        assert!(schema.complete(&json!({})).unwrap_err().to_string().contains("server"));
        assert!(schema.complete(&json!([])).is_err());
    }

    #[test]
    fn a_slip_in_the_settings_is_told_in_plain_words() {
        let schema = json!({
            "$defs": {"peer": {"properties": {"port": {"type": "integer", "minimum": 1}}, "additionalProperties": false}},
            "properties": {"url": {"pattern": "^http", "description": "The server, such as http://a."}, "peer": {"$ref": "#/$defs/peer"}},
            "required": ["url"],
            "additionalProperties": false,
        });
        let schema = Schema::compile("demo", &schema).unwrap();
        let with = |peer| json!({"url": "http://a", "peer": peer});
        for (given, expected) in [
            (json!({}), "demo needs the setting url"),
            (json!({"url": "http", "uri": 1}), "demo has no setting uri. It has peer, url."),
            (with(json!({"prot": 1})), "demo has no setting peer.prot. It has peer.port."),
            (
                with(json!({"port": "x"})),
                "the setting peer.port of demo must be a whole number, not \"x\"",
            ),
            (
                with(json!({"port": 0})),
                "the setting peer.port of demo is wrong: 0 is less than the minimum of 1",
            ),
            (
                json!({"url": "a"}),
                "the setting url of demo cannot be \"a\". The server, such as http://a.",
            ),
        ] {
            let Err(BindingError::Settings { reason, .. }) = schema.complete(&given) else {
                panic!("{given} passes")
            };
            assert_eq!(reason.as_str(), expected);
        }
    }

    #[test]
    fn schema_cannot_use_external_references_or_lookahead() {
        let remote = json!({ "$ref": "http://127.0.0.1:9/schema.json" });
        assert!(Schema::compile("demo", &remote).is_err());
        let file = json!({ "$ref": "file:///etc/hostname" });
        assert!(Schema::compile("demo", &file).is_err());
        let backtracking = json!({ "properties": { "a": { "pattern": "(?=a)b" } } });
        assert!(Schema::compile("demo", &backtracking).is_err());
    }

    #[test]
    fn a_schema_that_refers_to_itself_does_no_harm() {
        for schema in [
            json!({ "$ref": "#" }),
            json!({ "allOf": [{ "$ref": "#" }] }),
            json!({ "$defs": { "a": { "$ref": "#/$defs/b" }, "b": { "$ref": "#/$defs/a" } },
                    "$ref": "#/$defs/a" }),
            json!({ "properties": { "a": { "$dynamicRef": "#" } }, "not": { "$ref": "#" } }),
        ] {
            if let Ok(schema) = Schema::compile("demo", &schema) {
                let _ = schema.complete(&json!({ "a": { "a": {} } }));
            }
        }
    }
}
