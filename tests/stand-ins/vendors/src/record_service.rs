//! Stand-ins for services that keep single records on lines, behind a JSON API with access keys: Volcengine, Baidu and
//! JD Cloud. They share a store and its rules; each has its own API and signature.

mod baidu;
mod jdcloud;
mod signature;
mod store;
mod volcengine;

use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;

use crate::{
    front::{Answer, Call, Front, Service},
    text::{relative, sorted},
    trouble::{AnyFront, lock},
    vendor::{Binding, Vendor},
};
pub use signature::AccessKey;
pub use store::StoredRecord;
use store::{Store, Zone};

/// A remark that somebody has made in the console. At JD Cloud, it stands for the mark of a resource.
const NOTE: &str = "by \"hand\"";

/// What differs between the services.
struct Api {
    plugin: &'static str,
    /// The service's codes for the lines `default`, `CT`, `CU` and `CMCC`.
    lines: [&'static str; 4],
    /// The smallest TTLs of the free edition and of a paid one.
    min_ttls: [u32; 2],
    answer: fn(&mut Store, &Call) -> Answer,
    is_write: fn(&Call) -> bool,
    throttled: fn() -> Answer,
}

/// An account with the zones `example.com` in the free edition and `paid.example.com` in a paid one, and two whose
/// names resemble the first.
pub struct RecordService {
    api: &'static Api,
    store: Mutex<Store>,
    calls: Mutex<Vec<Call>>,
}

impl RecordService {
    /// Volcengine TrafficRoute DNS.
    pub fn volcengine() -> Self {
        Self::new(&volcengine::API)
    }

    /// The public DNS of Baidu AI Cloud.
    pub fn baidu() -> Self {
        Self::new(&baidu::API)
    }

    /// JD Cloud DNS.
    pub fn jdcloud() -> Self {
        Self::new(&jdcloud::API)
    }

    fn new(api: &'static Api) -> Self {
        let zone = |id, name, is_paid| Zone {
            id,
            name,
            is_paid,
            min_ttl: api.min_ttls[usize::from(is_paid)],
        };
        let zones = vec![
            zone(101, "paid.example.com", true),
            zone(102, "example.com.cn", false),
            zone(ZONE_ID, ZONE, false),
            zone(104, "中文.example", false),
        ];
        Self { api, store: Mutex::new(Store::new(zones)), calls: Mutex::default() }
    }

    /// The records of all zones, oldest first.
    pub fn records(&self) -> Vec<StoredRecord> {
        self.store().records.clone()
    }

    /// The requests so far, as they arrived.
    pub fn calls(&self) -> Vec<Call> {
        lock(&self.calls).clone()
    }

    fn store(&self) -> MutexGuard<'_, Store> {
        lock(&self.store)
    }

    /// Whether a record is in the set of this absolute name, type and line, as the daemon calls it.
    fn is_in(&self, record: &StoredRecord, name: &str, rtype: &str, line: &str) -> bool {
        let shared = ["default", "CT", "CU", "CMCC"];
        let place = shared.iter().position(|ours| *ours == line);
        let line = place.map_or(line, |place| self.api.lines[place]);
        record.set() == (ZONE_ID, relative(name, ZONE), rtype, line)
    }
}

const ZONE: &str = "example.com";
const ZONE_ID: u64 = 103;

#[async_trait]
impl Service for RecordService {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        lock(&self.calls).push(call.clone());
        (self.api.answer)(&mut self.store(), call)
    }

    fn is_write(&self, call: &Call) -> bool {
        (self.api.is_write)(call)
    }

    fn throttled(&self, seconds: Option<u32>) -> Answer {
        (self.api.throttled)().retry_after(seconds)
    }
}

impl Front<RecordService> {
    /// How a provider is bound with this key.
    pub fn binding_with(&self, key: &AccessKey) -> Binding {
        let mut credentials = vec![("access-key-id", key.id), ("secret-access-key", key.secret)];
        credentials.extend(key.token.map(|token| ("session-token", token)));
        Binding::at(&self.url(), self.api.plugin, &credentials)
    }
}

#[async_trait]
impl Vendor for Front<RecordService> {
    fn binding(&self) -> Binding {
        self.binding_with(&AccessKey::PERMANENT)
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("secret-access-key", "not-the-secret")
    }

    fn zone(&self) -> &str {
        ZONE
    }

    fn front(&self) -> &dyn AnyFront {
        self
    }

    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        let record = StoredRecord {
            name: relative(name, ZONE).to_owned(),
            rtype: "A".to_owned(),
            value: address.to_owned(),
            ttl: 600,
            note: NOTE.to_owned(),
            ..StoredRecord::new(ZONE_ID, self.api.lines[0])
        };
        self.store().write(record).is_ok()
    }

    async fn extras(&self, name: &str) -> String {
        let records = self.records().into_iter();
        let of_set = records.filter(|record| self.is_in(record, name, "A", "default"));
        of_set.map(|record| record.note).collect()
    }

    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let records = self.records().into_iter();
        let served = records.filter(|it| it.enabled && self.is_in(it, name, "A", line));
        sorted(served.map(|record| record.value))
    }

    fn line(&self) -> Option<&'static str> {
        Some("CT")
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let mut store = self.store();
        let mut records = store.records.iter_mut();
        let record = records.find(|record| self.is_in(record, name, rtype, "default"));
        content.clone_into(&mut record.expect("a record of this name and type").value);
    }
}
