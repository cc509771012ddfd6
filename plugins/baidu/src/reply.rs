//! The response types of Baidu's DNS API. An empty list may be null.

use portolan_plugin::{
    content::from_plain,
    dns::{RecordKey, RecordValue},
    names::{absolute, without_dot},
    records::{HostedZone, Record},
};
use serde::Deserialize;

use crate::line;

/// The number of the enterprise edition of Baidu's DNS service, which offers separate DNS lines for provinces.
pub(crate) const ENTERPRISE: u32 = 2;

/// The reply to any request. Each request fills in only its own fields, and an error fills in `code`, `message` and
/// `request_id`. One type serves all, because each type's parser adds some KB to the component.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Reply {
    pub(crate) is_truncated: Option<bool>,
    pub(crate) next_marker: Option<String>,
    pub(crate) zones: Option<Vec<Named>>,
    pub(crate) records: Option<Vec<ServiceRecord>>,
    pub(crate) line_list: Option<Vec<Named>>,
    pub(crate) code: Option<String>,
    pub(crate) message: Option<String>,
    pub(crate) request_id: Option<String>,
}

/// A zone or a group of DNS lines, as Baidu's API lists it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Named {
    pub(crate) name: String,
    product_version: Option<String>,
}

impl Named {
    /// Converts an entry of Baidu's zone list to a `HostedZone`. Requests identify zones by name, so the id is the name
    /// as Baidu spells it, possibly in Unicode.
    pub(crate) fn hosted(self) -> HostedZone {
        let (edition, min_ttl) = match self.product_version.as_deref() {
            Some("flagship") => (ENTERPRISE, 1),
            Some("discount") => (1, 120),
            // For any other Baidu DNS edition (pricing tier), assume the limits of the free one. Those are valid in
            // every edition.
            _ => (0, 300),
        };
        HostedZone { id: without_dot(&self.name), name: self.name, edition, min_ttl }
    }
}

#[derive(Deserialize)]
pub(crate) struct ServiceRecord {
    id: String,
    rr: String,
    #[serde(rename = "type")]
    rtype: String,
    line: String,
    value: String,
    ttl: u32,
    status: String,
    priority: Option<u16>,
    description: Option<String>,
}

impl ServiceRecord {
    /// Converts the record to the SDK's form, with its description as the attribute `remark`.
    pub(crate) fn into_record(self, zone: &str) -> Record {
        // The service may omit an MX preference of 0.
        let preference = Some(self.priority.unwrap_or(0));
        let line = line::from_service(&self.line);
        Record {
            id: self.id,
            ttl: self.ttl,
            value: RecordValue {
                enabled: self.status == "running",
                ..RecordValue::new(from_plain(&self.rtype, preference, &self.value))
            },
            key: RecordKey::new(absolute(&self.rr, zone), self.rtype, &line),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
        .with_attributes(&[(REMARK, self.description.into())])
    }
}

/// The name of the attribute for a record's description, the only attribute that this provider has.
pub(crate) const REMARK: &str = "remark";
