//! Remarks on the entries of a file.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;

/// An entry of a file, and a remark on it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct ImportNote {
    /// The number of its line or row, or its index in JSON.
    pub line: usize,
    /// Where it is, for people: `line 3`, `row 3, column D`, `records[3]`.
    pub place: String,
    /// The remark.
    pub reason: String,
}

impl fmt::Display for ImportNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.reason)
    }
}

/// Where an entry is in its file.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    Line(usize),
    /// With the name of its sheet, if the file has several.
    Row(Option<Arc<str>>, usize),
    /// Of a list in JSON.
    Item(usize),
}

impl Place {
    pub(crate) fn note(&self, reason: impl Into<String>) -> ImportNote {
        let (Self::Line(line) | Self::Row(_, line) | Self::Item(line)) = *self;
        ImportNote { line, place: self.to_string(), reason: reason.into() }
    }

    /// A remark on one cell. `column` is its letter.
    pub(crate) fn note_in(&self, column: &str, reason: impl Into<String>) -> ImportNote {
        ImportNote { place: format!("{self}, column {column}"), ..self.note(reason) }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Row(None, row) => write!(f, "row {row}"),
            Self::Row(Some(sheet), row) => write!(f, "sheet `{sheet}`, row {row}"),
            Self::Item(index) => write!(f, "records[{index}]"),
        }
    }
}

/// Remarks that would be the same for many entries. Each is made once, at the first of them.
#[derive(Default)]
pub(crate) struct RepeatedNotes(BTreeMap<String, (ImportNote, usize)>);

impl RepeatedNotes {
    pub(crate) fn add(&mut self, place: &Place, reason: &str) {
        match self.0.get_mut(reason) {
            Some((_, more)) => *more += 1,
            None => drop(self.0.insert(reason.to_owned(), (place.note(reason), 0))),
        }
    }

    pub(crate) fn into_notes(self) -> impl Iterator<Item = ImportNote> {
        self.0.into_values().map(|(mut note, more)| {
            if more > 0 {
                let reason = &note.reason;
                note.reason = format!("{reason} (here and {more} more)");
            }
            note
        })
    }
}
