//! The objects in DNSPod's replies, and the conversion of its records.

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    content::{from_plain, to_plain, with_dots},
    dns::{RecordKey, RecordValue},
    names::{absolute, without_dot},
    records::Record,
};
use serde::Deserialize;

use crate::line;

/// The supported record types. The service also has types that are not DNS, such as `显性URL`.
pub(crate) const RECORD_TYPES: &[&str] = &["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];

/// The name of the attribute for a record's remark, the only attribute that this provider has.
pub(crate) const REMARK: &str = "remark";

/// Any object in a DNSPod reply: a record, zone, line, package, count or error. Each fills in only its own fields. They
/// all share one struct and one number type, because every further type's parser adds some KB to the plugin.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Entry {
    record_id: Option<u64>,
    pub(crate) name: Option<String>,
    #[serde(rename = "Type")]
    rtype: Option<String>,
    pub(crate) value: Option<String>,
    line: Option<String>,
    pub(crate) line_id: Option<String>,
    #[serde(rename = "TTL")]
    ttl: Option<u64>,
    #[serde(rename = "MX")]
    mx: Option<u64>,
    weight: Option<u64>,
    pub(crate) status: Option<String>,
    remark: Option<String>,
    #[serde(rename = "DefaultNS")]
    default_ns: Option<bool>,
    /// A zone's name in A-label form.
    pub(crate) punycode: Option<String>,
    /// The code of a zone's package (subscription plan).
    pub(crate) grade: Option<String>,
    /// The code of a package (subscription plan).
    pub(crate) domain_grade: Option<String>,
    /// The smallest TTL that a DNSPod package (subscription plan) allows.
    pub(crate) min_ttl: Option<u64>,
    /// The total number of records in a list.
    pub(crate) total_count: Option<u64>,
    /// The total number of zones in a list.
    pub(crate) domain_total: Option<u64>,
    pub(crate) code: String,
    pub(crate) message: String,
}

impl Entry {
    /// The record in the form that the SDK uses for all services, or `None` if the service returned only
    /// a part of it.
    pub(crate) fn into_record(self, zone: &str) -> Option<Record> {
        let rtype = self.rtype?.to_ascii_uppercase();
        let remark = self.remark.filter(|remark| !remark.is_empty());
        let default_ns = "is one of the zone's own name servers, which DNSPod keeps";
        Some(
            Record {
                id: self.record_id?.to_string(),
                ttl: u32::try_from(self.ttl?).ok()?,
                value: RecordValue {
                    content: from_plain(&rtype, self.mx, &self.value?),
                    weight: self.weight.and_then(|written| weight(&rtype, written)),
                    enabled: !self.status?.eq_ignore_ascii_case("disable"),
                },
                key: RecordKey::new(
                    absolute(&self.name?, zone),
                    rtype,
                    line::from_service(&self.line_id?, &self.line?),
                ),
                locked: (self.default_ns == Some(true)).then(|| default_ns.to_owned()),
                extras: String::new(),
                attributes: Vec::new(),
            }
            .with_attributes(&[(REMARK, remark.into())]),
        )
    }

    /// The totals of an empty list, all zero. They stand in for the totals that DNSPod may omit when a list is empty.
    pub(crate) fn count_of_nothing() -> Self {
        Self { total_count: Some(0), domain_total: Some(0), ..Self::default() }
    }

    /// The zone's name, if this is a zone.
    pub(crate) fn zone_name(&self) -> Option<String> {
        let a_labels = self.punycode.as_ref().filter(|name| !name.is_empty());
        a_labels.or(self.name.as_ref()).map(|name| without_dot(name))
    }
}

/// Converts a record's weight. For address and CNAME records, a weight of 0 is kept: it may mean that the record is not
/// served, so it must never compare equal to a desired weight. For other types, 0 becomes `None`.
fn weight(rtype: &str, written: u64) -> Option<u32> {
    let counts = written != 0 || matches!(rtype, "A" | "AAAA" | "CNAME");
    u32::try_from(written).ok().filter(|_| counts)
}

