//! Says in an operator's words why settings do not fit a plugin's schema.

use jsonschema::error::{TypeKind, ValidationErrorKind};
use jsonschema::{JsonType, ValidationError};
use portolan_types::{Joined as _, Message, message};
use serde_json::Value;

/// How many of a plugin's settings an error lists.
const LISTED: usize = 20;

pub(super) fn reason(plugin: &str, schema: &Value, error: &ValidationError<'_>) -> Message {
    let name = error.instance_path().as_str().trim_start_matches('/').replace('/', ".");
    let within =
        |field: &str| if name.is_empty() { field.to_owned() } else { format!("{name}.{field}") };
    let owner = error
        .schema_path()
        .as_str()
        .rsplit_once('/')
        .and_then(|(pointer, _)| schema.pointer(pointer));
    let (owner, value) = (owner.unwrap_or(&Value::Null), error.instance().to_string());
    match error.kind() {
        ValidationErrorKind::Required { property } => message!(
            "plugin-setting-needed",
            "{plugin} needs the setting {name}",
            name = within(property.as_str().unwrap_or_default())
        ),
        ValidationErrorKind::AdditionalProperties { unexpected } => {
            let name = within(unexpected.first().map_or("", String::as_str));
            let known = owner["properties"].as_object().into_iter().flat_map(|it| it.keys());
            match &Vec::from_iter(known.map(|it| Message::verbatim(within(it))))[..] {
                [] => message!("plugin-setting-unknown", "{plugin} has no setting {name}"),
                known => message!(
                    "plugin-setting-misspelt",
                    "{plugin} has no setting {name}. It has {known}.",
                    known = known.first_few(LISTED, ", ")
                ),
            }
        }
        ValidationErrorKind::Type { kind: TypeKind::Single(kind) } => message!(
            "plugin-setting-type",
            "the setting {name} of {plugin} must be {kind}, not {value}",
            kind = Message::word(type_name(*kind))
        ),
        ValidationErrorKind::Pattern { .. } if owner["description"].is_string() => message!(
            "plugin-setting-form",
            "the setting {name} of {plugin} cannot be {value}. {description}",
            description = Message::verbatim(owner["description"].as_str().unwrap_or_default())
        ),
        ValidationErrorKind::AnyOf { .. }
        | ValidationErrorKind::OneOfNotValid { .. }
        | ValidationErrorKind::OneOfMultipleValid { .. } => {
            message!(
                "plugin-setting-combination",
                "{plugin} does not accept the settings {value}; `portolan plugin show {plugin}` lists what it has"
            )
        }
        _ if name.is_empty() => message!(
            "plugin-setting-all-wrong",
            "the settings of {plugin} are wrong: {why}",
            why = Message::verbatim(error)
        ),
        _ => message!(
            "plugin-setting-wrong",
            "the setting {name} of {plugin} is wrong: {why}",
            why = Message::verbatim(error)
        ),
    }
}

fn type_name(kind: JsonType) -> &'static str {
    match kind {
        JsonType::Array => "a list",
        JsonType::Boolean => "true or false",
        JsonType::Integer => "a whole number",
        JsonType::Null => "null",
        JsonType::Number => "a number",
        JsonType::Object => "an object",
        JsonType::String => "text",
    }
}
