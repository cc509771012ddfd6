//! Reads JSON objects strictly.
//!
//! A derived `Deserialize` also reads a struct from an array of its field values: `["x"]` for `{"namespace":"x"}`. Such
//! an array is a mistake by the sender, and adding a field to the struct would change its meaning. [`Objects`] refuses
//! such arrays at any depth of a document.
//!
//! `Objects` cannot refuse arrays inside untagged and internally tagged enums, because serde reads those from a buffer
//! of its own. Their variants need `#[serde(deserialize_with = "portolan_types::object")]` instead.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};
use serde_json::Value;

/// Wraps a deserializer so that structs are read only from objects.
pub struct Objects<T>(pub T);

/// Deserializes a `T` only from a JSON object, never from an array.
pub fn object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(json: D) -> Result<T, D::Error> {
    struct Object<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Object<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
            T::deserialize(MapAccessDeserializer::new(fields))
        }
    }

    json.deserialize_map(Object(PhantomData))
}

/// Deserializes a `T` from a JSON value with the strictness of [`Objects`]. The error includes the path of the field.
///
/// Prefer `from_json` to other ways of deserializing, to keep the binary small. Each additional deserializer type makes
/// the compiler generate the code for `T` and its nested types again.
pub fn from_json<T: DeserializeOwned>(
    json: &Value,
) -> Result<T, serde_path_to_error::Error<serde_json::Error>> {
    serde_path_to_error::deserialize(Objects(json))
}

/// A serde visitor wrapper that wraps nested deserializers in [`Objects`], so that a struct at any depth must be a JSON
/// object, not an array. `IS_OBJECT` is true if a struct is expected here. It is a const parameter so that the compiler
/// omits the code for reading that struct from an array.
struct Within<V, const IS_OBJECT: bool> {
    visitor: V,
}

fn within<V>(visitor: V) -> Within<V, false> {
    Within { visitor }
}

fn only_object<V>(visitor: V) -> Within<V, true> {
    Within { visitor }
}

macro_rules! read {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $method<V: Visitor<'de>>(
            self, $($argument: $type,)* visitor: V
        ) -> Result<V::Value, D::Error> {
            self.0.$method($($argument,)* within(visitor))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Objects<D> {
    type Error = D::Error;

    read! {
        deserialize_any();
        deserialize_bool();
        deserialize_i8();
        deserialize_i16();
        deserialize_i32();
        deserialize_i64();
        deserialize_i128();
        deserialize_u8();
        deserialize_u16();
        deserialize_u32();
        deserialize_u64();
        deserialize_u128();
        deserialize_f32();
        deserialize_f64();
        deserialize_char();
        deserialize_str();
        deserialize_string();
        deserialize_bytes();
        deserialize_byte_buf();
        deserialize_option();
        deserialize_unit();
        deserialize_unit_struct(name: &'static str);
        deserialize_newtype_struct(name: &'static str);
        deserialize_seq();
        deserialize_tuple(length: usize);
        deserialize_tuple_struct(name: &'static str, length: usize);
        deserialize_map();
        deserialize_enum(name: &'static str, variants: &'static [&'static str]);
        deserialize_identifier();
        deserialize_ignored_any();
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct(name, fields, only_object(visitor))
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

macro_rules! hand_on {
    ($($method:ident($type:ty);)*) => {$(
        fn $method<E: Error>(self, value: $type) -> Result<V::Value, E> {
            self.visitor.$method(value)
        }
    )*};
}

impl<'de, V: Visitor<'de>, const IS_OBJECT: bool> Visitor<'de> for Within<V, IS_OBJECT> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.visitor.expecting(f)
    }

    hand_on! {
        visit_bool(bool);
        visit_i64(i64);
        visit_i128(i128);
        visit_u64(u64);
        visit_u128(u128);
        visit_f64(f64);
        visit_str(&str);
        visit_borrowed_str(&'de str);
        visit_string(String);
        visit_bytes(&[u8]);
        visit_borrowed_bytes(&'de [u8]);
        visit_byte_buf(Vec<u8>);
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.visitor.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.visitor.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.visitor.visit_some(Objects(value))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.visitor.visit_newtype_struct(Objects(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<V::Value, A::Error> {
        match IS_OBJECT {
            true => Err(A::Error::invalid_type(Unexpected::Seq, &self)),
            false => self.visitor.visit_seq(Objects(items)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<V::Value, A::Error> {
        self.visitor.visit_map(Objects(fields))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.visitor.visit_enum(Objects(variant))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Objects<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Objects(value))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Objects<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Objects(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Objects<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(Objects(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Objects<A> {
    type Error = A::Error;
    type Variant = Objects<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, content) = self.0.variant_seed(seed)?;
        Ok((name, Objects(content)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Objects<A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Objects(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.tuple_variant(length, within(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.struct_variant(fields, only_object(visitor))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::*;

    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Point {
        x: u8,
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    enum Shape {
        Dot(Point),
        Line { from: Point, to: Point },
        Pair(u8, u8),
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(tag = "kind", rename_all = "lowercase")]
    enum Tagged {
        Dot(#[serde(deserialize_with = "object")] Point),
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(untagged)]
    enum Either {
        List(Vec<u8>),
        Point(#[serde(deserialize_with = "object")] Point),
    }

    #[derive(Debug, Default, PartialEq, serde::Deserialize)]
    #[serde(default)]
    struct Drawing {
        one: Option<Point>,
        many: Vec<Point>,
        named: BTreeMap<String, Point>,
        shape: Option<Shape>,
        tagged: Option<Tagged>,
        either: Option<Either>,
    }

    fn read(value: Value) -> Result<Drawing, serde_json::Error> {
        Drawing::deserialize(Objects(value))
    }

    #[test]
    fn an_array_is_refused_in_place_of_an_object_at_any_depth() {
        for right in [
            json!({"one": {"x": 1}, "many": [{"x": 1}], "named": {"a": {"x": 1}}}),
            json!({"shape": {"Dot": {"x": 1}}, "either": {"x": 1}, "one": null}),
            json!({"shape": {"Line": {"from": {"x": 1}, "to": {"x": 2}}}, "either": [1]}),
            json!({"shape": {"Pair": [1, 2]}, "tagged": {"kind": "dot", "x": 1}}),
        ] {
            let strict = read(right.clone()).unwrap_or_else(|error| panic!("{right}: {error}"));
            let usual: Drawing = serde_json::from_value(right).unwrap();
            assert_eq!(strict, usual);
        }
        for wrong in [
            json!([{"x": 1}]),
            json!({"one": [1]}),
            json!({"many": [[1]]}),
            json!({"named": {"a": [1]}}),
            json!({"shape": {"Dot": [1]}}),
            json!({"shape": {"Line": [{"x": 1}, {"x": 2}]}}),
            json!({"tagged": ["dot", 1]}),
            json!({"either": [[1]]}),
        ] {
            assert!(read(wrong.clone()).is_err(), "{wrong}");
        }
        let text = read(json!({"one": [1]})).unwrap_err().to_string();
        assert_eq!(text, "invalid type: sequence, expected struct Point");
    }
}
