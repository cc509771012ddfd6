//! The variants of the API's enums as words on the command line.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use portolan_engine::Role;
use serde::de::DeserializeOwned;
use serde_json::from_value;

/// A parser that accepts one of `words`, and deserializes it into the API's enum.
pub(super) fn one_of<T: DeserializeOwned + Clone + Send + Sync + 'static>(
    words: &[&'static str],
) -> impl TypedValueParser<Value = T> + use<T> {
    PossibleValuesParser::new(words.iter().copied()).try_map(|word| from_value(word.into()))
}

/// A node's role as tables show it. The API keeps the servers' word `slave`.
pub(crate) fn role_name(role: Role) -> &'static str {
    match role {
        Role::Master => "master",
        Role::Slave => "replica",
    }
}

/// Parses a role, by the word of the tables or by that of the API.
pub(super) fn role() -> impl TypedValueParser<Value = Role> {
    let words =
        PossibleValuesParser::new(["master".into(), PossibleValue::new("replica").alias("slave")]);
    words.map(|word| if word == "master" { Role::Master } else { Role::Slave })
}
