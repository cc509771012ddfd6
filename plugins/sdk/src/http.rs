//! HTTP requests, and the errors that their failures become.
//!
//! The daemon acts on the *kind* of an error: it retries a transient one, reads the zone again after an
//! unknown outcome, and asks the operator about a denial. So every failure is translated in this one
//! place, depending on the request's [`Effect`].

use serde::{Serialize, de::DeserializeOwned};

pub use crate::bindings::portolan::plugin::http::{
    Error as SendError, Header, Method, PartsRequest, Request as RawRequest,
    Response as RawResponse,
};
use crate::{
    Host,
    dns::{Error, Throttle},
    single::{Failure, Refusal},
};

/// How much of a response body an error message quotes, in characters.
const EXCERPT: usize = 300;

/// Whether a request changes anything at the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The request changes nothing. After a failure it can simply be sent again.
    Read,
    /// The request changes something. If the response is lost, it is unknown whether the change was made.
    Write,
}

impl Effect {
    /// The error for a request whose response is missing or malformed.
    pub fn lost(self, text: String) -> Error {
        match self {
            Self::Read => Error::Transient(text),
            Self::Write => Error::UnknownOutcome(text),
        }
    }
}

/// Unwraps a part of a reply that the API always returns, and fails if it is missing, so that a missing list is not
/// taken for an empty one. `what` names the request in the error message.
pub fn present<T>(part: Option<T>, effect: Effect, what: &str) -> Result<T, Error> {
    part.ok_or_else(|| effect.lost(format!("{what}: the reply lacks a required part")))
}

/// A request to send.
#[derive(Clone, Debug)]
pub struct Request {
    raw: RawRequest,
    effect: Effect,
}

impl Request {
    /// A request, which counts as [`Effect::Read`] if the method is `GET` or `HEAD`.
    ///
    /// `url` is absolute and already percent-encoded (see [`encode`]).
    pub fn new(method: Method, url: impl Into<String>) -> Self {
        let effect = match method {
            Method::Get | Method::Head => Effect::Read,
            Method::Post | Method::Put | Method::Patch | Method::Delete => Effect::Write,
        };
        let raw = RawRequest { method, url: url.into(), headers: Vec::new(), body: Vec::new() };
        Self { raw, effect }
    }

    /// Sets whether the request reads or writes, for an API whose HTTP method does not show that (such as reads by
    /// `POST`).
    #[must_use]
    pub fn effect(mut self, effect: Effect) -> Self {
        self.effect = effect;
        self
    }

    /// Adds a header. `{{name}}` in `value` stands for the credential called `name`, which the host
    /// inserts when it sends the request.
    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.raw.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Adds the headers that a signature covers, except `host`: the daemon sends that one, as
    /// [`Endpoint`](crate::Endpoint) has it.
    #[must_use]
    pub fn signed_headers(self, headers: Vec<(&str, String)>) -> Self {
        let sent = headers.into_iter().filter(|(name, _)| *name != "host");
        sent.fold(self, |request, (name, value)| request.header(name, value))
    }

    /// Sets a JSON body and its content type.
    #[must_use]
    pub fn json(self, body: &impl Serialize) -> Self {
        let mut with_type = self.header("content-type", "application/json");
        // Serialization fails only for maps whose keys are not strings, which providers do not send.
        with_type.raw.body = serde_json::to_vec(body).unwrap_or_default();
        with_type
    }

    /// Sets the request's body to raw bytes, for content types that have no method of their own.
    #[must_use]
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.raw.body = body.into();
        self
    }

    /// Sends the request. Any response counts as success, whatever its status.
    pub fn send(&self, host: &dyn Host) -> Result<Response, Error> {
        Self::received(host.send(&self.raw), self.effect)
    }

    /// Like `send`, but with the error type of a [`RecordsProvider`](crate::RecordsProvider).
    pub fn fetch(&self, host: &dyn Host) -> Result<Response, Failure> {
        let raw = host.send(&self.raw).map_err(Failure::NoResponse)?;
        Ok(Response { raw, effect: self.effect })
    }

    /// Like `send`, but returns the host's own error, which a [`SiteResource`](crate::resource::SiteResource) passes
    /// on.
    pub fn exchange(&self, host: &dyn Host) -> Result<Response, SendError> {
        Ok(Response { raw: host.send(&self.raw)?, effect: self.effect })
    }

    /// Sends a request made of parts, into which the host inserts credentials.
    pub fn send_parts(
        host: &dyn Host,
        request: &PartsRequest,
        effect: Effect,
    ) -> Result<Response, Error> {
        Self::received(host.send_parts(request), effect)
    }

    fn received(result: Result<RawResponse, SendError>, effect: Effect) -> Result<Response, Error> {
        match result {
            Ok(raw) => Ok(Response { raw, effect }),
            Err(SendError::Denied(text)) => Err(Error::Denied(text)),
            Err(SendError::Invalid(text)) => Err(Error::Invalid(text)),
            Err(SendError::NotSent(text)) => Err(Error::Transient(text)),
            // Treat an exceeded limit like a lost response, because the limit may have been hit after the request was
            // sent.
            Err(SendError::Limit(text) | SendError::Interrupted(text)) => Err(effect.lost(text)),
        }
    }
}

