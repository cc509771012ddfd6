//! The error of types that validate their text when they are parsed.

use std::fmt;

use crate::messages::json::note_refusal;
use crate::{Message, ToMessage};

/// The error for a text that is not a valid value of its type. The message says why, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidValue(pub Message);

/// Writes the error's text, and also saves its translatable message in a thread-local. serde keeps only the text of an
/// error. The message's translation id is later recovered from the thread-local.
impl fmt::Display for InvalidValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        note_refusal(&self.0);
        self.0.fmt(f)
    }
}

impl std::error::Error for InvalidValue {}

impl ToMessage for InvalidValue {
    fn to_message(&self) -> Message {
        self.0.clone()
    }
}

impl From<Message> for InvalidValue {
    fn from(message: Message) -> Self {
        Self(message)
    }
}

impl From<InvalidValue> for Message {
    fn from(error: InvalidValue) -> Self {
        error.0
    }
}

/// Converts the error to its English text, for the command line.
impl From<InvalidValue> for String {
    fn from(error: InvalidValue) -> Self {
        error.0.as_str().to_owned()
    }
}
