//! The client for Route 53's API: signs calls, parses replies and interprets errors.

use portolan_plugin::{
    Endpoint, HmacChain, Host,
    dns::Error,
    http::{Effect, Method, Request, Response},
    signing::Moment,
};

use crate::{
    sigv4::{PREFIX, Scope, Unsigned},
    xml::{self, Element},
};

/// The host of the public API.
pub(crate) const HOST: &str = "route53.amazonaws.com";
const SERVICE: &str = "route53";
const VERSION: &str = "2013-04-01";
/// The XML namespace of request bodies.
pub(crate) const NAMESPACE: &str = "https://route53.amazonaws.com/doc/2013-04-01/";

/// A client for the API at one endpoint.
pub(crate) struct Client {
    endpoint: Endpoint,
    region: String,
}

/// Why a change failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The service refused one of the changes and applied none of the request.
    Refused(Error),
    /// Any other error.
    Other(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(error) | Failure::Other(error) => error,
        }
    }
}

impl Client {
    /// Creates a client for the configured endpoint and region.
    pub(crate) fn new(endpoint: Option<String>, region: String) -> Result<Self, Error> {
        if region.is_empty() {
            return Err(Error::Invalid(
                "`region` is empty: write `us-east-1`, or leave it out".to_owned(),
            ));
        }
        let endpoint = Endpoint::of(endpoint, HOST)?;
        Ok(Self { endpoint, region })
    }

    /// Sends a read. `root` is the name of the reply's root element. `what` describes the request in
    /// messages: "listing the hosted zones".
    pub(crate) fn get(
        &self,
        host: &dyn Host,
        path: &str,
        query: &[(&str, String)],
        root: &str,
        what: &str,
    ) -> Result<Element, Error> {
        let request = self.signed(host, Method::Get, path, query, None)?;
        Ok(finish(&request.send(host)?, Effect::Read, &format!("{root}Response"), what)?)
    }

    /// Sends a signed POST request that changes something at Route 53, and returns the parsed XML reply.
    pub(crate) fn post(
        &self,
        host: &dyn Host,
        path: &str,
        body: String,
        root: &str,
        what: &str,
    ) -> Result<Element, Failure> {
        let request = self.signed(host, Method::Post, path, &[], Some(body))?;
        finish(&request.send(host)?, Effect::Write, &format!("{root}Response"), what)
    }

    fn signed(
        &self,
        host: &dyn Host,
        method: Method,
        path: &str,
        query: &[(&str, String)],
        body: Option<String>,
    ) -> Result<Request, Error> {
        let path = format!("/{VERSION}/{path}");
        let moment = Moment::at(host.now().seconds);
        let mut headers =
            vec![("host", self.endpoint.authority.clone()), ("x-amz-date", moment.basic())];
        if body.is_some() {
            headers.push(("content-type", "application/xml".to_owned()));
        }
        if host.holds("session-token") {
            headers.push(("x-amz-security-token", "{{session-token}}".to_owned()));
        }
        let sent = headers.clone();
        let name = match method {
            Method::Post => "POST",
            _ => "GET",
        };
        let body = body.unwrap_or_default();
        let unsigned = Unsigned::new(name, &path, query, headers, body.as_bytes());
        let scope = Scope { moment, region: &self.region, service: SERVICE };
        let steps = scope.steps(unsigned.string_to_sign(host, &scope)?);
        let signature =
            host.hmac(&HmacChain::sha256("secret-access-key", steps).prefixed(PREFIX))?;
        let mut url = format!("{}{path}", self.endpoint.origin);
        if !query.is_empty() {
            url.push('?');
            url.push_str(&unsigned.query());
        }
        let authorization = unsigned.authorization("{{access-key-id}}", &scope, &signature);
        let request = Request::new(method, url).header("authorization", authorization);
        Ok(request.signed_headers(sent).body(body))
    }
}

/// The reply's root element, if the reply reports success.
fn finish(response: &Response, effect: Effect, root: &str, what: &str) -> Result<Element, Failure> {
    let text = response.text();
    let reply = xml::parse(&text);
    if response.is_success() {
        return reply
            .filter(|reply| reply.name == root)
            .ok_or_else(|| lost(effect, what, &format!("no whole {root}")).into());
    }
    let refusal = reply.as_ref().and_then(Refusal::of);
    Err(match refusal {
        Some(refusal) => refusal.meaning(response, what),
        None => response.error(what, &text).into(),
    })
}

