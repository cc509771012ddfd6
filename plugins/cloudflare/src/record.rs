//! Converts records between Cloudflare's JSON and the SDK's form.

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    content::{all::canonical, txt_content},
    dns::{RecordKey, RecordSet, RecordValue},
    names::without_dot,
    records::Record,
    sets::DEFAULT_LINE,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::data::{self, Pieces};

/// The supported record types, which are all that Cloudflare offers.
pub(crate) const RECORD_TYPES: &[&str] = &[
    "A",
    "AAAA",
    ALIAS,
    "CAA",
    "CERT",
    "CNAME",
    "DNSKEY",
    "DS",
    "HTTPS",
    "LOC",
    "MX",
    "NAPTR",
    "NS",
    "OPENPGPKEY",
    "PTR",
    "SMIMEA",
    "SRV",
    "SSHFP",
    "SVCB",
    "TLSA",
    "TXT",
    "URI",
];

/// The record type that stands for a CNAME at the zone apex. Cloudflare answers queries for such a record with the
/// addresses of the CNAME's target.
pub(crate) const ALIAS: &str = "ALIAS";

/// The types whose records can be behind the service's proxy.
pub(crate) const PROXIABLE: &[&str] = &["A", "AAAA", ALIAS, "CNAME"];

/// The TTL that means "automatic". Records behind the proxy have no other.
pub(crate) const AUTOMATIC_TTL: u32 = 1;

/// The TTL that resolvers get for a record with the automatic TTL, in seconds.
const AUTOMATIC_SECONDS: u32 = 300;

/// The name of the attribute that marks a record as behind Cloudflare's proxy.
pub(crate) const PROXIED: &str = "proxied";

/// Why a record with `meta.read_only` cannot be changed.
const READ_ONLY: &str = "is read-only, because it belongs to a Worker or another product of Cloudflare; release it there";

/// A record or a zone as the service returns it. One type serves both, because each type's parser adds some KB to the
/// component.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: String,
    pub(crate) name: String,
    /// A record's type, such as `A`, or a zone's type, such as `full`.
    #[serde(rename = "type", default)]
    pub(crate) kind: String,
    /// A zone's status, such as `active`. Absent for records.
    pub(crate) status: Option<String>,
    /// A zone's subscription plan. Absent for records.
    pub(crate) plan: Option<Details>,
    /// A record's TTL. This and the following fields are absent for zones.
    ttl: Option<u32>,
    content: Option<String>,
    /// The priority of an MX or URI record, or of an SRV record in the API's older format.
    priority: Option<u16>,
    /// The record's content as separate fields, for the record types that Cloudflare stores that way.
    data: Option<Value>,
    proxied: Option<bool>,
    comment: Option<String>,
    tags: Option<Vec<String>>,
    settings: Option<Details>,
    meta: Option<Details>,
}

/// The fields of a reply's nested objects: a zone's plan, a list's paging, and a record's settings and `meta`. One type serves
/// all, to keep the component small.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Details {
    /// The id of a zone's plan, such as `enterprise`.
    pub(crate) legacy_id: Option<String>,
    /// The number of entries on all pages of a list.
    pub(crate) total_count: Option<usize>,
    /// Whether another product of the service, such as a Worker, owns the record.
    read_only: Option<bool>,
    /// This and the following fields are a record's settings.
    flatten_cname: Option<bool>,
    ipv4_only: Option<bool>,
    ipv6_only: Option<bool>,
}

impl Entry {
    /// The record in the form that the SDK uses for all services.
    pub(crate) fn into_record(self, zone: &str) -> Record {
        let mut rtype = self.kind.to_ascii_uppercase();
        let name = without_dot(&self.name);
        if rtype == "CNAME" && name == zone {
            ALIAS.clone_into(&mut rtype);
        }
        let attributes = self.attributes();
        let is_locked = self.meta.as_ref().is_some_and(|it| it.read_only == Some(true));
        let record = Record {
            value: RecordValue::new(self.content(&rtype)),
            extras: String::new(),
            attributes: Vec::new(),
            id: self.id,
            key: RecordKey::new(name, rtype, DEFAULT_LINE),
            ttl: self.ttl.unwrap_or(AUTOMATIC_TTL),
            locked: is_locked.then(|| READ_ONLY.to_owned()),
        };
        record.with_attributes(&attributes)
    }

