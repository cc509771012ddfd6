//! A host for tests.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    io::{Read, Write},
    net::TcpStream,
    time::{Duration, Instant},
};

use portolan_credentials::{self as held, Credentials, Use};
use portolan_tsig::Expect;
use serde_json::Value;

use super::{
    credentials as convert,
    messages::{TIMEOUT, converse},
};
use crate::{
    Clock, CredentialError, HmacChain, Host, Level,
    credentials::{Algorithm, Hash, HmacStep, Part},
    http::{Header, Method, PartsRequest, RawRequest, RawResponse, SendError},
    message::{MessageError, Request as Message},
};

/// Nanoseconds in a second.
const NANOSECONDS: u32 = 1_000_000_000;

type Transport = dyn Fn(&RawRequest) -> Result<RawResponse, SendError>;

/// A host for tests that answers requests from a function or from a server on loopback, holds credentials, and has a
/// fake clock. The clock advances only through `set_time` and `sleep`, and by one nanosecond at each reading.
///
/// The test host inserts credentials, signs and keeps tokens with the daemon's own code, and records every request as
/// it was sent. DNS messages always go to a server on loopback, and are signed with the real time.
pub struct TestHost {
    transport: Box<Transport>,
    credentials: Credentials,
    /// The `Instant` that stands for 1970 on the fake clock, for computing when tokens expire.
    epoch: Instant,
    /// The plugin's cached values, each with the second in which it expires.
    cache: RefCell<BTreeMap<String, (String, u64)>>,
    now: RefCell<Clock>,
    requests: RefCell<Vec<RawRequest>>,
    messages: RefCell<Vec<Message>>,
    log: RefCell<Vec<String>>,
}

impl TestHost {
    /// A host whose requests are answered by `transport`.
    pub fn new(
        transport: impl Fn(&RawRequest) -> Result<RawResponse, SendError> + 'static,
    ) -> Self {
        Self {
            transport: Box::new(transport),
            credentials: Credentials::default(),
            epoch: Instant::now(),
            cache: RefCell::default(),
            now: RefCell::new(Clock { seconds: 1_700_000_000, nanoseconds: 0 }),
            requests: RefCell::default(),
            messages: RefCell::default(),
            log: RefCell::default(),
        }
    }

    /// A host that answers every request with this response.
    pub fn answering(status: u16, headers: &[(&str, &str)], body: &str) -> Self {
        let owned = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        let response = RawResponse {
            status,
            headers: headers.iter().map(owned).collect(),
            body: body.as_bytes().to_vec(),
        };
        Self::new(move |_| Ok(response.clone()))
    }

    /// A host that sends its requests to real servers, over plain HTTP.
    pub fn on_loopback() -> Self {
        Self::new(exchange)
    }

    /// Declares the credentials of a manifest, with their uses and tokens. Call it before [`Self::credential`].
    ///
    /// # Errors
    /// If the manifest is not JSON, or its `credentials` are invalid.
    pub fn manifest(mut self, manifest: &str) -> serde_json::Result<Self> {
        let manifest: Value = serde_json::from_str(manifest)?;
        let asks = serde_json::from_value(manifest["credentials"].clone())?;
        self.credentials = Credentials::new(asks, BTreeMap::new());
        Ok(self)
    }

    /// Adds a credential that the plugin under test can use.
    #[must_use]
    pub fn credential(mut self, name: &str, value: &str) -> Self {
        self.credentials.give(name, value);
        self
    }

    /// Sets the clock, in seconds since 1970.
    pub fn set_time(&self, seconds: u64) {
        *self.now.borrow_mut() = Clock { seconds, nanoseconds: 0 };
    }

    /// The requests so far, as they were sent: with credentials in their headers.
    pub fn requests(&self) -> Vec<RawRequest> {
        self.requests.borrow().clone()
    }

    /// The DNS messages so far, as the plugin wrote them.
    pub fn messages(&self) -> Vec<Message> {
        self.messages.borrow().clone()
    }

    /// The lines logged so far: level, message, fields.
    pub fn log_lines(&self) -> Vec<String> {
        self.log.borrow().clone()
    }

    fn converse(&self, request: &Message, expect: Expect) -> Result<Vec<Vec<u8>>, MessageError> {
        self.messages.borrow_mut().push(request.clone());
        let tsig = request.tsig.as_ref();
        let key = tsig.map(|tsig| held::Part::Secret(tsig.credential.clone(), held::Encoding::Raw));
        let secret = key.and_then(|key| self.text(&[key], Use::Hmac).ok());
        converse(request, secret.as_deref(), expect)
    }

    fn instant(&self) -> Instant {
        self.epoch + Duration::from_secs(self.now.borrow().seconds)
    }

