//! What a request does to one record set.

use portolan_dns::{
    Attributes, Desired, DomainName, InvalidField, LineCode, RecordKey, RecordType, RecordValue,
    SetId, Ttl, ZoneName,
};
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::SteeringError;
use crate::records::spec::{RecordSpec, check_values, content};
use crate::records::value::ValueSpec;

/// The TTL of a record set that a PATCH request creates, unless the request gives a TTL. Seconds.
const STANDARD_TTL: i64 = 300;

/// One record set in a request; the URL says which set. Fields that appear only in responses are accepted, so that a
/// response can be sent back.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetSpec {
    /// The TTL in seconds.
    ttl: Ttl,
    /// The values of the record set.
    values: Vec<ValueSpec>,
    /// Whether to take over a set that the provider has already, and replace its values.
    #[serde(default)]
    adopt: bool,
    /// Provider attributes of the records, such as `proxied`. An attribute that is left out stays unchanged.
    #[serde(default)]
    attributes: Attributes,
    #[serde(rename = "provider_attributes")]
    _provider_attributes: Option<Attributes>,
    name: Option<String>,
    #[serde(rename = "type")]
    rtype: Option<RecordType>,
    line: Option<LineCode>,
    set_id: Option<SetId>,
    paused: Option<bool>,
    #[serde(rename = "unicode_name")]
    _unicode_name: Option<String>,
    #[serde(rename = "etag")]
    _etag: Option<String>,
    #[serde(rename = "service")]
    _service: Option<String>,
    #[serde(rename = "note")]
    _note: Option<String>,
    #[serde(rename = "trouble")]
    _trouble: Option<String>,
}

/// A change of some parts of a record set. With `values` or `add`, it creates a set that does not exist.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetPatch {
    /// The TTL, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Ttl>,
    /// The TTL to use only if the patch creates the set; 300 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_ttl: Option<Ttl>,
    /// Whether to take over a set that the provider has already, and replace its values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adopt: Option<bool>,
    /// Provider attributes of the records, such as `proxied`. An attribute that is left out stays unchanged.
    #[serde(skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// Replaces all values of the record set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<Vec<ValueSpec>>,
    /// The contents of the values to remove. Removing the last value deletes the set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<String>,
    /// Values to add. A value that the set already has keeps its weight, unless a new weight is given.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<ValueSpec>,
}

/// What a request does to one record set.
#[derive(Debug)]
pub enum SetOperation {
    /// Creates or replaces the record set.
    Put(SetSpec),
    /// Changes parts of the record set.
    Patch(SetPatch),
    /// Resumes or pauses the record set, or one of its values.
    Switch {
        /// `true` resumes, `false` pauses.
        enabled: bool,
        /// The content of the single value to resume or pause. `None` means all values.
        value: Option<String>,
    },
    /// Deletes the record set.
    Delete,
}

impl SetOperation {
    /// Applies the operation to the current record set. Returns the new set, or `None` if the set is deleted.
    pub fn apply(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        current: Option<&Desired>,
    ) -> Result<Option<Desired>, SteeringError> {
        match (self, current) {
            (Self::Put(spec), _) => Ok(Some(spec.check(zone, key)?)),
            (Self::Patch(patch), _) if current.is_some() || patch.creates() => {
                patch.apply(zone, key, current)
            }
            (Self::Switch { enabled, value }, Some(current)) => {
                let mut set = current.clone();
                let values = match value {
                    Some(text) => {
                        let at = position(zone, key, &set.values, text, "value")?;
                        &mut set.values[at..=at]
                    }
                    None => &mut set.values[..],
                };
                for value in values {
                    value.enabled = *enabled;
                }
                Ok(Some(set))
            }
            (Self::Delete, Some(_)) => Ok(None),
            _ => Err(Self::not_found(zone, key)),
        }
    }

    /// The error for a record set that is not among the zone's desired records.
    pub fn not_found(zone: &ZoneName, key: &RecordKey) -> SteeringError {
        let name = for_shell(&key.name);
        SteeringError::NotFound(message!(
            "dns-not-among-desired-records",
            "{key} is not among the desired records; if the provider has it, take it over with `portolan dns adopt \
             {zone} {name}`"
        ))
    }
}

