//! A stand-in for the DNS of West.cn (`/api/v2/domain/`).
//!
//! The vendor has no SDK. Token, encoding, envelope and the error for missing credentials are from lego's client and its
//! recordings; the error for an unknown user is as a user of it reports it. Actions, parameters, fields and lines are
//! those of dnsmgr's client, and `totalpages` is from libdns. All other errors are guesses, as are the refusal of an
//! update that changes nothing, the filter that matches parts of names, and the answer to too many requests.

use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use encoding_rs::GBK;
use md5::{Digest as _, Md5};
use serde::Serialize;
use serde_json::{Value, json};

use crate::front::{Answer, Call, Front, Service};
use crate::text::{Parameters, parameters, relative, sorted};
use crate::trouble::{AnyFront, lock};
use crate::vendor::{Binding, Vendor};

const ZONE: &str = "example.com";
/// Not in ASCII, so that its encoding matters.
const USERNAME: &str = "张三";
const PASSWORD: &str = "an-api-password!*";
/// How long a token is valid, in milliseconds.
const VALID_MS: u128 = 600_000;
const LINES: [(&str, &str); 7] = [
    ("default", ""),
    ("CT", "LTEL"),
    ("CU", "LCNC"),
    ("CMCC", "LMOB"),
    ("CNEdu", "LEDU"),
    ("OverSea", "LFOR"),
    ("LSEO", "LSEO"),
];

#[derive(Clone, Default, PartialEq, Serialize)]
struct Record {
    id: u64,
    item: String,
    value: String,
    #[serde(rename = "type")]
    rtype: String,
    level: u64,
    ttl: u64,
    line: String,
    pause: u64,
}

/// An account with the domain `example.com`, and 150 others.
#[derive(Default)]
pub struct WestCn {
    last_id: AtomicU64,
    records: Mutex<Vec<Record>>,
}

/// The parameters of a request.
struct Form(Parameters);

impl Form {
    fn of(call: &Call) -> Self {
        let decoded = |text: &str| {
            let text = text.replace('+', " ");
            let bytes: Vec<u8> = percent_encoding::percent_decode_str(&text).collect();
            GBK.decode(&bytes).0.into_owned()
        };
        let is_form = call.header("content-type") == "application/x-www-form-urlencoded";
        let pairs = str::from_utf8(&call.body).unwrap().split('&').filter(|_| is_form);
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        let mut all = parameters(&call.query);
        all.extend(pairs.map(|(name, value)| (name.to_owned(), decoded(value))));
        Self(all)
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str, default: u64) -> u64 {
        self.text(name).parse().unwrap_or(default)
    }

    fn authenticate(&self) -> Result<(), &'static str> {
        let [username, time, token] = ["username", "time", "token"].map(|it| self.text(it));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
        let is_fresh = time.parse().is_ok_and(|time| now.abs_diff(time) < VALID_MS);
        if [username, time, token].contains(&"") {
            Err("username,time,token必传")
        } else if username != USERNAME {
            Err("代理帐户不存在")
        } else if !is_fresh
            || token != hex::encode(Md5::digest([username, PASSWORD, time].concat()))
        {
            Err("token验证失败")
        } else {
            Ok(())
        }
    }

    fn page<T: Serialize>(&self, parameter: &str, items: Vec<T>) -> Value {
        let (number, limit) =
            (self.number(parameter, 1) as usize, self.number("limit", 20) as usize);
        let found: Vec<&T> = items.iter().skip((number - 1) * limit).take(limit).collect();
        json!({
            "pageno": number, "limit": limit, "total": items.len(), "totalpages": items.len().div_ceil(limit),
            "items": found,
        })
    }

    /// A record with the parameters that adding and changing have in common, unless it cannot be among the others.
    fn record(&self, old: &Record, others: &[Record]) -> Result<Record, &'static str> {
        let new = Record {
            value: self.text("value").into(),
            rtype: self.text("type").into(),
            level: self.number("level", 10),
            ttl: self.number("ttl", 900),
            line: self.text("line").into(),
            ..old.clone()
        };
        let is_valid = (60..=86400).contains(&new.ttl)
            && (1..=100).contains(&new.level)
            && LINES.iter().any(|line| line.1 == new.line)
            && !new.item.is_empty()
            && (new.rtype != "A" || new.value.parse::<Ipv4Addr>().is_ok());
        let beside = others
            .iter()
            .filter(|it| it.id != new.id && it.item == new.item && it.line == new.line);
        let beside: Vec<&Record> = beside.collect();
        if !is_valid {
            Err("参数错误")
        } else if new == *old
            || beside.iter().any(|it| it.rtype == new.rtype && it.value == new.value)
        {
            Err("解析记录已存在")
        } else if beside.iter().any(|it| it.rtype == "CNAME" || new.rtype == "CNAME") {
            Err("解析记录冲突")
        } else {
            Ok(new)
        }
    }
}

