//! The client for DigitalOcean's API: requests, replies and error handling.

use portolan_plugin::{
    Endpoint, Host,
    http::{Method, Request, Response},
    single::Failure,
};
use serde::{Deserialize, Serialize};

use crate::record::Record;

/// The number of items requested per page. Paging also works if the service returns fewer.
pub(crate) const PAGE: usize = 200;

/// A client for the API at one endpoint.
pub(crate) struct Client(pub(crate) Endpoint);

/// The reply to any request. Each request fills in only its own fields, and an error fills in `id`, `message` and
/// sometimes `request_id`. One type serves all, because each type's parser adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reply {
    pub(crate) domains: Option<Vec<Domain>>,
    pub(crate) domain_records: Option<Vec<Record>>,
    domain_record: Option<Record>,
    pub(crate) meta: Option<Meta>,
    links: Option<Links>,
    id: String,
    message: String,
    request_id: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Domain {
    pub(crate) name: String,
}

#[derive(Deserialize)]
pub(crate) struct Meta {
    pub(crate) total: u32,
}

#[derive(Deserialize)]
struct Links {
    pages: Option<Pages>,
}

#[derive(Deserialize)]
struct Pages {
    next: Option<String>,
}

impl Reply {
    /// Whether there is another page after this one.
    pub(crate) fn has_next(&self) -> bool {
        let pages = self.links.as_ref().and_then(|links| links.pages.as_ref());
        pages.is_some_and(|pages| pages.next.is_some())
    }
}

impl Client {
    /// Sends a read, and returns the part of its reply that `pick` finds. `path` is what follows `/v2/domains`.
    pub(crate) fn get<T>(
        &self,
        host: &dyn Host,
        path: &str,
        pick: impl FnOnce(Reply) -> Option<T>,
    ) -> Result<T, Failure> {
        read(host, &self.request(Method::Get, path), pick)
    }

    /// Adds (`POST`) or replaces (`PUT`) a record.
    pub(crate) fn write(
        &self,
        host: &dyn Host,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<(), Failure> {
        let request = self.request(method, path).json(body);
        read(host, &request, |reply| reply.domain_record.map(drop))
    }

    /// Deletes a record. Only status 204 counts as success: any other 2xx must come from an intermediary, not from the
    /// service.
    pub(crate) fn delete(&self, host: &dyn Host, path: &str) -> Result<(), Failure> {
        match self.request(Method::Delete, path).fetch(host)? {
            response if response.status() == 204 => Ok(()),
            response => Err(refused(host, &response)),
        }
    }

    fn request(&self, method: Method, path: &str) -> Request {
        let url = format!("{}/v2/domains{path}", self.0.origin);
        Request::new(method, url).header("authorization", "Bearer {{token}}")
    }
}

fn read<T>(
    host: &dyn Host,
    request: &Request,
    pick: impl FnOnce(Reply) -> Option<T>,
) -> Result<T, Failure> {
    let response = request.fetch(host)?;
    let reply = response.json("").ok().filter(|_| response.is_success());
    reply.and_then(pick).ok_or_else(|| refused(host, &response))
}

fn refused(host: &dyn Host, response: &Response) -> Failure {
    let reply: Reply = response.json("").unwrap_or_default();
    let mut refusal = response.refusal(match reply.message.as_str() {
        // Without the API's message, use the whole body, which may be a proxy's error page.
        "" => response.text(),
        message => format!("{}: {message}", reply.id),
    });
    if let Some(request) = &reply.request_id {
        refusal.message += &format!(" (request {request})");
    }
    // Recognise a CNAME conflict by its message, because the service uses the code `unprocessable_entity` for every
    // refusal.
    if reply.message.contains("share a name with") {
        refusal.status = 409;
    }
    refusal.retry_after = refusal.retry_after.or_else(|| until_reset(host, response));
    Failure::Refused(refusal)
}

/// The seconds until DigitalOcean's hourly rate limit allows another request, computed from the Unix time in
/// `ratelimit-reset`. DigitalOcean sends `retry-after` only for its burst limit.
fn until_reset(host: &dyn Host, response: &Response) -> Option<String> {
    let reset: u64 = response.header("ratelimit-reset")?.trim().parse().ok()?;
    Some(reset.checked_sub(host.now().seconds)?.to_string())
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{single::Refusal, testing::TestHost};

    use super::*;
    use crate::digitalocean::HOST;

    fn refusal(status: u16, headers: &[(&str, &str)], message: &str) -> Refusal {
        let body = serde_json::json!({ "id": "some_id", "message": message, "request_id": "R-1" });
        let host =
            TestHost::answering(status, headers, &body.to_string()).credential("token", "my-token");
        match Client(Endpoint::of(None, HOST).unwrap()).delete(&host, "/example.com/records/1") {
            Err(Failure::Refused(refusal)) => refusal,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn errors_get_the_status_that_the_daemon_acts_on() {
        assert_eq!(refusal(401, &[], "Unable").message, "some_id: Unable (request R-1)");
        for (status, message, expected) in [
            (422, "Data is invalid", 422),
            (422, "CNAME records cannot share a name with other records", 409),
            (422, "records cannot share a name with a CNAME record", 409),
            (200, "deleted?", 200),
        ] {
            assert_eq!(refusal(status, &[], message).status, expected);
        }
    }

    #[test]
    fn a_throttled_reply_says_how_long_or_until_when_to_wait() {
        let wait = |headers: &[(&str, &str)]| refusal(429, headers, "slower").retry_after;
        assert_eq!(wait(&[]), None);
        let reset = ("ratelimit-reset", "1700000090");
        assert_eq!(wait(&[reset]).unwrap(), "90");
        assert_eq!(wait(&[reset, ("retry-after", "7")]).unwrap(), "7");
        assert_eq!(wait(&[("ratelimit-reset", "1600000000")]), None, "the past");
    }
}
