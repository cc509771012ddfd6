//! Desired record sets as requests give them, and their validation.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use portolan_dns::{
    Attributes, BindingName, Desired, DomainName, InvalidField, LineCode, RecordKey, RecordType,
    RecordValue, SetId, Ttl, ZoneName, cannot_coexist, canonical,
};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::SteeringError;
use crate::records::value::ValueSpec;

/// All desired record sets of a zone, as a request gives them.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordsSpec {
    /// The zone's name. Optional; it is accepted so that a response can be sent back unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
    /// The zone's provider. Ignored; it is accepted so that a response can be sent back unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "provider")]
    _provider: Option<BindingName>,
    /// The record sets.
    pub records: Vec<RecordSpec>,
}

impl From<Vec<RecordSpec>> for RecordsSpec {
    fn from(records: Vec<RecordSpec>) -> Self {
        Self { zone: None, _provider: None, records }
    }
}

/// A desired record set, as operators write it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordSpec {
    /// The record name, relative to the zone or in full.
    pub name: String,
    /// The record type.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// The ISP line whose clients get this record set.
    #[serde(default = "LineCode::default_line")]
    pub line: LineCode,
    /// The set identifier, for providers that allow several record sets with one name, type and line.
    #[serde(default = "SetId::none")]
    pub set_id: SetId,
    /// The TTL in seconds.
    pub ttl: Ttl,
    /// The values of the record set.
    pub values: Vec<ValueSpec>,
    /// Whether to take over a record set that already exists at the provider.
    #[serde(default)]
    pub adopt: bool,
    /// Provider attributes of the records, such as `proxied`. An attribute that is left out stays unchanged.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
}

/// Checks each record, and then the records against one another. The result is sorted by key.
pub fn check_zone(
    zone: &ZoneName,
    records: Vec<RecordSpec>,
) -> Result<Vec<Desired>, SteeringError> {
    let mut checked: BTreeMap<RecordKey, (usize, Desired)> = BTreeMap::new();
    for (index, record) in records.into_iter().enumerate() {
        let desired = record.check(zone);
        let desired = desired.map_err(|error| error.within(&format!("records[{index}].")))?;
        if let Some((first, _)) = checked.get(&desired.key) {
            return Err(SteeringError::invalid(
                format!("records[{index}]"),
                message!(
                    "dns-name-type-line-set-id",
                    "has the name, type, line and set_id of records[{first}]; join their values"
                ),
            ));
        }
        checked.insert(desired.key.clone(), (index, desired));
    }
    check_cnames(&checked)?;
    Ok(checked.into_values().map(|(_, desired)| desired).collect())
}

/// Refuses a CNAME that shares its name with a set it cannot coexist with. Each set is compared only with the sets at
/// its own name.
fn check_cnames(checked: &BTreeMap<RecordKey, (usize, Desired)>) -> Result<(), SteeringError> {
    let mut by_name: BTreeMap<&DomainName, Vec<(&RecordKey, usize)>> = BTreeMap::new();
    for (key, (index, _)) in checked {
        by_name.entry(&key.name).or_default().push((key, *index));
    }
    for sets in by_name.values() {
        for (key, index) in sets.iter().filter(|(key, _)| key.rtype.is("CNAME")) {
            if let Some((other, at)) = sets.iter().find(|(other, _)| cannot_coexist(key, other)) {
                return Err(SteeringError::invalid(
                    format!("records[{index}]"),
                    message!(
                        "dns-cname-allows-no-other-records-name",
                        "a CNAME allows no other records at its name, but records[{at}] is {other}"
                    ),
                ));
            }
        }
    }
    Ok(())
}

