//! The failures and warnings of steering policies. The leader stores them, so that every member can report them.

use std::collections::BTreeMap;

use portolan_consensus::documents::LostRace as _;
use portolan_lines::{PolicyStatus, Service};
use portolan_steering_store::{
    EventKind, SteeringError, SteeringSnapshot, SteeringStore, delete_if, keys, put_if, revision_of,
};
use portolan_types::{Message, Trouble, TroubleKind, message, now_ms};

/// The result of calling a DNS steering policy: its warnings, or why it failed.
pub(crate) type Outcome = Result<Vec<Message>, Message>;

/// The failure or the warnings of a service's policy. `None` if there are none.
pub fn status<'s>(stored: &'s SteeringSnapshot, service: &Service) -> Option<&'s PolicyStatus> {
    service.policy.as_ref()?;
    Some(&stored.policy_statuses.get(service.name.as_str())?.document)
}

/// A problem report for each service whose steering policy fails.
pub fn troubles(stored: &SteeringSnapshot) -> Vec<Trouble> {
    let trouble = |name: &String| {
        let status = status(stored, &stored.services.get(name)?.document)?;
        let failure = status.failure.as_ref()?;
        let message = message!(
            "dns-policy-service-fails-built-rule",
            "the policy of the service {name} fails, so the built-in rule decides: {failure}"
        );
        Some(Trouble::new(TroubleKind::PolicyFailed, name, message).since(status.failing_since_ms?))
    };
    stored.policy_statuses.keys().filter_map(trouble).collect()
}

/// Stores the outcomes of the last policy calls, and deletes the statuses of services without a policy. A service
/// without an outcome keeps its status, so a reported failure survives a change of leader.
pub(crate) async fn store_all(
    store: &SteeringStore,
    stored: &SteeringSnapshot,
    outcomes: &BTreeMap<&str, &Outcome>,
) -> Result<(), SteeringError> {
    for (name, outcome) in outcomes {
        store_one(store, stored, name, outcome).await?;
    }
    for (name, status) in &stored.policy_statuses {
        if stored.services.get(name).is_none_or(|it| it.document.policy.is_none()) {
            let txn = delete_if(format!("{}{name}", keys::POLICY_STATUSES), status.modified);
            unless_overtaken(store.commit(txn).await.map_err(SteeringError::from))?;
        }
    }
    Ok(())
}

async fn store_one(
    store: &SteeringStore,
    stored: &SteeringSnapshot,
    name: &str,
    outcome: &Outcome,
) -> Result<(), SteeringError> {
    let current = stored.policy_statuses.get(name).cloned();
    let (key, read) = (format!("{}{name}", keys::POLICY_STATUSES), revision_of(&current));
    let before = current.map(|it| it.document).unwrap_or_default();
    let mut after = PolicyStatus::default();
    match outcome {
        Ok(warnings) => after.warnings.clone_from(warnings),
        Err(reason) => {
            after.failure = Some(reason.clone());
            after.failing_since_ms = before.failing_since_ms.or(Some(now_ms()));
        }
    }
    if after == before {
        return Ok(());
    }
    let text = match (&before.failure, &after.failure) {
        (None, Some(failure)) => {
            Some(message!("dns-its-policy-fails", "{name}: its policy fails: {failure}"))
        }
        (Some(_), None) => {
            Some(message!("dns-policy-works-again", "{name}: its policy works again"))
        }
        _ => None,
    };
    let txn = match after == PolicyStatus::default() {
        true => delete_if(key, read),
        false => put_if(key, read, &after),
    };
    let event = text.map(|text| (EventKind::Line, text));
    unless_overtaken(store.events().commit(txn, event.as_slice()).await)
}

/// Treats a conflict with a concurrent store write as success. No retry is needed, because the concurrent write
/// triggers a new evaluation anyway.
fn unless_overtaken<T>(written: Result<T, SteeringError>) -> Result<(), SteeringError> {
    match written {
        Err(error) if !error.is_lost_race() => Err(error),
        _ => Ok(()),
    }
}
