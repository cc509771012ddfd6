//! Volcengine TrafficRoute DNS, 2018-08-01.
//!
//! Actions and fields are those of the vendor's SDK (`volcenginesdk-dns`). That an update keeps what it leaves out is
//! in the documentation of UpdateRecord. The answer to a duplicate was recorded in ddns-go's issue 1495. The other
//! error codes, the editions, the codes of lines and the limits of pages are as other clients use them. Guesses: the
//! statuses of those errors, the answer to a clash, the range of weights, and that a new set has no load balancing.

use serde_json::{Value, json};

use super::{
    Api,
    signature::Version4,
    store::{Refusal, Store, StoredRecord, Zone, number, page, text},
};
use crate::{
    front::{Answer, Call},
    text::parameters,
};

pub(super) static API: Api = Api {
    plugin: "volcengine",
    lines: ["default", "telecom", "unicom", "mobile"],
    min_ttls: [600, 60],
    answer,
    is_write: |call| !action(call).starts_with("List"),
    throttled: || refused(429, "FlowLimitExceeded", "too many requests"),
};

const SIGNATURE: Version4 = Version4 {
    algorithm: "HMAC-SHA256",
    prefix: "",
    scope: "cn-beijing/dns/request",
    date_header: "x-date",
    token_header: "x-security-token",
    encode_token: str::to_owned,
};

/// Codes, names, and the lowest editions that have them. The last line is made up.
const LINES: [(&str, &str, u32); 7] = [
    ("default", "默认", 1),
    ("telecom", "电信", 1),
    ("unicom", "联通", 1),
    ("mobile", "移动", 1),
    ("edu", "教育网", 1),
    ("oversea", "海外", 1),
    ("province", "省", 3),
];
const CUSTOM_LINE: &str = "office";

fn action(call: &Call) -> String {
    parameters(&call.query).remove("Action").unwrap_or_default()
}

fn answer(store: &mut Store, call: &Call) -> Answer {
    let refusal = match SIGNATURE.check(call).and_then(|()| result(store, call)) {
        Ok(result) => {
            let metadata = json!({ "RequestId": "R-1", "Action": action(call) });
            let body = json!({ "ResponseMetadata": metadata, "Result": result });
            return Answer::json(200, &body);
        }
        Err(refusal) => refusal,
    };
    let (status, code) = match refusal {
        Refusal::Signature => (401, "SignatureDoesNotMatch"),
        Refusal::NoZone => (400, "ErrZoneNotFound"),
        Refusal::NoRecord => (400, "ErrDBNotFound"),
        Refusal::Duplicate => (400, "ErrDBDuplicated"),
        Refusal::Edition => (400, "ErrSpecNotValid"),
        Refusal::Clash | Refusal::Parameter(_) => (400, "ErrParamInvalid"),
    };
    refused(status, code, &refusal.to_string())
}

fn refused(status: u16, code: &str, message: &str) -> Answer {
    let metadata = json!({ "RequestId": "R-1", "Error": { "Code": code, "Message": message } });
    Answer::json(status, &json!({ "ResponseMetadata": metadata }))
}

