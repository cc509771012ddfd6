//! The client for Baidu's DNS API: signs requests with bce-auth-v1, reads paged lists and interprets errors.

use portolan_plugin::{
    Endpoint, HmacChain, Host,
    credentials::{Encoding, Hash, HmacStep, Part},
    dns::Error,
    http::{Effect, Method, Response, encode, present},
    signing::{Body, Draft, KEY_ID, Moment, SECRET, hex},
};

use crate::reply::Reply;

/// The prefix of the `Authorization` value, which names the signature scheme.
const SCHEME: &str = "bce-auth-v1/";
/// How long a signature is valid, in seconds.
const VALIDITY: u32 = 1_800;
/// The most items per page.
const PAGE: usize = 1_000;

/// A client for the API at one endpoint. In its methods, `path` is the part after `/v1/dns`, and `what` describes the
/// request in error messages.
pub(crate) struct Client(pub(crate) Endpoint);

impl Client {
    /// Reads all pages of a list. `pick` extracts the items from each reply.
    pub(crate) fn list<T>(
        &self,
        host: &dyn Host,
        what: &str,
        path: &str,
        filter: Option<(&str, &str)>,
        pick: fn(Reply) -> Option<Vec<T>>,
    ) -> Result<Vec<T>, Error> {
        let path = format!("/v1/dns{path}");
        let (mut items, mut markers) = (Vec::new(), Vec::<String>::new());
        loop {
            let mut query = vec![("maxKeys", PAGE.to_string())];
            query.extend(filter.map(|(name, value)| (name, value.to_owned())));
            query.extend(markers.last().map(|marker| ("marker", marker.clone())));
            let draft = Draft::new(&self.0, Method::Get, &path, query, None);
            let mut reply = exchange(host, what, draft, Effect::Read)?;
            let goes_on = present(reply.is_truncated, Effect::Read, what)?;
            let next = reply.next_marker.take();
            items.extend(pick(reply).unwrap_or_default());
            if !goes_on {
                return Ok(items);
            }
            // Fail if there is no usable marker for the next page. Otherwise the missing items would look deleted.
            let next = next.filter(|next| !next.is_empty() && !markers.contains(next));
            markers.push(present(next, Effect::Read, what)?);
        }
    }

    /// Sends a write request. `action` is a query parameter without a value, such as `enable`.
    pub(crate) fn write(
        &self,
        host: &dyn Host,
        what: &str,
        (method, path): (Method, &str),
        action: Option<&str>,
        body: Option<&Body>,
    ) -> Result<(), Error> {
        let path = format!("/v1/dns{path}");
        let query = Vec::from_iter(action.map(|action| (action, String::new())));
        let draft = Draft::new(&self.0, method, &path, query, body);
        exchange(host, what, draft, Effect::Write).map(drop)
    }
}

fn exchange(host: &dyn Host, what: &str, draft: Draft, effect: Effect) -> Result<Reply, Error> {
    let response = send(host, draft, effect)?;
    let reply = match response.text().trim_ascii() {
        "" => Ok(Reply::default()),
        _ => response.json::<Reply>(what),
    };
    match reply {
        Ok(reply) if reply.code.is_some() => Err(refused(&response, what, reply)),
        reply if response.is_success() => reply,
        _ => Err(response.error(what, &response.text())),
    }
}

/// Signs and sends a request. The signature takes two HMACs: the first covers the access key's id and the time, and the
/// second covers the canonical request.
fn send(host: &dyn Host, draft: Draft, effect: Effect) -> Result<Response, Error> {
    let time = Moment::at(host.now().seconds).extended();
    let draft = draft.header("x-bce-date", time.as_str().into()).session_token(
        host,
        "x-bce-security-token",
        Encoding::Raw,
    );
    let validity = format!("/{time}/{VALIDITY}");
    let key_id = Part::secret(KEY_ID, Encoding::Raw);
    let start = format!("{}\n{}\n{}", draft.method(), draft.path, draft.query);
    let mut canonical = vec![Part::Text(start)];
    for (name, value) in &draft.headers {
        canonical.push(Part::Text(format!("\n{name}:")));
        canonical.push(match value {
            Part::Text(text) => Part::Text(encode(text)),
            Part::Secret(secret) => Part::secret(&secret.name, Encoding::Form),
            other => other.clone(),
        });
    }
    let signature = host.hmac(&HmacChain {
        hash: Hash::Sha256,
        key: vec![Part::secret(SECRET, Encoding::Raw)],
        steps: vec![
            HmacStep {
                message: vec![SCHEME.into(), key_id, validity.as_str().into()],
                encoding: Encoding::Hex,
            },
            HmacStep { message: canonical, encoding: Encoding::Raw },
        ],
    })?;
    let after = format!("{validity}/{}/{}", draft.header_names(), hex(&signature));
    draft.send(host, effect, [SCHEME, &after])
}

fn refused(response: &Response, what: &str, reply: Reply) -> Error {
    let [code, message, request] =
        [reply.code, reply.message, reply.request_id].map(Option::unwrap_or_default);
    let reason = format!("{code}: {message} (request {request})");
    let text = format!("{what}: {reason}");
    match code.as_str() {
        // These authentication errors come with status 400, so they are recognised by their code.
        "SignatureDoesNotMatch" | "InvalidHTTPAuthHeader" => Error::Auth(text),
        "RequestExpired" => Error::Auth(format!("{text}; check the daemon's clock")),
        _ if message.contains("BceServiceRole_console_dns") => Error::Auth(format!(
            "{text}; activate the DNS service in the console, with the main account"
        )),
        _ => response.error(what, &reason),
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::TestHost;
    use serde_json::{Value, json};

    use super::*;

    fn zones(status: u16, body: &Value) -> Result<usize, Error> {
        let host = TestHost::answering(status, &[], &body.to_string())
            .credential(KEY_ID, "my-id")
            .credential(SECRET, "my-secret");
        let client = Client(Endpoint::of(None, "dns.example").unwrap());
        let zones = client.list(&host, "listing", "/zone", None, |reply| reply.zones);
        zones.map(|zones| zones.len())
    }

    #[test]
    fn list_with_broken_paging_is_an_error() {
        assert_eq!(zones(200, &json!({ "isTruncated": false })), Ok(0));
        for endless in [
            json!({}),
            json!({ "isTruncated": true }),
            json!({ "isTruncated": true, "nextMarker": "again" }),
        ] {
            let listed = zones(200, &endless);
            assert!(matches!(listed, Err(Error::Transient(_))), "{endless}");
        }
    }

    #[test]
    fn an_account_without_the_service_is_told_to_activate_it() {
        let message = "could not found: role[BceServiceRole_console_dns]";
        let listed = zones(404, &json!({ "code": "NotFound", "message": message }));
        assert!(matches!(listed, Err(Error::Auth(text)) if text.contains("activate")));
    }
}