impl SetSpec {
    fn check(&self, zone: &ZoneName, key: &RecordKey) -> Result<Desired, InvalidField> {
        let is_its_name =
            |name: &String| DomainName::in_zone(name, zone).is_ok_and(|it| it == key.name);
        let agreements = [
            ("name", self.name.iter().all(is_its_name)),
            ("type", self.rtype.iter().all(|it| *it == key.rtype)),
            ("line", self.line.iter().all(|it| *it == key.line)),
            ("set_id", self.set_id.iter().all(|it| *it == key.set_id)),
        ];
        if let Some((field, _)) = agreements.into_iter().find(|(_, agrees)| !agrees) {
            let why = message!("dns-path-query-say", "the path and the query say {key}");
            return Err(InvalidField::new(field, why));
        }
        let spec = RecordSpec {
            values: self.values.clone(),
            adopt: self.adopt,
            attributes: self.attributes.clone(),
            ..Desired::new(key.clone(), self.ttl, Vec::new()).into()
        };
        let set = spec.check(zone)?;
        if self.paused == Some(set.serves()) {
            let why = message!(
                "dns-follows-enabled-values-says-otherwise",
                "follows from `enabled` of the values, which says otherwise; leave it out"
            );
            return Err(InvalidField::new("paused", why));
        }
        Ok(set)
    }
}

impl SetPatch {
    fn creates(&self) -> bool {
        self.values.is_some() || !self.add.is_empty()
    }

    fn apply(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        current: Option<&Desired>,
    ) -> Result<Option<Desired>, SteeringError> {
        let mut values = match &self.values {
            Some(values) => check_values(zone, &key.rtype, "values", values.clone())?,
            None => current.map(|set| set.values.clone()).unwrap_or_default(),
        };
        for (index, text) in self.remove.iter().enumerate() {
            let at = position(zone, key, &values, text, &format!("remove[{index}]"))?;
            values.remove(at);
        }
        values.sort();
        let had = values.len();
        for added in check_values(zone, &key.rtype, "add", self.add.clone())? {
            match values[..had].binary_search_by(|it| it.content.cmp(&added.content)) {
                Ok(at) => {
                    let weight = added.weight.or(values[at].weight);
                    values[at] = RecordValue { weight, ..added };
                }
                Err(_) => values.push(added),
            }
        }
        if values.is_empty() && !self.remove.is_empty() {
            return Ok(None);
        }
        let ttl = self.ttl.or(current.map(|set| set.ttl)).or(self.initial_ttl);
        let set = Desired {
            key: key.clone(),
            // `STANDARD_TTL` is a valid TTL, so `Ttl::MAX` is never used.
            ttl: ttl.unwrap_or(Ttl::new(STANDARD_TTL).unwrap_or(Ttl::MAX)),
            values,
            adopt: self.adopt.unwrap_or(current.is_some_and(|set| set.adopt)),
            attributes: self.attributes.clone(),
            carried: Default::default(),
            why: None,
        };
        Ok(Some(RecordSpec::from(set).check(zone)?))
    }
}

/// Quotes a wildcard name for a command that a message suggests, because a shell would expand `*`.
pub fn for_shell(name: &DomainName) -> String {
    match name.as_str().starts_with('*') {
        true => format!("'{name}'"),
        false => name.to_string(),
    }
}

/// Finds the index of the value whose content is `text`. `field` is the request field to name in an error.
fn position(
    zone: &ZoneName,
    key: &RecordKey,
    values: &[RecordValue],
    text: &str,
    field: &str,
) -> Result<usize, SteeringError> {
    let wanted = content(zone, &key.rtype, text);
    let wanted = wanted.map_err(|why| SteeringError::invalid(field, why))?;
    let found = values.iter().position(|value| value.content == wanted);
    found.ok_or_else(|| {
        SteeringError::NotFound(message!("dns-has-no-value", "{key} has no value {wanted}"))
    })
}
