//! Divides the record sets at the providers into those that are adopted and those that stay unmanaged.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    Action, Desired, DomainName, Plan, RecordKey, RecordSet, at_name, cannot_coexist,
};
use portolan_lines::{record_key, service_lines};
use portolan_steering::ZoneDraft;
use portolan_steering_store::SteeringError;
use portolan_steering_store::records::check_name_sets;
use portolan_types::{Message, message};

use crate::candidates;

/// Which record sets of a zone are adopted and which are not. Each set is counted once, however many providers have it.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) chosen: BTreeMap<RecordKey, Desired>,
    /// The record sets that stay unmanaged, each with the reason.
    pub(super) left: BTreeMap<RecordKey, Message>,
    /// How many record sets are already managed.
    pub(super) managed: usize,
}

impl Selection {
    /// Chooses the unmanaged record sets that can be adopted unchanged.
    pub(super) fn of(drafts: &[ZoneDraft], is_named: bool) -> Self {
        let mut selection = Self::default();
        let mut managed = BTreeSet::new();
        for draft in drafts {
            let steered = steered(draft);
            for set in draft.observed.sets.values() {
                let key = draft.desired_key(set);
                if draft.owns(set) {
                    managed.insert(key);
                    continue;
                }
                // If several providers have the set, prefer the copy with weights or paused values: some providers
                // cannot store those.
                let is_richer = set.data.values.iter().any(|it| it.weight.is_some() || !it.enabled);
                if selection.chosen.contains_key(&key) && !is_richer {
                    continue;
                }
                match candidate(draft, &steered, set, &key, is_named) {
                    Ok(desired) if !selection.left.contains_key(&key) => {
                        selection.chosen.insert(key, desired);
                    }
                    Ok(_) => {}
                    Err(reason) => selection.leave(key, reason),
                }
            }
        }
        let is_settled = |key: &&RecordKey| {
            !selection.chosen.contains_key(*key) && !selection.left.contains_key(*key)
        };
        let managed = managed.iter().filter(is_settled).count();
        selection.managed = managed;
        selection.leave_what_cannot_be_stored(&drafts[0]);
        selection
    }

    fn leave(&mut self, key: RecordKey, reason: Message) {
        self.chosen.remove(&key);
        self.left.entry(key).or_insert(reason);
    }

    fn leave_name(&mut self, name: &DomainName, reason: &Message) {
        for key in Vec::from_iter(at_name(&self.chosen, name).map(|(key, _)| key.clone())) {
            self.leave(key, reason.to_owned());
        }
    }

    /// Leaves a name unadopted if its record sets cannot be stored together, so that the other names can still be
    /// adopted.
    fn leave_what_cannot_be_stored(&mut self, draft: &ZoneDraft) {
        for name in BTreeSet::from_iter(self.chosen.keys().map(|key| key.name.clone())) {
            let all = at_name(&draft.records, &name).chain(at_name(&self.chosen, &name));
            let all: Vec<Desired> = BTreeMap::from_iter(all).into_values().cloned().collect();
            if let Err(fault) = check_name_sets(&all) {
                self.leave_name(&name, &fault.reason);
            }
        }
    }

    /// Ensures that taking over the chosen record sets changes no record at any DNS provider. It plans the zone's
    /// changes as if Portolan already managed those sets. It deselects each set that would be rewritten, and repeats.
    /// The loop ends because every pass but the last deselects a set.
    pub(super) async fn prove(&mut self, drafts: &mut [ZoneDraft]) -> Result<(), SteeringError> {
        while !self.chosen.is_empty() {
            let before = self.chosen.len();
            for draft in drafts.iter_mut() {
                let owned = draft.owning(self.chosen.keys());
                let plan = draft.plan(self.chosen.values().cloned().collect(), &owned).await?;
                self.heed(draft, &plan);
            }
            if self.chosen.len() == before {
                break;
            }
        }
        Ok(())
    }

    fn heed(&mut self, draft: &ZoneDraft, plan: &Plan) {
        let provider = &plan.binding;
        let refused = plan.refused.iter().map(|it| {
            (&it.key, message!("adopt-at", "at {provider}: {reason}", reason = it.reason))
        });
        let changed = plan.changes().map(|it| (&it.key, why_changed(provider.as_str(), it)));
        let mut blamed = BTreeSet::new();
        for (key, reason) in refused.chain(changed) {
            let nested = draft.line_map().nested_key(key, &draft.observed.sets);
            if let Some(key) =
                [key.clone(), nested].into_iter().find(|it| self.chosen.contains_key(it))
            {
                blamed.insert(key.name.clone());
                self.leave(key, reason);
            }
        }
        // If the plan would change any other record set at a domain name, adopt no record set at that name. Sets at one
        // name affect each other, so adopting one could be the cause of that change.
        for Action { key, .. } in plan.changes().filter(|it| !blamed.contains(&it.key.name)) {
            let reason = message!(
                "adopt-about-change-try-again-when",
                "{key} is about to change at {provider}; try again when the zone is in sync"
            );
            self.leave_name(&key.name, &reason);
        }
    }
}

fn why_changed(provider: &str, action: &Action) -> Message {
    match (&action.before, &action.after) {
        (Some(before), Some(after)) => {
            let (before, after) = (&before.data, &after.data);
            message!(
                "adopt-has-it-as-and-would",
                "{provider} has it as {before}, and would get {after}"
            )
        }
        (None, _) => {
            message!("adopt-does-not-have-it-and", "{provider} does not have it, and would get it")
        }
        (Some(_), None) => message!("adopt-would-lose-it", "{provider} would lose it"),
    }
}

/// Maps the key of each record set that a service publishes, ignoring set ids, to the service's name.
fn steered(draft: &ZoneDraft) -> BTreeMap<RecordKey, String> {
    let (sites, mut keys) = (draft.snapshot.all_sites(), BTreeMap::new());
    for service in draft.services.iter().map(|it| &it.service) {
        let Ok(name) = service.domain() else { continue };
        for line in service_lines(service, &sites) {
            for rtype in &service.types {
                keys.insert(record_key(&name, rtype.family(), &line), service.name.to_string());
            }
        }
    }
    keys
}

fn candidate(
    draft: &ZoneDraft,
    steered: &BTreeMap<RecordKey, String>,
    set: &RecordSet,
    key: &RecordKey,
    is_named: bool,
) -> Result<Desired, Message> {
    // The record set is already in the desired state. Adopting it only has to mark it as owned by Portolan.
    if let Some(desired) = draft.records.get(key) {
        return Ok(desired.clone());
    }
    let is_in_the_way = |other: &RecordKey| {
        other.line == key.line && other.rtype == key.rtype || cannot_coexist(key, other)
    };
    if let Some((_, service)) = at_name(steered, &key.name).find(|(other, _)| is_in_the_way(other))
    {
        return Err(message!(
            "adopt-service-line",
            "the service {service} has this line; let it adopt the records"
        ));
    }
    candidates::desired(&draft.copy.zone, &draft.observed, set, key.clone(), is_named)
}
