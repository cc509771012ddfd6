//! The error for a webhook that is not valid.

use std::fmt::Display;

use portolan_types::messages::in_plain_words;
use portolan_types::{Message, ToMessage};
use serde_path_to_error::Error as PathError;

/// A field of a webhook that is not valid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{at}: {message}")]
pub struct WebhookError {
    /// The path of the field: `template.card`; empty for the whole webhook.
    pub at: String,
    /// What is wrong with the webhook's field, and what to write instead.
    pub message: Message,
}

impl WebhookError {
    /// Creates an error which says that the webhook's field at the path `at` is invalid.
    pub fn new(at: impl Into<String>, message: impl Into<Message>) -> Self {
        Self { at: at.into(), message: message.into() }
    }
}

impl<E: Display> From<PathError<E>> for WebhookError {
    fn from(error: PathError<E>) -> Self {
        let at = match error.path().to_string() {
            root if root == "." => String::new(),
            path => path,
        };
        Self::new(at, Message::verbatim(in_plain_words(&error.into_inner().to_string())))
    }
}
