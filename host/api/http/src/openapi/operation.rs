//! The OpenAPI description of one method of one route.

use std::collections::BTreeSet;

use http::{Method, StatusCode};
use portolan_access::{Scope, Verb};
use schemars::JsonSchema;
use serde_json::{Value, json};

use super::descriptions;
use super::schemas::Schemas;

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// The description and a JSON example of each path parameter, keyed by the path segment before it.
#[rustfmt::skip]
const PATH_PARAMETERS: &[(&str, &str, &str)] = &[
    ("kv", "The key, percent-encoded. It may have slashes.", r#""greeting""#),
    ("leases", "The lease's id.", r#""5f0c1d2e3a4b6978""#),
    ("members", "The member's id.", "2"),
    ("plugins", "The plugin's name.", r#""even-slots""#),
    ("tokens", "The token's name.", r#""ci""#),
    ("roles", "The role's name.", r#""shop""#),
    ("incidents", "The number of the incident.", "1"),
    ("providers", "The name of the account at a provider.", r#""home""#),
    ("zones", "The zone's name.", r#""example.test""#),
    ("proposals", "A name in the zone, relative to it or in full.", r#""www""#),
    ("changes", "The entry's number.", "42"),
    ("record-sets", "The set's name: `@`, relative to the zone, or in full.", r#""mail""#),
    ("{name}", "The type of its records.", r#""A""#),
    ("sites", "The site's code.", r#""sh""#),
    ("site-plans", "The plan's id.", "1"),
    ("site-hooks", "The hook's name.", r#""warm""#),
    ("site-credentials", "The credential's name.", r#""patroni""#),
    ("site-resources", "The resource's name.", r#""db""#),
    ("site-windows", "The window's name.", r#""monthly""#),
    ("services", "The service's name.", r#""shop""#),
    ("line-sources", "The line source's name.", r#""chinanet""#),
    ("webhooks", "The webhook's name.", r#""oncall""#),
    ("namespaces", "The namespace's name.", r#""shop""#),
    ("clusters", "The cluster's name.", r#""cache""#),
    ("shards", "The shard's index, from 0 on.", "0"),
    ("nodes", "The node's id.", r#""07c37dfeb235213a872192d90877d0cd55635b91""#),
    ("plans", "The plan's id.", "0"),
    ("migrations", "The migration's id.", "0"),
    ("{id}", "`cancel`, `pause` or `resume`.", r#""pause""#),
];

/// The regular expression for a path parameter's values, chosen by the path segment before it.
fn pattern(before: &str, parameter: &str) -> Option<&'static str> {
    match before {
        "namespaces" | "clusters" => Some("^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,127}$"),
        // Only the parameter `{code}` is restricted to valid site codes. Other site parameters may name a site of
        // database nodes, which can have any name.
        "sites" if parameter == "code" => Some("^[A-Za-z0-9]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?$"),
        "nodes" => Some("^[A-Za-z0-9]{40}$"),
        "{id}" => Some("^(cancel|pause|resume)$"),
        _ => None,
    }
}

/// One method of a route.
pub(crate) struct Endpoint {
    pub(crate) method: Method,
    pub(crate) verb: Verb,
    /// The operation's short summary. Its `operationId`, which generated clients use as function name, is derived from
    /// it.
    pub(crate) summary: String,
    pub(crate) descriptions: Vec<fn(&mut Operation<'_>)>,
    /// A valid request body, as an example.
    pub(crate) example: Option<Value>,
}

impl Endpoint {
    /// The `operationId`, derived from the summary: "Delete a key" becomes `delete_key`.
    pub(crate) fn id(&self) -> String {
        let summary = self.summary.to_lowercase();
        let words = summary.split(' ').filter(|word| !["a", "an", "the"].contains(word));
        Vec::from_iter(words).join("_")
    }
}

/// A builder for the OpenAPI description of one operation.
pub(crate) struct Operation<'a> {
    pub(crate) schemas: &'a mut Schemas,
    template: &'a str,
    json: Value,
    parameters: Vec<Value>,
    failures: BTreeSet<u16>,
}

impl<'a> Operation<'a> {
    /// Builds an endpoint's OpenAPI operation object, and returns it with the error statuses that the endpoint can
    /// return.
    pub(super) fn of(
        template: &'a str,
        scope: Scope,
        endpoint: &Endpoint,
        schemas: &'a mut Schemas,
    ) -> (Value, BTreeSet<u16>) {
        let mut operation = Self {
            schemas,
            template,
            json: json!({"operationId": endpoint.id(), "summary": endpoint.summary}),
            parameters: Vec::new(),
            // Every operation can fail with these statuses, because any request can reach a member that is starting,
            // overloaded, stuck or removed.
            failures: BTreeSet::from([400, 410, 429, 500, 503, 504]),
        };
        operation.guarded(scope, endpoint.verb);
        for describe in &endpoint.descriptions {
            describe(&mut operation);
        }
        let Self { mut json, parameters, failures, .. } = operation;
        if let Some(text) = descriptions::of(&endpoint.id()) {
            let parts = [Some(text), json["description"].as_str()].into_iter().flatten();
            json["description"] = Vec::from_iter(parts).join("\n\n").into();
        }
        if let Some(example) = &endpoint.example
            && let Some(Value::Object(content)) = json.pointer_mut("/requestBody/content")
        {
            content.values_mut().for_each(|media| media["example"] = example.clone());
        }
        if !parameters.is_empty() {
            json["parameters"] = parameters.into();
        }
        (json, failures)
    }

    fn guarded(&mut self, scope: Scope, verb: Verb) {
        if scope != Scope::Public {
            self.fails(&[403, 421, 502]);
        }
        if !matches!(scope, Scope::Public | Scope::Peers) {
            self.fails(&[401]);
            self.json["security"] = json!([{"token": []}]);
        }
        if scope == Scope::Push {
            self.json["security"] = json!([{"router": []}]);
            self.json["description"] = "The password is a token with the role `site:CODE`.".into();
        }
        if Scope::GRANTABLE.contains(&scope) {
            self.json["description"] = format!("The role must allow `{scope}:{verb}`.").into();
        }
        if verb == Verb::Write {
            self.fails(&[403, 404, 409, 413, 422, 507]);
        }
        if (scope, verb) == (Scope::Members, Verb::Write) {
            self.fails(&[412]);
        }
    }

    /// Declares further error statuses that the operation can return.
    pub(crate) fn fails(&mut self, statuses: &[u16]) {
        self.failures.extend(statuses);
    }

    /// Declares the path parameters from `T`, which is a tuple if there are several.
    pub(crate) fn path<T: JsonSchema>(&mut self) {
        self.fails(&[404, 413, 422]);
        let schema = self.schemas.parts_of::<T>();
        let schemas = schema["prefixItems"].as_array().cloned();
        let segments = self.template.split('/');
        let pairs = segments.clone().zip(segments.skip(1));
        let names = pairs.filter(|(_, name)| name.starts_with('{'));
        for ((before, name), mut schema) in names.zip(schemas.unwrap_or(vec![schema])) {
            // Lower the maximum to fit `int64`: a generated Go client compares an `int64` with it, and would not
            // compile.
            if schema["maximum"] == u64::MAX {
                schema["maximum"] = i64::MAX.into();
            }
            let name = name.trim_matches(['{', '*', '}']);
            let mut parameter =
                json!({"name": name, "in": "path", "required": true, "schema": schema});
            if let Some((_, text, example)) = PATH_PARAMETERS.iter().find(|it| it.0 == before) {
                parameter["description"] = json!(text);
                parameter["example"] = example.parse().unwrap_or_default();
            }
            if let Some(pattern) = pattern(before, name) {
                parameter["schema"]["pattern"] = pattern.into();
            }
            self.parameters.push(parameter);
        }
    }

    /// Declares each field of `T` as a query parameter.
    pub(crate) fn query<T: JsonSchema>(&mut self) {
        self.fails(&[404, 422]);
        let all = self.schemas.parts_of::<T>();
        for (name, field) in all["properties"].as_object().into_iter().flatten() {
            let is_required =
                all["required"].as_array().is_some_and(|it| it.contains(&json!(name)));
            self.parameters.push(json!({
                "name": name,
                "in": "query",
                "required": is_required,
                "description": field.get("description").unwrap_or(&all["description"]),
                "schema": in_a_query(field),
            }));
        }
    }

    /// Declares a request header whose values match `pattern`.
    pub(crate) fn header(&mut self, name: &str, pattern: &str, description: &str) {
        let schema = json!({"type": "string", "pattern": pattern});
        self.parameters.push(
            json!({"name": name, "in": "header", "description": description, "schema": schema}),
        );
    }

    /// Declares a required JSON request body of type `T`.
    pub(crate) fn takes<T: JsonSchema>(&mut self) {
        let schema = self.schemas.request::<T>();
        self.body(JSON, schema, true);
    }

    /// Declares an optional JSON request body of type `T`.
    pub(crate) fn may_take<T: JsonSchema>(&mut self) {
        let schema = self.schemas.request::<T>();
        self.body(JSON, schema, false);
    }

    /// Declares a binary request body.
    pub(crate) fn takes_bytes(&mut self, is_required: bool) {
        self.body(BYTES, unparsed(BYTES), is_required);
    }

    pub(crate) fn body(&mut self, media_type: &str, schema: Value, is_required: bool) {
        self.fails(&[408, 413, 422]);
        self.json["requestBody"] =
            json!({"required": is_required, "content": {media_type: {"schema": schema}}});
    }

    /// Declares a response with this status and a JSON body of type `T`.
    pub(crate) fn answers<T: JsonSchema>(&mut self, status: u16) {
        let schema = self.schemas.answer::<T>();
        self.response(status)["content"][JSON] = json!({"schema": schema});
    }

    /// Declares a 200 response with a media type other than JSON.
    pub(crate) fn answers_with(&mut self, media_type: &str) {
        self.response(200)["content"][media_type] = json!({"schema": unparsed(media_type)});
    }

    /// Declares a 200 response of server-sent events, each with a `T` as its data.
    pub(crate) fn streams<T: JsonSchema>(&mut self) {
        let description = "The `id` of the last event that the client has.";
        self.header("Last-Event-ID", ".*", description);
        let data = json!({"type": "string", "contentMediaType": JSON, "contentSchema": self.schemas.answer::<T>()});
        let text = json!({"type": "string"});
        let event =
            json!({"type": "object", "properties": {"id": text, "event": text, "data": data}});
        self.response(200)["content"]["text/event-stream"] = json!({"schema": event});
    }

    /// Declares the `ETag` header of the 200 response.
    pub(crate) fn tags_its_answer(&mut self) {
        self.response(200)["headers"]["ETag"] = json!({
            "description": "The revision of the last change, in quotes.",
            "required": true,
            "schema": {"type": "string"},
        });
    }

    /// The OpenAPI response object for this status, which is added if it is missing.
    pub(crate) fn response(&mut self, status: u16) -> &mut Value {
        let response = &mut self.json["responses"][status.to_string()];
        let reason = StatusCode::from_u16(status).ok().and_then(|it| it.canonical_reason());
        response["description"] = json!(reason);
        response
    }
}

/// The schema of a body that is bytes or text.
fn unparsed(media_type: &str) -> Value {
    match media_type {
        BYTES => json!({"type": "string", "format": "binary"}),
        _ => json!({"type": "string"}),
    }
}

/// Converts a field's schema for use as a query parameter. Drops `null`, which a query expresses by omitting the
/// parameter.
fn in_a_query(field: &Value) -> Value {
    let schema = field.pointer("/anyOf/0").unwrap_or(field);
    let mut schema = schema.as_object().cloned().unwrap_or_default();
    schema.retain(|name, value| name != "description" && !value.is_null());
    if let Some(kind) = field.pointer("/type/0") {
        schema.insert("type".to_owned(), kind.clone());
    }
    schema.into()
}
