//! Reduces an OpenAPI document to comparable facts: routes, parameters, and the fields of requests and successful
//! answers, with their types and enum values. Bounds and patterns are ignored.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{OPENAPI, description, released};
use crate::changelog::{is_within, removed, unreleased};

#[derive(Default)]
struct Facts {
    /// The routes, parameters, fields and enum values that the API offers to clients.
    offered: BTreeSet<String>,
    /// What a client must send, as pairs of a route or an object and its required parameter or field.
    demanded: BTreeSet<(String, String)>,
}

/// The context in which a schema is used in the OpenAPI document, such as in a request or in a response.
#[derive(Clone, Copy)]
struct Usage<'a> {
    document: &'a Value,
    is_request: bool,
    /// Whether the schema is one of several alternatives, so that its required fields are not always required.
    is_choice: bool,
    /// The chain of `$ref`s that was followed to reach the schema.
    within: &'a [&'a str],
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Normalizes a route to `METHOD PATH`, without the names of path parameters, which no client sends.
fn route(method: &str, path: &str) -> String {
    let segments = path.split('/').map(|it| if it.starts_with('{') { "{}" } else { it });
    format!("{} {}", method.to_uppercase(), Vec::from_iter(segments).join("/"))
}

impl Facts {
    fn of(document: &Value) -> Self {
        let mut facts = Self::default();
        for (path, methods) in fields(&document["paths"]) {
            for (method, operation) in fields(methods) {
                facts.operation(document, &route(method, path), operation);
            }
        }
        facts
    }

    fn operation(&mut self, document: &Value, route: &str, operation: &Value) {
        self.offered.insert(route.to_owned());
        let request = Usage { document, is_request: true, is_choice: false, within: &[] };
        for parameter in items(&operation["parameters"]).filter(|it| it["in"] != "path") {
            let name = format!("{} {}", parameter["in"], parameter["name"]);
            self.schema(&format!("{route} takes {name}"), &parameter["schema"], request);
            if parameter["required"] == true {
                self.demanded.insert((route.to_owned(), name));
            }
        }
        let body = &operation["requestBody"];
        if body["required"] == true {
            self.demanded.insert((route.to_owned(), "a body".to_owned()));
        }
        for (media, content) in fields(&body["content"]) {
            self.schema(&format!("{route} takes {media} "), &content["schema"], request);
        }
        let answer = Usage { is_request: false, ..request };
        for (status, response) in fields(&operation["responses"]).filter(|it| it.0.starts_with('2'))
        {
            let at = format!("{route} answers {status}");
            let headers = fields(&response["headers"]).map(|(name, _)| format!("{at} with {name}"));
            self.offered.extend(headers);
            for (media, content) in fields(&response["content"]) {
                self.schema(&format!("{at} {media} "), &content["schema"], answer);
            }
            self.offered.insert(at);
        }
    }

    fn schema(&mut self, at: &str, schema: &Value, usage: Usage<'_>) {
        self.offered.insert(at.to_owned());
        if let Some(reference) = schema["$ref"].as_str().filter(|it| !usage.within.contains(it)) {
            let within = &[usage.within, &[reference]].concat();
            let schema = usage.document.pointer(&reference[1..]).unwrap();
            self.schema(at, schema, Usage { within, ..usage });
        }
        let forms: Vec<&Value> = items(&schema["oneOf"]).chain(items(&schema["anyOf"])).collect();
        let is_choice =
            usage.is_choice || forms.iter().filter(|it| it["type"] != "null").count() > 1;
        for form in forms {
            self.schema(at, form, Usage { is_choice, ..usage });
        }
        for part in items(&schema["allOf"]) {
            self.schema(at, part, usage);
        }
        let types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
        // Ignore `null` in answers: a field that stops being nullable breaks no client.
        let types = types.filter(|it| usage.is_request || *it != "null");
        self.offered.extend(types.map(|it| format!("{at} as {it}")));
        let words = items(&schema["enum"]).chain(schema.get("const"));
        let words = words.chain(items(&schema["x-extensible-enum"]));
        self.offered.extend(words.map(|it| format!("{at} = {it}")));
        for name in items(&schema["required"]).filter(|_| !usage.is_choice) {
            match usage.is_request {
                true => self.demanded.insert((at.to_owned(), name.to_string())),
                false => self.offered.insert(format!("{at} always with {name}")),
            };
        }
        let named = fields(&schema["properties"]).map(|(name, it)| (format!(".{name}"), it));
        let patterns = fields(&schema["patternProperties"]).map(|(_, it)| (".*".to_owned(), it));
        let named = named.chain(patterns);
        let placed = items(&schema["prefixItems"]).enumerate();
        let placed = placed.map(|(place, schema)| (format!("[{place}]"), schema));
        let others = [("[]", "items"), (".*", "additionalProperties"), ("", "contentSchema")];
        let others = others.map(|(step, keyword)| (step.to_owned(), &schema[keyword]));
        let others = others.into_iter().filter(|(_, schema)| schema.is_object());
        for (step, schema) in named.chain(placed).chain(others) {
            self.schema(&format!("{at}{step}"), schema, usage);
        }
    }

