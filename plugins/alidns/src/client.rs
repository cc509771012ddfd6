//! The client for the Alibaba Cloud DNS API: signs calls, parses replies and interprets errors.

use std::time::Duration;

use portolan_plugin::{
    Endpoint, HmacChain, Host,
    dns::Error,
    http::{Effect, Method, Request, Response},
    records::Failure,
    signing::{Moment, sha256_hex},
};
use serde::Deserialize;

use crate::{
    acs3::{Unsigned, empty_body},
    record::ServiceRecord,
};

const VERSION: &str = "2015-01-09";

/// The error code for a zone that is still busy after a write, and the pauses between retries in milliseconds. How long
/// a zone stays busy is undocumented.
const BUSY: (&str, [u64; 4]) = ("LastOperationNotFinished", [100, 200, 400, 800]);

/// A client for the API at one endpoint.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
}

/// The reply to any API call; each action fills in only its own fields. One type serves all actions, because each
/// type's parser adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Reply {
    pub(crate) total_count: Option<usize>,
    pub(crate) domains: Option<Domains>,
    pub(crate) domain_records: Option<Records>,
    pub(crate) record_lines: Option<Lines>,
    pub(crate) min_ttl: Option<u32>,
    pub(crate) version_code: String,
    pub(crate) record_id: Option<String>,
    code: String,
    message: String,
    request_id: String,
}

#[derive(Deserialize)]
pub(crate) struct Domains {
    #[serde(rename = "Domain")]
    pub(crate) list: Vec<Domain>,
}

#[derive(Deserialize)]
pub(crate) struct Records {
    #[serde(rename = "Record")]
    pub(crate) list: Vec<ServiceRecord>,
}

