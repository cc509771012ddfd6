//! Parsers for the flag values of `portolan site`.

use std::fmt::Display;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Parses an enum variant as the API spells it.
pub(crate) fn word<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_value(text.into())
        .map_err(|error| error.to_string().replacen("variant", "word", 1))
}

/// Reads the value of a field that may be left out. The word `unset` becomes null, which removes the field.
pub(crate) fn optional<T: Serialize, E: Display>(
    unset: &'static str,
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<Value, String> + Clone {
    move |text| match text == unset {
        true => Ok(Value::Null),
        false => {
            parse(text).map(|it| json!(it)).map_err(|error| format!("{error}; or write {unset}"))
        }
    }
}
