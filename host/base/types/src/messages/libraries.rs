//! Message ids for the most common errors of the operating system and of libraries, so that they can be translated.

use std::io::{self, ErrorKind};
use std::net::AddrParseError;

use super::{Message, ToMessage};
use crate::message;

impl ToMessage for io::Error {
    fn to_message(&self) -> Message {
        let Some(number) = self.raw_os_error() else {
            let own = self.get_ref().and_then(|it| it.downcast_ref::<Message>());
            return own.cloned().unwrap_or_else(|| Message::verbatim(self));
        };
        let text = self.to_string();
        match self.kind() {
            ErrorKind::ConnectionRefused => {
                message!("os-connection-refused", "{text}", number = number)
            }
            ErrorKind::ConnectionReset => {
                message!("os-connection-reset", "{text}", number = number)
            }
            ErrorKind::StorageFull => message!("os-no-space", "{text}", number = number),
            ErrorKind::PermissionDenied => {
                message!("os-permission-denied", "{text}", number = number)
            }
            _ => Message::verbatim(text),
        }
    }
}

impl ToMessage for AddrParseError {
    fn to_message(&self) -> Message {
        message!("address-syntax", "{text}", text = self.to_string())
    }
}

/// serde's errors have only a text, so the translatable message's id and arguments are derived by parsing that text.
impl ToMessage for serde_json::Error {
    fn to_message(&self) -> Message {
        let text = self.to_string();
        let parts = |start: &str, middle: &str| text.strip_prefix(start)?.split_once(middle);
        if let Some((name, _)) = parts("missing field `", "`") {
            message!("json-missing-field", "{text}", name = name)
        } else if let Some((name, names)) = parts("unknown field `", "`, expected one of ") {
            message!("json-unknown-field", "{text}", name = name, names = names)
        } else if let Some((name, names)) = parts("unknown variant `", "`, expected one of ") {
            message!("json-unknown-variant", "{text}", name = name, names = names)
        } else if let Some((found, wanted)) = parts("invalid type: ", ", expected ") {
            message!("json-invalid-type", "{text}", found = found, wanted = wanted)
        } else if let Some((found, wanted)) = parts("invalid value: ", ", expected ") {
            message!("json-invalid-value", "{text}", found = found, wanted = wanted)
        } else if text == "invalid IP address syntax" {
            message!("address-syntax", "{text}")
        } else {
            super::json::refusal(&text).unwrap_or_else(|| Message::verbatim(text))
        }
    }
}
