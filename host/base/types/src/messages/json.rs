//! Messages in JSON.
//!
//! | Written by | A message is |
//! |---|---|
//! | serde alone: files, fingerprints, the command line | its text |
//! | [`keeping_ids`]: the store, and answers to other members | `{"$message": text, "id": …, "args": …}` |
//! | [`for_clients`]: the API | its text, with the id and the arguments beside a field that asks for them |
//!
//! A message can be serialized as plain text or with its id, and deserializing accepts every form. serde cannot pass an
//! argument to `Serialize`, so the form to write is kept in a thread-local while a closure runs. The closure is
//! synchronous, so no other task sees that setting.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Argument, Meaning, Message};

/// The bytes with which the JSON form of a message begins when it includes the message's translation id. They cannot
/// occur inside a JSON string, where the quotes would be escaped.
const MARK: &[u8] = br#"{"$message":"#;

/// A placeholder in commands, and its value. See [`Message::filled`].
pub type Filling = (&'static str, String);

enum Form {
    Text,
    WithIds,
    /// The serialization mode for API responses. The vector collects each message that is serialized, so that the
    /// console can translate it later. Their commands get the value for a placeholder, if there is one.
    ForClients(Vec<Message>, Option<Filling>),
}

thread_local! {
    static FORM: RefCell<Form> = const { RefCell::new(Form::Text) };
    /// The last message with which a type failed to deserialize. serde's error keeps only the text, so the id is
    /// recovered from here.
    static REFUSAL: RefCell<Option<Message>> = const { RefCell::new(None) };
}

#[derive(Serialize, Deserialize)]
struct WithId<'a> {
    #[serde(rename = "$message")]
    text: Cow<'a, str>,
    id: Cow<'a, str>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    args: Cow<'a, BTreeMap<Cow<'static, str>, Argument>>,
}

/// A guard that restores the thread's previous serialization form, even after a panic.
struct Restore(Form);

impl Drop for Restore {
    fn drop(&mut self) {
        FORM.with_borrow_mut(|form| std::mem::swap(form, &mut self.0));
    }
}

/// Runs `write` so that messages are serialized with their ids and arguments.
pub fn keeping_ids<T>(write: impl FnOnce() -> T) -> T {
    let _restore = Restore(FORM.replace(Form::WithIds));
    write()
}

/// Serializes a reply to another Raft member as JSON. Translatable messages in it keep their ids. The result is empty
/// if serialization fails.
pub fn answer(value: &impl Serialize) -> Vec<u8> {
    keeping_ids(|| serde_json::to_vec(value)).unwrap_or_default()
}

/// The translatable messages that occur in the JSON of an API response. This list is stored in the response's
/// `http::Extensions`, where the web console reads it.
#[derive(Clone, Default)]
pub struct Written(Arc<Mutex<Vec<Message>>>);

impl Written {
    /// Adds the translatable messages of a further chunk of a streamed response. Does nothing if no other clone of this
    /// shared list exists, because then nobody could read them.
    pub fn add(&self, messages: Vec<Message>) {
        if Arc::strong_count(&self.0) > 1 {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(messages);
        }
    }

