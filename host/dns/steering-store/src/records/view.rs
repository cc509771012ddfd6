//! One record set, as answers show it.

use portolan_dns::{
    Attributes, Desired, LineCode, RecordKey, RecordType, ServiceName, SetId, Ttl, unicode_name,
};
use portolan_types::{Message, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::records::spec::RecordSpec;
use crate::records::value::ValueSpec;
use crate::set_tag;

/// One record set. Its JSON can be sent back unchanged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RecordSetView {
    /// Its name in full.
    pub name: String,
    /// The same in its own script, if it is internationalised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The type of its records.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// The line whose clients get it.
    pub line: LineCode,
    /// What tells it from other sets with the same name, type and line.
    pub set_id: SetId,
    /// In seconds.
    pub ttl: Ttl,
    /// Its records. None if the request has removed the last one, and with it the set.
    pub values: Vec<ValueSpec>,
    /// Whether it takes over a set that the provider has already.
    pub adopt: bool,
    /// The attributes that were set through Portolan, which keeps them so.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The attributes that its records were last seen to share at the provider. The answer to a change leaves this out.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub provider_attributes: Attributes,
    /// Whether all of its values are paused.
    pub paused: bool,
    /// Its `ETag`, without the quotes. It changes only with this set.
    pub etag: String,
    /// The service that steers it. The values are then those that were last written to the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// What clients get instead, if it serves nothing. Lists leave this out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Message>,
    /// Why a provider does not have it as desired. The answer to a change leaves this out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Message>,
}

impl RecordSetView {
    /// A set that a request has deleted.
    pub fn deleted(set: Desired) -> Self {
        Self { values: Vec::new(), paused: false, etag: set_tag(None).to_string(), ..set.into() }
    }

    /// Whether it is the set with this key.
    pub fn is(&self, key: &RecordKey) -> bool {
        self.name == key.name.as_str()
            && (&self.rtype, &self.line, &self.set_id) == (&key.rtype, &key.line, &key.set_id)
    }

    /// Its `ETag`, in the form that preconditions compare.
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