#[derive(Deserialize)]
pub(crate) struct Lines {
    #[serde(rename = "RecordLine")]
    pub(crate) list: Vec<Line>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Domain {
    pub(crate) domain_name: String,
    /// The A-label form of an internationalized name.
    pub(crate) puny_code: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Line {
    pub(crate) line_code: String,
    pub(crate) line_display_name: Option<String>,
}

impl Client {
    /// Makes one call. `what` describes it in messages: "listing the domains".
    pub(crate) fn call(
        &self,
        host: &dyn Host,
        action: &str,
        effect: Effect,
        what: &str,
        parameters: Vec<(&str, String)>,
    ) -> Result<Reply, Failure> {
        let mut pauses = BUSY.1.into_iter();
        loop {
            let request = self.signed(host, action, parameters.clone())?;
            let response = request.effect(effect).send(host)?;
            if response.is_success() {
                return Ok(response.json(what)?);
            }
            match pauses.next().filter(|_| response.text().contains(BUSY.0)) {
                Some(pause) => host.sleep(Duration::from_millis(pause)),
                None => return Err(failure(&response, effect, what)),
            }
        }
    }

    fn signed(
        &self,
        host: &dyn Host,
        action: &str,
        parameters: Vec<(&str, String)>,
    ) -> Result<Request, Error> {
        let now = host.now();
        // The service refuses a repeated nonce. Derive it from the time, because no two requests of an account are sent
        // in the same nanosecond.
        let unique = format!("{} {} {action}", now.seconds, now.nanoseconds);
        let mut nonce = sha256_hex(unique.as_bytes());
        nonce.truncate(32);
        let mut headers = vec![
            ("accept", "application/json".to_owned()),
            ("host", self.endpoint.authority.clone()),
            ("x-acs-action", action.to_owned()),
            ("x-acs-content-sha256", empty_body()),
            ("x-acs-date", Moment::at(now.seconds).extended()),
            ("x-acs-signature-nonce", nonce),
            ("x-acs-version", VERSION.to_owned()),
        ];
        if host.holds("session-token") {
            headers.push(("x-acs-security-token", "{{session-token}}".to_owned()));
        }
        let unsigned = Unsigned::new("POST", parameters, headers);
        let to_sign = vec![unsigned.string_to_sign(host)?.into_bytes()];
        let signature = host.hmac(&HmacChain::sha256("access-key-secret", to_sign))?;
        let url = format!("{}/?{}", self.endpoint.origin, unsigned.query());
        let authorization = unsigned.authorization("{{access-key-id}}", &signature);
        Ok(Request::new(Method::Post, url)
            .header("authorization", authorization)
            .signed_headers(unsigned.headers))
    }
}

/// Converts an error reply to a `Failure` by its error code, because the service nearly always answers with status 400.
fn failure(response: &Response, effect: Effect, what: &str) -> Failure {
    let refusal: Reply = response.json(what).unwrap_or_default();
    if refusal.code.is_empty() {
        return Failure::Other(response.error(what, &response.text()));
    }
    let Reply { code, message, request_id, .. } = refusal;
    let text = format!("{what}: {code}: {message} (request {request_id})");
    Failure::Other(match code.as_str() {
        "DomainRecordDuplicate" => return Failure::Duplicate(Error::Conflict(text)),
        "DomainRecordNotBelongToUser" => return Failure::Gone(Error::NotFound(text)),
        "DomainRecordConflict" | "DomainRecordLocked" | "Forbidden.RecordLocked" => {
            Error::Conflict(text)
        }
        "IncorrectDomainUser" => Error::NotFound(text),
        // The daemon's clock differs from the service's by more than 15 minutes.
        "InvalidTimeStamp.Expired" => Error::Auth(format!("{text}; check the daemon's clock")),
        "SignatureNonceUsed" | "LastOperationNotFinished" => Error::Transient(text),
        "UnKnownError" => effect.lost(text),
        code if code.starts_with("InvalidDomainName") => Error::NotFound(text),
        code if code.starts_with("QuotaExceeded") => Error::Quota(text),
        code if code.starts_with("Throttling") => response.throttled(text),
        "SignatureDoesNotMatch" | "IncompleteSignature" => Error::Auth(text),
        code if code.contains("SecurityToken") => Error::Auth(text),
        code if code.starts_with("InvalidAccessKeyId") || code.starts_with("Forbidden") => {
            Error::Auth(text)
        }
        _ => response.error(what, &format!("{code}: {message} (request {request_id})")),
    })
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;
    use serde_json::json;

    use super::*;
    use crate::alidns::HOST;

    fn client() -> Client {
        Client { endpoint: Endpoint::of(None, HOST).unwrap() }
    }

    fn answered(status: u16, code: &str, effect: Effect) -> Failure {
        let body = json!({ "Code": code, "Message": "because", "RequestId": "R-1" }).to_string();
        let host = TestHost::answering(status, &[], &body)
            .credential("access-key-id", "id")
            .credential("access-key-secret", "secret");
        client().call(&host, "SomeAction", effect, "trying", Vec::new()).err().unwrap()
    }

    #[test]
    fn codes_become_the_errors_that_the_daemon_acts_on() {
        let error = |code| Error::from(answered(400, code, Effect::Write));
        for code in [
            "InvalidAccessKeyId.NotFound",
            "InvalidAccessKeyId.Inactive",
            "SignatureDoesNotMatch",
            "Forbidden.RAM",
            "InvalidSecurityToken.Expired",
            "MissingSecurityToken",
            "InvalidTimeStamp.Expired",
        ] {
            assert!(matches!(error(code), Error::Auth(text) if text.contains(code)), "{code}");
        }
        assert!(matches!(error("Forbidden.RecordLocked"), Error::Conflict(_)));
        assert!(matches!(error("DomainRecordConflict"), Error::Conflict(_)));
        assert!(matches!(error("InvalidDomainName.NoExist"), Error::NotFound(_)));
        assert!(matches!(error("IncorrectDomainUser"), Error::NotFound(_)));
        assert!(matches!(error("QuotaExceeded.Record"), Error::Quota(_)));
        assert!(matches!(error("Throttling.User"), Error::Throttled(_)));
        assert!(matches!(error("UnKnownError"), Error::UnknownOutcome(_)));
        assert!(matches!(error("InvalidRR.Format"), Error::Invalid(text) if text.contains("R-1")));
        assert!(matches!(
            answered(400, "DomainRecordDuplicate", Effect::Write),
            Failure::Duplicate(_)
        ));
        assert!(matches!(
            answered(400, "DomainRecordNotBelongToUser", Effect::Write),
            Failure::Gone(_)
        ));
    }

    #[test]
    fn a_server_error_is_unknown_after_a_write_only() {
        let error = |effect| Error::from(answered(500, "InternalError", effect));
        assert!(matches!(error(Effect::Read), Error::Transient(_)));
        assert!(matches!(error(Effect::Write), Error::UnknownOutcome(_)));
        assert!(matches!(
            Error::from(answered(503, "ServiceUnavailable", Effect::Write)),
            Error::Transient(_)
        ));
    }

    #[test]
    fn no_two_requests_share_a_nonce_and_the_secret_stays_out() {
        let host = TestHost::answering(200, &[], "{}")
            .credential("access-key-id", "my-id")
            .credential("access-key-secret", "my-secret");
        for _ in 0..2 {
            client().call(&host, "A", Effect::Read, "trying", Vec::new()).unwrap();
        }
        let requests = host.requests();
        let header = |index: usize, name: &str| {
            let found = requests[index].headers.iter().find(|(key, _)| key == name);
            found.map(|(_, value)| value.clone())
        };
        assert_ne!(header(0, "x-acs-signature-nonce"), header(1, "x-acs-signature-nonce"));
        assert_eq!(header(0, "host"), None);
        assert!(
            header(0, "authorization")
                .unwrap()
                .contains("Credential=my-id,SignedHeaders=accept;host;x-acs-action;")
        );
        assert!(!format!("{requests:?}").contains("my-secret"));
    }
}
