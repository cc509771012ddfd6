//! Rewrites the forms of JSON Schema that generators of clients refuse or get wrong.
//!
//! `tests/interfaces/clients` runs the client generators, and `tests/interfaces/api` checks that the rewritten schemas still match the API.

use serde_json::{Map, Value, json};

use super::schemas::INPUT;
use super::unions;

type Keywords = Map<String, Value>;

/// The enums in responses that will never gain a value, and so stay closed in the OpenAPI document.
const CLOSED: [&str; 1] = ["Family"];

/// Rewrites all schemas of an OpenAPI document into forms that client generators handle.
pub(super) fn simplify(document: &mut Value) {
    if let Value::Object(schemas) = &mut document["components"]["schemas"] {
        unions::name_variants(schemas);
        schemas.values_mut().for_each(rewrite);
        // Enums in responses are marked as extensible, unless they also appear in requests. Such an enum is a setting.
        // It gets a new value only when someone chooses one, and a client must be able to send it back.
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

/// Rewrites the schemas of all parameters and bodies below `value`.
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
    // Move the `$ref` into an `allOf`: generators ignore properties beside a reference, such as the tag that a tagged
    // enum adds to a struct.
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
                // Leave a `null` alternative as it is: OpenAPI client generators understand `null` when it is one of
                // several alternatives.
                let parts = parts.iter_mut().filter(|it| it["type"] != "null");
                parts.for_each(rewrite);
            }
            ("items", it) | ("additionalProperties", it @ Value::Object(_)) => rewrite(it),
            _ => {}
        }
    }
}

/// Rewrites a JSON schema's `oneOf` or `anyOf` of string constants as a single `enum`. The constants' descriptions are
/// merged into the schema's description.
fn enums(schema: &mut Keywords) {
    if let Some(constant) = schema.remove("const") {
        schema.insert("enum".into(), json!([constant]));
    }
    let is_constant = |it: &Value| it["const"].is_string() || it["enum"][0].is_string();
    // An enum that also accepts unknown values from later releases is written as `anyOf` instead of `oneOf`.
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

/// Turns an `enum` into a string with `x-extensible-enum`, so that clients that validate responses accept values from
/// later releases.
fn open(schema: &mut Value) {
    if let Value::Object(schema) = schema
        && let Some(values) = schema.remove("enum")
    {
        schema.insert("x-extensible-enum".into(), values);
        describe(schema, "\n\nLater releases may add values.");
    }
}

/// Rewrites the type `null` as a nullable string that is always null, because most languages have no type for `null`
/// alone.
fn null(schema: &mut Keywords) {
    if schema.get("type").is_some_and(|it| it == "null") {
        schema.insert("type".into(), json!(["string", "null"]));
        schema.insert("const".into(), Value::Null);
    }
}

/// Merges the `null` alternative of a schema's `oneOf` into its string alternative. OpenAPI client generators
/// understand `null` only if there is just one other alternative.
fn null_among_many(schema: &mut Keywords) {
    if let Some(Value::Array(choices)) = schema.get_mut("oneOf")
        && let [Some(text), Some(null)] =
            ["string", "null"].map(|kind| choices.iter().position(|it| it["type"] == kind))
    {
        choices[text]["type"] = json!(["string", "null"]);
        choices.remove(null);
    }
}

/// Maps integer formats to `int32` or `int64`. Generators use 32 bits for a format that they do not know, too few for a
/// time in milliseconds.
fn integers(schema: &mut Keywords) {
    let format = match schema.get("format").and_then(Value::as_str) {
        Some("int8" | "int16" | "uint8" | "uint16") => "int32",
        Some("int" | "uint" | "uint32" | "uint64") => "int64",
        _ => return,
    };
    schema.insert("format".into(), format.into());
}

/// Gives every map an `additionalProperties`, the only keyword from which generators take the type of its values.
/// Without it, the TypeScript client allows no values.
fn maps(schema: &mut Keywords) {
    let is_object = |it: &Value| it == "object" || it[0] == "object";
    if !schema.get("type").is_some_and(is_object) || schema.contains_key("properties") {
        return;
    }
    // Replace `patternProperties` with `propertyNames` and `additionalProperties`. These can express only one pattern,
    // which is enough: the API's only such maps have numeric keys and a single pattern.
    if let Some(Value::Object(patterns)) = schema.remove("patternProperties") {
        for (pattern, values) in patterns {
            schema.insert("propertyNames".into(), json!({"pattern": pattern}));
            schema.insert("additionalProperties".into(), values);
        }
    }
    schema.entry("additionalProperties").or_insert(true.into());
}

/// Moves each field's `default` into its description, because the TypeScript generator makes fields with a `default`
/// required.
fn defaults(schema: &mut Keywords) {
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    let fields = fields.into_iter().flat_map(Map::values_mut);
    for field in fields.filter_map(Value::as_object_mut) {
        if let Some(default) = field.remove("default").filter(|it| !it.is_null()) {
            describe(field, &format!(" Default: `{default}`."));
        }
    }
}

/// Moves aliases such as `slotOnly` for `slot_only` into `patternProperties`, so that they are allowed but generators
/// do not emit the same field twice.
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
