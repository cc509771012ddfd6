//! Zones, records and lines in the service's form.

use std::fmt;

use portolan_plugin::{
    attributes::AttributeValue,
    content::{from_plain, through_plain, to_plain, txt_octets},
    dns::{Error, RecordKey, RecordSet, RecordValue},
    lines::Codes,
    names::{absolute, relative_name},
    records::{HostedZone, PLAIN_WEIGHT, Record, takes_weight},
    signing::Body,
};
use serde::{Deserialize, Deserializer, de::Visitor};

/// JD Cloud's numbers for the lines that mean the same at every provider. The number of the education network is
/// unknown, so `CNEdu` stays untranslated.
pub(crate) const LINES: Codes = Codes(["-1", "1", "2", "3", "CNEdu", "4"]);

/// The longest TXT value, in bytes.
const MAX_TXT: usize = 255;
/// The `resolvingStatus` of a paused record.
const PAUSED: u64 = 4;
/// The attribute that marks a record as pointing to a resource at JD Cloud.
pub(crate) const RESOURCE: &str = "jcloud_resource";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Domain {
    id: u64,
    domain_name: String,
    pack_id: Option<u32>,
    resolving_status: Option<Status>,
}

impl Domain {
    /// Returns why JD Cloud does not serve the zone `name`, if this entry is that zone and it is not served. A zone
    /// that is not yet delegated to JD Cloud counts as served, so that its records can be prepared.
    pub(crate) fn why_unserved(&self, name: &str) -> Option<&'static str> {
        let status = self
            .resolving_status
            .as_ref()
            .filter(|_| self.domain_name.eq_ignore_ascii_case(name))?;
        match status.0? {
            4 => Some("is paused; resume it in the console of JD Cloud"),
            9 => Some("is suspended by its registry"),
            _ => None,
        }
    }

    pub(crate) fn hosted(self) -> HostedZone {
        let edition = self.pack_id.unwrap_or(0);
        HostedZone {
            name: self.domain_name,
            id: self.id.to_string(),
            edition,
            min_ttl: match edition {
                2 => 1,
                1 => 60,
                // For other editions, assume the free edition's limits, which are valid in all editions.
                _ => 120,
            },
        }
    }
}

/// A DNS line: a node in the service's tree of lines, or a custom line of the zone.
#[derive(Deserialize)]
pub(crate) struct View {
    #[serde(rename = "viewId")]
    id: Option<i64>,
    value: Option<i64>,
    #[serde(rename = "viewName")]
    name: Option<String>,
    label: Option<String>,
    disabled: Option<bool>,
    children: Option<Vec<View>>,
}

/// Adds the codes and labels of the lines that the zone can use.
pub(crate) fn flatten(views: Vec<View>, lines: &mut Vec<(String, String)>) {
    for view in views.into_iter().filter(|it| it.disabled != Some(true)) {
        if let (Some(number), Some(label)) = (view.value.or(view.id), view.label.or(view.name)) {
            lines.push((number.to_string(), label));
        }
        flatten(view.children.unwrap_or_default(), lines);
    }
}

/// Converts a Portolan line code to JD Cloud's number for that DNS line.
pub(crate) fn view(code: &str) -> Result<i64, Error> {
    LINES.theirs(code).parse().map_err(|_| {
        Error::Unsupported(format!(
            "this provider has no line `{code}`; use the number that the zone's list of lines shows"
        ))
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceRecord {
    id: u64,
    host_record: String,
    #[serde(rename = "type")]
    rtype: String,
    host_value: String,
    ttl: u32,
    /// The path to the record's line in the tree of lines. The last number is the line itself.
    view_value: Vec<i64>,
    mx_priority: Option<u16>,
    port: Option<u16>,
    weight: Option<u32>,
    jcloud_res: Option<bool>,
    resolving_status: Option<Status>,
}

/// A status number, which the service may send as a number or as a string.
#[derive(PartialEq)]
struct Status(Option<u64>);

impl<'de> Deserialize<'de> for Status {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(None))
    }
}

impl Visitor<'_> for Status {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number or a string")
    }

    fn visit_u64<E>(self, number: u64) -> Result<Self, E> {
        Ok(Self(Some(number)))
    }

    fn visit_str<E>(self, digits: &str) -> Result<Self, E> {
        Ok(Self(digits.parse().ok()))
    }
}

