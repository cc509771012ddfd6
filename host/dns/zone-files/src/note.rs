//! Notes for the import report about single entries of an imported file of DNS records.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::Serialize;

/// A note in the import report: where an entry is in the imported file, and a remark on it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct ImportNote {
    /// The number of the line or row that the imported entry is on, or its index in a JSON file.
    pub line: usize,
    /// Where the entry is, for people: `line 3`, `row 3, column D`, `records[3]`.
    pub place: Message,
    /// The remark on the entry.
    pub reason: Message,
}

impl fmt::Display for ImportNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.reason)
    }
}

/// The position of a DNS record entry in an imported file.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    Line(usize),
    /// A row of a table, with the name of its sheet if the file has several.
    Row(Option<Arc<str>>, usize),
    /// An index in a JSON list.
    Item(usize),
}

impl Place {
    pub(crate) fn note(&self, reason: impl Into<Message>) -> ImportNote {
        let (Self::Line(line) | Self::Row(_, line) | Self::Item(line)) = *self;
        ImportNote { line, place: self.to_message(), reason: reason.into() }
    }

    /// A remark on one cell. `column` is its letter.
    pub(crate) fn note_in(&self, column: &str, reason: impl Into<Message>) -> ImportNote {
        ImportNote {
            place: message!("import-column", "{place}, column {column}", place = self),
            ..self.note(reason)
        }
    }
}

impl ToMessage for Place {
    fn to_message(&self) -> Message {
        match self {
            Self::Line(line) => message!("import-line", "line {line}"),
            Self::Row(None, row) => message!("import-row", "row {row}"),
            Self::Row(Some(sheet), row) => {
                message!("import-sheet-row", "sheet `{sheet}`, row {row}")
            }
            Self::Item(index) => Message::verbatim(format_args!("records[{index}]")),
        }
    }
}

portolan_types::display_message!(Place);

/// Collects remarks that repeat for many entries. Each is reported once, at its first entry, with a count of the
/// others.
#[derive(Default)]
pub(crate) struct RepeatedNotes(BTreeMap<Message, (ImportNote, usize)>);

impl RepeatedNotes {
    pub(crate) fn add(&mut self, place: &Place, reason: &Message) {
        match self.0.get_mut(reason) {
            Some((_, more)) => *more += 1,
            None => drop(self.0.insert(reason.to_owned(), (place.note(reason), 0))),
        }
    }

    pub(crate) fn into_notes(self) -> impl Iterator<Item = ImportNote> {
        self.0.into_values().map(|(mut note, more)| {
            if more > 0 {
                let reason = &note.reason;
                note.reason = message!("import-here-and-more", "{reason} (here and {more} more)");
            }
            note
        })
    }
}
