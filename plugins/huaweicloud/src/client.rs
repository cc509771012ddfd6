//! The client for Huawei Cloud's DNS API: signs calls, parses replies and interprets errors.

use portolan_plugin::{
    Endpoint, HmacChain, Host,
    dns::Error,
    http::{Effect, Method, Request, Response},
    signing::Moment,
};
use serde::{Deserialize, Serialize};

use crate::{
    sdk_hmac::{DATE, Unsigned},
    set::Set,
};

/// A client for the API at one endpoint.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
    /// The IAM project; `None` for the region's default project.
    pub(crate) project_id: Option<String>,
    /// The enterprise project of the zones; `None` for any.
    pub(crate) enterprise_project_id: Option<String>,
}

/// Why a call failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The set conflicts with an existing one: a set of the same key, or a CNAME.
    Clash(Error),
    /// The record set no longer exists.
    Gone(Error),
    /// The service is still processing an earlier change of the set or the zone.
    Unsteady(Error),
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
            Failure::Clash(error)
            | Failure::Gone(error)
            | Failure::Unsteady(error)
            | Failure::Other(error) => error,
        }
    }
}

impl Failure {
    /// Whether the service has examined the request and refused it, changing nothing.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::Clash(_) | Self::Gone(_) | Self::Unsteady(_) => true,
            Self::Other(error) => matches!(
                error,
                Error::Invalid(_) | Error::Conflict(_) | Error::Unsupported(_) | Error::Quota(_)
            ),
        }
    }
}

/// One API request. `what` describes it in error messages: "listing the zones".
pub(crate) struct Call<'a> {
    pub(crate) method: Method,
    /// The segments of the path.
    pub(crate) path: &'a [&'a str],
    pub(crate) query: Vec<(&'a str, String)>,
    pub(crate) body: Option<Body<'a>>,
    pub(crate) what: &'a str,
}

/// The body of any API call. Each call sets only the fields that it needs. One type serves all, because each type's
/// serialiser adds some KB to the component.
#[derive(Default, Serialize)]
pub(crate) struct Body<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", rename = "type")]
    pub(crate) rtype: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) records: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) weight: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) recordsets: Vec<Body<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) tags: Vec<crate::set::Tag>,
}

/// The reply to any API call. One type serves all, because each type's parser adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reply {
    /// The id of the set that was created, changed or deleted.
    pub(crate) id: Option<String>,
    pub(crate) zones: Option<Vec<Entry>>,
    pub(crate) recordsets: Option<Vec<Set>>,
    pub(crate) lines: Option<Vec<Entry>>,
    pub(crate) metadata: Option<Metadata>,
    // The error code. The DNS service calls this field `code`, and the API gateway in front of it calls it
    // `error_code`.
    #[serde(alias = "error_code")]
    code: String,
    #[serde(alias = "error_msg")]
    message: String,
}

#[derive(Deserialize)]
pub(crate) struct Metadata {
    /// The number of items on all pages together.
    pub(crate) total_count: usize,
}

/// A zone or a DNS line in a list reply.
#[derive(Deserialize)]
pub(crate) struct Entry {
    /// The id of the zone or line. For the account's custom lines, the field is called `line_id`.
    #[serde(alias = "line_id")]
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) status: Option<String>,
}

impl Client {
    /// Signs and sends one request to Huawei Cloud's API, and parses the reply.
    pub(crate) fn call(&self, host: &dyn Host, call: Call<'_>) -> Result<Reply, Failure> {
        let what = call.what;
        let effect = match call.method {
            Method::Get => Effect::Read,
            _ => Effect::Write,
        };
        let response = self.signed(host, call)?.send(host)?;
        if response.is_success() {
            return Ok(response.json(what)?);
        }
        Err(failure(&response, effect, what))
    }

