//! The client for JD Cloud's DNS API: signs requests, parses replies and interprets errors.

use portolan_plugin::{
    Endpoint, Host,
    credentials::{Encoding, Part},
    dns::Error,
    http::{Effect, Method, Response, present},
    pages::Page,
    signing::{Body, Draft, V4},
};
use serde::{Deserialize, de::DeserializeOwned};

/// The parameters of JD Cloud's request signature. The DNS service is global, but requests name the region
/// `cn-north-1`.
const SIGNATURE: V4<'static> = V4 {
    algorithm: "JDCLOUD3-HMAC-SHA256",
    prefix: "JDCLOUD3",
    terminator: "jdcloud3_request",
    date_header: "x-jdcloud-date",
    region: "cn-north-1",
    service: "domainservice",
};

/// The maximum number of items per page. The figure is taken from other clients of JD Cloud's API.
const PAGE: usize = 99;

/// A client for the API at one endpoint. In its methods, `path` is the part after `/domain`, and `what` describes the
/// request in error messages.
pub(crate) struct Client(pub(crate) Endpoint);

type Query<'a> = Vec<(&'a str, String)>;

/// The fields that every reply has besides its result.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    request_id: String,
    error: Option<Refusal>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Refusal {
    /// The error's HTTP status code, or 0 for no error.
    code: u16,
    status: String,
    message: String,
}

#[derive(Deserialize)]
struct Reply<T> {
    result: T,
}

/// The result of a read. An empty list may be null.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct List<T> {
    total_count: Option<usize>,
    #[serde(alias = "data")]
    pub(crate) data_list: Option<Vec<T>>,
}

impl Client {
    /// Reads a list.
    pub(crate) fn get<T: DeserializeOwned>(
        &self,
        host: &dyn Host,
        what: &str,
        path: &str,
        query: Query,
    ) -> Result<List<T>, Error> {
        let response = self.exchange(host, what, (Method::Get, path), query, None)?;
        Ok(response.json::<Reply<List<T>>>(what)?.result)
    }

    /// Reads one page of a list. Returns the total number of items on all pages, and this page's items.
    pub(crate) fn page<T: DeserializeOwned>(
        &self,
        host: &dyn Host,
        what: &str,
        path: &str,
        filter: Option<(&str, &str)>,
        page: Page,
    ) -> Result<(usize, Vec<T>), Error> {
        let mut query =
            vec![("pageNumber", page.number.to_string()), ("pageSize", PAGE.to_string())];
        query.extend(filter.map(|(name, value)| (name, value.to_owned())));
        let list = self.get(host, what, path, query)?;
        let total = present(list.total_count, Effect::Read, what)?;
        Ok((total, list.data_list.unwrap_or_default()))
    }

    /// Sends a write request.
    pub(crate) fn write(
        &self,
        host: &dyn Host,
        what: &str,
        target: (Method, &str),
        body: Option<&Body>,
    ) -> Result<(), Error> {
        self.exchange(host, what, target, Vec::new(), body).map(drop)
    }

    fn exchange(
        &self,
        host: &dyn Host,
        what: &str,
        (method, path): (Method, &str),
        query: Query,
        body: Option<&Body>,
    ) -> Result<Response, Error> {
        let effect = match method {
            Method::Get => Effect::Read,
            _ => Effect::Write,
        };
        let path = format!("/v2/regions/{}/domain{path}", SIGNATURE.region);
        let draft = Draft::new(&self.0, method, &path, query, body);
        let nonce = Part::Text(draft.nonce(host));
        let draft = draft.header("x-jdcloud-nonce", nonce).session_token(
            host,
            "x-jdcloud-security-token",
            Encoding::Base64,
        );
        let response = SIGNATURE.send(host, draft, effect)?;
        match response.json(what) {
            Ok(Envelope { request_id, error: Some(refusal) }) if refusal.code != 0 => {
                Err(refused(&response, what, &refusal, &request_id))
            }
            _ if !response.is_success() => Err(response.error(what, &response.text())),
            // Accept an empty body only if the header has a request id, which shows that the service itself answered.
            Err(_) if response.text().is_empty() => {
                present(response.header("x-jdcloud-request-id"), effect, what)?;
                Ok(response)
            }
            envelope => envelope.map(|_| response),
        }
    }
}

/// Converts an error reply by the code in its body, because the HTTP status can be 200 even for an error.
fn refused(response: &Response, what: &str, refusal: &Refusal, request: &str) -> Error {
    let Refusal { code, status, message } = refusal;
    let reason = format!("{status}: {message} (request {request})");
    let text = format!("{what}: {reason}");
    match code {
        _ if status == "QUOTA_EXCEEDED" => Error::Quota(text),
        401 | 403 => Error::Auth(text),
        404 => Error::NotFound(text),
        409 => Error::Conflict(text),
        429 => response.throttled(text),
        400..500 => Error::Invalid(text),
        _ => response.error(what, &reason),
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;
    use serde_json::json;

    use super::*;

    fn deleted(headers: &[(&str, &str)], body: &str) -> Result<(), Error> {
        let host = TestHost::answering(200, headers, body)
            .credential("access-key-id", "my-id")
            .credential("secret-access-key", "my-secret");
        let client = Client(Endpoint::of(None, "dns.example").unwrap());
        client.write(&host, "deleting", (Method::Delete, "/1"), None)
    }

    #[test]
    fn the_status_200_alone_is_no_success() {
        let coded = |code: u16| {
            let body = json!({ "requestId": "R-1", "error": { "code": code } });
            deleted(&[], &body.to_string())
        };
        assert_eq!(coded(0), Ok(()));
        assert!(matches!(coded(403), Err(Error::Auth(text)) if text.contains("R-1")));
        assert!(matches!(coded(500), Err(Error::UnknownOutcome(_))));
        assert_eq!(deleted(&[("x-jdcloud-request-id", "R-1")], ""), Ok(()));
        assert!(matches!(deleted(&[], ""), Err(Error::UnknownOutcome(_))));
    }
}
