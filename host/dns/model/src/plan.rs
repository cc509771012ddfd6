//! The types for planning a zone: the desired, the owned and the existing record sets, and the resulting actions.
//!
//! `decide` plans a zone's changes from the desired record sets, the existing ones, and those that Portolan owns.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::{BindingName, Ttl, ZoneName};
use crate::observe::Observation;
use crate::provider::{Caps, Change, ProviderError};
use crate::record::{RecordData, RecordKey, RecordSet, RecordValue};
use crate::{Attributes, Details, ValueAttributes};

/// One record set that an operator wants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Desired {
    /// The name, type and line of the set.
    pub key: RecordKey,
    /// How long answers may be cached.
    pub ttl: Ttl,
    /// The set's values, at least one. Their contents are in canonical form.
    pub values: Vec<RecordValue>,
    /// Whether an unmanaged set that exists in its place may be adopted.
    pub adopt: bool,
    /// The attributes that an operator has set for all records of the set.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The provider-specific attributes (such as a proxy flag or comment) that each value inherits from earlier
    /// records, so that they survive a failover and fail-back.
    #[serde(skip)]
    pub carried: ValueAttributes,
    /// Why a service wants the record set, such as the reason of a failover. `None` for a record that an operator has
    /// defined directly.
    #[serde(skip)]
    pub why: Option<Message>,
}

impl Desired {
    /// A desired set that does not adopt an unmanaged one, and has no attributes.
    pub fn new(key: RecordKey, ttl: Ttl, values: Vec<RecordValue>) -> Self {
        Self {
            key,
            ttl,
            values,
            adopt: false,
            attributes: Attributes::default(),
            carried: ValueAttributes::new(),
            why: None,
        }
    }

    /// This set as the replacement of the stored set `before`. It inherits the attributes of `before` that it does not
    /// set itself.
    #[must_use]
    pub fn replacing(self, before: Option<&Self>) -> Self {
        Self { attributes: self.attributes.over(before.map(|it| &it.attributes)), ..self }
    }

    pub(crate) fn names_attributes(&self) -> bool {
        !self.attributes.is_empty() || !self.carried.is_empty()
    }

    /// The set to pass to a provider.
    pub fn to_set(&self) -> RecordSet {
        let data = RecordData { ttl: self.ttl.seconds(), values: self.values.clone() };
        let named = self.values.iter().filter(|_| self.names_attributes());
        let attributes = named
            .map(|it| (it.content.clone(), self.attributes.over(self.carried.get(&it.content))));
        RecordSet::desired(self.key.clone(), data)
            .with(Details { attributes: attributes.collect(), ..Details::default() })
    }

    /// Whether any value of the set is enabled. Otherwise the set is paused.
    pub fn serves(&self) -> bool {
        self.values.iter().any(|value| value.enabled)
    }

    /// Whether the record set comes from a service rather than from a record that an operator has defined directly.
    /// Only services set `why`.
    pub fn is_of_service(&self) -> bool {
        self.why.is_some()
    }

    /// Whether the existing set is exactly as desired, in whatever order the provider lists its values.
    pub(crate) fn is_met_by(&self, existing: &RecordSet) -> bool {
        let data = &existing.data;
        data.ttl == self.ttl.seconds()
            && (data.values == self.values || *data == self.to_set().data)
            && (!self.names_attributes() || existing.has_attributes_of(&self.to_set()))
    }
}

/// The ownership record of a record set that Portolan wrote, or is about to write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owned {
    /// The data that was last written to the record set. `None` until its creation is known to have reached the
    /// provider.
    pub last: Option<RecordData>,
    /// The record values (such as IP addresses) involved in a write or delete whose outcome is not confirmed yet. They
    /// may or may not exist at the provider.
    pub pending: BTreeSet<String>,
    /// When the set was last written or about to be written, in milliseconds since 1970.
    pub at_ms: u64,
}

impl Owned {
    /// Whether an existing record set is Portolan's own. It always is once a write by Portolan is known to have
    /// succeeded. Until then, all its values must be among those that Portolan tried to write. This protects a set that
    /// someone else created meanwhile.
    pub fn recognises(&self, observed: &RecordData) -> bool {
        let is_pending = |value: &RecordValue| self.pending.contains(&value.content);
        self.last.is_some() || observed.values.iter().all(is_pending)
    }

    /// Whether someone other than Portolan has changed the record set. That is the case if the provider's data differs
    /// from what Portolan last wrote, and an unfinished write by Portolan cannot explain the difference.
    pub fn was_changed_outside(&self, observed: &RecordData) -> bool {
        let Some(last) = &self.last else { return false };
        let mut ours: BTreeSet<&str> = last.contents();
        ours.extend(self.pending.iter().map(String::as_str));
        last != observed && (self.pending.is_empty() || !observed.contents().is_subset(&ours))
    }

