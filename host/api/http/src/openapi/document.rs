//! Builds the complete OpenAPI document.

use std::collections::BTreeMap;
use std::mem;

use serde_json::{Map, Value, json};

use super::codes;
use super::descriptions::EVERYDAY;
use super::operation::Operation;
use super::schemas::Schemas;
use super::simplify::simplify;
use crate::form::Form;
use crate::route::Route;

const INTRODUCTION: &str = "Any member accepts any request. Reads are linearizable unless they ask for less. On \
    loopback no token is needed, unless the member is told to require one.";

/// Builds the OpenAPI document for a table of routes that is grouped by tag.
pub(crate) fn document(table: &[(&str, Vec<Route>)]) -> Value {
    let mut schemas = Schemas::new();
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    let mut failures = Map::new();
    for (tag, routes) in table {
        for route in routes {
            let path = paths.entry(route.template.replace("{*", "{")).or_default();
            let form = Form::of(&route.template);
            for endpoint in &route.endpoints {
                let (mut operation, statuses) =
                    Operation::of(&route.template, route.scope, endpoint, &mut schemas);
                operation["tags"] = json!([tag]);
                for status in statuses {
                    if let Some(failure) = codes::failure(form, status) {
                        let name = format!("{form:?}{status}");
                        let reference = json!({"$ref": format!("#/components/responses/{name}")});
                        operation["responses"][status.to_string()] = reference;
                        failures.insert(name, failure);
                    }
                }
                path.insert(endpoint.method.as_str().to_lowercase(), operation);
            }
        }
    }
    let mut schemas = schemas.into_components();
    // Give each error schema a name: client generators would otherwise emit a separate class for each error of each
    // operation.
    for (name, failure) in &mut failures {
        let reference = json!({"$ref": format!("#/components/schemas/{name}")});
        let schema = &mut failure["content"]["application/json"]["schema"];
        schemas.insert(name.clone(), mem::replace(schema, reference));
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Portolan",
            // This is the API's version, not the release's: the document is public, and the release number is not.
            "version": "1",
            "description": INTRODUCTION,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "tags": Vec::from_iter(table.iter().map(|(tag, _)| json!({"name": tag}))),
        "x-everyday": EVERYDAY,
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": failures,
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "router": {"type": "http", "scheme": "basic"},
            },
        },
    });
    simplify(&mut document);
    document
}
