//! Tests of the OpenAPI document. `tests/interfaces/api` also sends its examples, and checks responses against it.

use std::collections::BTreeSet;
use std::{env, fs};

use serde_json::{Value, json};

use crate::openapi::document::document;
use crate::routes::table;

#[test]
fn the_copy_of_the_description_is_current() {
    let copy = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/openapi.json");
    let text = format!("{:#}\n", document(&table()));
    if env::var_os("PORTOLAN_OPENAPI").is_some() {
        fs::write(copy, &text).unwrap();
    }
    assert!(fs::read_to_string(copy).unwrap() == text, "run `make openapi`");
}

#[test]
fn every_route_has_an_openapi_description() {
    // These operations have no example, because their bodies are a plugin, a file of networks or records, a message
    // between members, or a proof of identity.
    const WITHOUT_EXAMPLE: [&str; 6] = [
        "sign_in",
        "import_networks",
        "import_records",
        "install_plugin",
        "join_by_invitation",
        "welcome_standby",
    ];
    let document = document(&table());
    let mut ids = BTreeSet::new();
    for route in crate::routes() {
        let operation = &document["paths"][&route.template][route.method.as_str().to_lowercase()];
        let id = operation["operationId"].as_str().unwrap();
        assert!(ids.insert(id), "two operations are {id}");
        let mut statuses = operation["responses"].as_object().unwrap().keys();
        assert!(statuses.any(|it| it.as_str() < "300"), "{id} has no answer");
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        let in_path = parameters.clone().filter(|it| it["in"] == "path");
        assert_eq!(in_path.count(), route.template.matches('{').count(), "{id}");
        for parameter in parameters {
            assert!(parameter["description"].is_string(), "{id}: {parameter}");
        }
        let bodies = operation["requestBody"]["content"].as_object();
        for (_, body) in bodies.into_iter().flatten() {
            assert_eq!(body["example"] == Value::Null, WITHOUT_EXAMPLE.contains(&id), "{id}");
        }
    }
    // No schema name may contain a number. The generator adds one when two types have the same name, and that number
    // changes with the order of the routes.
    let names = document["components"]["schemas"].as_object().unwrap().keys();
    let names = names.filter(|it| document["components"]["responses"][it].is_null());
    let numbered: Vec<_> = names.filter(|it| it.contains(char::is_numeric)).collect();
    assert!(numbered.is_empty(), "rename {numbered:?}");
}

/// The constructs in this schema, not counting its subschemas, that client generators refuse or get wrong. `place` is
/// its JSON pointer.
fn flaws(place: &str, schema: &Value) -> Vec<&'static str> {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let fields = schema["properties"].as_object().into_iter().flatten();
    let letters = fields.clone().map(|it| it.0.replace('_', "").to_lowercase());
    let is_choice = place.rsplit('/').nth(1) == Some("anyOf");
    let is_map = schema["type"] == "object" || schema["type"][0] == "object";
    let is_map = is_map && schema["properties"].is_null();
    let is_integer = schema["type"] == "integer" || schema["type"][0] == "integer";
    // `WatchEvent` is exempt, because no generator makes a type for the data of server-sent events.
    let is_union = schema["anyOf"].is_array() && !place.ends_with("/WatchEvent");
    #[rustfmt::skip]
    let checks = [
        ("is a boolean", schema.is_boolean() && !place.ends_with("/additionalProperties")),
        ("is only null", schema["type"] == "null" && !is_choice),
        ("is a constant", !schema["const"].is_null()),
        ("is a choice of constants", schema["oneOf"].is_array() && list("oneOf").all(|it| it["enum"].is_array() || it["const"].is_string())),
        ("has variants that overlap", is_union && schema["anyOf"][1] != json!({"type": "null"})),
        ("has a variant without a name", list("oneOf").any(|it| it["properties"].is_object())),
        ("has a variant that is a set", list("oneOf").any(|it| it["uniqueItems"] == true)),
        ("describes a reference to a variant", list("oneOf").any(|it| it["$ref"].is_string() && it["description"].is_string())),
        ("has fields beside a reference", schema["$ref"].is_string() && schema["properties"].is_object()),
        ("has a field with a default", fields.clone().any(|it| it.1.get("default").is_some())),
        ("spells a field in two ways", BTreeSet::from_iter(letters).len() < fields.count()),
        ("is a map without values", is_map && !(schema["additionalProperties"] == true || schema["additionalProperties"].is_object())),
        ("is an integer of an unknown format", is_integer && !matches!(schema["format"].as_str(), None | Some("int32" | "int64"))),
    ];
    Vec::from_iter(checks.into_iter().filter(|it| it.1).map(|it| it.0))
}

/// Each value in a document, with its JSON pointer.
fn descendants(place: String, value: &Value) -> Vec<(String, &Value)> {
    let fields = value.as_object().into_iter().flatten();
    let fields = fields.filter(|it| it.0 != "example");
    let items = value.as_array().into_iter().flatten().enumerate();
    let children = fields
        .map(|(name, it)| (name.replace('/', "~1"), it))
        .chain(items.map(|(index, it)| (index.to_string(), it)));
    let mut found =
        Vec::from_iter(children.flat_map(|(name, it)| descendants(format!("{place}/{name}"), it)));
    found.push((place, value));
    found
}

#[test]
fn generators_of_clients_understand_every_schema() {
    let document = document(&table());
    let (mut found, mut schemas) = (Vec::new(), 0);
    for (place, value) in descendants(String::new(), &document) {
        let mut above = place.rsplit('/');
        let (name, parent) = (above.next().unwrap(), above.next().unwrap_or_default());
        if parent == "content" && name.contains("~1") && value.get("schema").is_none() {
            found.push(format!("{place} has no schema"));
        }
        if value["in"] == "path" && value["schema"]["maximum"] == u64::MAX {
            found.push(format!("{place} has a bound beyond int64"));
        }
        if ["schema", "items", "additionalProperties"].contains(&name)
            || ["schemas", "properties", "allOf", "anyOf", "oneOf", "prefixItems"].contains(&parent)
        {
            schemas += 1;
            found.extend(flaws(&place, value).iter().map(|it| format!("{place} {it}")));
        }
        if parent == "schemas"
            && document["components"]["schemas"].get(format!("New{name}")).is_some()
        {
            found.push(format!("in Go, the schema New{name} has the name of a constructor"));
        }
    }
    assert!(schemas > 1000, "only {schemas} schemas were found");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn a_union_with_a_tag_says_which_variant_each_value_means() {
    let document = document(&table());
    let discriminator = &document["components"]["schemas"]["Detection"]["discriminator"];
    assert_eq!(discriminator["propertyName"], "method");
    let variant = discriminator["mapping"]["dns"].as_str().unwrap();
    let variant = document.pointer(&variant[1..]).unwrap();
    assert_eq!(variant["properties"]["method"]["enum"], json!(["dns"]));
}
