//! The types of a decision: the desired, the owned and the existing record sets, and what to do.
//!
//! `decide` makes a plan from the first three.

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
    /// Which set.
    pub key: RecordKey,
    /// How long answers may be cached.
    pub ttl: Ttl,
    /// At least one; their contents are in canonical form.
    pub values: Vec<RecordValue>,
    /// Whether an unmanaged set that exists in its place may be adopted.
    pub adopt: bool,
    /// The attributes that an operator has set for all of its records. From feature level 4.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The attributes that records get back when they are created again.
    #[serde(skip)]
    pub carried: ValueAttributes,
    /// Why it is desired, if there is more to say than that somebody asked for it.
    #[serde(skip)]
    pub why: Option<Message>,
}

impl Desired {
    /// A set that adopts nothing, and names no attributes.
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

    /// The same in place of a stored set, whose attributes stay unless it names them.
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

    /// Whether any of its values is served. Otherwise it is paused.
    pub fn serves(&self) -> bool {
        self.values.iter().any(|value| value.enabled)
    }

    /// Whether a service wants it. Only services say why.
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

/// What is known of a record set that this daemon wrote, or is about to write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owned {
    /// The data that was last written; none until a create is known to have arrived.
    pub last: Option<RecordData>,
    /// Contents that an unfinished change may have left in the zone.
    pub pending: BTreeSet<String>,
    /// When it was last written or about to be written, in milliseconds since 1970.
    pub at_ms: u64,
}

impl Owned {
    /// Whether an existing set is owned. Until a create is known to have arrived, that is so only if the
    /// set holds nothing but what was being written. If somebody else created it meanwhile, it stays
    /// theirs.
    pub fn recognises(&self, observed: &RecordData) -> bool {
        let is_pending = |value: &RecordValue| self.pending.contains(&value.content);
        self.last.is_some() || observed.values.iter().all(is_pending)
    }

    /// Whether the existing data is neither what was written nor a part of what was being written.
    pub fn was_changed_outside(&self, observed: &RecordData) -> bool {
        let Some(last) = &self.last else { return false };
        let mut ours: BTreeSet<&str> = last.contents();
        ours.extend(self.pending.iter().map(String::as_str));
        last != observed && (self.pending.is_empty() || !observed.contents().is_subset(&ours))
    }

    /// Whether the zone shows the last write, and no other change is under way.
    pub fn shows(&self, observed: &RecordData) -> bool {
        self.pending.is_empty() && self.last.as_ref() == Some(observed)
    }

    /// The same, for when it is in doubt whether this zone is the one that was written to: an existing set
    /// is then owned only if it holds nothing but what was written.
    #[must_use]
    pub fn in_doubt(mut self) -> Self {
        if let Some(last) = self.last.take() {
            self.pending.extend(last.values.into_iter().map(|value| value.content));
        }
        self
    }
}

/// All record sets of a zone that are known to be owned.
pub type Ownership = BTreeMap<RecordKey, Owned>;

/// How the provider says that each desired set will read back, or why it cannot be written.
pub type Normalized = BTreeMap<RecordKey, Result<RecordSet, ProviderError>>;

/// What a decision is based on.
#[derive(Debug, Clone, Copy)]
pub struct PlanInput<'a> {
    pub zone: &'a ZoneName,
    /// The binding that serves it.
    pub binding: &'a BindingName,
    /// What its provider can do.
    pub caps: &'a Caps,
    /// The desired record sets.
    pub desired: &'a [Desired],
    /// The provider's answer about each desired set that it can hold and that does not exist exactly as
    /// desired.
    pub normalized: &'a Normalized,
    /// The existing record sets.
    pub observed: &'a Observation,
    /// The owned record sets.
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
    /// Its name in metrics and logs.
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
    /// Why, for the operator.
    pub reason: Message,
    /// Whether it reverts what somebody else changed.
    pub drift: bool,
}

impl Action {
    /// The change to request from a provider.
    pub fn to_change(&self) -> Change {
        Change { key: self.key.clone(), before: self.before.clone(), after: self.after.clone() }
    }

    /// Whether it only waits until the zone shows the last change.
    pub fn is_waiting(&self) -> bool {
        self.reason == Self::waiting()
    }

    /// The reason of an action that waits until the zone shows the last change.
    pub fn waiting() -> Message {
        message!("record-waiting-last", "waiting: the last change may not show yet")
    }
}

/// A desired set that is not written, or a set that is not deleted, and why. As a warning: a set that is
/// written differently than desired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Which set.
    pub key: RecordKey,
    /// What is wrong and what to do.
    pub reason: Message,
}

/// What to do with a zone: the result of `decide`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub zone: ZoneName,
    /// The binding that serves it.
    pub binding: BindingName,
    /// In the order in which they are to be made; those that change nothing come last.
    pub actions: Vec<Action>,
    /// What is not done.
    pub refused: Vec<Refusal>,
    /// The sets that are written without comments or tags that the provider refuses.
    pub refused_texts: Vec<Refusal>,
    /// What is done differently than desired.
    pub warnings: Vec<Refusal>,
    /// How many sets of the zone are neither desired nor owned.
    pub unmanaged: usize,
    /// Owned sets whose existing data has to be recorded as the last known state.
    pub confirmed: BTreeMap<RecordKey, RecordData>,
    /// Sets that are no longer owned, or no longer exist.
    pub forgotten: BTreeSet<RecordKey>,
}

impl Plan {
    /// The actions that change something.
    pub fn changes(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().filter(|action| action.kind != ActionKind::None)
    }
}
