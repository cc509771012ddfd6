//! The fields of a desired-state entry (such as one site) as JSON, and helpers that normalize them.

use portolan_dns::{DomainName, InvalidField, ZoneName};
use portolan_types::{Objects, ToMessage as _, from_json};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

pub(crate) type Fields = Map<String, Value>;

/// Deserializes a JSON value. The error includes the path of the invalid field.
pub(crate) fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, InvalidField> {
    // Track the field path only after a failure: tracking is slower than parsing, and a zone has many record sets.
    T::deserialize(Objects(value)).or_else(|_| {
        from_json(value).map_err(|error| {
            InvalidField::new(error.path().to_string(), error.inner().to_message())
        })
    })
}

/// Deserializes a `T` from `fields`, taking the values of missing or null fields from `defaults`.
pub(crate) fn parse_with<T: DeserializeOwned>(
    fields: &Fields,
    defaults: &Value,
) -> Result<T, InvalidField> {
    let mut all = fields.clone();
    for (key, default) in defaults.as_object().into_iter().flatten() {
        if all.get(key).is_none_or(Value::is_null) {
            all.insert(key.clone(), default.clone());
        }
    }
    parse(&all.into())
}

/// Serializes a document into fields, omitting those that equal their value in `defaults`.
pub(crate) fn without(document: &impl Serialize, defaults: &Value) -> Fields {
    let Value::Object(mut fields) = json!(document) else {
        return Fields::new();
    };
    fields.retain(|key, value| defaults.get(key) != Some(value));
    fields
}

/// The default values of the optional fields of `T`, found by parsing a document with only the `required` fields.
pub(crate) fn defaults_of<T: Serialize + DeserializeOwned>(required: &Value) -> Value {
    let document = parse::<T>(required).ok();
    without(&document, required).into()
}

/// Fails if a desired-state entry has `field`, which would repeat the name under which the entry is already listed.
pub(crate) fn refuse_name(fields: &Fields, field: &str) -> Result<(), InvalidField> {
    match fields.contains_key(field) {
        true => Err(InvalidField::new(field, "is the key of the entry; leave it out")),
        false => Ok(()),
    }
}

/// Sorts a list whose order is irrelevant, so that equal lists compare equal.
pub(crate) fn sort(list: Option<&mut Value>) {
    if let Some(Value::Array(items)) = list {
        items.sort_by_cached_key(Value::to_string);
    }
}

/// A domain name relative to its zone, such as `www` or `@`.
pub(crate) fn relative(name: &DomainName, zone: &ZoneName) -> String {
    let labels = name.as_str().strip_suffix(zone.as_str());
    match labels.map(|labels| labels.trim_end_matches('.')) {
        Some("") => "@".to_owned(),
        // A relative name that ends with the zone's name would be parsed as absolute, so such a name is written in
        // full.
        Some(labels) if !labels.ends_with(zone.as_str()) => labels.to_owned(),
        _ => format!("{name}."),
    }
}

/// Copies `field` from `stored` to `wanted` if `wanted` lacks it. `none` is the value that means "unset": if the field
/// ends up with that value, it is removed from `wanted`.
pub(crate) fn keep_stored(wanted: &mut Fields, stored: &Fields, field: &str, none: &Value) {
    let value = wanted.remove(field).or_else(|| stored.get(field).cloned());
    wanted.extend(value.filter(|it| it != none).map(|it| (field.to_owned(), it)));
}
