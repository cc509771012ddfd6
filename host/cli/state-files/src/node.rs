//! A parsed value of a state file, with its file and line.

use serde_json::Value;

/// How deep lists and maps may be nested.
pub(crate) const MAX_DEPTH: usize = 32;

/// A parsed value, with its file and line.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    /// The index of the value's file in the list of state files.
    pub(crate) file: usize,
    /// The line number, from 1. For the value of a field, it is the line of the key.
    pub(crate) line: usize,
    pub(crate) content: Content,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// An unquoted YAML scalar, whose type depends on the schema of its field.
    Plain(String),
    /// A scalar whose type is fixed by its syntax, such as a quoted string or a JSON number.
    Typed(Value),
    List(Vec<Node>),
    /// The fields of a map, in order. Duplicate keys are kept, and reported later with both locations.
    Map(Vec<(String, Node)>),
}

impl Node {
    /// The child at `step`: a key of a map, or an index of a list.
    pub(crate) fn get(&self, step: &str) -> Option<&Node> {
        match &self.content {
            Content::Map(fields) => fields.iter().find(|(key, _)| key == step).map(|it| &it.1),
            Content::List(items) => items.get(step.parse::<usize>().ok()?),
            Content::Plain(_) | Content::Typed(_) => None,
        }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match &self.content {
            _ if self.is_null() => None,
            Content::Plain(text) | Content::Typed(Value::String(text)) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        match &self.content {
            Content::Plain(text) => matches!(text.as_str(), "" | "~" | "null" | "Null" | "NULL"),
            Content::Typed(value) => value.is_null(),
            Content::List(_) | Content::Map(_) => false,
        }
    }
}

/// Why a text cannot be read. The message quotes nothing of the text, which might be a secret.
#[derive(Debug)]
pub(crate) struct SyntaxError {
    pub(crate) line: usize,
    pub(crate) message: String,
}

impl SyntaxError {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { line, message }
    }

    pub(crate) fn too_deep(line: usize) -> Self {
        let message = format!("lists and maps are nested more than {MAX_DEPTH} deep");
        Self::new(line, message)
    }
}
