//! Endpoints, which are the record sets of external-dns.
//!
//! external-dns identifies a record set by name, type and set identifier, and knows no ISP lines. So the line is passed
//! as the set identifier.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{AttributeValue, DomainName, LineCode, RecordKey, RecordType, SetId, canonical};
use portolan_rdata::{quote, strings};
use serde::{Deserialize, Deserializer, Serialize};

use super::ownership;
use crate::gateways::records::EditedSet;

/// The property that the annotation `external-dns.kubernetes.io/webhook-line` becomes.
const LINE_PROPERTY: &str = "webhook/line";
/// The name under which Portolan reports the record attribute `proxied` to external-dns, as a provider-specific
/// property.
const PROXIED_PROPERTY: &str = "cloudflare/proxied";
/// The record attribute that the property `cloudflare/proxied` sets.
pub(super) const PROXIED: &str = "proxied";
/// The label that marks an endpoint as one of external-dns's ownership TXT records. Its value is the name of the owned
/// record.
const OWNED_RECORD: &str = "ownedRecord";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Endpoint {
    dns_name: String,
    #[serde(deserialize_with = "nullable")]
    targets: Vec<String>,
    record_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    set_identifier: String,
    /// The TTL in seconds; 0 leaves it to the provider.
    #[serde(rename = "recordTTL")]
    pub(super) record_ttl: i64,
    #[serde(deserialize_with = "nullable")]
    labels: BTreeMap<String, String>,
    /// The provider-specific properties. Return only those that Portolan stores: external-dns updates an endpoint again
    /// and again if the properties that it reads back differ from those that it wants.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    provider_specific: Vec<Property>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Property {
    name: String,
    value: String,
}

fn properties(proxied: Option<impl ToString>) -> Vec<Property> {
    Vec::from_iter(
        proxied.map(|it| Property { name: PROXIED_PROPERTY.to_owned(), value: it.to_string() }),
    )
}

/// Deserializes `null` as the default value, because Go writes an empty list or map as `null`.
pub(super) fn nullable<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Endpoint {
    pub(super) fn new(key: &RecordKey, set: &EditedSet) -> Self {
        let claimed = ownership::claimed(key);
        let key = claimed.as_ref().unwrap_or(key);
        Self {
            dns_name: key.name.to_string(),
            targets: set.contents().map(|it| target(&key.rtype, it)).collect(),
            record_type: key.rtype.to_string(),
            set_identifier: set_identifier(key.line.as_str()),
            record_ttl: set.ttl.seconds().into(),
            provider_specific: properties(set.attributes.0.get(PROXIED)),
            ..Self::default()
        }
    }

    /// Normalizes the endpoint to the form in which it will be read back, so that external-dns finds no difference in
    /// its next run. An invalid endpoint is kept, and refused when it is written: dropping it would make external-dns
    /// delete its records.
    pub(super) fn adjust(&mut self) {
        self.set_identifier = set_identifier(self.line());
        self.provider_specific = properties(self.proxied_text());
        let Ok(key) = self.key() else { return };
        self.dns_name = key.name.to_string();
        self.record_type = key.rtype.to_string();
        if let Ok(contents) = self.contents(&key.rtype) {
            self.targets = contents.iter().map(|it| target(&key.rtype, it)).collect();
        }
    }

    pub(super) fn key(&self) -> Result<RecordKey, String> {
        Ok(RecordKey {
            name: DomainName::parse(&self.dns_name)?,
            rtype: RecordType::parse(&self.record_type)?,
            line: match self.line() {
                "" => LineCode::default_line(),
                line => LineCode::parse(line)?,
            },
            set_id: SetId::none(),
        })
    }

    /// The record values (`targets`) of this external-dns endpoint in canonical form. Fails if there are none.
    pub(super) fn contents(&self, rtype: &RecordType) -> Result<BTreeSet<String>, String> {
        if self.targets.is_empty() {
            return Err("the endpoint has no targets".to_owned());
        }
        self.targets.iter().map(|it| Ok(canonical(rtype, it)?)).collect()
    }

    /// Whether the endpoint is an ownership record: a TXT record in which external-dns claims another endpoint.
    pub(super) fn is_ownership(&self) -> bool {
        self.labels.contains_key(OWNED_RECORD)
    }

    /// The endpoint's DNS name. For a TXT record that marks ownership, the name of the owned record instead.
    pub(super) fn subject(&self) -> String {
        let name = self.labels.get(OWNED_RECORD).unwrap_or(&self.dns_name);
        DomainName::parse(name).map_or_else(|_| name.clone(), String::from)
    }

    /// Whether Cloudflare should proxy the record's traffic, if the external-dns endpoint says so either way.
    pub(super) fn proxied(&self) -> Result<Option<AttributeValue>, String> {
        let parsed = self.proxied_text().map(|it| it.parse().map(AttributeValue::Boolean));
        parsed.transpose().map_err(|_| format!("{PROXIED_PROPERTY} is true or false"))
    }

    /// The endpoint's `proxied` property in lower case. Older versions of external-dns pass it under the full
    /// annotation name. Returns `None` for record types that do not point to servers, such as TXT: external-dns copies
    /// the property to its ownership TXT records, which cannot be proxied.
    fn proxied_text(&self) -> Option<String> {
        let property = self
            .provider_specific
            .iter()
            .find(|it| it.name == PROXIED_PROPERTY || it.name.ends_with("/cloudflare-proxied"))?;
        self.key()
            .is_ok_and(|it| it.leads_to_servers())
            .then(|| property.value.to_ascii_lowercase())
    }

    fn line(&self) -> &str {
        let mut properties = self.provider_specific.iter();
        let property = properties.find(|property| property.name == LINE_PROPERTY);
        property.map_or(&self.set_identifier, |property| &property.value)
    }
}

fn set_identifier(line: &str) -> String {
    match line {
        "default" => String::new(),
        line => line.to_owned(),
    }
}

/// Converts a record's content to an external-dns target. A TXT value that was split only because of its length is
/// joined again, because external-dns removes only the outer quotation marks of an ownership record.
fn target(rtype: &RecordType, content: &str) -> String {
    if rtype.is("TXT")
        && let Ok(strings) = strings(content)
    {
        let joined = quote(&strings.concat());
        if canonical(rtype, &joined).is_ok_and(|split| split == content) {
            return joined;
        }
    }
    content.to_owned()
}