fn result(store: &mut Store, call: &Call) -> Result<Value, Refusal> {
    let version = parameters(&call.query).remove("Version");
    if version.as_deref() != Some("2018-08-01") {
        return Err(Refusal::Parameter("Version"));
    }
    let body = &serde_json::from_slice(&call.body).map_err(|_| Refusal::Parameter("body"))?;
    match action(call).as_str() {
        "ListZones" => {
            let is_asked = |zone: &&Zone| matches(body, "Key", zone.name);
            let zones: Vec<&Zone> = store.zones.iter().filter(is_asked).collect();
            let listed = paged(body, &zones, |zone| {
                let edition = if zone.is_paid { "enterprise" } else { "free" };
                json!({ "ZID": zone.id, "ZoneName": zone.name, "TradeCode": format!("{edition}_inner") })
            })?;
            Ok(json!({ "Total": zones.len(), "Zones": listed }))
        }
        "ListLines" => {
            let line = |(code, name, level)| json!({ "Value": code, "Name": name, "Level": level });
            Ok(json!({ "TotalCount": LINES.len(), "Lines": LINES.map(line) }))
        }
        "ListCustomLines" => {
            let line = json!({ "Line": CUSTOM_LINE, "NameCN": "办公室" });
            Ok(json!({ "TotalCount": 1, "CustomerLines": [line] }))
        }
        "ListRecords" => {
            let records = selected(store, body)?;
            let listed = paged(body, &records, |record| shown(record))?;
            Ok(json!({ "TotalCount": records.len(), "Records": listed }))
        }
        "ListRecordSets" => {
            let mut records = selected(store, body)?;
            records.retain(|it| ["A", "AAAA", "CNAME"].contains(&&*it.rtype));
            records.sort_by_key(|record| record.set());
            records.dedup_by_key(|record| record.set());
            let listed = paged(body, &records, |it| {
                json!({
                    "ID": set_id(it), "Host": it.name, "Type": it.rtype, "Line": it.line,
                    "WeightEnabled": it.balanced,
                })
            })?;
            Ok(json!({ "TotalCount": records.len(), "RecordSets": listed }))
        }
        "CreateRecord" => {
            let defaults = StoredRecord {
                ttl: 600,
                weight: 1,
                ..StoredRecord::new(number(body, "ZID", None)?.into(), "default")
            };
            write(store, body, defaults)
        }
        "UpdateRecord" => {
            text(body, "Line")?;
            let old = store.record(&text(body, "RecordID")?)?.clone();
            write(store, body, old)
        }
        "UpdateRecordStatus" => {
            let record = store.record(&text(body, "RecordID")?)?;
            record.enabled = switch(body, "Enable")?;
            Ok(shown(record))
        }
        "UpdateRecordSet" => {
            let (id, balanced) = (text(body, "ID")?, switch(body, "WeightEnabled")?);
            let of_set = store.records.iter_mut().filter(|it| set_id(it) == id);
            of_set.for_each(|record| record.balanced = balanced);
            Ok(json!({ "ID": id, "WeightEnabled": balanced }))
        }
        "DeleteRecord" => store.delete(&text(body, "RecordID")?).map(|()| json!({})),
        _ => Err(Refusal::Parameter("Action")),
    }
}

fn switch(body: &Value, name: &'static str) -> Result<bool, Refusal> {
    body[name].as_bool().ok_or(Refusal::Parameter(name))
}

fn matches(body: &Value, filter: &str, name: &str) -> bool {
    match body[filter].as_str() {
        Some(asked) if body["SearchMode"] == "exact" => name == asked,
        asked => name.contains(asked.unwrap_or_default()),
    }
}

fn selected<'a>(store: &'a Store, body: &Value) -> Result<Vec<&'a StoredRecord>, Refusal> {
    let zone = store.zone(|zone| body["ZID"] == zone.id)?;
    let mut records = store.search(zone.id, "");
    if !body["Host"].is_null() {
        records.retain(|record| matches(body, "Host", &record.name));
    }
    Ok(records)
}

fn paged<T>(body: &Value, items: &[T], show: impl Fn(&T) -> Value) -> Result<Value, Refusal> {
    let size = number(body, "PageSize", Some(10))?;
    let most = if body["Host"].is_null() { 500 } else { 100 };
    if size > most {
        return Err(Refusal::Parameter("PageSize"));
    }
    Ok(page(items, number(body, "PageNumber", Some(1))?, size, show))
}

fn write(store: &mut Store, body: &Value, old: StoredRecord) -> Result<Value, Refusal> {
    let new = StoredRecord {
        name: text(body, "Host")?,
        rtype: text(body, "Type").unwrap_or(old.rtype),
        line: text(body, "Line").unwrap_or(old.line),
        value: text(body, "Value").unwrap_or(old.value),
        note: text(body, "Remark").unwrap_or(old.note),
        ttl: number(body, "TTL", Some(old.ttl))?,
        weight: number(body, "Weight", Some(old.weight))?,
        ..old
    };
    if new.line != CUSTOM_LINE && LINES.iter().all(|(code, ..)| *code != new.line) {
        return Err(Refusal::Parameter("Line"));
    }
    if new.weight > 100 {
        return Err(Refusal::Parameter("Weight"));
    }
    store.write(new).map(|record| shown(&record))
}

fn set_id(record: &StoredRecord) -> String {
    hex::encode(format!("{:?}", record.set()))
}

fn shown(record: &StoredRecord) -> Value {
    json!({
        "RecordID": record.id.to_string(), "Host": record.name, "Type": record.rtype, "Line": record.line,
        "Value": record.value, "TTL": record.ttl, "Enable": record.enabled, "Weight": record.weight,
        "Remark": record.note,
    })
}
