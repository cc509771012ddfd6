//! The variants of the API's enums as words on the command line.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::de::DeserializeOwned;
use serde_json::from_value;

/// A parser that accepts one of `words`, and deserializes it into the API's enum.
pub(super) fn one_of<T: DeserializeOwned + Clone + Send + Sync + 'static>(
    words: &[&'static str],
) -> impl TypedValueParser<Value = T> + use<T> {
    PossibleValuesParser::new(words.iter().copied()).try_map(|word| from_value(word.into()))
}