/// The error for a reply that lacks expected content, which is treated like a lost reply.
pub(crate) fn lost(effect: Effect, what: &str, missing: &str) -> Error {
    effect.lost(format!("{what}: the reply has {missing}"))
}

/// The service's description of an error.
struct Refusal<'a> {
    code: &'a str,
    message: String,
    request_id: &'a str,
}

impl<'a> Refusal<'a> {
    /// Parses an error reply. A refused batch can come as an `InvalidChangeBatch` element, with a message for each bad
    /// change.
    fn of(reply: &'a Element) -> Option<Self> {
        let request_id = reply.text_of("RequestId").unwrap_or_default();
        if reply.name == "InvalidChangeBatch" {
            let messages = reply.child("Messages").map_or(&[][..], |m| &m.children);
            let messages: Vec<&str> = messages.iter().map(|m| m.text.as_str()).collect();
            return Some(Self { code: &reply.name, message: messages.join("; "), request_id });
        }
        // A gateway in front of the service may nest the error one level deeper.
        let error = reply.child("Error").or_else(|| reply.child("Errors")?.child("Error"))?;
        Some(Self {
            code: error.text_of("Code")?,
            message: error.text_of("Message").unwrap_or_default().to_owned(),
            request_id,
        })
    }

    fn meaning(&self, response: &Response, what: &str) -> Failure {
        let Self { code, message, request_id } = self;
        let said = format!("{code}: {message} (request {request_id})");
        let text = format!("{what}: {said}");
        Failure::Other(match *code {
            "InvalidChangeBatch" | "InvalidInput" => {
                return Failure::Refused(refused(message, text));
            }
            "NoSuchHostedZone" => Error::NotFound(text),
            // These throttling errors come with status 400 rather than 429, so they are recognised by their code.
            "Throttling" | "ThrottlingException" | "PriorRequestNotComplete" => {
                response.throttled(text)
            }
            // Route 53 reports an expired signature when the daemon's clock differs from its own by more than five
            // minutes.
            "SignatureDoesNotMatch" | "RequestExpired" if message.contains("xpired") => {
                Error::Auth(format!("{text}; check the daemon's clock"))
            }
            "SignatureDoesNotMatch"
            | "IncompleteSignature"
            | "InvalidSignatureException"
            | "InvalidClientTokenId"
            | "UnrecognizedClientException"
            | "MissingAuthenticationToken"
            | "ExpiredToken"
            | "ExpiredTokenException"
            | "RequestExpired"
            | "OptInRequired" => Error::Auth(text),
            code if code.starts_with("AccessDenied") || code.starts_with("NotAuthorized") => {
                Error::Auth(text)
            }
            _ => response.error(what, &said),
        })
    }
}

