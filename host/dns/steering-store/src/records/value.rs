//! A record's value, as operators write it.

use std::fmt;

use portolan_dns::RecordValue;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value: its content alone, or an object that also has a weight and says whether it is enabled.
#[derive(Debug, Clone, PartialEq, JsonSchema)]
#[schemars(schema_with = "text_or_full")]
pub struct ValueSpec(pub RecordValue);

#[derive(Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(deny_unknown_fields)]
struct Full {
    content: String,
    // Responses omit an absent weight, so the schema must mark it as optional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    weight: Option<u32>,
    #[serde(default = "enabled")]
    enabled: bool,
}

fn enabled() -> bool {
    true
}

fn text_or_full(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({"anyOf": [{"type": "string"}, generator.subschema_for::<Full>()]})
}

impl From<String> for ValueSpec {
    fn from(content: String) -> Self {
        Self(RecordValue::plain(content))
    }
}

impl Serialize for ValueSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            RecordValue { content, weight: None, enabled: true } => {
                serializer.serialize_str(content)
            }
            value => value.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for ValueSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = ValueSpec;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a text, or an object with `content`, `weight` and `enabled`")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<ValueSpec, E> {
                Ok(text.to_owned().into())
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ValueSpec, A::Error> {
                let full = Full::deserialize(de::value::MapAccessDeserializer::new(map))?;
                Ok(ValueSpec(RecordValue {
                    content: full.content,
                    weight: full.weight,
                    enabled: full.enabled,
                }))
            }
        }
        deserializer.deserialize_any(Either)
    }
}