/// The record's remark (its comment), which must be sent again with every update to keep it.
pub(crate) fn remark(record: &Record) -> Option<String> {
    record.attribute(REMARK).map(AttributeValue::into_text)
}

/// Converts a canonical content to the service's form: the preference of an MX record, and the value.
/// The error says why the service cannot hold it.
pub(crate) fn write(rtype: &str, content: &str) -> Result<(Option<u16>, String), String> {
    let (preference, value) = to_plain(rtype, content)?;
    let value = match rtype {
        "MX" | "TXT" => value,
        _ => with_dots(rtype, &value),
    };
    Ok((preference, value))
}

#[cfg(test)]
mod tests {
    use portolan_plugin::content::through_plain;

    use super::*;

    fn record(json: serde_json::Value) -> Record {
        let mut whole = serde_json::json!({
            "RecordId": 1, "Name": "www", "Type": "A", "Value": "192.0.2.1", "Line": "默认",
            "LineId": "0", "TTL": 600, "MX": 0, "Weight": null, "Status": "ENABLE", "Remark": "",
            "MonitorStatus": "", "UpdatedOn": "2021-03-28 11:27:09", "DefaultNS": false,
        });
        whole.as_object_mut().unwrap().extend(json.as_object().unwrap().clone());
        let entry: Entry = serde_json::from_value(whole).unwrap();
        entry.into_record("example.com").unwrap()
    }

    #[test]
    fn record_is_converted_with_all_its_fields() {
        let plain = record(serde_json::json!({}));
        assert_eq!((plain.id.as_str(), plain.ttl), ("1", 600));
        assert_eq!(plain.key.name, "www.example.com");
        assert_eq!(plain.key.line, "default");
        assert_eq!((plain.value.weight, plain.value.enabled), (None, true));
        assert_eq!((plain.locked, plain.attributes), (None, vec![]));

        let other = record(serde_json::json!({
            "Name": "@", "Line": "电信", "LineId": "10=0", "Weight": 20, "Status": "DISABLE",
            "Remark": "rack 7", "DefaultNS": true,
        }));
        assert_eq!(other.key.name, "example.com");
        assert_eq!(other.key.line, "CT");
        assert_eq!((other.value.weight, other.value.enabled), (Some(20), false));
        assert!(other.locked.is_some());
        assert_eq!(remark(&other).as_deref(), Some("rack 7"));
        assert_eq!(record(serde_json::json!({ "Weight": 0 })).value.weight, Some(0));
    }

    #[test]
    fn record_with_a_missing_field_is_not_converted() {
        for missing in ["RecordId", "Name", "Type", "Value", "LineId", "Line", "TTL", "Status"] {
            let mut whole = serde_json::json!({
                "RecordId": 1, "Name": "www", "Type": "A", "Value": "192.0.2.1", "Line": "默认",
                "LineId": "0", "TTL": 600, "Status": "ENABLE",
            });
            whole.as_object_mut().unwrap().remove(missing);
            let entry: Entry = serde_json::from_value(whole).unwrap();
            assert_eq!(entry.into_record("example.com"), None, "{missing}");
        }
    }

    #[test]
    fn record_contents_round_trip() {
        for (rtype, content) in [
            ("A", "192.0.2.1"),
            ("CNAME", "www.example.net"),
            ("MX", "10 mail.example.com"),
            ("SRV", "1 2 443 host.example.com"),
            ("CAA", "0 issue \"letsencrypt.org\""),
            ("TXT", "\"v=spf1 include:a.example ~all\""),
            ("TXT", r#""a \"quoted\" word \\ and \195\169""#),
        ] {
            let (mx, value) = write(rtype, content).unwrap();
            let record = record(serde_json::json!({ "Type": rtype, "Value": value, "MX": mx }));
            assert_eq!(record.value.content, content, "{rtype}");
            assert_eq!(through_plain(rtype, content).as_deref(), Ok(content));
        }
        assert!(write("MX", "mail.example.com").is_err());
        assert_eq!(through_plain("TXT", "\"a b\" \"c\"").as_deref(), Ok("\"a bc\""));
    }
}
