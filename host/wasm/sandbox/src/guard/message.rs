//! The HTTP requests, responses and errors of plugins, as the sandbox checks and sends them.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use portolan_credentials::Part;
use portolan_types::{Message, ToMessage, message};
use url::{Position, Url};

/// The maximum number of headers in a request. Common servers accept no more.
pub(super) const MOST_HEADERS: usize = 100;

/// A request from a plugin.
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) url: Vec<Part>,
    pub(crate) headers: Vec<(String, Vec<Part>)>,
    pub(crate) body: Vec<Part>,
}

impl Request {
    /// Builds a request whose credentials appear only as `{{name}}` placeholders in its headers.
    pub(crate) fn plain<'a>(
        method: Method,
        url: String,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
    ) -> Result<Self, HttpError> {
        let header = |(name, value): (&str, _)| match Part::of_template(value) {
            Ok(parts) => Ok((name.to_owned(), parts)),
            Err(error) => {
                Err(HttpError::Invalid(message!("plugin-header", "header `{name}`: {error}")))
            }
        };
        Ok(Self {
            method,
            url: vec![Part::Plain(url.into())],
            // Truncate the headers to one more than the limit, so that a request with too many is still refused later.
            headers: headers.take(MOST_HEADERS + 1).map(header).collect::<Result<_, _>>()?,
            body: vec![Part::Plain(body)],
        })
    }

    /// The names of the credentials that the request uses.
    pub(super) fn credentials(&self) -> impl Iterator<Item = &str> {
        let headers = self.headers.iter().flat_map(|(_, value)| value);
        headers.chain(&self.url).chain(&self.body).flat_map(Part::credentials)
    }
}

/// A response for a plugin: complete, with the binding's credentials masked.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: Vec<portolan_credentials::Header>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// The redirect target, if this response is a redirect.
    pub(super) fn redirection(&self) -> Option<String> {
        let redirects = matches!(self.status.as_u16(), 301 | 302 | 303 | 307 | 308);
        let (_, location) = self.headers.iter().find(|(name, _)| name == "location")?;
        redirects.then(|| String::from_utf8_lossy(location).into_owned())
    }
}

/// One HTTP request on the wire: the original request, or one that follows a redirect.
pub(super) struct Hop {
    pub(super) method: Method,
    pub(super) url: Url,
    /// The URL to show in error messages. If it is the target of a redirect, credentials in it were masked before it
    /// was parsed.
    pub(super) shown: Url,
    pub(super) headers: Vec<Header>,
    pub(super) body: Bytes,
    /// The body contains a credential, so it is sent only to the original origin.
    pub(super) is_body_secret: bool,
}

pub(super) struct Header {
    pub(super) name: HeaderName,
    pub(super) value: HeaderValue,
    /// The header contains a credential, so it is sent only to the original origin.
    pub(super) secret: bool,
}

impl Hop {
    /// The URL without its query, which may have a credential.
    pub(super) fn target(&self) -> &str {
        &self.shown[..Position::AfterPath]
    }

    /// The approximate size of the HTTP request on the wire, in bytes.
    pub(super) fn size(&self) -> usize {
        let headers: usize = self
            .headers
            .iter()
            .map(|header| header.name.as_str().len() + header.value.len() + 4)
            .sum();
        self.url.as_str().len() + headers + self.body.len()
    }
}

/// Why an HTTP request got no response. Mirrors `portolan:plugin/http.error`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0}")]
pub(crate) enum HttpError {
    Denied(Message),
    Invalid(Message),
    Limit(Message),
    NotSent(Message),
    Interrupted(Message),
}

impl HttpError {
    /// Applies `change` to the error's text.
    pub(super) fn map(mut self, change: impl FnOnce(&str) -> String) -> Self {
        let (Self::Denied(text)
        | Self::Invalid(text)
        | Self::Limit(text)
        | Self::NotSent(text)
        | Self::Interrupted(text)) = &mut self;
        let changed = change(text);
        // If the text changed, it contained a secret. Drop the message's arguments too, which still contain it.
        if *text != changed {
            *text = Message::verbatim(changed);
        }
        self
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            HttpError::Denied(_) => "denied",
            HttpError::Invalid(_) => "invalid",
            HttpError::Limit(_) => "limit",
            HttpError::NotSent(_) => "not_sent",
            HttpError::Interrupted(_) => "interrupted",
        }
    }
}
