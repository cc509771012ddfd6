//! Rewrites the forms of JSON Schema that generators of clients refuse or get wrong.
//!
//! `tests/clients` runs the generators, and `tests/api` checks that the schemas stay true.

use serde_json::{Map, Value, json};

use super::schemas::INPUT;
use super::unions;

type Keywords = Map<String, Value>;

/// The enums of answers that can never gain a value.
const CLOSED: [&str; 1] = ["Family"];

/// Rewrites all schemas of a description.
pub(super) fn simplify(document: &mut Value) {
    if let Value::Object(schemas) = &mut document["components"]["schemas"] {
        unions::name_variants(schemas);
        schemas.values_mut().for_each(rewrite);
        // A setting has a new value only if somebody has chosen it, and a client must be able to send it back.
        let settings = schemas.keys().filter_map(|name| name.strip_suffix(INPUT));
        let closed = Vec::from_iter(settings.chain(CLOSED).map(str::to_owned));
        for (name, schema) in schemas.iter_mut() {
            if !name.ends_with(INPUT) && !closed.contains(name) {
                open(schema);
            }
        }
    }
    rewrite_below(&mut document["paths"]);
}

/// Finds the schemas of parameters and bodies.
fn rewrite_below(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(rewrite_below),
        Value::Object(fields) => fields.iter_mut().for_each(|(name, it)| match &**name {
            "schema" => rewrite(it),
            "example" => {}
            _ => rewrite_below(it),
        }),
        _ => {}
    }
}

fn rewrite(schema: &mut Value) {
    if *schema == true {
        *schema = json!({});
    }
    // Generators ignore the fields beside a reference, which an enum with a tag adds to a struct.
    if schema["$ref"].is_string() && schema["properties"].is_object() {
        let reference = schema.as_object_mut().and_then(|it| it.remove("$ref"));
        *schema = json!({"allOf": [{"$ref": reference}, schema]});
    }
    let Value::Object(schema) = schema else {
        return;
    };
    for rule in [enums, null, null_among_many, integers, maps, defaults, second_spellings] {
        rule(schema);
    }
    for (keyword, value) in schema {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(rewrite),
            ("allOf" | "anyOf" | "oneOf" | "prefixItems", Value::Array(parts)) => {
                // As one of several choices, `null` is understood.
                let parts = parts.iter_mut().filter(|it| it["type"] != "null");
                parts.for_each(rewrite);
            }
            ("items", it) | ("additionalProperties", it @ Value::Object(_)) => rewrite(it),
            _ => {}
        }
    }
}

/// A choice of constants becomes an `enum`, whose description lists their meanings.
fn enums(schema: &mut Keywords) {
    if let Some(constant) = schema.remove("const") {
        schema.insert("enum".into(), json!([constant]));
    }
    let is_constant = |it: &Value| it["const"].is_string() || it["enum"][0].is_string();
    // An enum that keeps the words of later releases is an `anyOf`.
    let keyword = if schema.contains_key("anyOf") { "anyOf" } else { "oneOf" };
    let Some(choices) = schema.get(keyword).and_then(Value::as_array) else {
        return;
    };
    if !choices.iter().all(is_constant) {
        return;
    }
    let (mut values, mut meanings) = (Vec::new(), String::new());
    for choice in choices {
        values.extend(choice.get("const"));
        values.extend(choice["enum"].as_array().into_iter().flatten());
        if let (Some(value), Some(text)) =
            (choice["const"].as_str(), choice["description"].as_str())
        {
            meanings += &format!("\n- `{value}`: {text}");
        }
    }
    schema.insert("enum".into(), json!(values));
    schema.insert("type".into(), "string".into());
    schema.remove(keyword);
    describe(schema, &meanings);
}

/// A client that validates an `enum` fails on a value of a later release. So it becomes a string that lists today's.
fn open(schema: &mut Value) {
    if let Value::Object(schema) = schema
        && let Some(values) = schema.remove("enum")
    {
        schema.insert("x-extensible-enum".into(), values);
        describe(schema, "\n\nLater releases may add values.");
    }
}

/// Most languages have no type for `null` alone.
fn null(schema: &mut Keywords) {
    if schema.get("type").is_some_and(|it| it == "null") {
        schema.insert("type".into(), json!(["string", "null"]));
        schema.insert("const".into(), Value::Null);
    }
}

/// Generators understand `null` beside one other choice. Among more, it joins the choice that is a string.
fn null_among_many(schema: &mut Keywords) {
    if let Some(Value::Array(choices)) = schema.get_mut("oneOf")
        && let [Some(text), Some(null)] =
            ["string", "null"].map(|kind| choices.iter().position(|it| it["type"] == kind))
    {
        choices[text]["type"] = json!(["string", "null"]);
        choices.remove(null);
    }
}

/// An integer of a format that a generator does not know gets 32 bits, too few for a time in milliseconds.
fn integers(schema: &mut Keywords) {
    let format = match schema.get("format").and_then(Value::as_str) {
        Some("int8" | "int16" | "uint8" | "uint16") => "int32",
        Some("int" | "uint" | "uint32" | "uint64") => "int64",
        _ => return,
    };
    schema.insert("format".into(), format.into());
}

/// Generators take the values of a map from `additionalProperties` alone. Without it, TypeScript allows none.
fn maps(schema: &mut Keywords) {
    let is_object = |it: &Value| it == "object" || it[0] == "object";
    if !schema.get("type").is_some_and(is_object) || schema.contains_key("properties") {
        return;
    }
    // The keys of such a map are numbers, and it has no other pattern.
    if let Some(Value::Object(patterns)) = schema.remove("patternProperties") {
        for (pattern, values) in patterns {
            schema.insert("propertyNames".into(), json!({"pattern": pattern}));
            schema.insert("additionalProperties".into(), values);
        }
    }
    schema.entry("additionalProperties").or_insert(true.into());
}

/// TypeScript demands every field that has a `default`, so the description names it instead.
fn defaults(schema: &mut Keywords) {
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    let fields = fields.into_iter().flat_map(Map::values_mut);
    for field in fields.filter_map(Value::as_object_mut) {
        if let Some(default) = field.remove("default").filter(|it| !it.is_null()) {
            describe(field, &format!(" Default: `{default}`."));
        }
    }
}

/// `slotOnly` beside `slot_only` would be one name twice. As a pattern it is allowed, and gets no field.
fn second_spellings(schema: &mut Keywords) {
    let Some(Value::Object(fields)) = schema.get_mut("properties") else {
        return;
    };
    let snake_case = fields.keys().filter(|it| it.contains('_'));
    let letters = Vec::from_iter(snake_case.map(|it| it.replace('_', "")));
    let mut patterns = Map::new();
    fields.retain(|name, field| {
        let is_second = letters.contains(&name.to_lowercase());
        if is_second {
            patterns.insert(format!("^{name}$"), field.take());
        }
        !is_second
    });
    if !patterns.is_empty() {
        schema.insert("patternProperties".into(), patterns.into());
    }
}

fn describe(schema: &mut Keywords, more: &str) {
    let text = schema.get("description").and_then(Value::as_str);
    let text = format!("{}{more}", text.unwrap_or_default());
    schema.insert("description".into(), text.trim_start().into());
}
