//! The daemon's user-facing messages: an English sentence with an id and typed arguments.
//!
//! [`message!`](crate::message!) creates a message, and [`ToMessage`] converts an error into one. Translations are
//! rendered from the id and the arguments, so the English can be reworded independently. An id must keep its meaning
//! and its arguments. The module `json` has the formats in which a message is stored and sent.

pub mod json;
mod libraries;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod typed;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::libraries::{in_plain_words, root_cause};

/// The id of a message that concatenates parts, such as a list. Its argument `parts` holds the parts and their
/// punctuation.
pub const SEQUENCE: &str = "sequence";
/// The message id for translating a single API value, such as the name of a state. All such values share this id, and
/// the message's argument `word` holds the value.
pub const WORD: &str = "word";
/// An optional argument with a further sentence. No translation names it: a translator appends it.
pub const ADDENDUM: &str = "addendum";
/// The argument that [`Message::filled`] adds: a list of placeholders, each followed by its value.
pub const PLACEHOLDERS: &str = "placeholders";

/// Replaces a placeholder where it is a whole word of a `portolan` command in backquotes. The rest of the text may
/// quote a server or a user, and stays as it is.
pub fn fill_commands(text: &str, placeholder: &str, value: &str) -> String {
    let parts = text.split('`').map(|part| match part.starts_with("portolan ") {
        true => {
            let words = part.split(' ').map(|word| if word == placeholder { value } else { word });
            Vec::from_iter(words).join(" ")
        }
        false => part.to_owned(),
    });
    Vec::from_iter(parts).join("`")
}

/// A translatable sentence, or a part of one. It is compared, ordered and printed as its English text. Cloning is
/// cheap.
#[derive(Clone, Default)]
pub struct Message(Arc<Inner>);

#[derive(Default)]
struct Inner {
    text: Box<str>,
    meaning: Option<Arc<Meaning>>,
}

/// The language-independent content of a message: its id and its arguments.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Meaning {
    pub id: Cow<'static, str>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<Cow<'static, str>, Argument>,
}

/// The value of a placeholder in a message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Argument {
    /// A name, an address or other data, which is the same in each language.
    Text(String),
    Number(serde_json::Number),
    List(Vec<Argument>),
    /// A nested message.
    Message(Arc<Meaning>),
    /// Text that has no translation id, because it comes from outside Portolan or from an earlier release.
    Verbatim {
        text: String,
    },
}

/// A value that converts into a translatable message, such as an error or a state.
pub trait ToMessage: Display {
    fn to_message(&self) -> Message;
}

/// Implements `Display` for types whose text is that of their message.
#[macro_export]
macro_rules! display_message {
    ($($said:ty),*) => {$(
        impl std::fmt::Display for $said {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&$crate::ToMessage::to_message(self))
            }
        }
    )*};
}

/// Joins a slice of values into one translatable message.
pub trait Joined {
    fn joined(&self, separator: &str) -> Message;

    /// Joins at most `most` items, followed by the number of the others: `a, b, and 2 more`.
    fn first_few(&self, most: usize, separator: &str) -> Message;
}

impl Message {
    /// A message without an id, whose text is shown untranslated in every language.
    pub fn verbatim(text: impl Display) -> Self {
        Self::of(text.to_string(), None)
    }

    /// A message that is a single translatable word, such as the name of a state in the API.
    pub fn word(word: impl Display) -> Self {
        let word = word.to_string();
        Self::new(WORD, word.clone(), &mut [(WORD, Argument::Text(word))])
    }