    /// The breaking changes since `old`: routes, fields and values that are gone, and parameters or fields that have
    /// become required.
    fn broken(&self, old: &Self) -> Vec<String> {
        let demanded = self.demanded.difference(&old.demanded);
        let demanded = demanded.filter(|(at, _)| old.offered.contains(at));
        let demanded = demanded.map(|(at, part)| format!("{at} needs {part}"));
        old.offered.difference(&self.offered).cloned().chain(demanded).collect()
    }
}

fn parsed(text: &str) -> Facts {
    Facts::of(&serde_json::from_str(text).unwrap())
}

pub(super) fn released_facts() -> BTreeSet<String> {
    parsed(&released(OPENAPI)).offered
}

/// Whether a fact describes the route with this path or one below it, or a field with this name.
pub(super) fn is_about(fact: &str, name: &str) -> bool {
    match name.starts_with('/') {
        true => fact.split_once(' ').is_some_and(|(_, path)| is_within(path, name)),
        // Only a name with an underscore is taken for a field, because commands are named by plain words.
        false => name.contains('_') && fact.split('.').skip(1).any(|it| is_within(it, name)),
    }
}

#[test]
fn the_routes_and_fields_of_the_last_release_are_there() {
    let (today, removed) = (parsed(&description()), removed());
    let mut broken = today.broken(&parsed(&released(OPENAPI)));
    broken.retain(|fact| !removed.iter().any(|name| is_about(fact, name)));
    assert_eq!(broken, [""; 0]);
}

#[test]
fn a_removed_route_field_or_enum_value_is_detected() {
    let document: Value = serde_json::from_str(&description()).unwrap();
    let today = Facts::of(&document);
    for (pointer, value, expected) in [
        ("/paths/~1write", json!({}), "POST /write"),
        ("/paths/~1api~1v1~1kv~1watch/get/parameters", json!([]), r#""prefix""#),
        ("/components/schemas/SiteSpecInput/properties", json!({}), ".lines"),
        ("/components/schemas/Member/properties/id/type", json!("string"), ".id as integer"),
        ("/components/schemas/VerbInput/enum/0", json!("see"), r#"= "read""#),
        ("/components/schemas/RuleInput/required", json!(["new"]), r#"needs "new""#),
    ] {
        let mut changed = document.clone();
        *changed.pointer_mut(pointer).unwrap_or_else(|| panic!("no {pointer}")) = value;
        let broken = Facts::of(&changed).broken(&today);
        assert!(broken.iter().any(|it| it.ends_with(expected)), "{pointer}: {broken:#?}");
    }
}

/// The route of each operation id.
fn operations(document: &str) -> BTreeMap<String, String> {
    let document: Value = serde_json::from_str(document).unwrap();
    let mut operations = BTreeMap::new();
    for (path, methods) in fields(&document["paths"]) {
        for (method, operation) in fields(methods) {
            operations
                .insert(operation["operationId"].as_str().unwrap().to_owned(), route(method, path));
        }
    }
    operations
}

#[test]
fn a_route_keeps_its_operation_id() {
    let (today, removed) = (operations(&description()), removed());
    for (id, route) in operations(&released(OPENAPI)) {
        if !removed.iter().any(|name| is_about(&route, name)) {
            assert_eq!(today.get(&id), Some(&route), "{id}");
        }
    }
}

/// The values that a JSON schema allows for an enum, whether it lists them in `enum`, `x-extensible-enum`, `const` or
/// `oneOf`.
fn values(schema: &Value) -> BTreeSet<&str> {
    let listed = items(&schema["enum"]).chain(items(&schema["x-extensible-enum"]));
    let listed = listed.chain(schema.get("const")).filter_map(Value::as_str);
    listed.chain(items(&schema["oneOf"]).flat_map(values)).collect()
}

#[test]
fn a_closed_enum_of_an_answer_has_not_grown_unless_the_changelog_says_so() {
    let (today, notes) = (serde_json::from_str::<Value>(&description()).unwrap(), unreleased());
    let old: Value = serde_json::from_str(&released(OPENAPI)).unwrap();
    for (name, schema) in fields(&old["components"]["schemas"]) {
        let is_closed = !values(schema).is_empty()
            && !name.ends_with("Input")
            && schema["x-extensible-enum"].is_null();
        let has_grown = !values(&today["components"]["schemas"][name]).is_subset(&values(schema));
        let is_told = notes.contains(&format!("`{name}`"));
        assert!(!is_closed || !has_grown || is_told, "{name}");
    }
    for name in ["PluginKind", "TroubleKind", "ClusterEventKind"] {
        assert!(today["components"]["schemas"][name]["enum"].is_null(), "{name} is closed");
    }
}
