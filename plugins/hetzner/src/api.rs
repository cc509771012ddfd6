//! The client for Hetzner's API: requests, replies, and actions, which are its asynchronous changes.

use std::collections::BTreeMap;

use portolan_plugin::{
    Endpoint, Host, Level,
    dns::{Error, Throttle},
    http::{Effect, Method, Request, Response, encode, present},
    names::relative_name,
    pages::changed_meanwhile,
    records::half_made,
};
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, meaning};

/// The most record sets per page. All other lists of this API have at most 50 items per page.
const RRSET_PAGE: usize = 100;
/// The most zones per page.
const ZONE_PAGE: usize = 50;

/// The longest wait after throttling, in seconds. `RateLimit-Reset` says when the *whole* hourly quota is available
/// again. But the quota refills gradually, by one request per second at the usual 3,600 an hour, so a minute is enough
/// to continue.
const LONGEST_WAIT: u64 = 60;

/// A client for the API at one endpoint.
pub(crate) struct Api {
    pub(crate) endpoint: Endpoint,
}

/// The reply to any request. Each request fills in only its own fields. One type serves all, because each type's parser
/// adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Reply {
    zones: Option<Vec<ZoneEntry>>,
    zone: Option<ZoneEntry>,
    rrsets: Option<Vec<RrSet>>,
    meta: Option<Meta>,
    action: Option<Action>,
    error: Option<Problem>,
}

/// A zone as the API returns it.
#[derive(Deserialize)]
pub(crate) struct ZoneEntry {
    pub(crate) name: String,
    mode: String,
    /// The TTL of record sets without a TTL of their own, in seconds.
    ttl: u32,
}

impl ZoneEntry {
    /// Whether this is a primary zone, rather than a secondary copy of another server's zone.
    pub(crate) fn is_primary(&self) -> bool {
        self.mode == "primary"
    }
}

/// A record set as the API returns it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct RrSet {
    /// The set's name relative to the zone, or `@` for the apex.
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) rtype: String,
    /// The set's TTL in seconds. `None` if the zone's TTL applies.
    pub(crate) ttl: Option<u32>,
    #[serde(default)]
    pub(crate) protection: Protection,
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) records: Vec<Record>,
}

/// Hetzner's lock on a record set, which can forbid changing or deleting it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(crate) struct Protection {
    /// Whether the set is protected against changes and deletion.
    pub(crate) change: bool,
}

/// A record of a set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) value: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// The body of a write request. Each request sets only the fields that it needs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Body {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(crate) rtype: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) records: Option<Vec<Record>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) labels: Option<BTreeMap<String, String>>,
}

/// One of the API requests that together carry out a change of a record set.
#[derive(Serialize, Deserialize)]
pub(crate) struct Step {
    /// The request's URL path, relative to the path of the zone's record sets.
    pub(crate) path: String,
    /// The request's body. `None` means a request that deletes the set.
    pub(crate) body: Option<Body>,
}

#[derive(Deserialize)]
struct Meta {
    pagination: Pagination,
}

#[derive(Deserialize)]
struct Pagination {
    next_page: Option<usize>,
    total_entries: Option<usize>,
}

/// An asynchronous change that the service has accepted.
#[derive(Deserialize)]
pub(crate) struct Action {
    pub(crate) id: u64,
    /// `running`, `success` or `error`.
    status: String,
    error: Option<Problem>,
}

/// The service's description of a failure.
#[derive(Deserialize)]
struct Problem {
    code: String,
    message: String,
}

impl Api {
    /// One page of the project's zones, and the number of the next one.
    pub(crate) fn zones(
        &self,
        host: &dyn Host,
        page: usize,
    ) -> Result<(Vec<ZoneEntry>, Option<usize>), Error> {
        let what = "listing the zones";
        let path = format!("zones?page={page}&per_page={ZONE_PAGE}");
        let reply = self.get(host, &path, what)?;
        let next = present(reply.meta, Effect::Read, what)?.pagination.next_page;
        Ok((present(reply.zones, Effect::Read, what)?, next))
    }

    /// The TTL of the zone's record sets that have no TTL of their own.
    pub(crate) fn default_ttl(&self, host: &dyn Host, zone: &str) -> Result<u32, Error> {
        let what = format!("reading the default TTL of {zone}");
        let reply = self.get(host, &format!("zones/{}", encode(zone)), &what)?;
        Ok(present(reply.zone, Effect::Read, &what)?.ttl)
    }

