//! Plans the changes that revert history entries.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use portolan_consensus::State;
use portolan_dns::{DomainName, ZoneName};
use portolan_steering_store::SteeringError;
use portolan_types::{Joined as _, Message, ToMessage, is_ahead, message, now_ms};
use sha2::{Digest as _, Sha256};

use crate::changes::delta::{ChangeCounts, Delta, DeltaState, DeltaSubject};
use crate::changes::log::DesiredState;
use crate::changes::time::{parse_time, rfc3339};
use crate::changes::view::{DeltaView, RevertPreview, RevertQuery, RevertSpec, checked_limit};

/// How many conflicts the error of a refused revert names.
const NAMED: usize = 5;

/// Looks up the current desired state of a record set or a service.
type Current<'a> = &'a mut dyn FnMut(&DeltaSubject) -> Result<Option<DeltaState>, SteeringError>;

/// Which entries of a zone's change history to revert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevertTarget {
    /// The history entry with this number.
    StoredChange(u64),
    /// All entries after this time. Milliseconds since 1970.
    Time(u64),
}

impl RevertTarget {
    /// Parses the target of a revert request, which must give exactly one of `entry` and `as_of`.
    pub fn parse(
        entry: Option<u64>,
        as_of: Option<&str>,
        time_zone: Option<&str>,
    ) -> Result<Self, SteeringError> {
        let text = match (entry, as_of) {
            (Some(id), None) => return Ok(Self::StoredChange(id)),
            (None, Some(text)) => text,
            _ => {
                let message = message!(
                    "dns-name-either-entry-revert-time",
                    "name either the `entry` to revert, or the time `as_of` to go back to"
                );
                return Err(SteeringError::invalid("entry", message));
            }
        };
        let now_ms = now_ms();
        let at_ms = parse_time(text, time_zone, now_ms);
        let at_ms = at_ms.map_err(|why| SteeringError::invalid("as_of", why))?;
        if is_ahead(at_ms, now_ms) {
            let message =
                message!("dns-is-in-future", "{at_ms} is in the future", at_ms = rfc3339(at_ms));
            return Err(SteeringError::invalid("as_of", message));
        }
        Ok(Self::Time(at_ms))
    }

    pub(crate) fn entry(self) -> Option<u64> {
        match self {
            Self::StoredChange(id) => Some(id),
            Self::Time(_) => None,
        }
    }

    pub(crate) fn time(self) -> Option<u64> {
        match self {
            Self::StoredChange(_) => None,
            Self::Time(at_ms) => Some(at_ms),
        }
    }
}

/// All recorded changes of one record set or service, taken together.
struct Span {
    /// The net change of the record set or service, from before its first recorded change to after its last.
    delta: Delta,
    /// Whether the records existed at the provider without being managed by Portolan. This refers to the time before
    /// the first change that is being reverted.
    was_unmanaged: bool,
    /// Whether the last change made Portolan stop managing the records, without deleting them at the DNS provider.
    is_unmanaged: bool,
    /// The domain name of the changed service or record set. It reveals that operator-defined records were converted
    /// into a service, or back. `None` for a record set of a type other than A, AAAA or CNAME.
    shared_name: Option<DomainName>,
}

impl Span {
    fn new(delta: Delta) -> Self {
        let is_shared = match &delta.subject {
            DeltaSubject::Set(key) => ["A", "AAAA", "CNAME"].contains(&key.rtype.as_str()),
            DeltaSubject::Service(_) => true,
        };
        Self {
            was_unmanaged: delta.unmanaged && delta.before.is_none(),
            is_unmanaged: delta.unmanaged && delta.after.is_none(),
            shared_name: delta.names().pop().filter(|_| is_shared),
            delta,
        }
    }

    fn extend(&mut self, later: Delta) {
        self.is_unmanaged = later.unmanaged && later.after.is_none();
        self.delta.after = later.after;
        self.delta.owners = later.owners;
    }
}

/// The changes that revert a zone to an earlier state.
#[derive(Debug)]
pub struct RevertPlan {
    pub zone: ZoneName,
    pub(crate) target: RevertTarget,
    /// The changes that restore the earlier state, sorted by the record set or service that they affect.
    pub deltas: Vec<Delta>,
    /// The record sets and services that have changed again since the reverted entries.
    pub(crate) conflicts: BTreeSet<DeltaSubject>,
}