impl RecordSpec {
    /// Checks one record set, and gives its name and its values their canonical form.
    pub fn check(mut self, zone: &ZoneName) -> Result<Desired, InvalidField> {
        if let Cow::Owned(code) = portolan_rdata::narrow(self.line.as_str()) {
            self.line = LineCode::parse(&code).map_err(|why| InvalidField::new("line", why))?;
        }
        let name =
            DomainName::in_zone(&self.name, zone).map_err(|why| InvalidField::new("name", why))?;
        self.line.check_spelling().map_err(|why| InvalidField::new("line", why))?;
        let (is_cname, is_apex) = (self.rtype.is("CNAME"), name.is_apex(zone));
        if is_cname && is_apex {
            return Err(InvalidField::new(
                "type",
                message!(
                    "dns-zone-own-name-cannot-cname",
                    "the zone's own name cannot be a CNAME: {zone} has SOA and NS records"
                ),
            ));
        }
        let mut values = check_values(zone, &self.rtype, "values", self.values)?;
        let fail = |message: &Message| Err(InvalidField::new("values", message));
        if values.is_empty() {
            return fail(&message!(
                "dns-empty-record",
                "is empty; a record set has at least one value, or is deleted"
            ));
        }
        if is_cname && values.len() > 1 && values.iter().any(|value| value.weight.is_none()) {
            return fail(&message!(
                "dns-several-cname-one-unless-each",
                "are several, but a CNAME has one, unless each has a weight"
            ));
        }
        values.sort();
        let key = RecordKey { name, rtype: self.rtype, line: self.line, set_id: self.set_id };
        self.attributes.check()?;
        Ok(Desired {
            adopt: self.adopt,
            attributes: self.attributes,
            ..Desired::new(key, self.ttl, values)
        })
    }
}

/// Returns the values in canonical form, in request order and without duplicates. `field` is their path in the request.
pub(crate) fn check_values(
    zone: &ZoneName,
    rtype: &RecordType,
    field: &str,
    given: Vec<ValueSpec>,
) -> Result<Vec<RecordValue>, InvalidField> {
    let mut values: Vec<RecordValue> = Vec::with_capacity(given.len());
    // Maps the text of each record value to its index in the request and its index in `values`, to detect duplicates.
    let mut places: HashMap<String, (usize, usize)> = HashMap::new();
    for (index, ValueSpec(mut value)) in given.into_iter().enumerate() {
        let fail = |why: Message| InvalidField::new(format!("{field}[{index}]"), why);
        value.content = content(zone, rtype, &value.content).map_err(fail)?;
        match places.get(&value.content) {
            // A value that is listed twice counts once.
            Some((_, known)) if values[*known] == value => {}
            Some((first, _)) => {
                let content = &value.content;
                return Err(fail(message!(
                    "dns-too-another-weight-enabled",
                    "{content} is in {field}[{first}] too, with another weight or `enabled`"
                )));
            }
            None => {
                places.insert(value.content.clone(), (index, values.len()));
                values.push(value);
            }
        }
    }
    Ok(values)
}

/// Converts a value's content to its canonical form, or returns why it is invalid.
pub(crate) fn content(zone: &ZoneName, rtype: &RecordType, text: &str) -> Result<String, Message> {
    let written = in_zone(rtype, text, zone);
    let content = canonical(rtype, &written)?;
    if content.len() > written.len() {
        // Escapes can make the canonical form longer than the input. Validate it too, so that a response can always be
        // sent back.
        canonical(rtype, &content)
            .map_err(|why| message!("dns-with-its-escapes", "{why}, with its escapes"))?;
    }
    Ok(content)
}

/// The types whose values end with a host name.
const OF_HOSTS: [&str; 9] = ["AFSDB", "ALIAS", "CNAME", "DNAME", "KX", "MX", "NS", "PTR", "SRV"];

/// Returns the host name at the end of a value if that name has no dot, and so is relative to the zone.
fn relative_host<'a>(rtype: &RecordType, content: &'a str) -> Option<&'a str> {
    let host = content.rsplit([' ', '\t']).next()?;
    (!host.is_empty() && !host.contains('.') && OF_HOSTS.contains(&rtype.as_str())).then_some(host)
}

/// Completes a host name of one label with the zone, as a zone file does: `5 mx` means `5 mx.example.com`. A
/// name with a dot in it or at its end is absolute.
fn in_zone<'a>(rtype: &RecordType, content: &'a str, zone: &ZoneName) -> Cow<'a, str> {
    let written = content.trim_end();
    let Some(host) = relative_host(rtype, written) else {
        return content.into();
    };
    match written.strip_suffix('@') {
        Some(before) if host == "@" => format!("{before}{zone}").into(),
        _ => format!("{written}.{zone}").into(),
    }
}

impl From<Desired> for RecordSpec {
    fn from(mut desired: Desired) -> Self {
        for value in &mut desired.values {
            if relative_host(&desired.key.rtype, &value.content).is_some() {
                value.content.push('.');
            }
        }
        Self {
            name: desired.key.name.to_string(),
            rtype: desired.key.rtype,
            line: desired.key.line,
            set_id: desired.key.set_id,
            ttl: desired.ttl,
            values: desired.values.into_iter().map(ValueSpec).collect(),
            adopt: desired.adopt,
            attributes: desired.attributes,
        }
    }
}
