//! Plain words and message ids for the most common errors of the operating system and of libraries.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::AddrParseError;

use super::{Message, ToMessage};
use crate::message;

/// What libraries say, and what a user is told instead.
const PHRASES: [(&str, &str); 15] = [
    ("invalid digit found in string", "write a whole number"),
    ("cannot parse integer from empty string", "write a whole number"),
    ("number too large to fit in target type", "the number is too large"),
    ("number would be zero for non-zero type", "the number cannot be 0"),
    ("invalid float literal", "write a number"),
    ("invalid socket address syntax", "write an IP address and a port, such as 127.0.0.1:8420"),
    ("expected socket address", "expected an IP address and a port, such as \"127.0.0.1:8420\""),
    ("relative URL without a base", "the URL has no http:// or https://"),
    ("unknown variant `", "unknown value `"),
    ("invalid type: sequence", "invalid type: a list"),
    ("invalid type: map", "invalid type: an object"),
    ("received corrupt message of type InvalidContentType", "it does not speak TLS"),
    (
        "invalid peer certificate: UnknownIssuer",
        "its certificate is from an authority that is not trusted (UnknownIssuer)",
    ),
    (
        "connection closed before message completed",
        "it closed the connection without a complete HTTP answer",
    ),
    ("invalid HTTP version parsed", "it does not speak HTTP"),
];

/// Rewords a library's error text where it speaks of Rust's types or of its own insides.
pub fn in_plain_words(text: &str) -> String {
    let text =
        PHRASES.iter().fold(text.to_owned(), |text, (theirs, ours)| text.replace(theirs, ours));
    let Some((found, wanted)) = text.rsplit_once(", expected ") else {
        return text;
    };
    let (kind, place) = wanted.split_at(wanted.find(" at line ").unwrap_or(wanted.len()));
    let kind = match kind {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" | "u64" | "usize" => "a whole number, not below 0",
        "i32" | "i64" => "a whole number",
        "f32" | "f64" => "a number",
        "a sequence" => "a list",
        "a boolean" => "true or false",
        _ if kind == "a map" || kind.starts_with("struct ") => "an object",
        _ => kind,
    };
    format!("{found}, expected {kind}{place}")
}

/// The innermost cause of an error, in plain words. The outer ones name the library's layers, or a URL that may be
/// a secret.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let innermost = std::iter::successors(Some(error), |&it| it.source()).last().unwrap_or(error);
    in_plain_words(&innermost.to_string())
}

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
        let text = in_plain_words(&self.to_string());
        let parts = |start: &str, middle: &str| text.strip_prefix(start)?.split_once(middle);
        if let Some((name, _)) = parts("missing field `", "`") {
            message!("json-missing-field", "{text}", name = name)
        } else if let Some((name, names)) = parts("unknown field `", "`, expected one of ") {
            message!("json-unknown-field", "{text}", name = name, names = names)
        } else if let Some((name, names)) = parts("unknown value `", "`, expected one of ") {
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_wrong_type_is_described_without_the_names_of_rust() {
        let said =
            |json| serde_json::from_str::<BTreeMap<String, u16>>(json).unwrap_err().to_message();
        assert_eq!(
            said(r#"{"port": "http"}"#).as_str(),
            "invalid type: string \"http\", expected a whole number from 0 to 65535 at line 1 column 15"
        );
        assert!(
            said("[1]").starts_with("invalid type: a list, expected an object"),
            "{}",
            said("[1]")
        );
        assert_eq!(said("[1]").id(), Some("json-invalid-type"));
    }
}