    fn signed(&self, host: &dyn Host, call: Call<'_>) -> Result<Request, Error> {
        let method = match call.method {
            Method::Get => "GET",
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Delete => "DELETE",
            Method::Head => "HEAD",
            Method::Patch => "PATCH",
        };
        let mut headers = vec![
            ("host", self.endpoint.authority.clone()),
            (DATE, Moment::at(host.now().seconds).basic()),
        ];
        if let Some(project_id) = &self.project_id {
            headers.push(("x-project-id", project_id.clone()));
        }
        if host.holds("session-token") {
            headers.push(("x-security-token", "{{session-token}}".to_owned()));
        }
        let body = call.body.as_ref();
        let octets = body.and_then(|body| serde_json::to_vec(body).ok());
        let octets = octets.unwrap_or_default();
        if body.is_some() {
            headers.push(("content-type", "application/json".to_owned()));
        }
        let unsigned = Unsigned::new(method, call.path, call.query, headers, &octets);
        let to_sign = vec![unsigned.string_to_sign(host)?.into_bytes()];
        let signature = host.hmac(&HmacChain::sha256("secret-key", to_sign))?;
        let url = format!("{}{}", self.endpoint.origin, unsigned.target());
        let authorization = unsigned.authorization("{{access-key}}", &signature);
        let request = Request::new(call.method, url)
            .header("authorization", authorization)
            .signed_headers(unsigned.headers);
        Ok(request.body(octets))
    }
}