    /// The record's value in the canonical spelling.
    fn content(&self, rtype: &str) -> String {
        let plain = self.content.clone().unwrap_or_default();
        let joined = self.data.as_ref().and_then(|data| data::join(rtype, self.priority, data));
        let written = match (rtype, self.priority, joined) {
            (_, _, Some(joined)) => joined,
            ("MX", Some(priority), _) => format!("{priority} {plain}"),
            // The TXT content was entered without quotation marks.
            ("TXT", ..) if !plain.starts_with('"') => return txt_content(plain.as_bytes()),
            // In an older format, the service stores the priority of SRV records separately, as for MX records.
            ("SRV", Some(priority), _) if plain.split_ascii_whitespace().count() == 3 => {
                format!("{priority} {plain}")
            }
            _ => plain,
        };
        canonical(rtype, &written).unwrap_or(written)
    }

    fn attributes(&self) -> [(&'static str, AttributeValue); 6] {
        let switch = |is_on: Option<bool>| AttributeValue::Boolean(is_on == Some(true));
        let settings = self.settings.as_ref();
        [
            (PROXIED, switch(self.proxied)),
            ("comment", self.comment.clone().into()),
            ("tags", AttributeValue::Texts(self.tags.clone().unwrap_or_default())),
            ("flatten_cname", switch(settings.and_then(|it| it.flatten_cname))),
            ("ipv4_only", switch(settings.and_then(|it| it.ipv4_only))),
            ("ipv6_only", switch(settings.and_then(|it| it.ipv6_only))),
        ]
    }
}

/// Whether this record is behind the service's proxy.
pub(crate) fn is_proxied(record: &Record) -> bool {
    record.attribute(PROXIED).is_some()
}

/// Adds the facts about how the service serves a set: whether it is proxied, and the real TTL if the TTL is automatic.
pub(crate) fn served(set: RecordSet, is_proxied: bool) -> RecordSet {
    let set = if is_proxied { set.behind_proxy() } else { set };
    if set.ttl == AUTOMATIC_TTL { set.with_resolver_ttl(AUTOMATIC_SECONDS) } else { set }
}

/// A record's settings in a write request. Omitted settings stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Settings {
    #[serde(skip_serializing_if = "Option::is_none")]
    flatten_cname: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ipv4_only: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ipv6_only: Option<bool>,
}

/// A record in a batch: to add, to update (with an id), or to delete (with an id alone). Fields that an
/// update leaves out stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Writing<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    rtype: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<String>,
    /// The priority of an MX or URI record.
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Pieces>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) proxied: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    comment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<Settings>,
}

impl<'a> Writing<'a> {
    /// Deletes the record with this id.
    pub(crate) fn deletion(id: &'a str) -> Self {
        Self { id: Some(id), ..Self::default() }
    }

