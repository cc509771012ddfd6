//! The fields of an entry as JSON, and what sections do to bring them into one form.

use portolan_dns::{DomainName, InvalidField, ZoneName};
use portolan_types::{Objects, ToMessage as _, from_json};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

pub(crate) type Fields = Map<String, Value>;

/// Reads a value. The error has the path of the field.
pub(crate) fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, InvalidField> {
    // Keeping track of the path takes longer than reading, and a zone has many record sets.
    T::deserialize(Objects(value)).or_else(|_| {
        from_json(value).map_err(|error| {
            InvalidField::new(error.path().to_string(), error.inner().to_message())
        })
    })
}

/// Reads fields, with `defaults` for those that are missing or null.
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

/// The fields of a document, without those that are as in `defaults`.
pub(crate) fn without(document: &impl Serialize, defaults: &Value) -> Fields {
    let Value::Object(mut fields) = json!(document) else {
        return Fields::new();
    };
    fields.retain(|key, value| defaults.get(key) != Some(value));
    fields
}

/// All fields that a `T` has if only the `required` ones are given, without those.
pub(crate) fn defaults_of<T: Serialize + DeserializeOwned>(required: &Value) -> Value {
    let document = parse::<T>(required).ok();
    without(&document, required).into()
}

/// Refuses the field that would repeat the key of the entry.
pub(crate) fn refuse_name(fields: &Fields, field: &str) -> Result<(), InvalidField> {
    match fields.contains_key(field) {
        true => Err(InvalidField::new(field, "is the key of the entry; leave it out")),
        false => Ok(()),
    }
}

/// Sorts a list whose order means nothing.
pub(crate) fn sort(list: Option<&mut Value>) {
    if let Some(Value::Array(items)) = list {
        items.sort_by_cached_key(Value::to_string);
    }
}

/// A name as it is written in its zone: `www`, or `@`.
pub(crate) fn relative(name: &DomainName, zone: &ZoneName) -> String {
    let labels = name.as_str().strip_suffix(zone.as_str());
    match labels.map(|labels| labels.trim_end_matches('.')) {
        Some("") => "@".to_owned(),
        // Otherwise it would be read as an absolute name.
        Some(labels) if !labels.ends_with(zone.as_str()) => labels.to_owned(),
        _ => format!("{name}."),
    }
}

/// Gives `wanted` the stored value of a field that it leaves out. The value `none` is written as no field.
pub(crate) fn keep_stored(wanted: &mut Fields, stored: &Fields, field: &str, none: &Value) {
    let value = wanted.remove(field).or_else(|| stored.get(field).cloned());
    wanted.extend(value.filter(|it| it != none).map(|it| (field.to_owned(), it)));
}
