//! Why a file of networks cannot be used.

use portolan_types::{Message, ToMessage, message};

/// How many characters of an invalid word an error message shows.
const SHOWN: usize = 60;

/// Why a file of networks cannot be used. The caller adds the name of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{message}")]
pub struct NetworksError {
    message: Message,
    row: Option<usize>,
}

impl NetworksError {
    /// An error about the file as a whole. Its message quotes nothing from the file.
    pub(crate) fn new(reason: impl ToMessage) -> Self {
        Self::with_row(reason.to_message(), None)
    }

    pub(crate) fn in_row(row: usize, reason: &Message) -> Self {
        Self::with_row(message!("networks-line", "line {row}: {reason}"), Some(row))
    }

    pub(crate) fn with_row(message: Message, row: Option<usize>) -> Self {
        Self { message, row }
    }

    /// The number of the invalid row, if the error is about a row. Only such errors quote the file's content.
    pub fn row(&self) -> Option<usize> {
        self.row
    }
}

/// Quotes a word from a file for an error message, shortened and escaped.
pub(crate) fn quoted(word: &str) -> String {
    let word: String = word.chars().take(SHOWN).collect();
    format!("`{}`", word.escape_debug())
}
