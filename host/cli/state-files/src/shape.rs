//! Extracts the types of fields from a JSON Schema. This module does not validate values.

use std::collections::BTreeMap;

use serde_json::{Number, Value};

/// Limits on the number and the depth of subschemas to visit, because a plugin's schema may be recursive.
const MAX_PARTS: usize = 20_000;
const MAX_DEPTH: usize = 24;

/// The type information for a field that the schema does not describe.
static ANY: Shape = Shape {
    takes_text: false,
    takes_number: false,
    takes_boolean: false,
    is_secret: false,
    plugin_field: None,
    fields: BTreeMap::new(),
    other_fields: None,
    items: None,
};

/// All value types (text, number and so on) that a field accepts, combined over all alternatives of its schema.
#[derive(Default)]
pub(crate) struct Shape {
    pub(crate) takes_text: bool,
    takes_number: bool,
    takes_boolean: bool,
    /// Whether the field takes a reference to a secret (`x-secret` in the schema).
    pub(crate) is_secret: bool,
    /// The schema's `x-plugin` keyword: the name of the field that holds a plugin's name. That plugin's schema
    /// describes the sibling field `settings`.
    pub(crate) plugin_field: Option<String>,
    fields: BTreeMap<String, Shape>,
    other_fields: Option<Box<Shape>>,
    items: Option<Box<Shape>>,
}

impl Shape {
    pub(crate) fn of(schema: &Value) -> Self {
        let (mut shape, mut budget) = (Self::default(), MAX_PARTS);
        shape.add(schema, schema, 0, &mut budget);
        shape
    }

    fn add(&mut self, part: &Value, root: &Value, depth: usize, budget: &mut usize) {
        if depth > MAX_DEPTH || *budget == 0 || !part.is_object() {
            return;
        }
        *budget -= 1;
        let list = |key: &str| part[key].as_array().into_iter().flatten();
        for name in list("type").chain([&part["type"]]) {
            self.takes_text |= name == "string";
            self.takes_number |= name == "integer" || name == "number";
            self.takes_boolean |= name == "boolean";
        }
        self.takes_text |= list("enum").chain([&part["const"]]).any(Value::is_string);
        self.is_secret |= part["x-secret"] == true;
        if let Some(field) = part["x-plugin"].as_str() {
            self.plugin_field = Some(field.to_owned());
        }
        let mut add = |shape: &mut Self, part: &Value| shape.add(part, root, depth + 1, budget);
        let target = part["$ref"].as_str().and_then(|it| it.strip_prefix('#'));
        let target = target.and_then(|pointer| root.pointer(pointer));
        let alternatives = list("anyOf").chain(list("oneOf")).chain(list("allOf"));
        for alternative in alternatives.chain(target) {
            add(self, alternative);
        }
        for (name, field) in part["properties"].as_object().into_iter().flatten() {
            add(self.fields.entry(name.clone()).or_default(), field);
        }
        let patterns = part["patternProperties"].as_object().into_iter().flatten();
        for other in patterns.map(|it| it.1).chain(part.get("additionalProperties")) {
            add(self.other_fields.get_or_insert_default(), other);
        }
        if let Some(item) = part.get("items") {
            add(self.items.get_or_insert_default(), item);
        }
    }

    pub(crate) fn field(&self, name: &str) -> &Self {
        let field = self.fields.get(name).or(self.other_fields.as_deref());
        field.unwrap_or(&ANY)
    }

    pub(crate) fn item(&self) -> &Self {
        self.items.as_deref().unwrap_or(&ANY)
    }

    /// Converts an unquoted YAML scalar to the type that this field expects. If the field takes both text and numbers,
    /// a scalar becomes a number only if that keeps its spelling. So `010` stays text, which also avoids YAML parsers'
    /// disagreement about its value.
    pub(crate) fn read(&self, word: &str) -> Value {
        let is_open = !(self.takes_text || self.takes_number || self.takes_boolean);
        let is_one_of = |words: &[&str]| words.iter().any(|it| it.eq_ignore_ascii_case(word));
        for (value, always, if_expected) in
            [(true, "true", ["yes", "on"]), (false, "false", ["no", "off"])]
        {
            let is_spelt = is_one_of(&[always]) && (self.takes_boolean || is_open);
            if is_spelt || self.takes_boolean && is_one_of(&if_expected) {
                return value.into();
            }
        }
        if (self.takes_number || is_open)
            && let Some(number) = parse_number(word)
            && (self.takes_number && !self.takes_text || number.to_string() == word)
        {
            return number.into();
        }
        word.into()
    }
}

/// Parses a JSON number. Fractions go through the standard library, which reads long ones exactly, unlike `serde_json`.
fn parse_number(word: &str) -> Option<Number> {
    match word.parse::<Number>().ok()? {
        fraction if fraction.is_f64() => Number::from_f64(word.parse().ok()?),
        whole => Some(whole),
    }
}
