//! One record set, as API responses show it.

use portolan_dns::{
    Attributes, Desired, LineCode, RecordKey, RecordType, ServiceName, SetId, Ttl, unicode_name,
};
use portolan_types::{Message, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::records::spec::RecordSpec;
use crate::records::value::ValueSpec;
use crate::set_tag;

/// One record set in an API response. A client can send this JSON back unchanged in a request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RecordSetView {
    /// The fully qualified record name.
    pub name: String,
    /// The record name in Unicode, if it is internationalised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The record type.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// The ISP line whose clients get this record set.
    pub line: LineCode,
    /// The set identifier, for providers that allow several record sets with one name, type and line.
    pub set_id: SetId,
    /// The TTL in seconds.
    pub ttl: Ttl,
    /// The values of the record set. Empty if the request removed the last value, which deletes the set.
    pub values: Vec<ValueSpec>,
    /// Whether Portolan takes over a record set that already exists at the provider.
    pub adopt: bool,
    /// The provider attributes that were set through Portolan, and that Portolan enforces.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The attributes that all records of the set had at the provider when it was last read. The response to a change
    /// omits this.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub provider_attributes: Attributes,
    /// Whether all values of the record set are paused.
    pub paused: bool,
    /// The record set's `ETag`, without the quotes. It changes only when this set changes.
    pub etag: String,
    /// The service that steers the record set, if any. The values are then those that were last written to the
    /// provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// What clients get instead, if all values of the set are paused. Lists omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Message>,
    /// Why a provider does not have the record set as desired. The response to a change omits this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Message>,
}

impl RecordSetView {
    /// The API response for a record set that a request has deleted.
    pub fn deleted(set: Desired) -> Self {
        Self { values: Vec::new(), paused: false, etag: set_tag(None).to_string(), ..set.into() }
    }

    /// Whether this record set has the given key.
    pub fn is(&self, key: &RecordKey) -> bool {
        self.name == key.name.as_str()
            && (&self.rtype, &self.line, &self.set_id) == (&key.rtype, &key.line, &key.set_id)
    }

    /// The record set's `ETag` as a number, for comparison with a precondition.
    pub fn tag(&self) -> Revision {
        Revision(self.etag.parse().unwrap_or_default())
    }
}

impl From<Desired> for RecordSetView {
    fn from(set: Desired) -> Self {
        let (etag, paused) = (set_tag(Some(&set)).to_string(), !set.serves());
        let spec = RecordSpec::from(set);
        Self {
            unicode_name: unicode_name(&spec.name),
            name: spec.name,
            rtype: spec.rtype,
            line: spec.line,
            set_id: spec.set_id,
            ttl: spec.ttl,
            values: spec.values,
            adopt: spec.adopt,
            attributes: spec.attributes,
            provider_attributes: Attributes::default(),
            paused,
            etag,
            service: None,
            note: None,
            trouble: None,
        }
    }
}
