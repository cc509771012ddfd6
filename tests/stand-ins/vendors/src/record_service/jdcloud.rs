//! JD Cloud DNS, version 2.
//!
//! Paths, fields, the range of weights and the way that filters match are those of the vendor's SDK (`jdcloud-sdk`).
//! The TTLs of editions and the length of TXT values are in the documentation. The numbers of lines, the largest page
//! and the path in `viewValue` are as other clients have them. Guesses: the statuses of errors, and that an update
//! resets what it leaves out.

use hyper::Method;
use serde_json::{Value, json};

use super::{
    Api,
    signature::{Version4, base64},
    store::{Refusal, Store, StoredRecord, Zone, number, page, text},
};
use crate::{
    front::{Answer, Call},
    text::{Parameters, parameters},
};

pub(super) static API: Api = Api {
    plugin: "jdcloud",
    lines: ["-1", "1", "2", "3"],
    min_ttls: [120, 60],
    answer,
    is_write: |call| call.method != Method::GET,
    throttled: || refused(429, "RATE_LIMIT", "too many requests"),
};

const SIGNATURE: Version4 = Version4 {
    algorithm: "JDCLOUD3-HMAC-SHA256",
    prefix: "JDCLOUD3",
    scope: "cn-north-1/domainservice/jdcloud3_request",
    date_header: "x-jdcloud-date",
    token_header: "x-jdcloud-security-token",
    encode_token: base64,
};

const LINES: [(i64, &str); 5] = [(-1, "默认"), (1, "电信"), (2, "联通"), (3, "移动"), (4, "海外")];
/// Made-up numbers: a line within China Telecom that only paid editions have, and a custom line.
const PROVINCE: i64 = 108;
const CUSTOM_LINE: i64 = 1_001;

fn answer(store: &mut Store, call: &Call) -> Answer {
    let refusal = match SIGNATURE.check(call).and_then(|()| result(store, call)) {
        Ok(result) => return Answer::json(200, &json!({ "requestId": "R-1", "result": result })),
        Err(refusal) => refusal,
    };
    let (code, status) = match refusal {
        Refusal::Signature => (401, "UNAUTHENTICATED"),
        Refusal::NoZone => (404, "NOT_FOUND"),
        _ => (400, "INVALID_ARGUMENT"),
    };
    refused(code, status, &refusal.to_string())
}

fn refused(code: u16, status: &str, message: &str) -> Answer {
    let error = json!({ "code": code, "status": status, "message": message });
    Answer::json(code, &json!({ "requestId": "R-1", "error": error }))
}