    fn text(&self, parts: &[held::Part], place: Use) -> Result<String, SendError> {
        Ok(String::from_utf8_lossy(&self.credentials.join(parts, place)?).into_owned())
    }

    /// Sends a request into which the credentials are already inserted. `parts` say which credentials those are. If the
    /// response is a 401, any of them that are cached access tokens are discarded.
    fn transport(
        &self,
        request: RawRequest,
        parts: &[held::Part],
    ) -> Result<RawResponse, SendError> {
        self.requests.borrow_mut().push(request.clone());
        let RawResponse { status, headers, mut body } = (self.transport)(&request)?;
        if status == 401 {
            parts.iter().flat_map(held::Part::credentials).for_each(|token| self.forget(token));
        }
        let headers = headers.into_iter().map(|(name, value)| (name, value.into()));
        let mut headers: Vec<held::Header> = headers.collect();
        self.credentials.take_tokens(&mut headers, &mut body, self.instant());
        let text = |(name, value)| Some((name, String::from_utf8(value).ok()?));
        let headers = headers.into_iter().filter_map(text).collect();
        Ok(RawResponse { status, headers, body })
    }
}

impl Host for TestHost {
    fn send(&self, request: &RawRequest) -> Result<RawResponse, SendError> {
        let (mut request, mut all) = (request.clone(), Vec::new());
        for (_, value) in &mut request.headers {
            let parts = held::Part::of_template(value.as_bytes()).map_err(SendError::Invalid)?;
            *value = self.text(&parts, Use::Header)?;
            all.extend(parts);
        }
        self.transport(request, &all)
    }

    fn send_parts(&self, request: &PartsRequest) -> Result<RawResponse, SendError> {
        let [url, body] = [&request.url, &request.body].map(|it| convert::parts(it.clone()));
        let mut filled = RawRequest {
            method: request.method,
            url: String::from_utf8_lossy(&self.credentials.join_url(&url)?).into_owned(),
            headers: Vec::new(),
            body: self.credentials.join(&body, Use::Body)?.to_vec(),
        };
        let mut all = [url, body].concat();
        for (name, value) in request.headers.clone() {
            let parts = convert::parts(value);
            filled.headers.push((name, self.text(&parts, Use::Header)?));
            all.extend(parts);
        }
        self.transport(filled, &all)
    }

    fn exchange(&self, request: &Message) -> Result<Vec<u8>, MessageError> {
        let mut messages = self.converse(request, Expect::Answer)?;
        messages
            .pop()
            .ok_or_else(|| MessageError::Interrupted(format!("{}: no answer", request.server)))
    }

    fn transfer(&self, request: &Message) -> Result<Vec<Vec<u8>>, MessageError> {
        self.converse(request, Expect::Zone)
    }

    fn hmac(&self, chain: &HmacChain) -> Result<Vec<u8>, CredentialError> {
        let HmacChain { hash, key, steps } = chain.clone();
        let chain = convert::chain(convert::hash(hash), key, steps);
        Ok(self.credentials.hmac(&chain)?)
    }

    fn hmac_md5(&self, key: &[Part], steps: &[HmacStep]) -> Result<Vec<u8>, CredentialError> {
        let chain = convert::chain(held::Hash::Md5, key.to_vec(), steps.to_vec());
        Ok(self.credentials.hmac(&chain)?)
    }

    fn md5(&self, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
        let message = convert::parts(message.to_vec());
        Ok(self.credentials.digest(held::Hash::Md5, &message)?)
    }

    fn digest(&self, hash: Hash, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
        let message = convert::parts(message.to_vec());
        Ok(self.credentials.digest(convert::hash(hash), &message)?)
    }

    fn sign(&self, name: &str, kind: Algorithm, data: &[u8]) -> Result<Vec<u8>, CredentialError> {
        Ok(self.credentials.sign(name, convert::algorithm(kind), data)?)
    }

    fn holds(&self, credential: &str) -> bool {
        self.credentials.names(self.instant()).iter().any(|name| name == credential)
    }

    fn forget(&self, token: &str) {
        self.credentials.forget(token, self.instant());
    }

    fn cached(&self, key: &str) -> Option<String> {
        let (value, until) = self.cache.borrow().get(key)?.clone();
        (self.now.borrow().seconds < until).then_some(value)
    }

    fn cache(&self, key: &str, value: &str, ttl_seconds: u32) {
        let until = self.now.borrow().seconds + u64::from(ttl_seconds);
        self.cache.borrow_mut().insert(key.to_owned(), (value.to_owned(), until));
    }

    fn now(&self) -> Clock {
        let mut now = self.now.borrow_mut();
        now.nanoseconds += 1;
        *now
    }

