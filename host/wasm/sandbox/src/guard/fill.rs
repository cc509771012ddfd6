//! Makes a plugin's request ready to be sent: checks its URL and its headers, and inserts credentials.

use bytes::Bytes;
use http::{
    HeaderName, HeaderValue,
    header::{
        ACCEPT_ENCODING, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, RANGE,
        TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
    },
};
use portolan_credentials::{Credentials, Part, Use};
use portolan_types::{Message, message};
use url::Url;

use super::{
    Guard, HttpError, Request,
    message::{Header, Hop, MOST_HEADERS},
    target::exact_url,
};

/// Headers that only the host sets.
const OWN_HEADERS: [HeaderName; 8] =
    [HOST, CONTENT_LENGTH, TRANSFER_ENCODING, CONNECTION, TE, TRAILER, UPGRADE, EXPECT];

/// The most bytes of a header value, with its credentials.
const LONGEST_HEADER: usize = 64 << 10;

impl Guard {
    /// Builds the HTTP request to send from a plugin's request: checks the URL and headers, and inserts the
    /// credentials. Used for the first request, before any redirect.
    pub(super) fn fill(&self, held: &Credentials, request: &Request) -> Result<Hop, HttpError> {
        let (shown, url) = self.url(held, &request.url)?;
        Ok(Hop {
            method: request.method.clone(),
            shown,
            url,
            headers: self.headers(held, &request.headers)?,
            body: self.join(held, &request.body, Use::Body)?,
            is_body_secret: request.body.iter().any(is_secret),
        })
    }

    fn join(&self, held: &Credentials, parts: &[Part], place: Use) -> Result<Bytes, HttpError> {
        let joined = held.join(parts, place);
        Ok(Bytes::from_owner(joined.map_err(|error| self.explain(&error))?))
    }

    /// Checks a URL and inserts its credentials. Returns the part before the first credential, and the whole URL. Only
    /// that first part may decide the destination or be quoted in errors.
    fn url(&self, held: &Credentials, parts: &[Part]) -> Result<(Url, Url), HttpError> {
        let first = parts.iter().position(is_secret);
        let plain = Part::outline(&parts[..first.unwrap_or(parts.len())]);
        let invalid = |reason: &Message| {
            HttpError::Invalid(message!("plugin-url", "the URL `{plain}…` {reason}"))
        };
        let after_scheme = plain.split_once("://").unwrap_or_default().1;
        if first.is_some() && !after_scheme.contains(['/', '?']) {
            return Err(invalid(&message!(
                "plugin-credential-before-path",
                "has a credential before its path"
            )));
        }
        let url = exact_url(&plain)?;
        self.check(&url)?;
        if first.is_none() {
            return Ok((url.clone(), url));
        }
        let whole = held.join_url(parts);
        let whole = whole.map_err(|error| self.explain(&error))?;
        exact_url(&String::from_utf8_lossy(&whole))
            .ok()
            // Check that the whole URL has the same origin as its part before the first credential. URL parsers skip
            // extra slashes after the scheme, so what looks like a path may be the host.
            .filter(|whole| whole.origin() == url.origin())
            .map(|whole| (url, whole))
            .ok_or_else(|| {
                invalid(&message!(
                    "plugin-not-percent-encoded",
                    "is not percent-encoded; give credentials the encoding `form`"
                ))
            })
    }

    fn headers(
        &self,
        held: &Credentials,
        headers: &[(String, Vec<Part>)],
    ) -> Result<Vec<Header>, HttpError> {
        if headers.len() > MOST_HEADERS {
            return Err(HttpError::Invalid(message!(
                "plugin-request-most-headers",
                "a request has at most {MOST_HEADERS} headers"
            )));
        }
        let mut filled = Vec::with_capacity(headers.len() + 1);
        for (name, value) in headers {
            let header = self.header(held, name, value)?;
            if header.value.len() > LONGEST_HEADER {
                return Err(HttpError::Invalid(message!(
                    "plugin-header-more-than-bytes",
                    "the header `{name}` has more than {LONGEST_HEADER} bytes"
                )));
            }
            // Drop `Accept-Encoding` and `Range`, because credentials could not be masked in a compressed or partial
            // response. Servers may ignore both headers, so clients do not depend on them.
            let is_range = header.name == RANGE
                && header.value.as_bytes().trim_ascii().to_ascii_lowercase().starts_with(b"bytes");
            if header.name != ACCEPT_ENCODING && !is_range {
                filled.push(header);
            }
        }
        filled.push(Header {
            name: ACCEPT_ENCODING,
            value: HeaderValue::from_static("identity"),
            secret: false,
        });
        Ok(filled)
    }

    fn header(&self, held: &Credentials, name: &str, parts: &[Part]) -> Result<Header, HttpError> {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| {
            HttpError::Invalid(message!("plugin-not-header-name", "`{name}` is not a header name"))
        })?;
        if OWN_HEADERS.contains(&name) || name.as_str().starts_with("proxy-") {
            let text = message!(
                "plugin-host-sets-header-leave-out",
                "the host sets the header `{name}`: leave it out"
            );
            return Err(HttpError::Invalid(text));
        }
        let mut value = HeaderValue::from_maybe_shared(self.join(held, parts, Use::Header)?)
            .map_err(|_| {
                HttpError::Invalid(message!(
                    "plugin-value-header-bytes-http-forbids",
                    "the value of header `{name}` has bytes that HTTP forbids"
                ))
            })?;
        let secret = parts.iter().any(is_secret) || [AUTHORIZATION, COOKIE].contains(&name);
        value.set_sensitive(secret);
        Ok(Header { name, value, secret })
    }
}

fn is_secret(part: &Part) -> bool {
    !matches!(part, Part::Plain(_))
}
