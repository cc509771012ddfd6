//! One record set or service, before and after a change.

use portolan_dns::{
    Attributes, Desired, DomainName, RecordData, RecordKey, RecordValue, ServiceName, Ttl,
};
use portolan_lines::{Owners, Service};
use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a [`Delta`] is about.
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

/// A [`Desired`] without its key.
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

/// One side of a [`Delta`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeltaState {
    /// That of a record set.
    Set(DeltaSet),
    /// That of a service.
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

    /// The record set with this key, if it is the state of one.
    pub fn to_set(&self, key: &RecordKey) -> Option<Desired> {
        let Self::Set(set) = self else { return None };
        Some(Desired {
            adopt: set.adopt,
            attributes: set.attributes.clone(),
            ..Desired::new(key.clone(), set.ttl, set.values.clone())
        })
    }

    /// The service, if it is the state of one.
    pub fn service(&self) -> Option<&Service> {
        match self {
            Self::Set(_) => None,
            Self::Service(service) => Some(service),
        }
    }

    /// The same, with the permission to take over what the provider has in its place.
    pub(crate) fn adopting(mut self) -> Self {
        match &mut self {
            Self::Set(set) => set.adopt = true,
            Self::Service(service) => service.adopt = true,
        }
        self
    }

    /// About how many bytes it takes in the store.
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

/// The change of one record set or service. At least one side exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// What has changed.
    pub subject: DeltaSubject,
    /// None if it was not desired before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<DeltaState>,
    /// None if it is not desired afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<DeltaState>,
    /// Whether the missing side means unmanaged records at the provider, instead of no records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unmanaged: bool,
    /// Who served the lines of a deleted service. If it returns in place of records, it has none without them until its
    /// first verdict.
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

    /// What it does.
    pub fn action(&self) -> ChangeAction {
        match (&self.before, &self.after, self.unmanaged) {
            (Some(_), Some(_), _) => ChangeAction::Update,
            (None, _, false) => ChangeAction::Create,
            (None, _, true) => ChangeAction::Adopt,
            (_, None, false) => ChangeAction::Delete,
            (_, None, true) => ChangeAction::Release,
        }
    }

    /// The names whose records it changes. A service that moves has two, the new one last.
    pub fn names(&self) -> Vec<DomainName> {
        if let DeltaSubject::Set(key) = &self.subject {
            return vec![key.name.clone()];
        }
        let sides = self.before.iter().chain(&self.after);
        let mut names = Vec::from_iter(sides.filter_map(|it| it.service()?.domain().ok()));
        names.dedup();
        names
    }

    /// Whether it is about a service.
    pub fn is_of_service(&self) -> bool {
        matches!(self.subject, DeltaSubject::Service(_))
    }

    /// About how many bytes it takes in the store.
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
    /// It is added.
    Create,
    /// It is changed.
    Update,
    /// It is deleted, also at the provider.
    Delete,
    /// It is added, and takes over what the provider has in its place.
    Adopt,
    /// It is no longer desired. Its records stay at the provider, unmanaged.
    Release,
}

/// Numbers of record sets and services, by what happens to them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeCounts {
    /// Added.
    pub created: usize,
    /// Changed.
    pub updated: usize,
    /// Deleted.
    pub deleted: usize,
    /// Taken over from the provider.
    pub adopted: usize,
    /// Left at the provider, unmanaged.
    pub released: usize,
    /// All of them.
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
