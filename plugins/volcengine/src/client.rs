//! The client for Volcengine's DNS API: signs calls and interprets errors.

use portolan_plugin::{
    Endpoint, Host,
    credentials::{Encoding, Part},
    dns::Error,
    http::{Effect, Method, Response},
    records::Failure,
    signing::{Body, Draft, V4, sha256_hex},
};
use serde::Deserialize;

use crate::reply::Reply;

const VERSION: &str = "2018-08-01";

/// The parameters of Volcengine's request signature. The DNS service is global, but requests are signed for the region
/// `cn-beijing`.
const SIGNATURE: V4<'static> = V4 {
    algorithm: "HMAC-SHA256",
    prefix: "",
    terminator: "request",
    date_header: "x-date",
    region: "cn-beijing",
    service: "dns",
};

/// A client for the API at one endpoint.
pub(crate) struct Client(pub(crate) Endpoint);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Envelope {
    response_metadata: Metadata,
    result: Option<Reply>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Metadata {
    #[serde(default)]
    request_id: String,
    error: Option<Refusal>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Refusal {
    code: String,
    message: String,
}

impl Client {
    /// Makes one call. `what` describes it in messages: "listing the zones".
    pub(crate) fn call(
        &self,
        host: &dyn Host,
        action: &str,
        what: &str,
        parameters: &Body,
    ) -> Result<Reply, Failure> {
        let effect = match action.starts_with("List") {
            true => Effect::Read,
            false => Effect::Write,
        };
        let query = vec![("Action", action.to_owned()), ("Version", VERSION.to_owned())];
        let draft = Draft::new(&self.0, Method::Post, "/", query, Some(parameters));
        let hash = Part::Text(sha256_hex(&draft.body));
        let draft = draft.header("x-content-sha256", hash).session_token(
            host,
            "x-security-token",
            Encoding::Raw,
        );
        let response = SIGNATURE.send(host, draft, effect)?;
        match response.json(what) {
            // The gateway reports some errors with the status 200.
            Ok(Envelope {
                response_metadata: Metadata { request_id, error: Some(refusal) },
                ..
            }) => Err(failure(&response, what, &refusal, &request_id)),
            Ok(envelope) if response.is_success() => Ok(envelope.result.unwrap_or_default()),
            Err(error) if response.is_success() => Err(error.into()),
            _ => Err(response.error(what, &response.text()).into()),
        }
    }
}

fn failure(response: &Response, what: &str, refusal: &Refusal, request: &str) -> Failure {
    let Refusal { code, message } = refusal;
    let reason = format!("{code}: {message} (request {request})");
    let text = format!("{what}: {reason}");
    Failure::Other(match code.as_str() {
        "ErrDBDuplicated" => return Failure::Duplicate(Error::Conflict(text)),
        "ErrDBNotFound" => return Failure::Gone(Error::NotFound(text)),
        "ErrZoneNotFound" => Error::NotFound(text),
        "ErrSpecNotValid" => Error::Invalid(format!(
            "{text}; check what the zone's edition allows: TTL, line, weights, number of records"
        )),
        "ErrQuotaExceeded" | "ErrAccountRecordCountLimited" | "ErrZoneRecordCountLimited" => {
            Error::Quota(text)
        }
        "FlowLimitExceeded" => response.throttled(text),
        "InvalidTimestamp" => Error::Auth(format!("{text}; check the daemon's clock")),
        "AccessDenied"
        | "InvalidAccessKey"
        | "InvalidAuthorization"
        | "InvalidCredential"
        | "InvalidSecretToken"
        | "SignatureDoesNotMatch" => Error::Auth(text),
        _ => response.error(what, &reason),
    })
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;
    use serde_json::json;

    use super::*;

    fn answered(action: &str, status: u16, code: &str) -> Error {
        let error = json!({ "Code": code, "Message": "because" });
        let body = json!({ "ResponseMetadata": { "RequestId": "R-1", "Error": error } });
        let host = TestHost::answering(status, &[], &body.to_string())
            .credential("access-key-id", "my-id")
            .credential("secret-access-key", "my-secret");
        let client = Client(Endpoint::of(None, "dns.example").unwrap());
        let result = client.call(&host, action, "trying", &Body::default());
        result.err().unwrap().into()
    }

    #[test]
    fn error_in_the_body_counts_whatever_the_status() {
        let write = |status, code| answered("CreateRecord", status, code);
        let expired = write(400, "InvalidSecretToken");
        assert!(matches!(expired, Error::Auth(text) if text.contains("R-1")));
        assert!(matches!(write(200, "FlowLimitExceeded"), Error::Throttled(_)));
        assert!(matches!(write(200, "Unheard"), Error::UnknownOutcome(_)));
        let read = answered("ListZones", 500, "InternalError");
        assert!(matches!(read, Error::Transient(_)));
    }
}
