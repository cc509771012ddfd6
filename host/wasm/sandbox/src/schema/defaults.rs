//! Fills in a schema's defaults where the settings have no value.
//!
//! Defaults are taken only from the parts of a schema that always apply. Under `anyOf`, `oneOf` or `if`, a default
//! could itself decide which branch applies.

use std::ptr;

use serde_json::{Map, Value};

use super::setting::{parts, properties};

/// The schema defaults that are inserted into a plugin's settings may total at most the size of those settings plus
/// this many bytes. Nested defaults can grow exponentially, and the host validates the result with no time or memory
/// limit.
const SPARE_BYTES: usize = 16 << 10;

/// Fills in a schema's defaults and records where they were put.
pub(super) struct Defaults<'a> {
    root: &'a Value,
    /// The schema's default values that must not be inserted into the settings. They are references into the schema
    /// `root`, and are compared by address, not by value.
    skipped: Vec<&'a Value>,
    /// The defaults that were filled in, outermost first, each with the JSON pointer of its position in the settings.
    filled: Vec<(String, &'a Value)>,
    /// The remaining budget, in bytes, for inserting the schema's default values into a plugin's settings.
    room: usize,
}

impl<'a> Defaults<'a> {
    pub(super) fn fill(root: &'a Value, skipped: &[&'a Value], settings: &mut Value) -> Self {
        let mut defaults = Self {
            root,
            skipped: skipped.to_vec(),
            filled: Vec::new(),
            room: SPARE_BYTES + settings.to_string().len(),
        };
        defaults.visit(vec![root], settings, "");
        defaults
    }

    /// If the setting at this JSON pointer came from a default in the schema, returns that default. Of nested defaults,
    /// the innermost is returned.
    pub(super) fn at(&self, pointer: &str) -> Option<&'a Value> {
        let is_within = |place: &str| {
            let rest = pointer.strip_prefix(place);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let found = self.filled.iter().rfind(|(place, _)| is_within(place));
        found.map(|&(_, default)| default)
    }

    fn visit(&mut self, schemas: Vec<&'a Value>, value: &mut Value, pointer: &str) {
        if schemas.is_empty() || self.room == 0 {
            return;
        }
        let schemas = parts(self.root, schemas);
        match value {
            Value::Object(fields) => {
                self.add_missing(&schemas, fields, pointer);
                for (name, field) in fields {
                    let own = schemas.iter().filter_map(|&it| of_field(it, name));
                    self.visit(own.collect(), field, &below(pointer, name));
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let own = schemas.iter().filter_map(|&it| of_item(it, index));
                    self.visit(own.collect(), item, &format!("{pointer}/{index}"));
                }
            }
            _ => {}
        }
    }

    fn add_missing(&mut self, schemas: &[&'a Value], fields: &mut Map<String, Value>, at: &str) {
        for (name, property) in schemas.iter().copied().flat_map(properties) {
            if fields.contains_key(name) {
                continue;
            }
            let own = parts(self.root, vec![property]).into_iter();
            let mut defaults = own.filter_map(|part| part.get("default"));
            let Some(default) = defaults.find(|&it| !self.skipped.iter().any(|&s| ptr::eq(s, it)))
            else {
                continue;
            };
            let size = name.len() + default.to_string().len();
            self.room = self.room.saturating_sub(size);
            if self.room == 0 {
                return;
            }
            fields.insert(name.clone(), default.clone());
            self.filled.push((below(at, name), default));
        }
    }
}

fn of_field<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    // Ignore `additionalProperties` if there are `patternProperties`: telling which fields are additional would require
    // running the patterns.
    let additional = schema.get("additionalProperties");
    let additional = additional.filter(|_| schema.get("patternProperties").is_none());
    schema["properties"].get(name).or(additional)
}

fn of_item(schema: &Value, index: usize) -> Option<&Value> {
    schema["prefixItems"].get(index).or(schema.get("items"))
}

fn below(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"))
}
