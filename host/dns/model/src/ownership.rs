//! Tracks which record sets of a zone belong to Portolan, because it has written or adopted them. Pure.
//!
//! A change is recorded twice: as an intent before the provider is called, and as an outcome afterwards. If a leader is
//! killed in between, the intent tells the next leader that the set which it finds in the zone is owned.

use crate::{Action, ActionKind, Outcome, Owned, Ownership, Plan, ProviderError, RecordSet};

/// Updates `owned`, the list of record sets that Portolan manages, from a plan of DNS changes. Removes the sets that
/// Portolan has stopped managing. Saves the current data of the sets that are already correct at the provider.
pub fn settle(owned: &mut Ownership, plan: &Plan) {
    for key in &plan.forgotten {
        owned.remove(key);
    }
    for (key, data) in &plan.confirmed {
        let entry = owned.entry(key.clone()).or_default();
        entry.last = Some(data.clone());
        entry.pending.clear();
    }
}

/// Records in the list of Portolan's own record sets that the change `action` is about to be tried at the provider.
pub fn intend(owned: &mut Ownership, action: &Action, now_ms: u64) {
    if action.kind == ActionKind::None {
        return;
    }
    let existing = owned.entry(action.key.clone()).or_default();
    let mut entry = std::mem::take(existing);
    let contents = |set: &Option<RecordSet>| -> Vec<String> {
        let values = set.iter().flat_map(|set| &set.data.values);
        values.map(|value| value.content.clone()).collect()
    };
    match action.kind {
        ActionKind::Create => entry = entry.in_doubt(),
        // If the ownership entry has no last known data, fill in the data that the record set has now. This marks the
        // set as owned by Portolan. That is safe, because only owned or adopted sets are ever updated.
        ActionKind::Update => {
            entry.last = entry.last.or_else(|| action.before.as_ref().map(|set| set.data.clone()));
        }
        // After the delete, someone else may create a record set under the same key. So record that Portolan's
        // ownership of the set is uncertain.
        ActionKind::Delete => {
            entry = entry.in_doubt();
            entry.pending.extend(contents(&action.before));
        }
        ActionKind::None => {}
    }
    entry.pending.extend(contents(&action.after));
    entry.at_ms = now_ms;
    *existing = entry;
}

/// Records that an action has succeeded at the provider. After a failure, a conflict or an unknown outcome, the action
/// stays recorded as unfinished, until the next read of the zone shows what happened.
pub fn learn(
    owned: &mut Ownership,
    action: &Action,
    result: &Result<Outcome, ProviderError>,
    now_ms: u64,
) {
    if !matches!(result, Ok(Outcome::Applied | Outcome::Already)) {
        return;
    }
    match &action.after {
        Some(after) => {
            let last = Some(after.data.clone());
            let existing = Owned { last, pending: Default::default(), at_ms: now_ms };
            owned.insert(action.key.clone(), existing);
        }
        None => {
            owned.remove(&action.key);
        }
    }
}