/// Converts an error reply to a `Failure`.
fn failure(response: &Response, effect: Effect, what: &str) -> Failure {
    let refusal: Reply = response.json(what).unwrap_or_default();
    let Reply { code, message, .. } = refusal;
    if code.is_empty() {
        return Failure::Other(response.error(what, &response.text()));
    }
    let reason = match response.header("x-request-id") {
        Some(id) => format!("{code}: {message} (request {id})"),
        None => format!("{code}: {message}"),
    };
    let text = format!("{what}: {reason}");
    // Error codes from the API gateway begin with either `APIGW.` or `APIG.`.
    let gateway = code.strip_prefix("APIGW.").or_else(|| code.strip_prefix("APIG."));
    Failure::Other(match (gateway, code.as_str()) {
        (Some("0308"), _) | (None, "DNS.0014") => response.throttled(text),
        (Some("0301" | "0302" | "0303" | "0305" | "0306" | "0307"), _) => Error::Auth(text),
        // 0005: no authentication; 0013, 0030, 1802: no permission; 0040: the account's owner has not
        // verified their identity.
        (None, "DNS.0005" | "DNS.0013" | "DNS.0030" | "DNS.0040" | "DNS.1802") => Error::Auth(text),
        (None, "DNS.0301" | "DNS.0302") => Error::NotFound(text),
        (None, "DNS.0004" | "DNS.0313") => return Failure::Gone(Error::NotFound(text)),
        // Huawei Cloud's codes for a temporary state. 0209: the zone is still being changed; 0314: the record set is
        // still being changed; 0021: the service could not get a lock.
        (None, "DNS.0021" | "DNS.0209" | "DNS.0314") => {
            return Failure::Unsteady(Error::Transient(text));
        }
        // Huawei Cloud's error codes 0016, 0312 and 0335 mean that the record set already exists. 0324 means too many
        // sets with one name, type and line. The others mean a conflict with other sets of the same name, and appear
        // only in some editions of the vendor's error list.
        (
            None,
            "DNS.0016" | "DNS.0312" | "DNS.0324" | "DNS.0328" | "DNS.0334" | "DNS.0335"
            | "DNS.0342",
        ) => return Failure::Clash(Error::Conflict(text)),
        // The sets that the service creates for each zone can be neither deleted nor changed.
        (None, "DNS.0317" | "DNS.0318") => Error::Unsupported(text),
        (None, "DNS.0403" | "DNS.0404" | "DNS.2002") => Error::Quota(text),
        _ if response.status() >= 500 => effect.lost(text),
        _ => response.error(what, &reason),
    })
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;
    use serde_json::json;

    use super::*;

    fn client(project_id: Option<String>) -> Client {
        Client {
            endpoint: Endpoint::of(None, "dns.example").unwrap(),
            project_id,
            enterprise_project_id: None,
        }
    }

    fn answered(status: u16, body: serde_json::Value, method: Method) -> Failure {
        let host = TestHost::answering(status, &[("x-request-id", "R-1")], &body.to_string())
            .credential("access-key", "id")
            .credential("secret-key", "secret");
        let client = client(None);
        let call = Call {
            method,
            path: &["v2.1", "recordsets"],
            query: Vec::new(),
            body: None,
            what: "trying",
        };
        client.call(&host, call).err().unwrap()
    }

    fn error(status: u16, code: &str) -> Error {
        let body = json!({ "code": code, "message": "because" });
        answered(status, body, Method::Put).into()
    }

    #[test]
    fn codes_become_the_errors_that_the_daemon_acts_on() {
        let gateway = json!({
            "error_code": "APIGW.0301", "error_msg": "Incorrect IAM authentication information",
            "request_id": "R-1",
        });
        assert!(matches!(
            Error::from(answered(401, gateway, Method::Get)),
            Error::Auth(text) if text.contains("APIGW.0301: Incorrect") && text.contains("R-1")
        ));
        assert!(matches!(error(403, "DNS.0013"), Error::Auth(_)));
        assert!(matches!(error(403, "DNS.0014"), Error::Throttled(_)));
        assert!(matches!(error(429, "APIG.0308"), Error::Throttled(_)));
        assert!(matches!(error(400, "DNS.0302"), Error::NotFound(_)));
        assert!(matches!(error(400, "DNS.0308"), Error::Invalid(text) if text.contains("because")));
        assert!(matches!(error(409, "DNS.0317"), Error::Unsupported(_)));
        assert!(matches!(error(403, "DNS.0403"), Error::Quota(_)));
        assert!(matches!(error(400, "DNS.0312"), Error::Conflict(_)));
        assert!(matches!(error(400, "DNS.0314"), Error::Transient(_)));
        assert!(matches!(error(500, "DNS.0021"), Error::Transient(_)));
        let gone = json!({ "code": "DNS.0313", "message": "because" });
        assert!(matches!(answered(404, gone, Method::Put), Failure::Gone(_)));
    }

    #[test]
    fn a_server_error_is_unknown_after_a_write_only() {
        let body = json!({ "code": "DNS.0001", "message": "Internal error." });
        let read = answered(500, body.clone(), Method::Get).into();
        assert!(matches!(read, Error::Transient(_)));
        let write = answered(500, body, Method::Post).into();
        assert!(matches!(write, Error::UnknownOutcome(_)));
    }

    #[test]
    fn secret_key_is_not_in_the_request() {
        let host = TestHost::answering(202, &[], "{}")
            .credential("access-key", "my-key")
            .credential("secret-key", "my-secret");
        let client = client(Some("p1".to_owned()));
        let body = Body { status: Some("ENABLE"), ..Body::default() };
        let call = Call {
            method: Method::Put,
            path: &["a"],
            query: Vec::new(),
            body: Some(body),
            what: "trying",
        };
        client.call(&host, call).unwrap();
        let requests = host.requests();
        let headers = &requests[0].headers;
        let header = |name: &str| headers.iter().find(|(key, _)| key == name);
        assert_eq!(requests[0].body, br#"{"status":"ENABLE"}"#);
        assert_eq!(header("host"), None);
        assert_eq!(header("x-project-id").unwrap().1, "p1");
        assert!(header("authorization").unwrap().1.contains(
            "Access=my-key, SignedHeaders=content-type;host;x-project-id;x-sdk-date, Signature="
        ));
        assert!(!format!("{requests:?}").contains("my-secret"));
    }

    #[test]
    fn a_session_token_is_sent_and_signed() {
        let manifest = include_str!("manifest.json");
        let host = TestHost::answering(200, &[], "{}").manifest(manifest).unwrap();
        let host = host
            .credential("access-key", "of-a-test")
            .credential("secret-key", "of-a-test")
            .credential("session-token", "my+token");
        let call = Call {
            method: Method::Get,
            path: &["v2", "zones"],
            query: Vec::new(),
            body: None,
            what: "trying",
        };
        client(None).call(&host, call).unwrap();
        let headers = host.requests().remove(0).headers;
        assert!(headers.contains(&("x-security-token".to_owned(), "my+token".to_owned())));
        assert!(headers.iter().any(|(name, value)| name == "authorization" && value.contains(";x-security-token")));
    }
}