/// Classifies a refused change by its message, because Route 53 uses a single code for everything that can be wrong
/// with a change.
fn refused(message: &str, text: String) -> Error {
    let has = |words: &str| message.contains(words);
    if has("already exist") || has("onflict") || has("other RRSets exist") || has("protect") {
        Error::Conflict(text)
    } else if has("limit of") {
        Error::Quota(text)
    } else {
        Error::Invalid(text)
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;

    use super::*;

    fn host(status: u16, body: String) -> TestHost {
        TestHost::answering(status, &[("retry-after", "2")], &body)
            .credential("access-key-id", "my-id")
            .credential("secret-access-key", "my-secret")
    }

    fn client() -> Client {
        Client::new(None, "us-east-1".to_owned()).unwrap()
    }

    fn write(status: u16, body: &str) -> Failure {
        let host = host(status, body.to_owned());
        let written = client().post(&host, "x", "<x/>".to_owned(), "Any", "trying");
        written.err().unwrap()
    }

    fn answered(status: u16, code: &str, message: &str) -> Failure {
        write(
            status,
            &format!(
                "<?xml version=\"1.0\"?><ErrorResponse><Error><Type>Sender</Type><Code>{code}</Code>\
                 <Message>{message}</Message></Error><RequestId>R-1</RequestId></ErrorResponse>"
            ),
        )
    }

    #[test]
    fn codes_become_the_errors_that_the_daemon_acts_on() {
        let error = |status, code| Error::from(answered(status, code, "because"));
        for code in [
            "SignatureDoesNotMatch",
            "InvalidClientTokenId",
            "AccessDenied",
            "AccessDeniedException",
        ] {
            assert!(
                matches!(error(403, code), Error::Auth(text) if text.contains(code) && text.contains("R-1"))
            );
        }
        assert!(matches!(error(404, "NoSuchHostedZone"), Error::NotFound(_)));
        for code in ["Throttling", "PriorRequestNotComplete"] {
            let Error::Throttled(throttle) = error(400, code) else { panic!("{code}") };
            assert_eq!(throttle.retry_after_ms, Some(2_000));
        }
        assert!(matches!(error(503, "ServiceUnavailable"), Error::Transient(_)));
        assert!(matches!(error(500, "InternalFailure"), Error::UnknownOutcome(_)));
        assert!(matches!(error(400, "SomethingNew"), Error::Invalid(_)));
        let late = answered(403, "SignatureDoesNotMatch", "Signature expired: 2023 is");
        assert!(matches!(Error::from(late), Error::Auth(text) if text.contains("clock")));
    }

    #[test]
    fn a_refused_batch_says_what_is_wrong_in_either_form() {
        let conflict =
            "[Tried to create resource record set [name='a', type='A'] but it already exists]";
        assert!(matches!(
            answered(400, "InvalidChangeBatch", conflict),
            Failure::Refused(Error::Conflict(_))
        ));
        let own = "<InvalidChangeBatch xmlns='x'><Messages><Message>first is conflicting</Message>\
                   <Message>second</Message></Messages><RequestId>R-2</RequestId></InvalidChangeBatch>";
        assert!(
            matches!(write(400, own), Failure::Refused(Error::Conflict(text)) if text.contains("first is conflicting; second (request R-2)"))
        );
        assert!(matches!(
            answered(400, "InvalidChangeBatch", "Number of records limit of 10000 exceeded."),
            Failure::Refused(Error::Quota(_))
        ));
        assert!(matches!(
            answered(400, "InvalidInput", "Value"),
            Failure::Refused(Error::Invalid(_))
        ));
    }

    #[test]
    fn a_reply_of_another_kind_leaves_a_write_unknown() {
        for body in ["", "<html></html>", "<OtherResponse/>", "<AnyResponse>"] {
            assert!(matches!(write(200, body), Failure::Other(Error::UnknownOutcome(_))));
            let read = client().get(&host(200, body.to_owned()), "x", &[], "Any", "trying");
            assert!(matches!(read, Err(Error::Transient(_))));
        }
        assert!(matches!(write(403, "<html></html>"), Failure::Other(Error::Auth(_))));
    }

    #[test]
    fn what_is_signed_is_what_is_sent_and_the_secret_stays_out() {
        let host = host(200, "<AnyResponse/>".to_owned());
        let query = [("name", "a b".to_owned())];
        client().get(&host, "x", &query, "Any", "trying").unwrap();
        client().post(&host, "x", "<x/>".to_owned(), "Any", "trying").unwrap();
        let requests = host.requests();
        assert_eq!(requests[0].url, "https://route53.amazonaws.com/2013-04-01/x?name=a%20b");
        let header = |index: usize, name: &str| {
            let headers = &requests[index].headers;
            let found = headers.iter().find(|(key, _)| key == name);
            found.map(|(_, value)| value.clone())
        };
        assert_eq!(header(0, "host"), None);
        assert_eq!(header(0, "x-amz-date").as_deref(), Some("20231114T221320Z"));
        assert!(header(1, "authorization").unwrap().contains(
            "Credential=my-id/20231114/us-east-1/route53/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date, "
        ));
        assert!(!format!("{requests:?}").contains("my-secret"));
    }

    #[test]
    fn a_session_token_is_sent_and_signed() {
        let manifest = include_str!("manifest.json");
        let host = TestHost::answering(200, &[], "<AnyResponse/>").manifest(manifest).unwrap();
        let host = host
            .credential("access-key-id", "of-a-test")
            .credential("secret-access-key", "of-a-test")
            .credential("session-token", "my+token");
        client().get(&host, "x", &[], "Any", "trying").unwrap();
        let headers = host.requests().remove(0).headers;
        assert!(headers.contains(&("x-amz-security-token".to_owned(), "my+token".to_owned())));
        assert!(headers.iter().any(
            |(name, value)| name == "authorization" && value.contains(";x-amz-security-token")
        ));
    }
}
