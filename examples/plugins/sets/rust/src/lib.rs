//! A DNS provider for the record sets of the service in service.py. wit/provider.wit says what each function does.

use exports::portolan::dns::provider::{
    Caps, Change, DnsLine, Error, Facts, Features, Guest, Outcome, RecordKey, RecordPage,
    RecordSet, RecordValue, Throttle, Zone, ZonePage, ZoneRef,
};
use portolan::plugin::http::{self, Method, Request, Response};
use portolan::plugin::settings;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::json;

wit_bindgen::generate!({ world: "dns-provider", generate_all });
export!(Provider);

const MIN_TTL: u32 = 60;
const MAX_TTL: u32 = 86_400;
const LINE: &str = "default";

struct Provider;

impl Guest for Provider {
    fn describe() -> Result<Caps, Error> {
        Ok(Caps {
            features: Features::WEIGHTS | Features::DISABLE | Features::ATOMIC_RRSET,
            record_types: ["A", "AAAA", "CNAME", "MX", "TXT"].map(String::from).into(),
            max_values: 100,
            changes_per_call: 20,
            settle_ms: 0,
        })
    }

    fn zones(_cursor: Option<String>) -> Result<ZonePage, Error> {
        let names = call::<ApiZones>(Method::Get, "/zones", "")?.zones;
        let min_ttl = Some(MIN_TTL);
        let zones = names.into_iter().map(|name| Zone { name, min_ttl });
        Ok(ZonePage {
            zones: zones.collect(),
            next: None,
        })
    }

    /// This becomes `zone.handle`. If your service has ids for zones, look the id up here.
    fn find_zone(name: String) -> Result<String, Error> {
        Ok(name)
    }

    fn lines(_zone: ZoneRef) -> Result<Vec<DnsLine>, Error> {
        Ok(vec![DnsLine {
            code: LINE.into(),
            label: "All clients".into(),
        }])
    }

    fn read(
        zone: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<RecordPage, Error> {
        let page = list(&zone, &name.unwrap_or_default(), cursor.as_deref())?;
        Ok(RecordPage {
            sets: page.sets.into_iter().map(from_api).collect(),
            next: page.next,
            total: None,
        })
    }

    fn normalize(
        _zone: ZoneRef,
        wanted: Vec<RecordSet>,
    ) -> Result<Vec<Result<RecordSet, Error>>, Error> {
        Ok(wanted.into_iter().map(normal).collect())
    }

    fn apply(zone: ZoneRef, changes: Vec<Change>) -> Result<Vec<Result<Outcome, Error>>, Error> {
        let mut results: Vec<Result<Outcome, Error>> = Vec::new();
        for change in &changes {
            results.push(match results.last() {
                // More requests would only make it worse.
                Some(Err(error @ Error::Throttled(_))) => Err(error.clone()),
                _ => make(&zone, change),
            });
        }
        Ok(results)
    }

    /// The daemon calls it only after `apply` has returned `Outcome::Pending`.
    fn poll(_zone: ZoneRef, _jobs: Vec<String>) -> Result<Vec<Result<Outcome, Error>>, Error> {
        Err(Error::Unsupported("this service has no jobs".into()))
    }
}

/// The set as it will read back. If your service spells contents its own way, do the same here.
fn normal(mut set: RecordSet) -> Result<RecordSet, Error> {
    let unsupported = |what| Err(Error::Unsupported(format!("{}: {what}", set.key.name)));
    if set.key.line != LINE || !set.key.set_id.is_empty() || set.comment.is_some() {
        return unsupported("this service has no lines, set ids or comments");
    }
    let mut weights = set.values.iter().filter_map(|value| value.weight);
    if weights.any(|weight| !(1..=100).contains(&weight)) {
        return unsupported("a weight must be between 1 and 100");
    }
    set.ttl = set.ttl.clamp(MIN_TTL, MAX_TTL);
    Ok(set)
}

/// Makes a change, unless somebody else has changed the set since the daemon read it.
fn make(zone: &ZoneRef, change: &Change) -> Result<Outcome, Error> {
    let key = &change.key;
    let (current, after) = (find(zone, key)?, change.after.as_ref().map(to_api));
    if current == after {
        return Ok(Outcome::Already);
    }
    if current != change.before.as_ref().map(to_api) {
        return Ok(Outcome::Stale);
    }
    let deleted = json!({"name": key.name, "type": key.rtype, "values": []});
    let body = after.map_or(deleted, |set| json!(set)).to_string();
    call::<IgnoredAny>(Method::Put, &format!("/zones/{}/sets", zone.handle), &body)?;
    Ok(Outcome::Applied)
}

fn find(zone: &ZoneRef, key: &RecordKey) -> Result<Option<ApiSet>, Error> {
    let mut cursor = None;
    loop {
        let page = list(zone, &key.name, cursor.as_deref())?;
        if let Some(mut set) = page.sets.into_iter().find(|set| set.r#type == key.rtype) {
            set.values.sort();
            return Ok(Some(set));
        }
        let Some(next) = page.next else {
            return Ok(None);
        };
        cursor = Some(next);
    }
}

fn list(zone: &ZoneRef, name: &str, cursor: Option<&str>) -> Result<ApiPage, Error> {
    let page = cursor.unwrap_or("1");
    let path = format!("/zones/{}/sets?name={name}&page={page}", zone.handle);
    call(Method::Get, &path, "")
}

#[derive(Deserialize)]
struct Settings {
    url: String,
}

#[derive(Deserialize)]
struct ApiZones {
    zones: Vec<String>,
}

#[derive(Deserialize)]
struct ApiPage {
    sets: Vec<ApiSet>,
    next: Option<String>,
}

#[derive(Deserialize, Serialize, PartialEq)]
struct ApiSet {
    name: String,
    r#type: String,
    ttl: u32,
    values: Vec<ApiValue>,
}

#[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct ApiValue {
    content: String,
    weight: Option<u32>,
    paused: bool,
}

