//! Texts that a plugin builds from its own bytes and from credentials that the host fills in.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde_json::Value;

/// The characters to percent-encode: all but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A piece of a text that a plugin builds: its own bytes, or a credential that the host fills in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Literal bytes that the plugin supplies itself, as opposed to a credential.
    Plain(Vec<u8>),
    /// The value of the credential of this name.
    Secret(String, Encoding),
    /// `user:password` in base64 (RFC 7617).
    BasicPair([Word; 2]),
}

/// A user name or a password, given either as the plugin's own text or as the name of a credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Word {
    /// Literal text that the plugin supplies, as opposed to a credential's value.
    Text(String),
    /// The value of the credential of this name.
    Credential(String),
}

/// The encoding in which a credential's value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Unencoded.
    Raw,
    /// Standard base64, with padding.
    Base64,
    /// URL-safe base64, without padding.
    Base64Url,
    /// Hexadecimal digits in lower case.
    Hex,
    /// Escaped for the inside of a JSON string.
    Json,
    /// Percent-encoded.
    Form,
}

impl Encoding {
    pub(crate) const ALL: [Self; 6] =
        [Self::Raw, Self::Base64, Self::Base64Url, Self::Hex, Self::Json, Self::Form];

    pub(crate) fn apply(self, value: &[u8]) -> Vec<u8> {
        match self {
            Self::Raw => value.to_vec(),
            Self::Base64 => STANDARD.encode(value).into(),
            Self::Base64Url => URL_SAFE_NO_PAD.encode(value).into(),
            Self::Hex => hex::encode(value).into(),
            Self::Json => {
                let quoted = Value::from(String::from_utf8_lossy(value)).to_string();
                quoted[1..quoted.len() - 1].into()
            }
            Self::Form => percent_encode(value, RESERVED).to_string().into(),
        }
    }
}

impl Part {
    /// The maximum number of parts in one text. It bounds the text's size, because each part can expand to a long
    /// credential.
    pub(crate) const MOST: usize = 256;

    /// The parts of a header value in which `{{name}}` stands for a credential.
    ///
    /// # Errors
    /// If a `{{` has no closing `}}`.
    pub fn of_template(value: &[u8]) -> Result<Vec<Self>, String> {
        let Ok(mut rest) = str::from_utf8(value) else {
            return Ok(vec![Self::Plain(value.into())]);
        };
        let mut parts = Vec::new();
        while let Some((before, placeholder)) = rest.split_once("{{")
            && parts.len() <= Self::MOST
        {
            let (name, after) = placeholder
                .split_once("}}")
                .ok_or("`{{` begins a credential's name, but `}}` is missing")?;
            parts.push(Self::Plain(before.into()));
            parts.push(Self::Secret(name.to_owned(), Encoding::Raw));
            rest = after;
        }
        parts.push(Self::Plain(rest.into()));
        Ok(parts)
    }

    /// The names of the credentials in this part.
    pub fn credentials(&self) -> Vec<&str> {
        match self {
            Self::Plain(_) => Vec::new(),
            Self::Secret(name, _) => vec![name],
            Self::BasicPair(words) => words.iter().filter_map(Word::credential).collect(),
        }
    }

    /// A text with `{{name}}` for each credential, for messages and recordings.
    pub fn outline(parts: &[Self]) -> String {
        let text = |part: &Self| match part {
            Self::Plain(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            other => format!("{{{{{}}}}}", other.credentials().join(":")),
        };
        parts.iter().map(text).collect()
    }
}

impl Word {
    fn credential(&self) -> Option<&str> {
        match self {
            Self::Text(_) => None,
            Self::Credential(name) => Some(name),
        }
    }
}