    /// Advances the fake clock without waiting.
    fn sleep(&self, pause: Duration) {
        let mut now = self.now.borrow_mut();
        let nanoseconds = now.nanoseconds + pause.subsec_nanos();
        now.seconds += pause.as_secs() + u64::from(nanoseconds / NANOSECONDS);
        now.nanoseconds = nanoseconds % NANOSECONDS;
    }

    fn log(&self, level: Level, message: &str, fields: &[(&str, &str)]) {
        self.log.borrow_mut().push(format!("{level:?} {message} {fields:?}"));
    }
}

/// One request over one connection, which the server closes at the end of its reply.
fn exchange(request: &RawRequest) -> Result<RawResponse, SendError> {
    let rest = request
        .url
        .strip_prefix("http://")
        .ok_or_else(|| SendError::Invalid(format!("`{}` is not plain HTTP", request.url)))?;
    let (authority, target) = match rest.find(['/', '?']) {
        Some(end) => rest.split_at(end),
        None => (rest, "/"),
    };
    let mut stream = TcpStream::connect(authority)
        .map_err(|error| SendError::NotSent(format!("{authority}: {error}")))?;
    let lost = |error: std::io::Error| SendError::Interrupted(format!("{authority}: {error}"));
    stream.set_read_timeout(Some(TIMEOUT)).map_err(lost)?;

    let method = match request.method {
        Method::Get => "GET",
        Method::Head => "HEAD",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Patch => "PATCH",
        Method::Delete => "DELETE",
    };
    let mut head =
        format!("{method} {target} HTTP/1.1\r\nhost: {authority}\r\nconnection: close\r\n");
    for (name, value) in &request.headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    head.push_str(&format!("content-length: {}\r\n\r\n", request.body.len()));
    stream
        .write_all(head.as_bytes())
        .and_then(|()| stream.write_all(&request.body))
        .map_err(lost)?;

    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).map_err(lost)?;
    parse(&reply).ok_or_else(|| SendError::Interrupted(format!("{authority}: the reply broke off")))
}

fn parse(reply: &[u8]) -> Option<RawResponse> {
    let split = reply.windows(4).position(|window| window == b"\r\n\r\n")?;
    let head = std::str::from_utf8(&reply[..split]).ok()?;
    let mut lines = head.split("\r\n");
    let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
    let headers: Vec<Header> = lines
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect();
    let body = reply[split + 4..].to_vec();
    let announced = headers.iter().find(|(name, _)| name == "content-length");
    match announced {
        Some((_, length)) if length.parse() != Ok(body.len()) => None,
        _ => Some(RawResponse { status, headers, body }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credentials::Encoding;

    #[test]
    fn md5_can_be_tested_natively() {
        let manifest = r#"{"credentials": [{"name": "key", "uses": ["hmac"]}]}"#;
        let host = TestHost::on_loopback().manifest(manifest).unwrap();
        let host = host.credential("key", "Jefe");
        let key = [Part::secret("key", Encoding::Raw)];
        // The test vectors are from RFC 2202, section 2, and RFC 1321, appendix A.5.
        let step = HmacStep {
            message: vec!["what do ya want for nothing?".into()],
            encoding: Encoding::Hex,
        };
        assert_eq!(host.hmac_md5(&key, &[step]).unwrap(), b"750c783e6ab0b503eaa86e310a5db738");
        let digest = host.md5(&["abc".into()]).unwrap();
        assert_eq!(crate::signing::hex(&digest), "900150983cd24fb0d6963f7d28e17f72");
        assert!(matches!(host.md5(&key), Err(CredentialError::Denied(_))));
    }

    #[test]
    fn a_login_can_be_tested_natively() {
        let manifest = r#"{"credentials": [
            {"name": "password", "uses": ["body"]},
            {"name": "session", "token": {"from": {"json": "/token"}}}
        ]}"#;
        let host = TestHost::answering(200, &[], r#"{"token": "t-1"}"#);
        let host = host.manifest(manifest).unwrap().credential("password", "a b");
        let login = PartsRequest {
            method: Method::Post,
            url: vec!["https://api.example/login".into()],
            headers: Vec::new(),
            body: vec!["p=".into(), Part::secret("password", Encoding::Form)],
        };
        assert_eq!(host.send_parts(&login).unwrap().body, br#"{"token":"[masked]"}"#);
        assert_eq!(host.requests()[0].body, b"p=a%20b");
        host.cache("account", "7", 60);
        assert!(host.holds("session") && host.cached("account").is_some());
        host.sleep(Duration::from_secs(300));
        assert!(!host.holds("session") && host.cached("account").is_none());
    }
}
