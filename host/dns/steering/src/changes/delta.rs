//! One record set or service, before and after a change.

use portolan_dns::{
    Attributes, Desired, DomainName, RecordData, RecordKey, RecordValue, ServiceName, Ttl,
};
use portolan_lines::{Owners, Service};
use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The record set or service that a [`Delta`] changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeltaSubject {
    /// A record set that operators define themselves.
    Set(RecordKey),
    /// A service.
    Service(ServiceName),
}

impl ToMessage for DeltaSubject {
    fn to_message(&self) -> Message {
        match self {
            Self::Set(key) => message!("{key}"),
            Self::Service(name) => message!("dns-service-name", "service {name}"),
        }
    }
}

portolan_types::display_message!(DeltaSubject);

/// A desired record set as the change history stores it: a [`Desired`] without its key (name, type and ISP line).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeltaSet {
    pub(crate) ttl: Ttl,
    pub(crate) values: Vec<RecordValue>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) adopt: bool,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub(crate) attributes: Attributes,
}

impl DeltaSet {
    pub(crate) fn data(&self) -> RecordData {
        RecordData { ttl: self.ttl.seconds(), values: self.values.clone() }
    }
}

/// The state of a record set or service before or after a [`Delta`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeltaState {
    /// The state of a record set.
    Set(DeltaSet),
    /// The definition of a DNS service before or after a change.
    Service(Box<Service>),
}

impl DeltaState {
    pub(crate) fn of_set(set: &Desired) -> Self {
        Self::Set(DeltaSet {
            ttl: set.ttl,
            values: set.values.clone(),
            adopt: set.adopt,
            attributes: set.attributes.clone(),
        })
    }

    /// Converts the state to a desired record set with this key. `None` if it is the state of a service.
    pub fn to_set(&self, key: &RecordKey) -> Option<Desired> {
        let Self::Set(set) = self else { return None };
        Some(Desired {
            adopt: set.adopt,
            attributes: set.attributes.clone(),
            ..Desired::new(key.clone(), set.ttl, set.values.clone())
        })
    }

    /// Returns the service. `None` if this is the state of a record set.
    pub fn service(&self) -> Option<&Service> {
        match self {
            Self::Set(_) => None,
            Self::Service(service) => Some(service),
        }
    }

    /// Returns the state with `adopt` set, so that it may take over existing records at the provider.
    pub(crate) fn adopting(mut self) -> Self {
        match &mut self {
            Self::Set(set) => set.adopt = true,
            Self::Service(service) => service.adopt = true,
        }
        self
    }

    /// The approximate size of this state in the store, in bytes.
    fn bytes(&self) -> usize {
        const AROUND: usize = 32;
        match self {
            Self::Set(set) => {
                let values = set.values.iter().map(|it| it.content.len() + AROUND);
                AROUND + values.sum::<usize>() + set.attributes.to_string().len()
            }
            Self::Service(service) => serde_json::to_vec(service).map_or(0, |it| it.len()),
        }
    }
}

/// The change of one record set or service. At least one of `before` and `after` is present.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// The record set or service that changed.
    pub subject: DeltaSubject,
    /// The state before the change. `None` if the record set or service was not desired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<DeltaState>,
    /// The state after the change. `None` if the record set or service is not desired any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<DeltaState>,
    /// True if the DNS records stay as they are, and only their ownership changes. If `before` is `None`, Portolan
    /// adopts records that already exist at the provider. If `after` is `None`, Portolan stops managing the records and
    /// leaves them there. When this flag is false, `None` means that the records do not exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unmanaged: bool,
    /// Which sites served the lines of a deleted service. A revert restores this, because the service would otherwise
    /// have no records until its first health verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owners: Option<Owners>,
}

impl Delta {
    pub(crate) fn new(
        subject: DeltaSubject,
        before: Option<DeltaState>,
        after: Option<DeltaState>,
    ) -> Self {
        Self { subject, before, after, unmanaged: false, owners: None }
    }

    /// Classifies the change of a record set or service as a create, update, delete, adoption or release.
    pub fn action(&self) -> ChangeAction {
        match (&self.before, &self.after, self.unmanaged) {
            (Some(_), Some(_), _) => ChangeAction::Update,
            (None, _, false) => ChangeAction::Create,
            (None, _, true) => ChangeAction::Adopt,
            (_, None, false) => ChangeAction::Delete,
            (_, None, true) => ChangeAction::Release,
        }
    }

    /// The domain names whose records this change affects. If a service moves to another domain name, returns both its
    /// old and its new name, in that order.
    pub fn names(&self) -> Vec<DomainName> {
        if let DeltaSubject::Set(key) = &self.subject {
            return vec![key.name.clone()];
        }
        let sides = self.before.iter().chain(&self.after);
        let mut names = Vec::from_iter(sides.filter_map(|it| it.service()?.domain().ok()));
        names.dedup();
        names
    }

    /// Whether the delta changes a service, and not a record set.
    pub fn is_of_service(&self) -> bool {
        matches!(self.subject, DeltaSubject::Service(_))
    }

    /// The approximate size of the delta in the store, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        const SUBJECT: usize = 112;
        let sides = self.before.iter().chain(&self.after);
        SUBJECT + sides.map(DeltaState::bytes).sum::<usize>()
    }
}

/// What happens to a record set or a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ChangeAction {
    /// The record set or service is added.
    Create,
    /// The record set or service is changed.
    Update,
    /// The record set or service is deleted, and so are its records at the provider.
    Delete,
    /// The record set or service is added, and takes over existing records at the provider.
    Adopt,
    /// The record set or service is removed from the desired state. Its records stay at the provider, unmanaged.
    Release,
}

/// How many record sets and services a change affects, by kind of action.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeCounts {
    /// How many record sets and services are added.
    pub created: usize,
    /// How many record sets and services are changed.
    pub updated: usize,
    /// How many record sets and services are deleted.
    pub deleted: usize,
    /// How many record sets and services take over existing records at the provider.
    pub adopted: usize,
    /// How many record sets and services are removed while their records stay at the provider, unmanaged.
    pub released: usize,
    /// How many record sets and services are affected in all.
    pub total: usize,
}

impl ChangeCounts {
    pub(crate) fn count(&mut self, delta: &Delta) {
        let number = match delta.action() {
            ChangeAction::Create => &mut self.created,
            ChangeAction::Update => &mut self.updated,
            ChangeAction::Delete => &mut self.deleted,
            ChangeAction::Adopt => &mut self.adopted,
            ChangeAction::Release => &mut self.released,
        };
        *number += 1;
        self.total += 1;
    }
}
