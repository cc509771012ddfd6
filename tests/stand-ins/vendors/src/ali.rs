//! A stand-in for Alibaba Cloud DNS: it checks signatures itself, keeps records as the service does, and
//! answers as its documentation says.

mod signature;
mod state;

use std::{
    collections::HashSet,
    net::Ipv4Addr,
    sync::{Mutex, MutexGuard},
};

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::{
    front::{Answer, Call, Fault, Service},
    stub::Stub,
    text::{in_unicode, parameters, relative, sorted},
    trouble::{AnyFront, When, lock},
    vendor::{Binding, Vendor},
};
use state::{MIN_TTL, Refusal, State};

/// A record as the service keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AliRecord {
    /// The service's id.
    pub id: String,
    /// The zone.
    pub domain: String,
    /// The name relative to the zone; `@` for the apex.
    pub rr: String,
    /// `A`, `CNAME`, …
    pub rtype: String,
    /// Without an MX record's priority.
    pub value: String,
    /// The service's code: `default`, `telecom`, …
    pub line: String,
    /// Seconds.
    pub ttl: u32,
    /// Of an MX record.
    pub priority: Option<u32>,
    /// Is it served?
    pub enabled: bool,
    /// Is it protected from changes?
    pub locked: bool,
    /// What someone noted in the console.
    pub remark: Option<String>,
    /// A record of weight 0 is not answered, according to the vendor's page "Weight configuration".
    pub weight: u32,
    /// Whether weights are switched on. It is a guess that they are for a record that the API adds alone.
    pub is_balanced: bool,
}

/// A running stand-in on loopback. Dropping it stops it.
pub type AliStub = Stub<Ali>;

/// An account.
pub struct Ali {
    /// The first zone.
    zone: String,
    state: Mutex<State>,
}

#[async_trait]
impl Service for Ali {
    async fn answer(&self, authority: &str, call: &Call) -> Answer {
        let mut state = self.state();
        let reply = state
            .authenticate(authority, call)
            .and_then(|()| state.handle(&self.name(call), &parameters(&call.query)));
        match reply {
            Ok(json) => answer(200, json),
            Err(refusal) => refused(&refusal),
        }
    }

    fn is_write(&self, call: &Call) -> bool {
        !self.name(call).starts_with("Describe")
    }

    fn name(&self, call: &Call) -> String {
        call.header("x-acs-action").to_owned()
    }

    fn throttled(&self, seconds: Option<u32>) -> Answer {
        let message = "Request was denied due to user flow control.".to_owned();
        refused(&(400, "Throttling.User".to_owned(), message)).retry_after(seconds)
    }
}

fn answer(status: u16, mut json: Value) -> Answer {
    json["RequestId"] = "536E9CAD-DB30-4647-AC87-AA5CC38C5382".into();
    Answer::json(status, &json)
}

fn refused((status, code, message): &Refusal) -> Answer {
    let json = json!({
        "Code": code, "Message": message, "HostId": "alidns.aliyuncs.com",
        "Recommend": format!("https://error-center.aliyun.com/status/search?Keyword={code}"),
    });
    answer(*status, json)
}

impl AliStub {
    /// Starts one for an account with these zones.
    pub async fn start(access_key_id: &str, secret: &str, zones: &[&str]) -> Self {
        let loopback = Ipv4Addr::LOCALHOST;
        Self::start_on(loopback, access_key_id, secret, zones).await
    }

    /// The same on another of this host's addresses.
    pub async fn start_on(
        address: Ipv4Addr,
        access_key_id: &str,
        secret: &str,
        zones: &[&str],
    ) -> Self {
        let state = State {
            access_key_id: access_key_id.to_owned(),
            secret: secret.to_owned(),
            security_token: String::new(),
            zones: zones.iter().map(|zone| (*zone).to_owned()).collect(),
            records: Vec::new(),
            next_id: 9_999_985,
            nonces: HashSet::new(),
            is_verbatim: false,
        };
        let service = Ali { zone: state.zones[0].clone(), state: Mutex::new(state) };
        Self::open(address, service).await
    }

    /// The next call of `action` fails with this status and code and changes nothing.
    pub fn fail_next(&self, action: &'static str, status: u16, code: &str) {
        let failure = Fault::Refuse(asked_for(status, code));
        self.next(When::Named(action), failure);
    }

    /// The next call of `action` is carried out, and then answered with this status and code.
    pub fn fail_after_next(&self, action: &'static str, status: u16, code: &str) {
        let failure = Fault::Disguise(asked_for(status, code));
        self.next(When::Named(action), failure);
    }
}

fn asked_for(status: u16, code: &str) -> Answer {
    let message = "A failure that the test asked for.";
    refused(&(status, code.to_owned(), message.to_owned()))
}

impl Ali {
    /// The records of all zones, in the order in which they were added.
    pub fn records(&self) -> Vec<AliRecord> {
        self.state().records.clone()
    }

