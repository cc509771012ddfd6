//! The client for Cloudflare's API: zones, their records, and batches of changes.

use portolan_plugin::{
    Endpoint, Host,
    dns::Error,
    http::{Effect, Method, Request, Response, encode},
    names::{is_within, to_a_labels, without_dot},
    records::{Failure, Record, listed},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    failure::{Verdict, failure},
    record::{Details, Entry, Writing},
};

/// The most zones per page.
const ZONE_PAGE: usize = 50;
/// The number of records per page, which takes about three megabytes. The API allows five million, but that would not
/// fit into the plugin's memory.
const RECORD_PAGE: usize = 5_000;
/// The most records that one batch can touch on Cloudflare's free plan. `PAID_BATCH` is the limit on all other plans.
pub(crate) const FREE_BATCH: usize = 200;
const PAID_BATCH: usize = 3_500;

/// A client for the API at one endpoint.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
}

/// A zone as the service returns it.
pub(crate) struct ServiceZone(Entry);

impl ServiceZone {
    /// The zone's name in A-label form. The service writes it in Unicode.
    pub(crate) fn name(&self) -> String {
        to_a_labels(&without_dot(&self.0.name))
    }

    /// Whether the zone's records can be changed through the API. False for a secondary zone, whose records come from
    /// its primary server.
    pub(crate) fn is_writable(&self) -> bool {
        self.0.kind != "secondary"
    }

    fn is_active(&self) -> bool {
        self.0.status.as_deref() == Some("active")
    }

    pub(crate) fn handle(&self) -> ZoneHandle {
        let plan = self.0.plan.as_ref().and_then(|plan| plan.legacy_id.as_deref());
        ZoneHandle(format!("{} {}", self.0.id, plan.unwrap_or_default()))
    }
}

/// A zone's Cloudflare id and its subscription plan, separated by a space. Requests need both.
pub(crate) struct ZoneHandle(pub(crate) String);

impl ZoneHandle {
    /// The service's id for the zone.
    pub(crate) fn id(&self) -> &str {
        self.0.split_once(' ').unwrap_or_default().0
    }

    /// The smallest TTL that the zone's plan allows, in seconds, apart from 1, which means "automatic".
    pub(crate) fn min_ttl(&self) -> u32 {
        if self.plan() == "enterprise" { 30 } else { 60 }
    }

    /// The most records that one batch can touch.
    pub(crate) fn batch_size(&self) -> usize {
        match self.plan() {
            "pro" | "business" | "enterprise" => PAID_BATCH,
            _ => FREE_BATCH,
        }
    }

    fn plan(&self) -> &str {
        self.0.split_once(' ').unwrap_or_default().1
    }
}

/// A page of a list.
#[derive(Deserialize)]
struct Page {
    result: Vec<Entry>,
    result_info: Details,
}

impl Page {
    /// The number of entries on all pages together.
    fn total(&self, what: &str) -> Result<usize, Error> {
        let lacking =
            || Error::Transient(format!("{what}: the reply does not say how many there are"));
        self.result_info.total_count.ok_or_else(lacking)
    }
}

/// An atomic batch of writes. The service applies deletes, then patches, then posts, so deletions make room for
/// additions.
#[derive(Default, Serialize)]
pub(crate) struct Batch<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) deletes: Vec<Writing<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) patches: Vec<Writing<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) posts: Vec<Writing<'a>>,
}

impl Client {
    /// One page of the account's zones, counted from 1, and whether there are more.
    pub(crate) fn zones(
        &self,
        host: &dyn Host,
        page: usize,
    ) -> Result<(Vec<ServiceZone>, bool), Error> {
        let target = format!("/zones?page={page}&per_page={ZONE_PAGE}");
        let what = "listing the zones";
        let zones = self.get(host, &target, what)?;
        let more = page * ZONE_PAGE < zones.total(what)? && !zones.result.is_empty();
        Ok((zones.result.into_iter().map(ServiceZone).collect(), more))
    }

    /// The zone of this name.
    pub(crate) fn zone(&self, host: &dyn Host, name: &str) -> Result<ServiceZone, Error> {
        let mut found = Vec::new();
        if name.contains("xn--") {
            // The service lists an internationalised zone under its Unicode name, so the A-label filter does not find
            // it. List all zones.
            for page in 1.. {
                let (zones, more) = self.zones(host, page)?;
                found.extend(zones);
                if !more {
                    break;
                }
            }
        } else {
            let target = format!("/zones?name={}&per_page={ZONE_PAGE}", encode(name));
            let what = format!("looking up the zone {name}");
            let zones = self.get(host, &target, &what)?;
            found.extend(zones.result.into_iter().map(ServiceZone));
        }
        found.retain(|zone| zone.name() == name);
        // Another account may have a pending zone with the same name. Only the active zone is served.
        if found.len() > 1 {
            found.retain(ServiceZone::is_active);
        }
        match (found.pop(), found.is_empty()) {
            (Some(zone), true) => Ok(zone),
            (Some(_), false) => Err(Error::Conflict(format!(
                "the token sees more than one active zone {name}: restrict it to one account"
            ))),
            (None, _) => Err(Error::NotFound(format!(
                "the zone {name}: not among the active ones that the token can see"
            ))),
        }
    }

    /// The records of the zone with the id `id`: all of them, those of one name, or only those behind
    /// the service's proxy.
    pub(crate) fn records(
        &self,
        host: &dyn Host,
        (zone, id): (&str, &str),
        name: Option<&str>,
        only_proxied: bool,
    ) -> Result<Vec<Record>, Error> {
        let mut records = listed(zone, name, |what, page| {
            let page = page.number;
            let mut target =
                format!("/zones/{id}/dns_records?page={page}&per_page={RECORD_PAGE}&order=name");
            if let Some(name) = name {
                target.push_str(&format!("&name.exact={}", encode(name)));
            }
            if only_proxied {
                target.push_str("&proxied=true");
            }
            let answer = self.get(host, &target, what)?;
            let total = answer.total(what)?;
            let records = answer.result.into_iter();
            let records = records.map(|entry| entry.into_record(zone));
            Ok((total, records.collect()))
        })?;
        if name.is_none() {
            records.retain(|record| is_within(&record.key.name, zone));
        }
        Ok(records)
    }

    /// Applies a batch atomically. `what` describes it in error messages: "changing www.example.com A".
    pub(crate) fn batch(
        &self,
        host: &dyn Host,
        zone_id: &str,
        what: &str,
        batch: &Batch,
    ) -> Result<(), Failure> {
        let target = format!("/zones/{zone_id}/dns_records/batch");
        let request = self.request(Method::Post, &target).json(batch);
        let verdict: Verdict = read(&request.send(host)?, what)?;
        if verdict.success {
            return Ok(());
        }
        let text = format!("{what}: the reply does not say that it succeeded");
        Err(Failure::Other(Effect::Write.lost(text)))
    }

    fn get(&self, host: &dyn Host, target: &str, what: &str) -> Result<Page, Error> {
        let request = self.request(Method::Get, target);
        Ok(read(&request.send(host)?, what)?)
    }

    fn request(&self, method: Method, target: &str) -> Request {
        let url = format!("{}/client/v4{target}", self.endpoint.origin);
        Request::new(method, url).header("authorization", "Bearer {{api-token}}")
    }
}

fn read<T: DeserializeOwned>(response: &Response, what: &str) -> Result<T, Failure> {
    if response.is_success() {
        return Ok(response.json(what)?);
    }
    Err(failure(response, what))
}
