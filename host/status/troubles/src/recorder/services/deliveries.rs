//! Holds back each move of a service's lines until its provider has the new records. A decision alone moves no client.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Revision;
use portolan_lines::{Owners, Service, moves};
use portolan_steering::Steering;
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::Ledger;
use portolan_types::Message;

use crate::recorder::effects::MOVES_WITHIN_MS;
use crate::recorder::moves::Moves;

/// A change of the sites that serve a service.
pub(super) struct Decision {
    /// The sites that the provider's records lead to.
    pub(super) before: Owners,
    pub(super) after: Owners,
    pub(super) revision: Revision,
    pub(super) noticed_ms: u64,
    /// Whether an operator's change or an evacuation has caused it.
    pub(super) is_ordered: bool,
}

#[derive(Default)]
pub(super) struct Deliveries {
    waiting: BTreeMap<String, Decision>,
    delivered: Vec<(String, Decision)>,
    /// Why the providers do not take the new records of services whose old answer is dead.
    pub(super) refusals: BTreeMap<String, Message>,
}

impl Deliveries {
    pub(super) fn add(&mut self, service: &Service, mut decision: Decision) {
        if let Some(earlier) = self.waiting.remove(service.name.as_str()) {
            decision.before = earlier.before;
            decision.is_ordered &= earlier.is_ordered;
        }
        if !moves(&decision.before, &decision.after).is_empty() {
            self.waiting.insert(service.name.to_string(), decision);
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.waiting.contains_key(name)
    }

    /// Notes that the name servers give what was decided for a service up to `revision`.
    pub(super) fn confirm(&mut self, name: &str, revision: Revision) {
        if self.waiting.get(name).is_some_and(|it| it.revision <= revision) {
            self.delivered.extend(self.waiting.remove_entry(name));
        }
    }

    /// Looks at what the providers have done with the waiting decisions, and with the services in `moving`.
    pub(super) async fn ask(
        &mut self,
        steering: &Steering,
        snapshot: &SteeringSnapshot,
        moving: BTreeSet<String>,
    ) {
        let is_managed = |name: &String| {
            snapshot.services.get(name).is_some_and(|it| !snapshot.is_watched(&it.document.zone))
        };
        self.waiting.retain(|name, _| is_managed(name));
        self.refusals.clear();
        let mut zones = BTreeMap::new();
        for name in BTreeSet::from_iter(self.waiting.keys().chain(&moving).cloned()) {
            let Some(service) = snapshot.services.get(&name).map(|it| &it.document) else {
                continue;
            };
            let delivery = match zones.entry(&service.zone) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(room) => room.insert(steering.delivery(&service.zone).await.ok()),
            };
            let (Some(delivery), Ok(domain)) = (&*delivery, service.domain()) else { continue };
            if let Some(reason) = delivery.refusal(&domain) {
                self.refusals.insert(name, reason.clone());
            } else if self
                .waiting
                .get(&name)
                .is_some_and(|it| delivery.has(&domain, it.revision, it.noticed_ms))
            {
                self.delivered.extend(self.waiting.remove_entry(&name));
            }
        }
    }

    /// Records the moves that have reached their providers since the last call.
    pub(super) fn record(&mut self, ledger: &mut Ledger, snapshot: &SteeringSnapshot) {
        let [mut automatic, mut ordered] = [Moves::default(), Moves::default()];
        for (name, Decision { before, after, is_ordered, .. }) in self.delivered.drain(..) {
            if let Some(service) = snapshot.services.get(&name) {
                if is_ordered { &mut ordered } else { &mut automatic }.add(
                    &service.document,
                    &before,
                    &after,
                );
            }
        }
        automatic.record(ledger, false);
        ordered.record(ledger, true);
    }

    /// Whether a move from or to a site is on its way to a provider that has not refused it.
    pub(super) fn concerns(&self, place: &str, now_ms: u64) -> bool {
        self.waiting.iter().any(|(name, Decision { before, after, noticed_ms, .. })| {
            let has_it = |owners: &Owners| {
                owners
                    .each()
                    .flat_map(|it| &it.2.sites)
                    .any(|it| it.as_str().eq_ignore_ascii_case(place))
            };
            now_ms < noticed_ms + MOVES_WITHIN_MS
                && !self.refusals.contains_key(name)
                && (has_it(before) || has_it(after))
        })
    }
}
