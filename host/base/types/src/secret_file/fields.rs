//! A JSON document with secrets.

use std::io::{self, ErrorKind};

use serde_json::Value;

use crate::text::SecretText;

/// A JSON document with secrets in its fields. It deliberately does not implement `Debug`.
pub struct SecretFields(Value);

impl SecretFields {
    /// Parses the text of a file.
    ///
    /// # Errors
    /// If the text is not JSON. The error gives the position.
    pub fn parse(text: &SecretText) -> io::Result<Self> {
        let parsed = serde_json::from_str(text.expose());
        parsed.map(Self).map_err(|error| match error.is_eof() {
            true => invalid("its JSON is incomplete".to_owned()),
            false => invalid(format!(
                "it is not JSON (line {}, column {})",
                error.line(),
                error.column()
            )),
        })
    }

    /// The string in a field, which is either a top-level name or a JSON pointer (RFC 6901) that begins with `/`.
    ///
    /// # Errors
    /// If there is no such field, or it has no text.
    pub fn get(&self, field: &str) -> io::Result<&str> {
        let value = match field.starts_with('/') {
            true => self.0.pointer(field),
            false => self.0.get(field),
        };
        match value {
            Some(Value::String(text)) if !text.is_empty() => Ok(text),
            Some(Value::String(_)) => Err(invalid(format!("its field {field:?} is empty"))),
            Some(_) => Err(invalid(format!("its field {field:?} is not a text"))),
            None => {
                let name = field.rsplit(['/', '.']).next().unwrap_or(field);
                Err(invalid(match pointer_to(&self.0, name) {
                    Some(pointer) => format!("it has no field {field:?}, but it has {pointer:?}"),
                    None => format!("it has no field {field:?}"),
                }))
            }
        }
    }
}

/// Finds the JSON pointer to a field with this name, ignoring case, at any depth. The JSON parser's depth limit bounds
/// the recursion.
fn pointer_to(value: &Value, name: &str) -> Option<String> {
    value.as_object()?.iter().find_map(|(key, inner)| {
        let below = match key.eq_ignore_ascii_case(name) {
            true => String::new(),
            false => pointer_to(inner, name)?,
        };
        let key = key.replace('~', "~0").replace('/', "~1");
        Some(format!("/{key}{below}"))
    })
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}
