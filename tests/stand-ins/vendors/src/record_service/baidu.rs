//! The public DNS of Baidu AI Cloud, version 1.
//!
//! Paths and fields are those of the vendor's SDKs (`bce-python-sdk`, and the models of `bce-sdk-go`). The codes of
//! lines and the TTLs of editions are in the documentation. That a change is answered without a body, and the largest
//! page, are as other clients have them. Guesses: the codes and statuses of errors, the word `stopped`, that filters
//! match parts of names, and that an update drops a description that it leaves out.

use hyper::Method;
use serde_json::{Value, json};

use super::{
    Api,
    signature::check_bce,
    store::{Refusal, Store, StoredRecord, Zone, number, text},
};
use crate::{
    front::{Answer, Call},
    text::{Parameters, parameters, unescape},
};

pub(super) static API: Api = Api {
    plugin: "baidu",
    lines: ["default", "ct", "cnc", "cmnet"],
    min_ttls: [300, 1],
    answer,
    is_write: |call| call.method != Method::GET,
    throttled: || refused(429, "RequestRateLimitExceeded", "too many requests"),
};

const LINE_GROUP: &str = "office";
const LINES: [&str; 7] = ["default", "ct", "cnc", "cmnet", "edu", "search", LINE_GROUP];
/// The most items per page, and the default.
const PAGE: usize = 1_000;

fn answer(store: &mut Store, call: &Call) -> Answer {
    let refusal = match check_bce(call).and_then(|()| result(store, call)) {
        Ok(Value::Null) => return Answer::new(200, "application/json", ""),
        Ok(body) => return Answer::json(200, &body),
        Err(refusal) => refusal,
    };
    let (status, code) = match refusal {
        Refusal::Signature => (400, "SignatureDoesNotMatch"),
        Refusal::NoZone | Refusal::NoRecord => (404, "NotFound"),
        _ => (400, "BadRequest"),
    };
    refused(status, code, &refusal.to_string())
}

fn refused(status: u16, code: &str, message: &str) -> Answer {
    let body = json!({ "requestId": "R-1", "code": code, "message": message });
    Answer::json(status, &body)
}

/// The body of the answer; null for none.
fn result(store: &mut Store, call: &Call) -> Result<Value, Refusal> {
    let query = parameters(&call.query);
    let filter = |name: &str| query.get(name).map_or("", String::as_str);
    let path = call.path.strip_prefix("/v1/dns/").unwrap_or_default();
    let path: Vec<&str> = path.split('/').collect();
    let (name, rest) = match (call.method.as_str(), &path[..]) {
        ("GET", ["zone"]) => {
            let is_asked = |zone: &&Zone| zone.name.contains(filter("name"));
            let zones = store.zones.iter().filter(is_asked).map(|zone| {
                let edition = if zone.is_paid { "flagship" } else { "free" };
                json!({ "id": zone.id.to_string(), "name": zone.name, "productVersion": edition })
            });
            return Ok(marked(&query, "zones", zones));
        }
        ("GET", ["customline"]) => {
            let group = json!({ "id": "1", "name": LINE_GROUP, "lines": ["yunnan.ct"] });
            return Ok(marked(&query, "lineList", [group].into_iter()));
        }
        (_, ["zone", name, "record", rest @ ..]) => (unescape(name), rest),
        _ => return Err(Refusal::Parameter("path")),
    };
    let &Zone { id, is_paid, .. } = store.zone(|zone| zone.name == name)?;
    let body = &serde_json::from_slice(&call.body).unwrap_or(Value::Null);
    match (call.method.as_str(), rest) {
        ("GET", []) => {
            let records = store.search(id, filter("rr")).into_iter();
            return Ok(marked(&query, "records", records.map(shown)));
        }
        ("POST", []) => {
            let line = body["line"].as_str().unwrap_or("default");
            if !(LINES.contains(&line) || is_paid && line.contains('.')) {
                return Err(Refusal::Parameter("line"));
            }
            write(store, body, StoredRecord::new(id, line))?;
        }
        ("PUT", [id]) if query.contains_key("enable") => store.record(id)?.enabled = true,
        ("PUT", [id]) if query.contains_key("disable") => store.record(id)?.enabled = false,
        ("PUT", [id]) => {
            let old = store.record(id)?.clone();
            write(store, body, old)?;
        }
        ("DELETE", [id]) => store.delete(id)?,
        _ => return Err(Refusal::Parameter("path")),
    }
    Ok(Value::Null)
}

/// One page of a list. A marker is the id of a page's first item.
fn marked(query: &Parameters, field: &str, items: impl Iterator<Item = Value>) -> Value {
    let size = query.get("maxKeys").and_then(|it| it.parse().ok());
    // The SDK sends an empty marker for the first page.
    let marker = query.get("marker").filter(|marker| !marker.is_empty());
    let mut rest = items.skip_while(|item| marker.is_some_and(|marker| item["id"] != *marker));
    let size = size.map_or(PAGE, |size: usize| size.min(PAGE));
    let mut reply = json!({ "maxKeys": size, "isTruncated": false });
    reply[field] = rest.by_ref().take(size).collect();
    if let Some(next) = rest.next() {
        reply["isTruncated"] = true.into();
        reply["nextMarker"] = next["id"].clone();
    }
    reply
}

fn write(store: &mut Store, body: &Value, old: StoredRecord) -> Result<(), Refusal> {
    let new = StoredRecord {
        name: text(body, "rr")?,
        rtype: text(body, "type")?,
        value: text(body, "value")?,
        ttl: number(body, "ttl", Some(300))?,
        priority: number(body, "priority", (body["type"] != "MX").then_some(0))?,
        note: text(body, "description").unwrap_or_default(),
        ..old
    };
    store.write(new).map(drop)
}

fn shown(record: &StoredRecord) -> Value {
    json!({
        "id": record.id.to_string(), "rr": record.name, "type": record.rtype, "line": record.line,
        "value": record.value, "ttl": record.ttl, "priority": record.priority, "description": record.note,
        "status": if record.enabled { "running" } else { "stopped" },
    })
}