fn from_api(set: ApiSet) -> RecordSet {
    let values = set.values.into_iter().map(|value| RecordValue {
        content: value.content,
        weight: value.weight,
        enabled: !value.paused,
    });
    RecordSet {
        key: RecordKey {
            name: set.name,
            rtype: set.r#type,
            line: LINE.into(),
            set_id: String::new(),
        },
        ttl: set.ttl,
        values: values.collect(),
        comment: None,
        handle: String::new(),
        extras: String::new(),
        attributes: Vec::new(),
        facts: Facts {
            proxied: false,
            resolver_ttl: None,
            restriction: None,
        },
    }
}

/// With its values sorted, so that sets can be compared.
fn to_api(set: &RecordSet) -> ApiSet {
    let values = set.values.iter().map(|value| ApiValue {
        content: value.content.clone(),
        weight: value.weight,
        paused: !value.enabled,
    });
    let mut values: Vec<ApiValue> = values.collect();
    values.sort();
    ApiSet {
        name: set.key.name.clone(),
        r#type: set.key.rtype.clone(),
        ttl: set.ttl,
        values,
    }
}

/// Sends one request, and returns the JSON of its response.
fn call<T: DeserializeOwned>(method: Method, path: &str, body: &str) -> Result<T, Error> {
    let settings: Settings = serde_json::from_str(&settings::json())
        .map_err(|error| Error::Invalid(error.to_string()))?;
    let request = Request {
        method,
        url: settings.url + path,
        headers: vec![
            // The daemon replaces {{token}} with the credential of that name.
            ("authorization".into(), "Bearer {{token}}".into()),
            ("content-type".into(), "application/json".into()),
        ],
        body: body.into(),
    };
    let response = http::send(&request).map_err(|error| match error {
        http::Error::Denied(text) => Error::Denied(text),
        http::Error::Invalid(text) => Error::Invalid(text),
        http::Error::NotSent(text) => Error::Transient(text),
        http::Error::Limit(text) | http::Error::Interrupted(text) => uncertain(method, text),
    })?;
    match serde_json::from_slice(&response.body) {
        Ok(reply) if response.status < 300 => Ok(reply),
        _ => Err(refused(method, &response)),
    }
}

fn refused(method: Method, response: &Response) -> Error {
    let body = String::from_utf8_lossy(&response.body);
    let message = format!("the service answers {}: {body:.500}", response.status);
    match response.status {
        401 | 403 => Error::Auth(message),
        402 => Error::Quota(message),
        404 => Error::NotFound(message),
        408 => Error::Transient(message),
        409 => Error::Conflict(message),
        429 => {
            let header = response.headers.iter().find(|it| it.0 == "retry-after");
            let seconds = header.and_then(|it| it.1.parse::<u32>().ok());
            let retry_after_ms = seconds.map(|it| it.saturating_mul(1000));
            Error::Throttled(Throttle {
                message,
                retry_after_ms,
            })
        }
        400..=499 => Error::Invalid(message),
        _ => uncertain(method, message),
    }
}

/// The service may have done what it was asked. `Transient` would promise that nothing has changed.
fn uncertain(method: Method, text: String) -> Error {
    match method {
        Method::Get => Error::Transient(text),
        _ => Error::UnknownOutcome(text),
    }
}
