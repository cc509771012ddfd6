//! The response types of Volcengine's DNS API. An empty list may be null.

use portolan_plugin::{
    content::from_plain,
    dns::{RecordKey, RecordValue},
    lines::Codes,
    names::absolute,
    pages::Item,
    records::{HostedZone, Record, takes_weight},
};
use serde::Deserialize;

pub(crate) const LINES: Codes = Codes(["default", "telecom", "unicom", "mobile", "edu", "oversea"]);

/// The result of any API action. Each action fills in only its own fields. One type serves all, because each type's
/// parser adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Reply {
    #[serde(alias = "Total")]
    pub(crate) total_count: Option<usize>,
    pub(crate) zones: Option<Vec<Zone>>,
    pub(crate) records: Option<Vec<ServiceRecord>>,
    pub(crate) record_sets: Option<Vec<ServiceSet>>,
    pub(crate) lines: Option<Vec<Line>>,
    pub(crate) customer_lines: Option<Vec<Line>>,
    #[serde(rename = "RecordID")]
    pub(crate) record_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Zone {
    #[serde(rename = "ZID")]
    id: u64,
    zone_name: String,
    trade_code: Option<String>,
}

impl Zone {
    /// Converts a listed zone to the SDK's form. `edition` is set to the highest tier of DNS lines that the zone's paid
    /// plan allows.
    pub(crate) fn hosted(self) -> HostedZone {
        let (edition, min_ttl) = match self.trade_code.as_deref() {
            Some("ultimate_exclusive_inner") => (5, 1),
            Some("ultimate_inner") => (4, 1),
            Some("enterprise_inner") => (3, 60),
            Some("professional_inner") => (2, 300),
            // For any other edition (subscription plan) of the DNS service, assume the free edition's limits, which are
            // valid in all editions.
            _ => (1, 600),
        };
        HostedZone { name: self.zone_name, id: self.id.to_string(), edition, min_ttl }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceRecord {
    #[serde(rename = "RecordID")]
    id: String,
    host: String,
    #[serde(rename = "Type")]
    rtype: String,
    line: String,
    value: String,
    #[serde(rename = "TTL")]
    ttl: u32,
    enable: bool,
    weight: Option<u32>,
    remark: Option<String>,
}

impl ServiceRecord {
    /// Converts the record to the SDK's form, with its stored weight even if load balancing is off.
    pub(crate) fn into_record(self, zone: &str) -> Record {
        Record {
            id: self.id,
            ttl: self.ttl,
            value: RecordValue {
                content: from_plain(&self.rtype, None::<u16>, &self.value),
                weight: self.weight.filter(|_| takes_weight(&self.rtype)),
                enabled: self.enable,
            },
            key: key(zone, &self.host, self.rtype, &self.line),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
        .with_attributes(&[("remark", self.remark.into())])
    }
}

/// A record set as Volcengine stores it: the settings that all records of one name, type and line share.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceSet {
    #[serde(rename = "ID")]
    id: String,
    host: String,
    #[serde(rename = "Type")]
    rtype: String,
    line: String,
    /// Whether load balancing is on for the set. Weights have an effect only then.
    #[serde(default)]
    pub(crate) weight_enabled: bool,
}

impl ServiceSet {
    pub(crate) fn key(&self, zone: &str) -> RecordKey {
        key(zone, &self.host, self.rtype.clone(), &self.line)
    }
}

impl Item for ServiceSet {
    fn id(&self) -> &str {
        &self.id
    }
}

/// A built-in DNS line of the service, or a custom line of the account.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Line {
    #[serde(alias = "Line")]
    pub(crate) value: String,
    #[serde(alias = "NameCN")]
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) level: u32,
}

fn key(zone: &str, host: &str, rtype: String, line: &str) -> RecordKey {
    RecordKey::new(absolute(host, zone), rtype, LINES.ours(line))
}
