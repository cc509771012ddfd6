//! Rewrites the OpenAPI schemas of enums with data, so that client generators turn them into union types.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

const SCHEMAS: &str = "#/components/schemas/";

/// Makes each union a `oneOf`, and gives each variant with fields a schema of its own, named after the union and the
/// variant's tag or first field. openapi-python-client fails on a variant without a name that has an object inside.
pub(super) fn name_variants(schemas: &mut Map<String, Value>) {
    let before = schemas.clone();
    let mut named = Map::new();
    for (name, schema) in schemas.iter_mut() {
        // Prefer `oneOf`: for an `anyOf`, the TypeScript generator emits one type that requires the fields of all
        // variants.
        if are_exclusive(&schema["anyOf"], &before)
            && let Some(variants) = schema.as_object_mut().and_then(|it| it.remove("anyOf"))
        {
            schema["oneOf"] = variants;
        }
        let mut discriminator = Value::Null;
        let variants = schema.get_mut("oneOf").and_then(Value::as_array_mut);
        for variant in variants.into_iter().flatten() {
            let Some(fields) = variant["properties"].as_object() else {
                *variant = bare(variant, &before);
                continue;
            };
            let tag = fields.iter().find_map(|(field, it)| Some((field, it["const"].as_str()?)));
            let word = tag.map(|it| it.1).or(variant["required"][0].as_str());
            let name = name.clone() + &pascal_case(word.unwrap_or("other"));
            let reference = json!({"$ref": format!("{SCHEMAS}{name}")});
            // The Go generator needs a discriminator to tell apart variants that have the same fields.
            if let Some((field, value)) = tag {
                discriminator["propertyName"] = json!(field);
                discriminator["mapping"][value] = reference["$ref"].clone();
            }
            let is_new = !before.contains_key(&name) && !named.contains_key(&name);
            debug_assert!(is_new, "two schemas are {name}");
            named.insert(name, std::mem::replace(variant, reference));
        }
        if !discriminator.is_null() {
            schema["discriminator"] = discriminator;
        }
    }
    schemas.append(&mut named);
}

/// Simplifies the schema of a union variant that has no fields of its own, to avoid bugs in openapi-generator's
/// TypeScript output. Drops the description from a `$ref` and inlines a referenced enum, because neither would compile.
/// Drops `uniqueItems`, because a set would be serialized as `{}`.
fn bare(variant: &Value, schemas: &Map<String, Value>) -> Value {
    let mut target = resolve(variant, schemas).clone();
    let is_enum = target["enum"].is_array() || target["oneOf"][0]["const"].is_string();
    if variant["$ref"].is_string() && !is_enum {
        return json!({"$ref": variant["$ref"]});
    }
    target.as_object_mut().map(|it| it.remove("uniqueItems"));
    target
}

/// Whether the variants of a JSON Schema union are mutually exclusive. Variants with different JSON types are. So are
/// objects that forbid extra fields and have different required fields.
fn are_exclusive(variants: &Value, schemas: &Map<String, Value>) -> bool {
    let mut shapes = BTreeSet::new();
    let is_distinct = |variant| {
        let variant = resolve(variant, schemas);
        let fields = (variant["additionalProperties"] == false).then(|| &variant["required"]);
        shapes.insert(json!([variant["type"], fields]).to_string())
    };
    variants.as_array().is_some_and(|all| all.iter().all(is_distinct))
}

fn resolve<'a>(schema: &'a Value, schemas: &'a Map<String, Value>) -> &'a Value {
    let name = schema["$ref"].as_str().and_then(|it| it.strip_prefix(SCHEMAS));
    name.and_then(|it| schemas.get(it)).unwrap_or(schema)
}

fn pascal_case(word: &str) -> String {
    let parts = word.split(['_', '-']).filter_map(|it| it.split_at_checked(1));
    parts.map(|(first, rest)| first.to_uppercase() + rest).collect()
}