    /// From now on it keeps names and values as they are sent, as the API's documentation suggests.
    pub fn keep_verbatim(&self) {
        self.state().is_verbatim = true;
    }

    /// From now on it accepts these temporary credentials, and no others.
    pub fn accept_only(&self, access_key_id: &str, secret: &str, security_token: &str) {
        let mut state = self.state();
        access_key_id.clone_into(&mut state.access_key_id);
        secret.clone_into(&mut state.secret);
        security_token.clone_into(&mut state.security_token);
    }

    /// Adds a record, without the API, and returns its id. The domain is the first zone where
    /// `record.domain` is empty.
    pub fn insert(&self, mut record: AliRecord) -> String {
        if record.domain.is_empty() {
            self.zone.clone_into(&mut record.domain);
        }
        self.state().add(record)
    }

    /// Changes a record, without the API.
    pub fn edit(&self, id: &str, change: impl FnOnce(&mut AliRecord)) {
        let mut state = self.state();
        let record = state.records.iter_mut().find(|record| record.id == id);
        change(record.expect("a record with this id"));
    }

    /// Removes a record, without the API.
    pub fn remove(&self, id: &str) {
        self.state().records.retain(|record| record.id != id);
    }

    /// The records of a name of the first zone.
    fn standing(&self, name: &str) -> impl Iterator<Item = AliRecord> {
        let (zone, rr) = (self.zone.clone(), in_unicode(relative(name, &self.zone)));
        let here = move |record: &AliRecord| record.domain == zone && record.rr == rr;
        self.records().into_iter().filter(here)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

#[async_trait]
impl Vendor for AliStub {
    fn binding(&self) -> Binding {
        let state = self.state();
        let credentials =
            [("access-key-id", &*state.access_key_id), ("access-key-secret", &*state.secret)];
        Binding::at(&self.url(), "alidns", &credentials)
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("access-key-secret", "wrong")
    }

    fn zone(&self) -> &str {
        &self.zone
    }

    fn front(&self) -> &dyn AnyFront {
        &**self
    }

    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        self.insert(AliRecord {
            remark: Some("rack 7".to_owned()),
            ..AliRecord::new(relative(name, &self.zone), "A", address)
        });
        true
    }

    async fn extras(&self, name: &str) -> String {
        let remarks = self.standing(name).map(|record| record.remark);
        remarks.map(Option::unwrap_or_default).collect::<Vec<_>>().join("\n")
    }

    fn line(&self) -> Option<&'static str> {
        Some("CT")
    }

    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let line = if line == "CT" { "telecom" } else { line };
        let of_set = |record: &AliRecord| record.rtype == "A" && record.line == line;
        let records = self.standing(name).filter(of_set);
        let records = records.filter(|record| record.enabled && record.weight > 0);
        sorted(records.map(|record| record.value))
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let ids: Vec<String> = self
            .standing(name)
            .filter(|record| record.rtype == rtype && record.line == "default")
            .map(|record| record.id)
            .collect();
        let (kept, others) = ids.split_first().expect("a set to meddle with");
        self.edit(kept, |record| {
            let (priority, value) = match content.split_once(' ') {
                Some((priority, host)) if rtype == "MX" => (priority.parse().ok(), host),
                _ => (record.priority, content.trim_matches('"')),
            };
            record.priority = priority;
            value.clone_into(&mut record.value);
        });
        others.iter().for_each(|id| self.remove(id));
    }
}

impl AliRecord {
    /// An enabled, unlocked record of the first zone, with the smallest TTL, on the default line.
    pub fn new(rr: &str, rtype: &str, value: &str) -> Self {
        Self {
            id: String::new(),
            domain: String::new(),
            rr: rr.to_owned(),
            rtype: rtype.to_owned(),
            value: value.to_owned(),
            line: "default".to_owned(),
            ttl: MIN_TTL,
            priority: None,
            enabled: true,
            locked: false,
            remark: None,
            weight: 1,
            is_balanced: true,
        }
    }

    fn to_json(&self) -> Value {
        let mut json = json!({
            "RecordId": self.id, "DomainName": self.domain, "RR": self.rr, "Type": self.rtype,
            "Value": self.value, "Line": self.line, "TTL": self.ttl, "Locked": self.locked,
            "Status": if self.enabled { "ENABLE" } else { "DISABLE" }, "Weight": self.weight,
        });
        if let Some(priority) = self.priority {
            json["Priority"] = priority.into();
        }
        if let Some(remark) = &self.remark {
            json["Remark"] = remark.as_str().into();
        }
        json
    }

    /// Do the two have the same name and line?
    fn beside(&self, other: &Self) -> bool {
        self.id != other.id
            && self.domain == other.domain
            && self.rr.eq_ignore_ascii_case(&other.rr)
            && self.line == other.line
    }
}