    /// All record sets of the zone or of one name, of any type.
    pub(crate) fn rrsets(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<RrSet>, Error> {
        let all = self.listed(host, zone, name, usize::MAX)?;
        Ok(all.unwrap_or_default())
    }

    /// All record sets of the zone, or `None` if they fill more than `pages` pages.
    pub(crate) fn rrsets_within(
        &self,
        host: &dyn Host,
        zone: &str,
        pages: usize,
    ) -> Result<Option<Vec<RrSet>>, Error> {
        self.listed(host, zone, None, pages)
    }

    fn listed(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        pages: usize,
    ) -> Result<Option<Vec<RrSet>>, Error> {
        let what = format!("reading the records of {}", name.unwrap_or(zone));
        let filter = match name {
            Some(name) => format!("&name={}", encode(relative_name(name, zone)?)),
            None => String::new(),
        };
        let base = rrsets_path(zone);
        let mut rrsets: Vec<RrSet> = Vec::new();
        let mut announced = None;
        let mut page = 1;
        loop {
            let path = format!("{base}?page={page}&per_page={RRSET_PAGE}&sort=id{filter}");
            let reply = self.get(host, &path, &what)?;
            let arrived = present(reply.rrsets, Effect::Read, &what)?;
            let pagination = present(reply.meta, Effect::Read, &what)?.pagination;
            // Detect a set that appears twice. It means that a concurrent addition or deletion has shifted the pages,
            // so other sets may be missed.
            let before = &rrsets[rrsets.len().saturating_sub(RRSET_PAGE)..];
            let twice = arrived.iter().any(|new| {
                let same = |old: &RrSet| old.name == new.name && old.rtype == new.rtype;
                before.iter().any(same)
            });
            let total = pagination.total_entries;
            if total.is_some_and(|total| total.div_ceil(RRSET_PAGE) > pages) {
                return Ok(None);
            }
            if twice || *announced.get_or_insert(total) != total {
                return Err(changed_meanwhile(&what));
            }
            rrsets.extend(arrived);
            match pagination.next_page {
                Some(next) if next > page => page = next,
                _ if total.is_some_and(|total| total != rrsets.len()) => {
                    return Err(changed_meanwhile(&what));
                }
                _ => return Ok(Some(rrsets)),
            }
        }
    }

    fn get(&self, host: &dyn Host, path: &str, what: &str) -> Result<Reply, Error> {
        match self.send(host, &self.request(Method::Get, path), Effect::Read, what) {
            Ok(reply) => Ok(reply),
            Err(Failure::Overtaken(error) | Failure::Other(error)) => Err(error),
        }
    }

    /// Sends a write request, and returns the asynchronous job ("action") in which Hetzner carries it out.
    pub(crate) fn begin(
        &self,
        host: &dyn Host,
        zone: &str,
        step: &Step,
        what: &str,
    ) -> Result<Action, Failure> {
        let path = format!("{}{}", rrsets_path(zone), step.path);
        host.log(Level::Debug, "changing a record set", &[("request", &path)]);
        let request = match &step.body {
            // A change of labels takes effect at once. Labels are not part of DNS, so Hetzner starts no asynchronous
            // action for it.
            Some(body @ Body { name: None, labels: Some(_), .. }) => {
                self.send(host, &self.request(Method::Put, &path).json(body), Effect::Write, what)?;
                return Ok(Action { id: 0, status: "success".into(), error: None });
            }
            Some(body) => self.request(Method::Post, &path).json(body),
            None => self.request(Method::Delete, &path),
        };
        let reply = self.send(host, &request, Effect::Write, what)?;
        Ok(present(reply.action, Effect::Write, what)?)
    }

    /// The state of an action.
    pub(crate) fn action(&self, host: &dyn Host, id: u64, what: &str) -> Result<Action, Error> {
        let reply = self.get(host, &format!("actions/{id}"), what)?;
        present(reply.action, Effect::Read, what)
    }

    fn request(&self, method: Method, path: &str) -> Request {
        let url = format!("{}/v1/{path}", self.endpoint.origin);
        Request::new(method, url).header("authorization", "Bearer {{token}}")
    }

    fn send(
        &self,
        host: &dyn Host,
        request: &Request,
        effect: Effect,
        what: &str,
    ) -> Result<Reply, Failure> {
        let response = request.send(host)?;
        if response.is_success() {
            return Ok(response.json(what)?);
        }
        Err(refused(host, &response, effect, what))
    }
}

/// The failure for a reply with an error status.
fn refused(host: &dyn Host, response: &Response, effect: Effect, what: &str) -> Failure {
    let reply: Reply = response.json(what).unwrap_or_default();
    let correlation = response.header("x-correlation-id").unwrap_or("none");
    let text = match &reply.error {
        Some(Problem { code, message }) => {
            format!("{what}: {code}: {message} (correlation {correlation})")
        }
        None => response.text(),
    };
    if response.status() == 429 {
        return Failure::Other(Error::Throttled(Throttle {
            message: text,
            retry_after_ms: wait_ms(host, response),
        }));
    }
    match reply.error {
        Some(problem) => meaning(&problem.code, text, effect),
        None => Failure::Other(response.error(what, &text)),
    }
}

/// How long the service asks to wait, if it says so.
fn wait_ms(host: &dyn Host, response: &Response) -> Option<u32> {
    response.retry_after_ms().or_else(|| {
        let reset: u64 = response.header("ratelimit-reset")?.trim().parse().ok()?;
        let seconds = reset.saturating_sub(host.now().seconds);
        u32::try_from(seconds.clamp(1, LONGEST_WAIT) * 1000).ok()
    })
}

/// The result of an asynchronous Hetzner operation (an action), or `None` while it still runs.
pub(crate) fn ended(action: &Action, what: &str) -> Option<Result<(), Failure>> {
    match (action.status.as_str(), &action.error) {
        ("running", _) => None,
        ("success", _) => Some(Ok(())),
        (_, Some(Problem { code, message })) => {
            let text = format!("{what}: {code}: {message}");
            // A failed action may have been partly applied: the reply does not say how far it got.
            Some(Err(match meaning(code, text, Effect::Write) {
                Failure::Other(error) => Failure::Other(half_made(error, "its action failed")),
                failure => failure,
            }))
        }
        (status, None) => Some(Err(Failure::Other(Error::UnknownOutcome(format!(
            "{what}: action {} ended with `{status}` and no reason",
            action.id
        ))))),
    }
}

/// The path of a zone's list of record sets.
fn rrsets_path(zone: &str) -> String {
    format!("zones/{}/rrsets", encode(zone))
}
