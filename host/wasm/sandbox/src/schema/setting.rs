//! Collects what a schema says about each top-level setting, following references.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

/// The maximum number of subschemas followed for one value. A schema that has not been compiled may have circular
/// references.
const MAX_PARTS: usize = 256;

/// A top-level setting declared in a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting<'a> {
    /// The setting's key in the settings object.
    pub name: &'a str,
    /// Whether the schema lists the setting under `required`.
    pub is_required: bool,
    /// The subschemas that apply to the setting.
    pub parts: Vec<&'a Value>,
}

impl<'a> Setting<'a> {
    /// The settings at the top level of a schema, by name.
    pub fn all(schema: &'a Value) -> Vec<Self> {
        let objects = parts(schema, vec![schema]);
        let mut named: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for (name, property) in objects.iter().copied().flat_map(properties) {
            named.entry(name).or_default().push(property);
        }
        let required = objects.iter().filter_map(|it| it["required"].as_array());
        let required = Vec::from_iter(required.flatten().filter_map(Value::as_str));
        let setting = |(name, own)| Self {
            name,
            is_required: required.contains(&name),
            parts: parts(schema, own),
        };
        named.into_iter().map(setting).collect()
    }

    /// The value of a keyword, such as `default` or `description`.
    pub fn keyword(&self, keyword: &str) -> Option<&'a Value> {
        self.parts.iter().find_map(|&part| part.get(keyword))
    }
}

impl fmt::Display for Setting<'_> {
    /// Formats the setting as `url (required)`, `server (default "localhost")`, or only its name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.keyword("default") {
            Some(default) => write!(f, "{} (default {default})", self.name),
            None if self.is_required => write!(f, "{} (required)", self.name),
            None => f.write_str(self.name),
        }
    }
}

/// Extends `schemas` with every subschema that always applies along with them: the targets of `$ref`, and the members
/// of `allOf`.
pub(super) fn parts<'a>(root: &'a Value, mut schemas: Vec<&'a Value>) -> Vec<&'a Value> {
    let mut next = 0;
    while let Some(&schema) = schemas.get(next) {
        let pointer = schema["$ref"].as_str().and_then(|it| it.strip_prefix('#'));
        schemas.extend(pointer.and_then(|pointer| root.pointer(pointer)));
        schemas.extend(schema["allOf"].as_array().into_iter().flatten());
        schemas.truncate(MAX_PARTS);
        next += 1;
    }
    schemas
}

pub(super) fn properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema["properties"].as_object().into_iter().flatten()
}