    pub fn take(&self) -> Vec<Message> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl From<Vec<Message>> for Written {
    fn from(messages: Vec<Message>) -> Self {
        Self(Arc::new(Mutex::new(messages)))
    }
}

/// Runs the closure `write`, during which each `Message` is serialized in the form for API responses. Returns the
/// closure's result, and those serialized messages that have a message id.
pub fn for_clients<T>(write: impl FnOnce() -> T) -> (T, Vec<Message>) {
    for_clients_filling(None, write)
}

/// Like [`for_clients`], and completes the commands in the messages.
pub fn for_clients_filling<T>(
    filling: Option<Filling>,
    write: impl FnOnce() -> T,
) -> (T, Vec<Message>) {
    let _restore = Restore(FORM.replace(Form::ForClients(Vec::new(), filling)));
    let written = write();
    match FORM.replace(Form::Text) {
        Form::ForClients(messages, _) => (written, messages),
        Form::Text | Form::WithIds => (written, Vec::new()),
    }
}

/// Replaces each message in the JSON by its plain text. Returns `None` if there is nothing to replace.
pub fn without_ids(json: &[u8]) -> Option<Vec<u8>> {
    let (mut plain, mut copied) = (Vec::new(), 0);
    for start in memchr::memmem::find_iter(json, MARK) {
        let mut values = serde_json::Deserializer::from_slice(&json[start..]).into_iter();
        if let (true, Some(Ok(WithId { text, .. }))) = (start >= copied, values.next()) {
            plain.extend(&json[copied..start]);
            serde_json::to_writer(&mut plain, &text).ok()?;
            copied = start + values.byte_offset();
        }
    }
    (copied > 0).then(|| [&plain, &json[copied..]].concat())
}

/// Records the message with which a type failed to deserialize, so that serde's error can be given its id.
pub(crate) fn note_refusal(message: &Message) {
    REFUSAL.set(Some(message.clone()));
}

pub(super) fn refusal(text: &str) -> Option<Message> {
    REFUSAL.with_borrow(|last| last.clone().filter(|it| it == text))
}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (filled, has_id) = FORM.with_borrow_mut(|form| match form {
            Form::ForClients(messages, filling) => {
                let filled = filling
                    .as_ref()
                    .map(|(placeholder, value)| self.clone().filled(&[(placeholder, value)]));
                messages.extend(self.meaning().map(|_| filled.as_ref().unwrap_or(self).clone()));
                (filled, false)
            }
            Form::Text => (None, false),
            Form::WithIds => (None, true),
        });
        let meaning = self.meaning().filter(|_| has_id);
        match meaning {
            Some(Meaning { id, args }) => {
                let (text, id) = (self.as_str().into(), id.as_ref().into());
                WithId { text, id, args: Cow::Borrowed(args) }.serialize(serializer)
            }
            None => serializer.serialize_str(filled.as_ref().unwrap_or(self)),
        }
    }
}

impl<'de> Deserialize<'de> for Message {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserializer.is_human_readable() {
            true => deserializer.deserialize_any(AnyForm),
            false => deserializer.deserialize_str(AnyForm),
        }
    }
}

struct AnyForm;

impl<'de> Visitor<'de> for AnyForm {
    type Value = Message;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E>(self, text: &str) -> Result<Message, E> {
        Ok(Message::verbatim(text))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Message, A::Error> {
        let WithId { text, id, args } = WithId::deserialize(MapAccessDeserializer::new(map))?;
        let meaning = Meaning { id: id.into_owned().into(), args: args.into_owned() };
        Ok(Message::of(text.into(), Some(Arc::new(meaning))))
    }
}

impl JsonSchema for Message {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        String::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        String::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}

/// For each message field, declares a module for `#[serde(flatten, with = …)]` that adds `message_id` and
/// `message_args` beside that field in API responses. The module's `Fields` is for `#[schemars(with = …)]`.
macro_rules! with_id {
    ($($module:ident: $field:ident),*) => {$(
        pub mod $module {
            use super::*;

            #[derive(Deserialize, JsonSchema)]
            pub struct Fields {
                /// The message in English. Its wording may change.
                $field: Message,
                /// The stable id of the message. A text from outside or from an earlier release has no id.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                message_id: Option<String>,
                /// The message's arguments: texts, numbers, lists, nested messages as `{"id", "args"}`, and prose
                /// without an id as `{"text"}`.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                message_args: Option<serde_json::Map<String, serde_json::Value>>,
            }

            pub fn serialize<S: Serializer>(message: &Message, serializer: S) -> Result<S::Ok, S::Error> {
                let mut map = serializer.serialize_map(None)?;
                map.serialize_entry(stringify!($field), message)?;
                let is_for_clients = FORM.with_borrow(|it| matches!(it, Form::ForClients(..)));
                if let Some(meaning) = message.meaning().filter(|_| is_for_clients) {
                    map.serialize_entry("message_id", &meaning.id)?;
                    map.serialize_entry("message_args", &meaning.args)?;
                }
                map.end()
            }

            pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Message, D::Error> {
                let Fields { $field: message, message_id, message_args } = Fields::deserialize(deserializer)?;
                let args = message_args.and_then(|it| serde_json::from_value(it.into()).ok());
                Ok(match message_id.zip(args) {
                    Some((id, args)) => {
                        Message::of(message.to_string(), Some(Arc::new(Meaning { id: id.into(), args })))
                    }
                    None => message,
                })
            }
        }
    )*};
}

with_id!(message_with_id: message, text_with_id: text);
