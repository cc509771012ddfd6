//! Marks: the comments in which an exported zone file stores what the format cannot express, such as ISP lines and
//! weights. This module does no I/O.
//!
//! An export writes a record normally if every DNS server should serve it. Its extra properties, such as its weight,
//! follow in a comment. Any other record, such as a paused one, is commented out. Its properties then come first, so
//! that its content can be any text:
//!
//! ```text
//! www 60 IN A 192.0.2.1 ; weight 9, set_id "blue", adopt true
//! ; on the line CT: switched off: weight 1: www 60 IN A 192.0.2.2
//! ```

use portolan_rdata::zonefile::{Entry, Record, entries};
use portolan_rdata::{is_known, one_name};
use portolan_types::{Message, message};
use serde_json::{Deserializer, json};

/// The first comment of an export. Such a file has all desired records of its zone.
pub(super) const HEADER: &str =
    "Exported by Portolan, with all lines. The comments are part of the data.";
/// The comment after NS records that are not desired records, and are exported only to make the file a complete zone.
pub(super) const NOT_DESIRED: &str = "managed by the provider";

const LINE: &str = "on the line ";
const OFF: &str = "switched off";
const IDLE: &str = "never answered";
const OWN_TYPE: &str = "the provider's own type";
const WEIGHT: &str = "weight ";
const SET_ID: &str = "set_id ";
const ADOPT: &str = "adopt true";

/// The properties of one record that an exported zone file stores in comments.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) line: Option<String>,
    pub(super) is_off: bool,
    /// Whether the record value is never given in DNS answers, because its weight is 0 while other values of its set
    /// have higher weights.
    pub(super) is_idle: bool,
    pub(super) has_own_type: bool,
    pub(super) weight: Option<u32>,
    pub(super) set_id: Option<String>,
    pub(super) adopt: bool,
}

impl Marks {
    /// Formats a record as a line of the zone file, with a comment for the properties that the format cannot express,
    /// such as ISP line and weight.
    pub(super) fn around(&self, record: &str) -> String {
        let line = self.line.as_ref().map(|line| match line.contains([' ', '"']) {
            true => format!("{LINE}{}", json!(line)),
            false => format!("{LINE}{line}"),
        });
        let marks = [
            line,
            self.is_off.then(|| OFF.to_owned()),
            self.is_idle.then(|| IDLE.to_owned()),
            self.has_own_type.then(|| OWN_TYPE.to_owned()),
            self.weight.map(|weight| format!("{WEIGHT}{weight}")),
            (self.set_id.as_ref()).map(|id| format!("{SET_ID}{}", json!(id))),
            self.adopt.then(|| ADOPT.to_owned()),
        ];
        let marks: Vec<String> = marks.into_iter().flatten().collect();
        match (self.hide_the_record(), marks.is_empty()) {
            (true, _) => format!("; {}: {record}", marks.join(": ")),
            (false, false) => format!("{record} ; {}", marks.join(", ")),
            (false, true) => record.to_owned(),
        }
    }

    /// Parses the properties (such as the weight) that an export writes in the comment after a record; `None` if it is
    /// an ordinary comment.
    pub(super) fn after_record(comment: &str) -> Option<Self> {
        let comment = format!("{comment}, ");
        let (marks, rest) = Self::read(&comment, ", ");
        (rest.is_empty() && !marks.hide_the_record()).then_some(marks)
    }

    /// Parses a record that an export has commented out into its properties (such as ISP line and weight) and the
    /// record's text; `None` if it is an ordinary comment.
    pub(super) fn before_record(comment: &str) -> Option<(Self, &str)> {
        let (marks, record) = Self::read(comment, ": ");
        marks.hide_the_record().then_some((marks, record))
    }

    fn hide_the_record(&self) -> bool {
        self.line.is_some() || self.is_off || self.is_idle || self.has_own_type
    }

    /// Parses the record properties (such as ISP line and weight) at the start of a comment's `text`, each followed by
    /// `end`. Returns them and the remaining text.
    fn read<'a>(mut text: &'a str, end: &str) -> (Self, &'a str) {
        let mut marks = Self::default();
        while let Some(rest) = marks.read_one(text, end) {
            text = rest.trim_ascii_start();
        }
        (marks, text)
    }

    fn read_one<'a>(&mut self, text: &'a str, end: &str) -> Option<&'a str> {
        for (mark, field) in [(LINE, &mut self.line), (SET_ID, &mut self.set_id)] {
            if let Some(text) = text.strip_prefix(mark) {
                let (label, rest) = label(text, end)?;
                *field = Some(label);
                return Some(rest);
            }
        }
        let (mark, rest) = text.split_once(end)?;
        match mark {
            OFF => self.is_off = true,
            IDLE => self.is_idle = true,
            OWN_TYPE => self.has_own_type = true,
            ADOPT => self.adopt = true,
            _ => self.weight = Some(mark.strip_prefix(WEIGHT)?.parse().ok()?),
        }
        Some(rest)
    }
}

/// Whether an unrecognised comment looks like an edited version of the record properties (such as ISP line and weight)
/// that an export writes in comments.
pub(super) fn resembles_marks(comment: &str) -> bool {
    let words: Vec<&str> = comment.split_whitespace().collect();
    let is_number = |word: &str| word.starts_with(|it: char| it.is_ascii_digit());
    let is_record = |words: &[&str]| matches!(words, [mark, _, ttl, "IN"] if mark.ends_with(':') && is_number(ttl));
    matches!(words[..], ["weight", weight, ..] if is_number(weight))
        || words.windows(4).any(is_record)
}

/// Parses a JSON string or a single word that is followed by `end`. Returns it and the remaining text.
fn label<'a>(text: &'a str, end: &str) -> Option<(String, &'a str)> {
    let mut strings = Deserializer::from_str(text).into_iter();
    if let Some(Ok(label)) = strings.next()
        && let Some(rest) = text[strings.byte_offset()..].strip_prefix(end)
    {
        return Some((label, rest));
    }
    let (word, rest) = text.split_once(end)?;
    (!word.contains(' ')).then(|| (word.to_owned(), rest))
}

/// Parses a commented-out record, and returns it with its own trailing comment. For a provider's own type, the whole
/// rest of the line is the content.
pub(super) fn commented_record<'a>(
    written: &'a str,
    origin: &str,
) -> Result<(Record, &'a str), Message> {
    let mut rest = written;
    let [name, ttl, class, rtype] = [(); 4].map(|()| {
        let (word, after) = rest.split_once([' ', '\t']).unwrap_or((rest, ""));
        rest = after.trim_ascii_start();
        word
    });
    let is_own_type = class == "IN" && !is_known(&one_name(&rtype.to_ascii_uppercase()));
    if !is_own_type {
        return only_record(written, origin);
    }
    let (record, _) = only_record(&format!("{name} {ttl} TXT -"), origin)?;
    let (rtype, content) = (rtype.to_owned(), rest.to_owned());
    Ok((Record { rtype, content, ..record }, ""))
}

fn only_record<'a>(line: &'a str, origin: &str) -> Result<(Record, &'a str), Message> {
    match entries(line, origin).pop() {
        Some(Entry::Record(record, comment)) => Ok((record, comment)),
        Some(Entry::Problem { problem, .. }) => Err(Message::verbatim(problem.reason)),
        _ => Err(message!("import-has-no-record", "has no record")),
    }
}
