//! Converts the records of Alibaba Cloud DNS to the SDK's form, and checks which contents the service can store.

use portolan_plugin::{
    content::{from_plain, through_plain, txt_to_plain},
    dns::{RecordKey, RecordValue},
    names::absolute,
    records::{Record, takes_weight},
};
use serde::Deserialize;

use crate::line::LINES;

/// The supported record types. The service also has types that are not DNS, such as `REDIRECT_URL`.
pub(crate) const RECORD_TYPES: &[&str] = &["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];

/// The name of the attribute for a record's remark, the only attribute that this provider has.
pub(crate) const REMARK: &str = "remark";

/// The longest TXT value, in bytes.
const MAX_TXT: usize = 512;

/// A record as the service returns it.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceRecord {
    pub(crate) record_id: String,
    #[serde(rename = "RR")]
    pub(crate) rr: String,
    #[serde(rename = "Type")]
    pub(crate) rtype: String,
    pub(crate) value: String,
    pub(crate) line: String,
    #[serde(rename = "TTL")]
    pub(crate) ttl: u32,
    #[serde(default)]
    pub(crate) status: String,
    #[serde(default)]
    pub(crate) locked: bool,
    #[serde(default)]
    pub(crate) priority: Option<u16>,
    #[serde(default)]
    pub(crate) weight: Option<u32>,
    /// Whether weighting is enabled for the record's name, type and line. Only DescribeDomainRecords returns this
    /// field.
    #[serde(default)]
    pub(crate) lba_status: Option<bool>,
    #[serde(default)]
    pub(crate) remark: Option<String>,
}

impl ServiceRecord {
    /// The record in the form that the SDK uses for all services.
    pub(crate) fn into_record(self, zone: &str) -> Record {
        let locked = "is locked; unlock it in the Alibaba Cloud DNS console";
        let enabled = !self.status.eq_ignore_ascii_case("disable");
        let is_weighed = enabled && self.lba_status != Some(false) && takes_weight(&self.rtype);
        Record {
            key: RecordKey::new(
                absolute(&self.rr, zone),
                self.rtype.to_ascii_uppercase(),
                LINES.ours(&self.line),
            ),
            ttl: self.ttl,
            value: RecordValue {
                weight: self.weight.filter(|_| is_weighed),
                enabled,
                ..RecordValue::new(from_plain(&self.rtype, self.priority, &self.value))
            },
            locked: self.locked.then(|| locked.to_owned()),
            extras: String::new(),
            attributes: Vec::new(),
            id: self.record_id,
        }
        .with_attributes(&[(REMARK, self.remark.into())])
    }
}

/// Predicts the record content that the DNS service returns after `content` (in canonical form) is written. The error
/// says why the service would refuse or alter it.
pub(crate) fn read_back(rtype: &str, content: &str) -> Result<String, String> {
    if rtype == "TXT"
        && let Some(flaw) = txt_flaw(&txt_to_plain(content)?)
    {
        return Err(format!("the service {flaw} of the TXT value `{content}`"));
    }
    let mut words = content.split(' ');
    match (rtype, words.next().map(str::parse), words.next_back()) {
        ("MX", Some(Ok(0 | 51..=u16::MAX)), _) => {
            Err(format!("the service has MX preferences from 1 to 50, and not `{content}`"))
        }
        ("MX" | "SRV", _, Some(".")) => {
            Err(format!("the service refuses the target `.` of `{content}`"))
        }
        _ => through_plain(rtype, content),
    }
}

/// How Alibaba Cloud DNS would reject or alter a TXT value. The source is the open-source tool DNSControl, as of
/// December 2025.
fn txt_flaw(text: &str) -> Option<&'static str> {
    let mut backslashes = text.as_bytes().split(|byte| *byte != b'\\');
    if text.len() > MAX_TXT {
        Some("takes at most 512 bytes")
    } else if text.contains('"') {
        Some("removes the inner quotation marks")
    } else if text.ends_with(' ') {
        Some("removes the spaces at the end")
    } else if backslashes.any(|run| run.len() % 2 == 1) {
        Some("changes an unpaired backslash")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{content::to_plain, records::sets};

    use super::*;

    fn record(json: serde_json::Value) -> Record {
        let mut whole = serde_json::json!({
            "RecordId": "1", "RR": "www", "Type": "A", "Value": "192.0.2.1", "Line": "default",
            "TTL": 600, "Status": "ENABLE", "Locked": false,
        });
        whole.as_object_mut().unwrap().extend(json.as_object().unwrap().clone());
        let record: ServiceRecord = serde_json::from_value(whole).unwrap();
        record.into_record("example.com")
    }

    #[test]
    fn records_of_one_name_type_and_line_are_one_set() {
        let records = vec![
            record(serde_json::json!({ "RecordId": "3", "Line": "telecom", "Weight": 1 })),
            record(
                serde_json::json!({ "RecordId": "2", "Value": "192.0.2.2", "TTL": 60, "Status": "Disable" }),
            ),
            record(serde_json::json!({ "RecordId": "4", "Type": "REDIRECT_URL" })),
            record(serde_json::json!({ "RecordId": "1", "Weight": 5, "Remark": "eu" })),
            record(
                serde_json::json!({ "RecordId": "5", "RR": "@", "Type": "MX", "Value": "mail.example.com", "Priority": 10 }),
            ),
        ];
        let sets = sets(records, RECORD_TYPES);
        let keys: Vec<_> = sets
            .iter()
            .map(|s| (s.key.name.as_str(), s.key.rtype.as_str(), s.key.line.as_str()))
            .collect();
        assert_eq!(
            keys,
            [
                ("example.com", "MX", "default"),
                ("www.example.com", "A", "default"),
                ("www.example.com", "A", "CT")
            ]
        );
        assert_eq!(sets[0].values[0].content, "10 mail.example.com");
        assert_eq!(sets[1].handle, "1,2");
        assert_eq!(sets[1].ttl, 60);
        assert!(sets[1].values[0].enabled);
        assert!(!sets[1].values[1].enabled);
        assert_eq!(sets[1].shared_attribute(REMARK).unwrap().into_text(), "eu");
        assert_eq!(sets[2].attributes, []);
    }

    #[test]
    fn record_contents_round_trip() {
        for (rtype, content) in [
            ("A", "192.0.2.1"),
            ("MX", "10 mail.example.com"),
            ("SRV", "1 2 443 host.example.com"),
            ("CAA", "0 issue \"letsencrypt.org\""),
            ("TXT", "\"v=spf1 include:a.example ~all\""),
            ("TXT", r#""a \"quoted\" word \\ and \195\169""#),
        ] {
            let (priority, value) = to_plain(rtype, content).unwrap();
            let record =
                record(serde_json::json!({ "Type": rtype, "Value": value, "Priority": priority }));
            assert_eq!(record.value.content, content, "{rtype}");
            assert_eq!(through_plain(rtype, content).as_deref(), Ok(content));
        }
    }
}