    /// The constructor behind `message!`. It takes the arguments out of a slice, so that its callers compile no generic
    /// code.
    #[doc(hidden)]
    pub fn new(id: &'static str, text: String, args: &mut [(&'static str, Argument)]) -> Self {
        let args = args.iter_mut().map(|(name, it)| ((*name).into(), it.take()));
        Self::of(text, Some(Arc::new(Meaning { id: id.into(), args: args.collect() })))
    }

    /// Builds a message that only concatenates its parts. The macro `message!` calls this when it is given no
    /// translation id.
    #[doc(hidden)]
    pub fn sequence(text: String, parts: &mut [Argument]) -> Self {
        let parts = parts.iter_mut().map(Argument::take);
        let mut parts = Vec::from_iter(parts.filter(|it| !it.is_empty()));
        match &mut parts[..] {
            [Argument::Message(only)] => Self::of(text, Some(Arc::clone(only))),
            [] | [Argument::Text(_) | Argument::Verbatim { .. }] => Self::of(text, None),
            _ => Self::new(SEQUENCE, text, &mut [("parts", Argument::List(parts))]),
        }
    }

    fn of(text: String, meaning: Option<Arc<Meaning>>) -> Self {
        Self(Arc::new(Inner { text: text.into(), meaning }))
    }

    /// Completes the commands that this message and those within it print, in every language. They were written by code
    /// that does not know a value, and has a placeholder of the command line's help in its place, such as `NS/NAME`.
    #[must_use]
    pub fn filled(self, values: &[(&str, &dyn Display)]) -> Self {
        let (mut text, mut pairs) = (self.to_string(), Vec::new());
        for (placeholder, value) in values.iter().filter(|it| self.contains(it.0)) {
            text = fill_commands(&text, placeholder, &value.to_string());
            pairs.extend([(*placeholder).to_owned(), value.to_string()].map(Argument::Text));
        }
        if pairs.is_empty() {
            return self;
        }
        let mut meaning = self.meaning().cloned();
        if let Some(it) = &mut meaning {
            it.args.insert(PLACEHOLDERS.into(), Argument::List(pairs));
        }
        Self::of(text, meaning.map(Arc::new))
    }

    /// The message's English text.
    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// The message's id and arguments. `None` for a text from outside or from an earlier release.
    pub fn meaning(&self) -> Option<&Meaning> {
        self.0.meaning.as_deref()
    }

    /// The argument with this name, if it is a number.
    pub fn number(&self, name: &str) -> Option<u64> {
        match self.meaning()?.args.get(name)? {
            Argument::Number(number) => number.as_u64(),
            _ => None,
        }
    }

    /// The argument with this name, if it is plain data such as a name or an address.
    pub fn datum(&self, name: &str) -> Option<&str> {
        self.meaning()?.datum(name)
    }

    /// Finds the message with this id, which may be this message or one nested within it, and returns its id and
    /// arguments.
    pub fn find(&self, id: &str) -> Option<&Meaning> {
        self.meaning()?.find(id)
    }

    /// The message's id, if it has one.
    pub fn id(&self) -> Option<&str> {
        self.meaning().map(|it| &*it.id)
    }
}

impl Meaning {
    /// This message's argument called `name`, if it is plain text such as a name or an address.
    pub fn datum(&self, name: &str) -> Option<&str> {
        match self.args.get(name)? {
            Argument::Text(text) | Argument::Verbatim { text } => Some(text),
            _ => None,
        }
    }

    fn find(&self, id: &str) -> Option<&Self> {
        (self.id == id).then_some(self).or_else(|| self.args.values().find_map(|it| it.find(id)))
    }
}

impl Argument {
    fn find(&self, id: &str) -> Option<&Meaning> {
        match self {
            Self::Message(meaning) => meaning.find(id),
            Self::List(parts) => parts.iter().find_map(|it| it.find(id)),
            _ => None,
        }
    }

    fn take(&mut self) -> Self {
        std::mem::replace(self, Self::List(Vec::new()))
    }

    fn is_empty(&self) -> bool {
        matches!(self, Self::Text(text) | Self::Verbatim { text } if text.is_empty())
    }
}

impl From<Message> for Argument {
    fn from(message: Message) -> Self {
        match &message.0.meaning {
            Some(meaning) => Self::Message(Arc::clone(meaning)),
            None => Self::Verbatim { text: message.to_string() },
        }
    }
}

impl<T: ToMessage> Joined for [T] {
    fn joined(&self, separator: &str) -> Message {
        let (mut text, mut parts) = (String::new(), Vec::new());
        for (index, item) in self.iter().map(T::to_message).enumerate() {
            if index > 0 {
                text += separator;
                parts.push(Argument::Text(separator.to_owned()));
            }
            text += &item;
            parts.push(item.into());
        }
        Message::sequence(text, &mut parts)
    }

    fn first_few(&self, most: usize, separator: &str) -> Message {
        let mut named = Vec::from_iter(self.iter().take(most).map(T::to_message));
        let count = self.len() - named.len();
        named.extend((count > 0).then(|| crate::message!("and-more", "and {count} more")));
        named.joined(separator)
    }
}

impl ToMessage for Message {
    fn to_message(&self) -> Message {
        self.clone()
    }
}

impl<T: ToMessage + ?Sized> ToMessage for &T {
    fn to_message(&self) -> Message {
        T::to_message(self)
    }
}

impl<T: ToMessage + ?Sized> ToMessage for Box<T> {
    fn to_message(&self) -> Message {
        T::to_message(self)
    }
}

/// Converts a string literal into an untranslated message. There is deliberately no `From<String>`, which would
/// silently drop the translation id of a formatted message. Use [`ToMessage`] or [`Message::verbatim`].
impl From<&'static str> for Message {
    fn from(text: &'static str) -> Self {
        Self::verbatim(text)
    }
}

impl From<&Message> for Message {
    fn from(message: &Message) -> Self {
        message.clone()
    }
}

impl Deref for Message {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self.as_str(), f)
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(self.as_str(), f)
    }
}

impl std::error::Error for Message {}

impl AsRef<str> for Message {
    fn as_ref(&self) -> &str {
        self
    }
}

macro_rules! equal_by_text {
    ($($other:ty),*) => {$(
        impl PartialEq<$other> for Message {
            fn eq(&self, other: &$other) -> bool {
                *self.as_str() == other[..]
            }
        }
    )*};
}

equal_by_text!(Message, String, str, &str);

impl Eq for Message {}

impl PartialOrd for Message {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Message {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.as_str().cmp(other)
    }
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}