    /// Whether the record set read from the provider (`observed`) equals what Portolan last wrote, and no further write
    /// is pending.
    pub fn shows(&self, observed: &RecordData) -> bool {
        self.pending.is_empty() && self.last.as_ref() == Some(observed)
    }

    /// Marks the ownership as uncertain, because the existing record set may not be the one that Portolan wrote. The
    /// set then counts as Portolan's only if all its values are among those that Portolan wrote.
    #[must_use]
    pub fn in_doubt(mut self) -> Self {
        if let Some(last) = self.last.take() {
            self.pending.extend(last.values.into_iter().map(|value| value.content));
        }
        self
    }
}

/// All record sets of a zone that belong to Portolan, because it has written or adopted them.
pub type Ownership = BTreeMap<RecordKey, Owned>;

/// For each desired set, the form in which the provider will store it, or why it cannot be written.
pub type Normalized = BTreeMap<RecordKey, Result<RecordSet, ProviderError>>;

/// The input for planning a zone.
#[derive(Debug, Clone, Copy)]
pub struct PlanInput<'a> {
    pub zone: &'a ZoneName,
    /// The name of the DNS provider account that serves the zone.
    pub binding: &'a BindingName,
    /// The capabilities of the zone's provider.
    pub caps: &'a Caps,
    /// The desired record sets.
    pub desired: &'a [Desired],
    /// The desired record sets as the provider would store them, after its normalization. Sets that are unsupported or
    /// already correct at the provider have no entry.
    pub normalized: &'a Normalized,
    /// The existing record sets.
    pub observed: &'a Observation,
    /// The record sets that Portolan has written or adopted.
    pub owned: &'a Ownership,
    /// Sets that stay unchanged because their desired state is not known, with the reason.
    pub kept: &'a BTreeMap<RecordKey, Message>,
    /// The time, in milliseconds since 1970.
    pub now_ms: u64,
}

/// What kind of change an action is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ActionKind {
    /// Write a set that does not exist.
    Create,
    /// Change a set in place.
    Update,
    /// Remove a set.
    Delete,
    /// Change nothing.
    None,
}

impl ActionKind {
    /// The kind's name in metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::None => "none",
        }
    }
}

/// What to do with one record set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    /// The kind of change.
    pub kind: ActionKind,
    /// The set to change.
    pub key: RecordKey,
    /// The existing set.
    pub before: Option<RecordSet>,
    /// The desired set.
    pub after: Option<RecordSet>,
    /// The reason for the action, for the operator.
    pub reason: Message,
    /// Whether the action reverts a change that was made outside of Portolan.
    pub drift: bool,
}

impl Action {
    /// The change to request from a provider.
    pub fn to_change(&self) -> Change {
        Change { key: self.key.clone(), before: self.before.clone(), after: self.after.clone() }
    }

    /// Whether this planned record change is only postponed because the previous write may not be visible at the
    /// provider yet.
    pub fn is_waiting(&self) -> bool {
        self.reason == Self::waiting()
    }

    /// The message for a record change that is postponed because the previous write may not be visible at the provider
    /// yet.
    pub fn waiting() -> Message {
        message!("record-waiting-last", "waiting: the last change may not show yet")
    }
}

/// A desired set that is not written, or a set that is not deleted, and why. Also used as a warning about a set that is
/// written differently than desired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The record set that is concerned.
    pub key: RecordKey,
    /// What is wrong and what to do.
    pub reason: Message,
}

/// The changes to make to a zone's record sets at its provider: the result of `decide`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub zone: ZoneName,
    /// The provider binding that serves the zone.
    pub binding: BindingName,
    /// The actions in the order in which they are to be applied. Those that change nothing come last.
    pub actions: Vec<Action>,
    /// The record sets that are not written or not deleted, each with the reason.
    pub refused: Vec<Refusal>,
    /// The sets that are written without their comments or tags, because the provider refuses those.
    pub refused_texts: Vec<Refusal>,
    /// Warnings about record sets that are handled differently than desired.
    pub warnings: Vec<Refusal>,
    /// How many record sets of the zone are neither desired nor written or adopted by Portolan.
    pub unmanaged: usize,
    /// The managed record sets that are already correct at the provider. Each maps to its current TTL and values, which
    /// are saved as its last known state.
    pub confirmed: BTreeMap<RecordKey, RecordData>,
    /// The record sets that Portolan should stop tracking as its own. It no longer owns them, or they no longer exist.
    pub forgotten: BTreeSet<RecordKey>,
}

impl Plan {
    /// The actions that change something.
    pub fn changes(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().filter(|action| action.kind != ActionKind::None)
    }
}
