//! A stand-in for Tencent Cloud DNSPod (API 3.0, 2021-03-23): it checks signatures itself, keeps records
//! as the service does, and answers as its documentation says: nearly always with status 200.

mod checks;
mod parameters;
mod signature;
mod state;

use std::{
    net::Ipv4Addr,
    sync::{Mutex, MutexGuard},
};

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::{
    front::{Answer, Call, Service},
    stub::Stub,
    text::{relative, sorted},
    trouble::{AnyFront, lock},
    vendor::{Binding, Vendor},
};
use state::State;

/// A record as the service keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnspodRecord {
    /// The service's id.
    pub id: u64,
    /// The zone.
    pub domain: String,
    /// The name relative to the zone; `@` for the apex.
    pub name: String,
    /// `A`, `CNAME`, …
    pub rtype: String,
    /// Without an MX record's preference, host names with their trailing dot.
    pub value: String,
    /// The id of the line: `0`, `10=0`, …
    pub line_id: String,
    /// Seconds.
    pub ttl: u32,
    /// Of an MX record; 0 for others.
    pub mx: u16,
    /// None where weights are not used. Whether a record of weight 0 is answered is not known: here it is not.
    pub weight: Option<u32>,
    /// Served?
    pub enabled: bool,
    /// What someone noted in the console.
    pub remark: String,
    /// One of the two name servers that the service gave the zone?
    pub default_ns: bool,
}

impl DnspodRecord {
    /// An enabled record of the first zone on the default line, with a TTL that every package accepts.
    pub fn new(name: &str, rtype: &str, value: &str) -> Self {
        Self {
            id: 0,
            domain: String::new(),
            name: name.to_owned(),
            rtype: rtype.to_owned(),
            value: checks::as_kept(rtype, value),
            line_id: "0".to_owned(),
            ttl: 600,
            mx: 0,
            weight: None,
            enabled: true,
            remark: String::new(),
            default_ns: false,
        }
    }

    fn to_json(&self) -> Value {
        json!({
            "RecordId": self.id, "Name": self.name, "Type": self.rtype, "Value": self.value,
            "Line": checks::line_name(&self.line_id), "LineId": self.line_id, "TTL": self.ttl,
            "MX": self.mx, "Weight": self.weight, "Remark": self.remark, "MonitorStatus": "",
            "Status": if self.enabled { "ENABLE" } else { "DISABLE" },
            "UpdatedOn": "2021-03-28 11:27:09", "DefaultNS": self.default_ns,
        })
    }

    /// Do the two have the same name and line?
    fn beside(&self, other: &Self) -> bool {
        self.same_name(other) && self.line_id == other.line_id
    }

    fn same_name(&self, other: &Self) -> bool {
        self.id != other.id
            && self.domain == other.domain
            && self.name.eq_ignore_ascii_case(&other.name)
    }
}

/// A running stand-in on loopback. Dropping it stops it.
pub type DnspodStub = Stub<Dnspod>;

/// An account.
pub struct Dnspod {
    /// The first zone.
    zone: String,
    state: Mutex<State>,
}

#[async_trait]
impl Service for Dnspod {
    async fn answer(&self, authority: &str, call: &Call) -> Answer {
        let mut state = self.state();
        let reply = state
            .authenticate(authority, call)
            .and_then(|()| state.handle(&self.name(call), &call.body));
        match reply {
            Ok(json) => answer(json),
            Err((code, message)) => refused(&code, &message),
        }
    }

    fn is_write(&self, call: &Call) -> bool {
        !self.name(call).starts_with("Describe")
    }

    fn name(&self, call: &Call) -> String {
        call.header("x-tc-action").to_owned()
    }

    fn throttled(&self, seconds: Option<u32>) -> Answer {
        refused("RequestLimitExceeded", "请求的次数超过了频率限制。").retry_after(seconds)
    }
}

fn answer(mut response: Value) -> Answer {
    response["RequestId"] = "ab4f1426-ea15-42ea-8183-dc1b44151166".into();
    Answer::json(200, &json!({ "Response": response }))
}

fn refused(code: &str, message: &str) -> Answer {
    answer(json!({ "Error": { "Code": code, "Message": message } }))
}

