//! A request that is complete except for its signature.

use super::{Body, in_order, query, sha256_hex};
use crate::{
    Endpoint, Host,
    credentials::{Encoding, Part},
    dns::Error,
    http::{Effect, Method, PartsRequest, Request, Response},
};

/// The name of the credential with an access key's id.
pub const KEY_ID: &str = "access-key-id";
/// The name of the credential with an access key's secret.
pub const SECRET: &str = "secret-access-key";
/// The name of the credential with the session token of a temporary access key.
pub const SESSION_TOKEN: &str = "session-token";

/// A request to a JSON API that is yet to be signed, with its query and headers sorted and encoded as signatures
/// require. All its headers are signed.
#[derive(Clone, Debug)]
pub struct Draft<'a> {
    origin: &'a str,
    method: Method,
    /// The request's path, percent-encoded.
    pub path: &'a str,
    /// The query string, sorted and percent-encoded, without the `?`.
    pub query: String,
    /// The headers, sorted by their lower-case names. A value may be a credential.
    pub headers: Vec<(&'a str, Part)>,
    /// The request's body. Empty if there is none.
    pub body: Vec<u8>,
}

impl<'a> Draft<'a> {
    /// A request with the headers `content-type` and `host`. `path` is percent-encoded, `parameters` are not.
    pub fn new(
        endpoint: &'a Endpoint,
        method: Method,
        path: &'a str,
        parameters: Vec<(&str, String)>,
        body: Option<&Body>,
    ) -> Self {
        Self {
            origin: &endpoint.origin,
            method,
            path,
            query: query(&in_order(parameters)),
            headers: vec![
                ("content-type", "application/json".into()),
                ("host", endpoint.authority.as_str().into()),
            ],
            body: body.map(Body::to_bytes).unwrap_or_default(),
        }
    }

    /// Adds a header, whose name is in lower case.
    #[must_use]
    pub fn header(mut self, name: &'a str, value: Part) -> Self {
        let place = self.headers.partition_point(|(other, _)| *other < name);
        self.headers.insert(place, (name, value));
        self
    }

    /// Adds a header with the credential [`SESSION_TOKEN`], if the plugin was configured with one.
    #[must_use]
    pub fn session_token(self, host: &dyn Host, name: &'a str, encoding: Encoding) -> Self {
        match host.holds(SESSION_TOKEN) {
            true => self.header(name, Part::secret(SESSION_TOKEN, encoding)),
            false => self,
        }
    }

    /// The method, as signatures write it.
    pub fn method(&self) -> &'static str {
        match self.method {
            Method::Get => "GET",
            Method::Head => "HEAD",
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Patch => "PATCH",
            Method::Delete => "DELETE",
        }
    }

    /// The names of the headers as signatures list them: `content-type;host`.
    pub fn header_names(&self) -> String {
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| *name).collect();
        names.join(";")
    }

    /// A nonce of 32 hexadecimal digits, hashed from the request and the time in nanoseconds, because the sandbox has
    /// no randomness.
    pub fn nonce(&self, host: &dyn Host) -> String {
        let (now, body) = (host.now(), sha256_hex(&self.body));
        let (method, path, query) = (self.method(), self.path, &self.query);
        let unique = format!("{} {} {method} {path} {query} {body}", now.seconds, now.nanoseconds);
        let mut nonce = sha256_hex(unique.as_bytes());
        nonce.truncate(32);
        nonce
    }

    /// Sends the request. The value of its `authorization` header is the text `before`, then the credential [`KEY_ID`],
    /// then the text `after`.
    pub fn send(
        self,
        host: &dyn Host,
        effect: Effect,
        [before, after]: [&str; 2],
    ) -> Result<Response, Error> {
        let mark = if self.query.is_empty() { "" } else { "?" };
        let url = format!("{}{}{mark}{}", self.origin, self.path, self.query);
        let key_id = Part::secret(KEY_ID, Encoding::Raw);
        let authorization = vec![before.into(), key_id, after.into()];
        let mut headers = vec![("authorization".to_owned(), authorization)];
        // Leave out the `host` header, because the daemon adds it when it sends the request.
        let sent = self.headers.into_iter().filter(|(name, _)| *name != "host");
        headers.extend(sent.map(|(name, value)| (name.to_owned(), vec![value])));
        let request = PartsRequest {
            method: self.method,
            url: vec![Part::Text(url)],
            headers,
            body: vec![Part::Bytes(self.body)],
        };
        Request::send_parts(host, &request, effect)
    }
}
