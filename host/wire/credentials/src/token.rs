//! Tokens: credentials that a service hands out.

use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::mask::MASKED;

/// The longest token, in bytes. Servers refuse longer headers.
pub(crate) const LONGEST_TOKEN: usize = 16 << 10;

/// The largest response body that is searched for a token, in bytes. A larger body is a listing and not a login
/// response, and parsing it would take many times its size.
const LONGEST_LOGIN: usize = 256 << 10;

/// A header of a response: its name in lower case, and its value.
pub type Header = (String, Vec<u8>);

/// Where a service's response has a token, and how long the token is valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenAsk {
    /// Where the token is in the response.
    pub from: Place,
    /// A JSON pointer to the token's lifetime in seconds, in the same response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<String>,
    /// The token's lifetime in seconds if the response does not give one.
    #[serde(default = "five_minutes")]
    pub seconds: u32,
}

/// Where a token is found in an HTTP response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Place {
    /// The string at this JSON pointer (RFC 6901) in the body.
    Json(String),
    /// The token is the value of the response header with this name.
    Header(String),
    /// The value that `set-cookie` gives to this cookie.
    Cookie(String),
}

fn five_minutes() -> u32 {
    300
}

impl TokenAsk {
    pub(crate) fn check(&self) -> Result<(), String> {
        let own = match &self.from {
            Place::Json(pointer) => Some(pointer),
            Place::Header(_) | Place::Cookie(_) => None,
        };
        match own.into_iter().chain(&self.expires_in).find(|it| !it.starts_with('/')) {
            Some(wrong) => {
                Err(format!("{wrong:?} is no JSON pointer; write one like `/access_token`"))
            }
            None => Ok(()),
        }
    }

    /// Finds the token in a response without changing the response. The function `view` transforms a copy of the header
    /// or body before it is searched.
    pub(crate) fn find(
        &self,
        headers: &[Header],
        body: &[u8],
        view: impl Fn(Vec<u8>) -> Vec<u8>,
    ) -> Option<Zeroizing<String>> {
        let (mut headers, mut body) = match self.from {
            Place::Json(_) if body.len() > LONGEST_LOGIN => return None,
            Place::Json(_) => (Vec::new(), view(body.to_vec())),
            Place::Header(_) | Place::Cookie(_) => {
                let viewed = |(name, value): &Header| (name.clone(), view(value.clone()));
                (headers.iter().map(viewed).collect(), Vec::new())
            }
        };
        self.take(&mut headers, &mut body)
    }

    /// Returns the token in a response, and replaces it there with a mask.
    pub(crate) fn take(
        &self,
        headers: &mut [Header],
        body: &mut Vec<u8>,
    ) -> Option<Zeroizing<String>> {
        let value = match &self.from {
            Place::Json(pointer) => take_field(body, pointer),
            Place::Header(name) => take_header(headers, name, ""),
            Place::Cookie(name) => take_header(headers, "set-cookie", &format!("{name}=")),
        };
        value.map(Zeroizing::new)
    }

    /// The lifetime of the token in the response with this body.
    pub(crate) fn lifetime(&self, body: &[u8]) -> Duration {
        Duration::from_secs(self.named_lifetime(body).unwrap_or(self.seconds).into())
    }

    /// The token's lifetime in seconds as the response gives it. Some services write the number as a string.
    fn named_lifetime(&self, body: &[u8]) -> Option<u32> {
        let pointer = self.expires_in.as_ref()?;
        let seconds = json(body)?.pointer(pointer)?.to_string();
        seconds.trim_matches('"').parse().ok()
    }
}

fn json(body: &[u8]) -> Option<Value> {
    (body.len() <= LONGEST_LOGIN).then(|| serde_json::from_slice(body).ok())?
}

/// Returns the string at a JSON pointer, and masks it in the body. The body is serialized again, because the token may
/// be written with any escapes.
fn take_field(body: &mut Vec<u8>, pointer: &str) -> Option<String> {
    let mut document = json(body)?;
    let Value::String(field) = document.pointer_mut(pointer)? else {
        return None;
    };
    let token = std::mem::replace(field, MASKED.to_owned());
    *body = document.to_string().into();
    Some(token)
}

/// Extracts a token from the header `name`, and masks it there. The token is the text after `prefix`, without any
/// cookie attributes. If the header occurs several times, the last token is returned.
fn take_header(headers: &mut [Header], name: &str, prefix: &str) -> Option<String> {
    let mut token = None;
    for (_, value) in headers.iter_mut().filter(|(it, _)| it.eq_ignore_ascii_case(name)) {
        let text = String::from_utf8_lossy(value);
        let Some(rest) = text.strip_prefix(prefix) else {
            continue;
        };
        let attributes = rest.find(';').filter(|_| !prefix.is_empty());
        let (found, after) = rest.split_at(attributes.unwrap_or(rest.len()));
        token = Some(found.to_owned());
        *value = format!("{prefix}{MASKED}{after}").into();
    }
    token
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(pointer) => write!(f, "the field {pointer:?}"),
            Self::Header(name) => write!(f, "the header {name:?}"),
            Self::Cookie(name) => write!(f, "the cookie {name:?}"),
        }
    }
}
