//! The JSON Schemas in the OpenAPI document.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value};

/// The suffix of the names of request schemas. A type needs separate schemas for requests and responses, because a
/// field with a default is optional only in requests.
pub(super) const INPUT: &str = "Input";

/// Collects the schemas of all types that operations use.
pub(crate) struct Schemas {
    requests: SchemaGenerator,
    answers: SchemaGenerator,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        let requests = settings.clone().for_deserialize();
        Self {
            requests: requests.with_transform(RecursiveTransform(for_input)).into(),
            answers: settings.for_serialize().into(),
        }
    }

    /// The schema of `T` in an answer.
    pub(crate) fn answer<T: JsonSchema>(&mut self) -> Value {
        self.answers.subschema_for::<T>().into()
    }

    /// The schema of `T` in a request.
    pub(crate) fn request<T: JsonSchema>(&mut self) -> Value {
        let schema = self.requests.subschema_for::<T>();
        self.input(schema)
    }

    /// The schema of `T` in a request, always inline and never as a `$ref`.
    pub(crate) fn parts_of<T: JsonSchema>(&mut self) -> Value {
        let schema = T::json_schema(&mut self.requests);
        self.input(schema)
    }

    fn input(&mut self, mut schema: Schema) -> Value {
        for transform in self.requests.transforms_mut() {
            transform.transform(&mut schema);
        }
        schema.into()
    }

    pub(super) fn into_components(mut self) -> Map<String, Value> {
        let requests = self.requests.take_definitions(true).into_iter();
        let requests = requests.map(|(name, schema)| (name + INPUT, schema));
        requests.chain(self.answers.take_definitions(true)).collect()
    }
}

/// Redirects a `$ref` to the request variant of its schema, and gives integers the maximum of their type.
fn for_input(schema: &mut Schema) {
    if let Some(Value::String(reference)) = schema.get_mut("$ref") {
        reference.push_str(INPUT);
    }
    let maximum = match schema.get("format").and_then(Value::as_str) {
        Some("uint32") => u64::from(u32::MAX),
        Some("uint64" | "uint") => u64::MAX,
        _ => return,
    };
    schema.ensure_object().entry("maximum").or_insert(maximum.into());
}