    /// Builds the write for one value of a set from its canonical content. The error says why the service cannot store
    /// it.
    pub(crate) fn new(set: &'a RecordSet, content: &str) -> Result<Self, String> {
        let rtype = match set.key.rtype.as_str() {
            ALIAS => "CNAME",
            rtype => rtype,
        };
        let switch = |name| set.attribute(content, name).map(|it| it.is_set());
        let settings = Settings {
            flatten_cname: switch("flatten_cname"),
            ipv4_only: switch("ipv4_only"),
            ipv6_only: switch("ipv6_only"),
        };
        let mut writing = Self {
            proxied: switch(PROXIED),
            comment: set.attribute(content, "comment").map(AttributeValue::into_text),
            tags: set.attribute(content, "tags").map(AttributeValue::into_texts),
            settings: Some(settings).filter(|it| *it != Settings::default()),
            name: Some(&set.key.name),
            rtype: Some(rtype),
            ttl: Some(set.ttl),
            ..Self::default()
        };
        let mut rest = content;
        if matches!(rtype, "MX" | "URI") {
            let parts = content
                .split_once(' ')
                .and_then(|(priority, rest)| Some((priority.parse().ok()?, rest)));
            let (priority, after) =
                parts.ok_or_else(|| format!("`{content}` is not a canonical {rtype} content"))?;
            writing.priority = Some(priority);
            rest = after;
        }
        writing.data = data::split(rtype, rest)?;
        writing.content = writing.data.is_none().then(|| rest.to_owned());
        Ok(writing)
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::set;
    use serde_json::json;

    use super::*;

    fn record(json: Value) -> Record {
        let mut whole = json!({
            "id": "1", "name": "www.example.com", "type": "A", "content": "192.0.2.1", "ttl": 300,
            "proxiable": true, "proxied": false, "settings": {}, "meta": {}, "comment": null,
            "tags": [], "created_on": "2014-01-01T05:20:00.12345Z",
        });
        let given = json.as_object().unwrap().clone();
        whole.as_object_mut().unwrap().extend(given);
        let record: Entry = serde_json::from_value(whole).unwrap();
        record.into_record("example.com")
    }

    #[test]
    fn contents_are_written_as_the_service_wants_them() {
        for (rtype, content, expected) in [
            ("A", "192.0.2.1", json!({ "content": "192.0.2.1" })),
            ("MX", "10 mail.example.com", json!({ "content": "mail.example.com", "priority": 10 })),
            (
                "SRV",
                "1 2 443 host.example.com",
                json!({ "data": { "priority": 1, "weight": 2, "port": 443, "target": "host.example.com" } }),
            ),
            (
                "CAA",
                r#"0 issue "ca.example; a=\"b\"""#,
                json!({ "data": { "flags": 0, "tag": "issue", "value": "ca.example; a=\"b\"" } }),
            ),
            ("TXT", r#""a" "\"b\"""#, json!({ "content": r#""a" "\"b\"""# })),
            (
                "URI",
                "10 1 \"https://a.example/\"",
                json!({ "priority": 10, "data": { "weight": 1, "target": "https://a.example/" } }),
            ),
        ] {
            let set = set("www.example.com", rtype, &[content]);
            let written = Writing::new(&set, content).unwrap();
            let mut whole = json!({ "name": "www.example.com", "type": rtype, "ttl": 600 });
            let expected = expected.as_object().unwrap().clone();
            whole.as_object_mut().unwrap().extend(expected);
            assert_eq!(serde_json::to_value(written).unwrap(), whole);
        }
        for (rtype, content) in [
            ("CAA", r#"0 issue "\255""#),
            ("MX", "mail.example.com"),
            ("SRV", "1 2 host.example.com"),
        ] {
            let set = set("www.example.com", rtype, &[content]);
            assert!(Writing::new(&set, content).is_err(), "{rtype}");
        }
    }

    #[test]
    fn all_content_formats_read_as_the_canonical_form() {
        for (rtype, priority, content, expected) in [
            ("TXT", None, "v=spf1 -all", "\"v=spf1 -all\""),
            ("TXT", None, "\"é\"", r#""\195\169""#),
            ("MX", Some(10), "Mail.example.com", "10 mail.example.com"),
            ("SRV", Some(1), "2\t443\tHost.example.com", "1 2 443 host.example.com"),
            ("SRV", Some(1), "1 2 443 host.example.com", "1 2 443 host.example.com"),
            (
                "CAA",
                None,
                // The service sometimes separates the fields with tabs.
                "0\tissue\t\"ca.example\"",
                "0 issue \"ca.example\"",
            ),
            ("AAAA", None, "2001:DB8::0:1", "2001:db8::1"),
        ] {
            // Types without structured contents ignore `data`.
            let json = json!({
                "type": rtype, "content": content, "priority": priority, "data": { "flags": "S" },
            });
            assert_eq!(record(json).value.content, expected, "{rtype}");
        }
    }

    #[test]
    fn cname_at_the_zone_apex_reads_as_alias() {
        let own = record(json!({ "name": "example.com", "type": "CNAME", "content": "a.example" }));
        assert_eq!((own.key.rtype.as_str(), own.value.content.as_str()), (ALIAS, "a.example"));
        let set = set("example.com", ALIAS, &["a.example"]);
        let written = serde_json::to_value(Writing::new(&set, "a.example").unwrap()).unwrap();
        assert_eq!(written["type"], "CNAME");
        let other = record(json!({ "type": "CNAME", "content": "a.example" }));
        assert_eq!(other.key.rtype, "CNAME");
    }

    #[test]
    fn a_record_has_the_attributes_that_are_set() {
        assert_eq!(record(json!({})).attributes, []);
        let noted = record(json!({
            "proxied": true, "comment": "rack\n7", "tags": ["owner:dns", "eu"],
            "settings": { "ipv4_only": true, "ipv6_only": false },
        }));
        assert_eq!(noted.attribute("comment").unwrap().into_text(), "rack\n7");
        assert_eq!(noted.attribute("tags").unwrap().into_texts(), ["owner:dns", "eu"]);
        assert!(noted.attribute("ipv4_only").is_some() && noted.attribute("ipv6_only").is_none());
        assert!(is_proxied(&noted));
        assert!(!is_proxied(&record(json!({ "comment": "proxied" }))));
    }
}
