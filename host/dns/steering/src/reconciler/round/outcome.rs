//! Remembers, logs and stores the results of a reconcile round's changes.

use std::collections::{BTreeSet, HashSet};

use portolan_consensus::documents::until_settled;
use portolan_dns::{
    Action, BindingName, DomainName, Outcome, ProviderError, RecordData, RecordSet, ZoneName,
    ownership,
};
use portolan_steering_store::{History, HistoryEntry, SteeringError, per_name};
use portolan_types::now_ms;
use tokio::time::Instant;

use super::{FollowUp, Round};
use crate::planner::{OwnershipIndex, Survey};
use crate::reconciler::zone_memory::ZoneMemory;

/// How many changes of one batch are logged one by one.
const LOGGED: usize = 50;

impl Round<'_> {
    /// Counts, logs and remembers the results of a batch of record changes. `again` lists the domain names that must be
    /// planned again because a concurrent write outdated their plan.
    pub(super) fn record_results(
        &self,
        survey: &Survey,
        results: &[(Action, Result<Outcome, ProviderError>)],
        memory: &mut ZoneMemory,
        mut again: BTreeSet<DomainName>,
    ) -> FollowUp {
        let zone = &self.copy.zone;
        let now = Instant::now();
        let binding = &survey.origin.binding;
        let (meter, options) = (&self.reconciler.meter, &self.reconciler.options);
        let all_or_nothing =
            survey.caps.features.atomic_zone && !memory.one_by_one && results.len() > 1;
        let mut follow_up = FollowUp::default();
        let mut made = 0;
        for (action, result) in results {
            let outcome = match result {
                Ok(Outcome::Applied) => "applied",
                Ok(Outcome::Already) => "already",
                Ok(Outcome::Stale) => "stale",
                Err(error) => error.kind(),
            };
            meter.changed(binding, action.kind.as_str(), outcome);
            match result {
                Ok(Outcome::Applied) => {
                    made += 1;
                    if made <= LOGGED {
                        log_made(zone, binding, action);
                    }
                    if action.drift {
                        meter.drift_repaired(zone);
                        memory.status.drift_repaired += 1;
                    }
                    memory.made(action, options, now);
                }
                Ok(Outcome::Already) => memory.made(action, options, now),
                // The record set has changed or disappeared since it was read, so read its name again.
                Ok(Outcome::Stale) | Err(ProviderError::NotFound(_)) => {
                    tracing::info!(%zone, key = %action.key, "zone changed meanwhile, reading again");
                    again.insert(action.key.name.clone());
                }
                Err(error @ ProviderError::UnknownOutcome(_)) => {
                    tracing::warn!(%zone, key = %action.key, %error, "reading again");
                    memory.failed(action, error, options, now);
                    follow_up.verify_in = Some(self.settle_time(survey));
                }
                Err(error @ ProviderError::Throttled { .. }) => {
                    if !follow_up.paused {
                        tracing::warn!(%zone, %binding, %error, "provider throttles");
                        let queue = self.reconciler.connections.queue(binding);
                        queue.pause(options, error);
                    }
                    follow_up.paused = true;
                }
                // The provider refuses the whole batch if one change is wrong. Sending the changes one by one will show
                // which.
                Err(error) if all_or_nothing => {
                    tracing::info!(%zone, key = %action.key, %error, "batch refused, splitting it");
                    memory.one_by_one = true;
                    again.insert(action.key.name.clone());
                }
                Err(error) => {
                    tracing::warn!(
                        %zone, key = %action.key, action = action.kind.as_str(), %error, %binding,
                        "change failed"
                    );
                    memory.failed(action, error, options, now);
                }
            }
        }
        if let Some(more) = made.checked_sub(LOGGED).filter(|more| *more > 0) {
            tracing::info!(%zone, more, "more record sets changed");
        }
        if !again.is_empty() {
            follow_up.again = Some(memory.part(again));
        }
        follow_up
    }

    pub(super) async fn write_outcome(
        &self,
        survey: &Survey,
        index: &mut OwnershipIndex,
        results: &[(Action, Result<Outcome, ProviderError>)],
    ) -> Result<(), SteeringError> {
        if !results.iter().any(|(_, result)| is_made(result)) {
            return Ok(());
        }
        let store = &self.reconciler.store;
        let (mut applied, at_ms) = (History::default(), now_ms());
        for (action, result) in results {
            ownership::learn(&mut index.owned, action, result, at_ms);
        }
        let steered =
            HashSet::<&DomainName>::from_iter(survey.services.iter().map(|(name, _)| name));
        for (Action { key, before, .. }, _) in results.iter().filter(|it| is_made(&it.1)) {
            let before =
                before.as_ref().map(|set| RecordData { ttl: set.client_ttl(), ..set.data.clone() });
            applied.former_answers.add(key, before.as_ref(), at_ms, steered.contains(&key.name));
        }
        let newest = results.iter().rev().filter(|it| matches!(it.1, Ok(Outcome::Applied)));
        for (action, _) in newest.take(History::MAX_ENTRIES) {
            applied.entries.push_front(HistoryEntry {
                at_ms,
                by: store.member.id(),
                provider: Some(survey.origin.binding.clone()),
                action: action.kind.as_str().to_owned(),
                key: action.key.clone(),
                before: action.before.as_ref().map(|set| set.data.clone()),
                after: action.after.as_ref().map(|set| set.data.clone()),
                reason: action.reason.clone(),
            });
        }
        let made = results.iter().filter(|(_, result)| is_made(result));
        let names = made.map(|(action, _)| action.key.name.clone()).collect();
        let writes = index.writes_at(&names, &survey.origin);
        let mut txns = per_name::transactions(self.copy, &writes, |txn, _| txn);
        let Some((last, last_writes)) = txns.pop() else {
            return Ok(());
        };
        for (txn, some) in txns {
            index.record_written(some, store.commit(txn).await?);
        }
        let commit_with_history = || async {
            let add = |history: &mut History| {
                history.former_answers.merge(&applied.former_answers);
                for entry in &applied.entries {
                    history.push(entry.clone());
                }
            };
            let txn = store.histories().amend(last.clone(), &self.copy.zone, add).await?;
            Ok::<_, SteeringError>(store.commit(txn).await?)
        };
        index.record_written(last_writes, until_settled(commit_with_history).await?);
        Ok(())
    }
}

pub(super) fn is_made(result: &Result<Outcome, ProviderError>) -> bool {
    matches!(result, Ok(Outcome::Applied | Outcome::Already))
}

fn log_made(zone: &ZoneName, binding: &BindingName, action: &Action) {
    let text = |set: &Option<RecordSet>| {
        set.as_ref().map_or("nothing".to_owned(), |set| set.data.to_string())
    };
    let (before, after) = (text(&action.before), text(&action.after));
    let (key, reason) = (&action.key, &action.reason);
    if action.drift {
        tracing::warn!(%zone, %key, before, after, %reason, %binding, "record set put back");
    } else {
        let kind = action.kind.as_str();
        tracing::info!(%zone, %key, before, after, %reason, action = kind, %binding, "record set changed");
    }
}
