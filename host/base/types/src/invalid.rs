//! The error of a type that checks its text.

use std::fmt;

use crate::messages::json::note_refusal;
use crate::{Message, ToMessage};

/// A text is no value of its type. The sentence says why, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidValue(pub Message);

/// serde takes the text of this error from here.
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

/// For the command line, which has only English.
impl From<InvalidValue> for String {
    fn from(error: InvalidValue) -> Self {
        error.0.as_str().to_owned()
    }
}