fn result(store: &mut Store, call: &Call) -> Result<Value, Refusal> {
    if call.header("x-jdcloud-nonce").is_empty() {
        return Err(Refusal::Parameter("x-jdcloud-nonce"));
    }
    let query = parameters(&call.query);
    let filter = |name: &str| query.get(name).map_or("", String::as_str);
    let path = call.path.strip_prefix("/v2/regions/cn-north-1/");
    let path: Vec<&str> = path.unwrap_or_default().split('/').collect();
    let (id, rest) = match (call.method.as_str(), &path[..]) {
        ("GET", ["domain"]) => {
            let is_asked = |zone: &&Zone| zone.name.contains(filter("domainName"));
            let zones: Vec<&Zone> = store.zones.iter().filter(is_asked).collect();
            let shown = |it: &&Zone| json!({ "id": it.id, "domainName": it.name, "packId": u8::from(it.is_paid) });
            return paged(&query, &zones, shown);
        }
        (_, ["domain", id, rest @ ..]) => (id.parse().ok(), rest),
        _ => return Err(Refusal::Parameter("path")),
    };
    let zone = store.zone(|zone| Some(zone.id) == id)?.id;
    let body = &serde_json::from_slice(&call.body).unwrap_or(Value::Null);
    match (call.method.as_str(), rest) {
        ("GET", ["viewTree"]) => {
            let line =
                |(value, label)| json!({ "value": value, "label": label, "disabled": false });
            let mut tree = LINES.map(line);
            let is_free = filter("packId") == "0";
            tree[1]["children"] =
                json!([{ "value": PROVINCE, "label": "省", "disabled": is_free }]);
            return Ok(json!({ "data": tree }));
        }
        ("GET", ["UserView"]) => {
            let shown = |id: &i64| json!({ "viewId": id, "viewName": "office" });
            return paged(&query, &[CUSTOM_LINE], shown);
        }
        ("GET", ["ResourceRecord"]) => {
            return paged(&query, &store.search(zone, filter("search")), |it| shown(it));
        }
        ("POST", ["ResourceRecord"]) => {
            let new = write(store, &body["req"], StoredRecord::new(zone, ""))?;
            return Ok(json!({ "dataList": shown(&new) }));
        }
        ("PUT", ["ResourceRecord", id]) => {
            text(&body["req"], "domainName")?;
            let old = store.record(id)?.clone();
            write(store, &body["req"], old)?;
        }
        ("PUT", ["ResourceRecord", id, "status"]) => {
            store.record(id)?.enabled = match text(body, "action")?.as_str() {
                "enable" => true,
                "disable" => false,
                _ => return Err(Refusal::Parameter("action")),
            };
        }
        ("DELETE", ["ResourceRecord", id]) => store.delete(id)?,
        _ => return Err(Refusal::Parameter("path")),
    }
    Ok(json!({}))
}

fn paged<T>(query: &Parameters, items: &[T], show: impl Fn(&T) -> Value) -> Result<Value, Refusal> {
    let asked = |name: &str| query.get(name).and_then(|it| it.parse().ok());
    let size = asked("pageSize").unwrap_or(10);
    if size > 99 {
        return Err(Refusal::Parameter("pageSize"));
    }
    let listed = page(items, asked("pageNumber").unwrap_or(1), size, show);
    Ok(json!({ "totalCount": items.len(), "dataList": listed }))
}

fn write(store: &mut Store, fields: &Value, old: StoredRecord) -> Result<StoredRecord, Refusal> {
    let is_known = |line: &i64| {
        [PROVINCE, CUSTOM_LINE].contains(line) || LINES.iter().any(|(it, _)| it == line)
    };
    let line = fields["viewValue"].as_i64().filter(is_known);
    let rtype = text(fields, "type")?;
    let unless = |types: &[&str]| (!types.contains(&&*rtype)).then_some(0);
    let new = StoredRecord {
        name: text(fields, "hostRecord")?,
        line: line.ok_or(Refusal::Parameter("viewValue"))?.to_string(),
        value: text(fields, "hostValue")?,
        ttl: number(fields, "ttl", None)?,
        priority: number(fields, "mxPriority", unless(&["MX", "SRV"]))?,
        port: number(fields, "port", unless(&["SRV"]))?,
        weight: number(fields, "weight", Some(0))?,
        note: match fields["jcloudRes"] == true {
            true => super::NOTE.to_owned(),
            false => String::new(),
        },
        rtype,
        ..old
    };
    if new.value.len() > 255 || (new.weight > 100 && new.rtype != "SRV") {
        return Err(Refusal::Parameter("hostValue or weight"));
    }
    store.write(new)
}

fn shown(record: &StoredRecord) -> Value {
    let path = match record.line.parse().expect("a line's number") {
        PROVINCE => vec![1, PROVINCE],
        line => vec![line],
    };
    json!({
        "id": record.id, "hostRecord": record.name, "type": record.rtype, "viewValue": path,
        "hostValue": record.value, "ttl": record.ttl, "mxPriority": record.priority, "port": record.port,
        "weight": record.weight, "jcloudRes": !record.note.is_empty(),
        "resolvingStatus": if record.enabled { "2" } else { "4" },
    })
}
