//! The errors of parsing and validation.

pub use portolan_types::InvalidValue;
use portolan_types::{Message, ToMessage};

/// A field of a document is not valid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{at}: {message}")]
pub struct InvalidField {
    /// The field's path: `check.port`.
    pub at: String,
    /// What is wrong with the field, and what to write instead.
    pub message: Message,
}

impl InvalidField {
    /// An error about the field with the path `at`.
    pub fn new(at: impl Into<String>, message: impl Into<Message>) -> Self {
        let (at, message) = (at.into(), message.into());
        Self { at, message }
    }

    /// The same error, as seen from an enclosing document: `prefix` goes in front of the path.
    pub fn within(self, prefix: &str) -> Self {
        Self::new(format!("{prefix}{}", self.at), self.message)
    }
}