impl RevertPlan {
    /// Plans the revert of the `recorded` deltas, which must be in the order in which they were made. Pure.
    pub(crate) fn new(
        zone: &ZoneName,
        target: RevertTarget,
        recorded: Vec<Delta>,
        current: Current<'_>,
    ) -> Result<Self, SteeringError> {
        let mut spans: BTreeMap<DeltaSubject, Span> = BTreeMap::new();
        for delta in recorded {
            match spans.entry(delta.subject.clone()) {
                btree_map::Entry::Occupied(span) => span.into_mut().extend(delta),
                btree_map::Entry::Vacant(place) => {
                    place.insert(Span::new(delta));
                }
            }
        }
        // A name's fixed record sets can be converted to a service, or the reverse. Reverting such a conversion has two
        // special cases. If the records were adopted and then converted, the revert must leave them at the provider,
        // unmanaged. If they were converted and then released from management, the revert must adopt them again.
        let passed_on = |is_unmanaged: fn(&Span) -> bool| -> BTreeSet<(DomainName, bool)> {
            let gone = spans.values().filter(|it| is_unmanaged(it));
            let gone = gone.filter(|it| it.delta.before.is_none() && it.delta.after.is_none());
            gone.filter_map(|it| Some((it.shared_name.clone()?, !it.delta.is_of_service())))
                .collect()
        };
        let to_leave = passed_on(|it| it.was_unmanaged && !it.is_unmanaged);
        let to_take = passed_on(|it| it.is_unmanaged && !it.was_unmanaged);
        let (mut deltas, mut conflicts) = (Vec::new(), BTreeSet::new());
        for (subject, span) in spans {
            let (now, is_of_service) = (current(&subject)?, span.delta.is_of_service());
            let (then, left) = (span.delta.before, span.delta.after);
            if now == then {
                continue;
            }
            // If an operator has edited the item since the change that is being reverted, report a conflict. The
            // comparison ignores the flag `adopt` (take over existing records), because an earlier revert may have set
            // it.
            if now.clone().map(DeltaState::adopting) != left.map(DeltaState::adopting) {
                conflicts.insert(subject.clone());
            }
            let place = span.shared_name.map(|name| (name, is_of_service));
            let is_in = |places: &BTreeSet<(DomainName, bool)>| {
                place.as_ref().is_some_and(|it| places.contains(it))
            };
            let mut delta = Delta::new(subject, now, then);
            if delta.after.is_none() {
                delta.unmanaged = span.was_unmanaged || is_in(&to_leave);
            } else if delta.before.is_none() {
                delta.unmanaged = span.is_unmanaged || is_in(&to_take);
                delta.owners = span.delta.owners;
                if delta.unmanaged {
                    delta.after = delta.after.map(DeltaState::adopting);
                }
            }
            deltas.push(delta);
        }
        Ok(Self { zone: zone.clone(), target, deltas, conflicts })
    }

    /// Counts the changes that the revert would make, by kind of action.
    pub fn counts(&self) -> ChangeCounts {
        let mut counts = ChangeCounts::default();
        self.deltas.iter().for_each(|delta| counts.count(delta));
        counts
    }

    /// Builds the page of the preview that a query asks for, with the conflicts first.
    pub fn preview(
        &self,
        query: &RevertQuery,
        obstacle: Option<Message>,
    ) -> Result<RevertPreview, SteeringError> {
        let those = |conflict: bool| {
            let all = self.deltas.iter();
            all.filter(move |it| self.conflicts.contains(&it.subject) == conflict)
                .map(move |delta| (delta, conflict))
        };
        let page = those(true).chain(those(false));
        let page = page.skip(query.offset.unwrap_or(0));
        let changes = page
            .take(checked_limit(query.limit)?)
            .map(|(delta, conflict)| DeltaView { conflict, ..delta.into() });
        Ok(RevertPreview {
            zone: self.zone.clone(),
            entry: self.target.entry(),
            as_of: self.target.time().map(rfc3339),
            as_of_ms: self.target.time(),
            preview: self.digest(),
            counts: self.counts(),
            conflicts: self.conflicts.len(),
            obstacle,
            changes: changes.collect(),
        })
    }

    /// Checks that this plan is the one that the client previewed, and that the request has `force` if there are
    /// conflicts.
    pub fn check(&self, spec: &RevertSpec) -> Result<(), SteeringError> {
        if spec.preview != self.digest() {
            return Err(SteeringError::Precondition(message!(
                "dns-changed-since-preview-nothing-reverted",
                "{zone} has changed since the preview, so nothing was reverted; look at a new preview",
                zone = self.zone
            )));
        }
        if self.conflicts.is_empty() || spec.force {
            return Ok(());
        }
        let named = self.conflicts.iter().take(NAMED).map(ToMessage::to_message);
        let more = (self.conflicts.len() > NAMED).then(|| Message::verbatim("…"));
        let (count, named) = (self.conflicts.len(), Vec::from_iter(named.chain(more)));
        Err(SteeringError::Conflict(message!(
            "dns-nothing-reverted-because-later-changes",
            "nothing was reverted, because of later changes ({count}): {named}; add `--force` to overwrite them",
            named = named.joined(", ")
        )))
    }

    /// The revert's changes that have not been applied yet in this state of the store. A large revert resumes with
    /// these changes after one of its transactions conflicts with a concurrent write.
    pub fn remaining(&self, state: &State) -> Result<Vec<&Delta>, SteeringError> {
        let mut desired = DesiredState::new(state, &self.zone);
        let mut remaining = Vec::new();
        for delta in &self.deltas {
            let now = desired.of(&delta.subject)?;
            if now == delta.before {
                remaining.push(delta);
            } else if now != delta.after {
                return Err(SteeringError::Precondition(message!(
                    "dns-changed-while-revert-ran",
                    "{subject} has changed while the revert ran; the history shows what was reverted until then",
                    subject = delta.subject
                )));
            }
        }
        Ok(remaining)
    }

    fn digest(&self) -> String {
        let mut digest = Sha256::new();
        for delta in &self.deltas {
            // Plain structs with string keys: serde_json cannot fail on them.
            digest.update(serde_json::to_vec(delta).unwrap_or_default());
            digest.update([u8::from(self.conflicts.contains(&delta.subject))]);
        }
        hex::encode(digest.finalize())
    }
}
