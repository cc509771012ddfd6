//! Fills in a schema's defaults where the settings have no value.
//!
//! Defaults are taken only from the parts of a schema that always apply. Under `anyOf`, `oneOf` or `if`, a default
//! could itself decide which branch applies.

use std::ptr;

use serde_json::{Map, Value};

use super::setting::{parts, properties};

/// By how many bytes the filled-in defaults may exceed the size of the given settings. A limit is needed because nested
/// defaults can grow exponentially, and the host validates the result with no time or memory limit.
const SPARE_BYTES: usize = 16 << 10;

/// Fills in a schema's defaults and records where they were put.
pub(super) struct Defaults<'a> {
    root: &'a Value,
    /// The defaults to leave out. They are identified by their position in `root`, not by their value.
    skipped: Vec<&'a Value>,
    /// The defaults that were filled in, outermost first, each with the JSON pointer of its position in the settings.
    filled: Vec<(String, &'a Value)>,
    /// How many more bytes of defaults may be filled in.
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

    /// The innermost filled-in default that contains the value at this JSON pointer, as a reference into the schema.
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