impl DnspodStub {
    /// Starts one for an account with these zones. The first has the package DP_ULTRA, the others have
    /// the free one.
    pub async fn start(secret_id: &str, secret_key: &str, zones: &[&str]) -> Self {
        let service = Dnspod {
            zone: zones[0].to_owned(),
            state: Mutex::new(State::new(secret_id, secret_key, zones)),
        };
        Self::open(Ipv4Addr::LOCALHOST, service).await
    }

    /// The answer with which the service refuses a call.
    pub fn refusal(code: &str, message: &str) -> Answer {
        refused(code, message)
    }
}

impl Dnspod {
    /// The records of all zones, in the order in which they were added.
    pub fn records(&self) -> Vec<DnspodRecord> {
        self.state().records.clone()
    }

    /// From now on the service's clock shows this many seconds since 1970, and requests that
    /// are signed for more than five minutes before or after are refused. Until then any moment is
    /// fine.
    pub fn set_time(&self, seconds: u64) {
        self.state().now = Some(seconds);
    }

    /// Sets the status of the first zone: `ENABLE`, `PAUSE` or `SPAM`, as the vendor's SDK lists them.
    pub fn set_status(&self, status: &'static str) {
        self.state().zones[0].status = status;
    }

    /// From now on it refuses the actions and parameters that the vendor's international SDK lacks. That the
    /// international site does so is a guess.
    pub fn be_international(&self) {
        self.state().is_international = true;
    }

    /// Adds a record, without the API, and returns its id. The domain is the first zone where
    /// `record.domain` is empty.
    pub fn insert(&self, mut record: DnspodRecord) -> u64 {
        if record.domain.is_empty() {
            self.zone.clone_into(&mut record.domain);
        }
        self.state().add(record)
    }

    /// Changes a record, without the API.
    pub fn edit(&self, id: u64, change: impl FnOnce(&mut DnspodRecord)) {
        let mut state = self.state();
        let record = state.records.iter_mut().find(|record| record.id == id);
        change(record.expect("a record with this id"));
    }

    /// Removes a record, without the API.
    pub fn remove(&self, id: u64) {
        self.state().records.retain(|record| record.id != id);
    }

    /// The records of a name of the first zone.
    fn standing(&self, name: &str) -> impl Iterator<Item = DnspodRecord> {
        let (zone, name) = (self.zone.clone(), relative(name, &self.zone).to_owned());
        let here = move |record: &DnspodRecord| record.domain == zone && record.name == name;
        self.records().into_iter().filter(here)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

#[async_trait]
impl Vendor for DnspodStub {
    fn binding(&self) -> Binding {
        let state = self.state();
        let credentials = [("secret-id", &*state.secret_id), ("secret-key", &*state.secret_key)];
        Binding::at(&self.url(), "dnspod", &credentials)
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("secret-key", "wrong")
    }

    fn zone(&self) -> &str {
        &self.zone
    }

    fn front(&self) -> &dyn AnyFront {
        &**self
    }

    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        self.insert(DnspodRecord {
            remark: "rack 7".to_owned(),
            ..DnspodRecord::new(relative(name, &self.zone), "A", address)
        });
        true
    }

    async fn extras(&self, name: &str) -> String {
        let remarks: Vec<String> = self.standing(name).map(|record| record.remark).collect();
        remarks.join("\n")
    }

    fn line(&self) -> Option<&'static str> {
        Some("CT")
    }

    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let name_of_line = match line {
            "CT" => "电信",
            "default" => "默认",
            own => own,
        };
        let of_set = |record: &DnspodRecord| {
            record.rtype == "A" && checks::line_name(&record.line_id) == name_of_line
        };
        let records = self.standing(name).filter(of_set);
        let records = records.filter(|record| record.enabled && record.weight != Some(0));
        sorted(records.map(|record| record.value))
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let ids: Vec<u64> = self
            .standing(name)
            .filter(|record| record.rtype == rtype && record.line_id == "0")
            .map(|record| record.id)
            .collect();
        let (kept, others) = ids.split_first().expect("a set to meddle with");
        self.edit(*kept, |record| {
            let value = match content.split_once(' ') {
                Some((preference, host)) if rtype == "MX" => {
                    record.mx = preference.parse().expect("a preference");
                    host
                }
                _ => content.trim_matches('"'),
            };
            record.value = checks::as_kept(rtype, value);
        });
        others.iter().for_each(|id| self.remove(*id));
    }
}