impl WestCn {
    /// Adds a record on the default line, without the API and unchecked.
    pub fn insert(&self, name: &str, rtype: &str, value: &str) {
        lock(&self.records).push(Record {
            value: value.into(),
            rtype: rtype.into(),
            level: 10,
            ttl: 900,
            ..self.blank(relative(name, ZONE))
        });
    }

    fn blank(&self, item: &str) -> Record {
        Record {
            id: 113_000_000 + self.last_id.fetch_add(1, Ordering::Relaxed),
            item: item.into(),
            ..Record::default()
        }
    }

    fn reply(&self, form: &Form) -> Result<Value, &'static str> {
        form.authenticate()?;
        if form.text("act") == "getdomains" {
            let names = (0..150).map(|it| format!("example-{it}.test")).chain([ZONE.to_owned()]);
            return Ok(form.page("page", names.map(|it| json!({"domain": it})).collect()));
        }
        if form.text("domain") != ZONE {
            return Err("域名不存在");
        }
        let mut records = lock(&self.records);
        let place = records.iter().position(|it| it.id == form.number("id", 0));
        let place = place.ok_or("解析记录不存在");
        match form.text("act") {
            "getdnsrecord" => {
                let found = records.iter().filter(|it| it.item.contains(form.text("host")));
                return Ok(form.page("pageno", found.collect()));
            }
            "adddnsrecord" => {
                let record = form.record(&self.blank(form.text("host")), &records)?;
                let added = json!({"id": record.id});
                records.push(record);
                return Ok(added);
            }
            "moddnsrecord" => records[place?] = form.record(&records[place?], &records)?,
            "pause" => records[place?].pause = form.number("val", 0),
            "deldnsrecord" => drop(records.remove(place?)),
            _ => return Err("act错误"),
        }
        Ok(Value::Null)
    }
}

#[async_trait]
impl Service for WestCn {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        if call.path != "/api/v2/domain/" {
            return Answer::new(404, "text/html", "Not Found");
        }
        let mut reply = match self.reply(&Form::of(call)) {
            Ok(Value::Null) => json!({"result": 200}),
            Ok(data) => json!({"result": 200, "data": data}),
            Err(message) => json!({"result": 500, "msg": message, "errcode": 10000}),
        };
        reply["clientid"] = "20000000000000000001".into();
        let body = GBK.encode(&reply.to_string()).0.into_owned();
        Answer::new(200, "application/json; Charset=gb2312", body)
    }

    fn is_write(&self, call: &Call) -> bool {
        !self.name(call).starts_with("get")
    }

    fn name(&self, call: &Call) -> String {
        Form::of(call).text("act").to_owned()
    }
}

#[async_trait]
impl Vendor for Front<WestCn> {
    fn binding(&self) -> Binding {
        Binding {
            settings: json!({"username": USERNAME, "endpoint": self.url()}),
            ..Binding::at(&self.url(), "westcn", &[("api-password", PASSWORD)])
        }
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("api-password", "the-login-password")
    }

    fn zone(&self) -> &str {
        ZONE
    }

    fn front(&self) -> &dyn AnyFront {
        self
    }

    async fn insert_with_extras(&self, _: &str, _: &str) -> bool {
        false
    }

    async fn extras(&self, _: &str) -> String {
        String::new()
    }

    /// Those that are served.
    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let (item, records) = (relative(name, ZONE), lock(&self.records));
        let is_served = |it: &&Record| {
            it.item == item && it.rtype == "A" && it.pause == 0 && LINES.contains(&(line, &it.line))
        };
        sorted(records.iter().filter(is_served).map(|it| it.value.clone()))
    }

    fn line(&self) -> Option<&'static str> {
        Some("CT")
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let item = relative(name, ZONE);
        lock(&self.records).retain(|it| (&*it.item, &*it.rtype, &*it.line) != (item, rtype, ""));
        self.insert(name, rtype, content);
    }
}