impl ServiceRecord {
    pub(crate) fn into_record(self, zone: &str) -> Record {
        let priority = self.mx_priority.unwrap_or(0);
        let text = match self.rtype.as_str() {
            "SRV" => {
                let (weight, port) = (self.weight.unwrap_or(0), self.port.unwrap_or(0));
                format!("{priority} {weight} {port} {}", self.host_value)
            }
            _ => self.host_value,
        };
        let line = self.view_value.last().unwrap_or(&-1).to_string();

        Record {
            id: self.id.to_string(),
            ttl: self.ttl,
            value: RecordValue {
                content: from_plain(&self.rtype, Some(priority), &text),
                weight: takes_weight(&self.rtype).then_some(self.weight.unwrap_or(PLAIN_WEIGHT)),
                enabled: self.resolving_status != Some(Status(Some(PAUSED))),
            },
            key: RecordKey::new(absolute(&self.host_record, zone), self.rtype, LINES.ours(&line)),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
        .with_attributes(&[(
            RESOURCE,
            self.jcloud_res.filter(|it| *it).map(|_| "true".to_owned()).into(),
        )])
    }
}

/// Builds the request body that adds a record, or that replaces the existing record `standing`.
pub(crate) fn written(
    zone: &str,
    standing: Option<&Record>,
    set: &RecordSet,
    value: &RecordValue,
) -> Result<Body, Error> {
    let key = &set.key;
    let (preference, text) = to_plain(&key.rtype, &value.content).map_err(Error::Invalid)?;
    let mut fields = Body::default()
        .with("hostRecord", relative_name(&key.name, zone)?)
        .with("type", &key.rtype)
        .with("ttl", &set.ttl)
        .with("viewValue", &view(&key.line)?)
        .with("mxPriority", &preference);
    let mut rest = text.as_str();
    if key.rtype == "SRV" {
        for name in ["mxPriority", "weight", "port"] {
            let (number, after) = rest.split_once(' ').unwrap_or_default();
            (fields, rest) = (fields.with(name, &number.parse::<u16>().ok()), after);
        }
    }
    if takes_weight(&key.rtype) {
        fields = fields.with("weight", &value.weight.unwrap_or(PLAIN_WEIGHT));
    }
    if standing.is_some() {
        fields = fields.with("domainName", zone);
    }
    let mark = set.attribute(&value.content, RESOURCE).or_else(|| standing?.attribute(RESOURCE));
    let mark = mark.map(AttributeValue::into_text).unwrap_or_default();
    if !matches!(mark.as_str(), "" | "true") {
        return Err(Error::Invalid("`jcloud_resource` is `true` or empty".into()));
    }
    fields = fields.with("jcloudRes", &!mark.is_empty());
    Ok(fields.with("hostValue", rest).within("req"))
}

/// The content that the service returns after a canonical content is written, or why the service cannot store it.
pub(crate) fn read_back(rtype: &str, content: &str) -> Result<String, String> {
    if rtype == "TXT" && txt_octets(content)?.len() > MAX_TXT {
        return Err(format!("the service takes TXT values of at most {MAX_TXT} bytes"));
    }
    through_plain(rtype, content)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paused_zone_is_refused_but_an_undelegated_zone_is_not() {
        for (status, is_refused) in [(json!(4), true), (json!("9"), true), (json!("5"), false)] {
            let listed = json!({"id": 1, "domainName": "example.com", "resolvingStatus": status});
            let zone: Domain = serde_json::from_value(listed).unwrap();
            assert_eq!(zone.why_unserved("example.com").is_some(), is_refused);
            assert_eq!(zone.why_unserved("ample.com"), None);
        }
    }

    #[test]
    fn record_status_is_a_number_or_string_and_its_line_ends_its_path() {
        for (status, enabled) in [(json!(4), false), (json!("4"), false), (json!("2"), true)] {
            let listed = json!({
                "id": 7, "hostRecord": "@", "type": "A", "hostValue": "192.0.2.1", "ttl": 600,
                "viewValue": [1, 108], "resolvingStatus": status,
            });
            let listed: ServiceRecord = serde_json::from_value(listed).unwrap();
            let record = listed.into_record("example.com");
            assert_eq!(record.value.enabled, enabled);
            assert_eq!(record.key.line, "108");
        }
    }
}