/// An HTTP response, together with whether its request was a read or a write.
#[derive(Clone, Debug)]
pub struct Response {
    raw: RawResponse,
    effect: Effect,
}

impl Response {
    /// The status code.
    pub fn status(&self) -> u16 {
        self.raw.status
    }

    /// Whether the status is 2xx.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.raw.status)
    }

    /// The value of a header. `name` is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.raw.headers.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.raw.body).into_owned()
    }

    /// The body as JSON. `what` names the request in the error message.
    pub fn json<T: DeserializeOwned>(&self, what: &str) -> Result<T, Error> {
        serde_json::from_slice(&self.raw.body).map_err(|error| {
            self.effect.lost(format!(
                "{what}: the reply with status {} is not the JSON that was expected: {error}",
                self.raw.status
            ))
        })
    }

    /// The `Retry-After` header in milliseconds, if it is given as a number of seconds.
    pub fn retry_after_ms(&self) -> Option<u32> {
        let seconds: u32 = self.header("retry-after")?.trim().parse().ok()?;
        Some(seconds.saturating_mul(1000))
    }

    /// This response as the reason why a function of a [`RecordsProvider`](crate::RecordsProvider) fails.
    pub fn refusal(&self, message: String) -> Refusal {
        Refusal {
            status: self.status(),
            message,
            retry_after: self.header("retry-after").map(str::to_owned),
        }
    }

    /// Builds a "rate limit exceeded" error from this response, whatever its HTTP status.
    pub fn throttled(&self, message: String) -> Error {
        Error::Throttled(Throttle { message, retry_after_ms: self.retry_after_ms() })
    }

    /// The error that a status usually means, for APIs that say nothing more specific. `what` names the
    /// request, `reason` is the server's own explanation.
    pub fn error(&self, what: &str, reason: &str) -> Error {
        let status = self.raw.status;
        let text = format!("{what}: status {status}: {}", excerpt(reason));
        match status {
            401 | 403 => Error::Auth(text),
            404 | 410 => Error::NotFound(text),
            409 => Error::Conflict(text),
            429 => self.throttled(text),
            400..500 => Error::Invalid(text),
            // 503 means that the server did not process the request.
            503 => Error::Transient(text),
            _ => self.effect.lost(text),
        }
    }
}

/// The beginning of a text, on one line. Of a web page, as a proxy or a wrong address gives, only the title.
fn excerpt(text: &str) -> String {
    let title = text.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    if let Some((title, _)) = title.filter(|_| text.trim_start().starts_with('<')) {
        return format!("a web page with the title \"{}\"", excerpt(title));
    }
    let line = text.split_ascii_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(EXCERPT) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

/// Percent-encodes everything except the unreserved characters of RFC 3986. URL queries, path segments
/// and most vendors' signatures need this form.
pub fn encode(text: &str) -> String {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push('%');
            encoded.push(char::from(HEX[usize::from(byte >> 4)]));
            encoded.push(char::from(HEX[usize::from(byte & 15)]));
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(effect: Effect, status: u16, headers: &[(&str, &str)]) -> Response {
        let headers = headers.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect();
        Response { raw: RawResponse { status, headers, body: b"{\"a\":1".to_vec() }, effect }
    }

    #[test]
    fn a_status_becomes_the_error_that_the_daemon_acts_on() {
        let kind = |effect, status| response(effect, status, &[]).error("reading", "because");
        assert!(
            matches!(kind(Effect::Read, 401), Error::Auth(text) if text == "reading: status 401: because")
        );
        assert!(matches!(kind(Effect::Read, 404), Error::NotFound(_)));
        assert!(matches!(kind(Effect::Write, 409), Error::Conflict(_)));
        assert!(matches!(kind(Effect::Write, 422), Error::Invalid(_)));
        assert!(matches!(kind(Effect::Read, 500), Error::Transient(_)));
        assert!(matches!(kind(Effect::Write, 500), Error::UnknownOutcome(_)));
        assert!(matches!(kind(Effect::Write, 503), Error::Transient(_)));
    }

    #[test]
    fn a_throttled_reply_keeps_the_wait_that_was_asked_for() {
        let error = response(Effect::Write, 429, &[("retry-after", "3")]).error("writing", "slow");
        let Error::Throttled(throttle) = error else { panic!("{error:?}") };
        assert_eq!(throttle.retry_after_ms, Some(3000));
    }

    #[test]
    fn a_reply_that_cannot_be_read_leaves_a_write_unknown() {
        let reply = |effect| response(effect, 200, &[]).json::<serde_json::Value>("asking");
        assert!(matches!(reply(Effect::Read), Err(Error::Transient(_))));
        assert!(matches!(reply(Effect::Write), Err(Error::UnknownOutcome(_))));
    }

    #[test]
    fn encoding_keeps_only_unreserved_characters() {
        assert_eq!(encode("a-Z_0.~"), "a-Z_0.~");
        assert_eq!(encode("a b+c*d/e=é%"), "a%20b%2Bc%2Ad%2Fe%3D%C3%A9%25");
    }

    #[test]
    fn a_long_reason_is_cut_between_characters() {
        assert_eq!(excerpt("a\n b"), "a b");
        assert_eq!(excerpt(&"é".repeat(301)), format!("{}…", "é".repeat(300)));
    }
}
