//! The JSON Schema of the desired-state files.
//!
//! The schema has two custom keywords for the command line. `x-secret` marks a reference to a secret. `x-plugin` names
//! the field that holds a plugin's name; that plugin provides the schema of the sibling field `settings`.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::sections::SECTIONS;

/// The JSON Schema of a file of the desired state.
pub fn schema() -> Value {
    let settings = SchemaSettings::draft2020_12().for_deserialize();
    let mut generator = settings.into_generator();
    let mut sections = Map::new();
    for &section in SECTIONS.iter() {
        let entries = json!({
            "description": format!("Each {} by its name.", section.info().noun),
            "type": ["object", "null"],
            "additionalProperties": section.schema(&mut generator),
        });
        sections.insert(section.info().key.to_owned(), entries);
    }
    sections.insert("$schema".to_owned(), json!({"type": "string"}));
    let mut definitions = generator.take_definitions(true);
    definitions.insert("Secret".to_owned(), secret_definition());
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "The desired state of a Portolan group",
        "type": "object",
        "properties": sections,
        "patternProperties": {"^x-": {"description": "Is not read. It is a place for anchors."}},
        "additionalProperties": false,
        "$defs": definitions,
    })
}

fn secret_definition() -> Value {
    let text = |description: &str| json!({"type": "string", "description": description});
    json!({
        "description": "Where the command line finds a secret.",
        "x-secret": true,
        "type": "object",
        "properties": {
            "env": text("The variable that has it."),
            "file": text("The file that has it, relative to this one; FILE#FIELD for a field of a JSON file."),
            "keep_if_missing": {
                "type": "boolean",
                "description": "Whether the stored secret stays if the variable or the file is missing or empty.",
            },
        },
        "oneOf": [{"required": ["env"]}, {"required": ["file"]}],
        "additionalProperties": false,
    })
}

/// The schema of a `T` without some of its fields.
pub(crate) fn entry_schema<T: JsonSchema>(
    generator: &mut SchemaGenerator,
    without: &[&str],
) -> Value {
    let mut schema = T::json_schema(generator).to_value();
    if let Some(Value::Object(fields)) = schema.get_mut("properties") {
        fields.retain(|field, _| !without.contains(&field.as_str()));
    }
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        required.retain(|field| without.iter().all(|it| field != it));
    }
    schema
}

pub(crate) fn secret() -> Value {
    json!({"$ref": "#/$defs/Secret"})
}

/// The schema of a URL that may contain a token: either a string or a reference to a secret.
pub(crate) fn secret_url(description: &str) -> Value {
    json!({"description": description, "anyOf": [{"type": "string"}, secret()]})
}
