//! Makes the changes of a reconcile round: stores the intent to make them, then calls the provider.

use std::collections::BTreeSet;

use portolan_consensus::{Error, Txn};
use portolan_dns::{
    Action, ActionKind, Change, DnsProvider as _, DomainName, Omission, Outcome, ProviderError,
    batches, ownership,
};
use portolan_steering_store::{SteeringError, per_name};
use portolan_types::{message, now_ms};

use super::outcome::is_made;
use super::{Round, without_texts};
use crate::planner::{OwnershipIndex, Survey};

/// The results of the changes that were sent to the provider.
#[derive(Default)]
pub(super) struct SentChanges {
    pub(super) results: Vec<(Action, Result<Outcome, ProviderError>)>,
    /// Why the remaining changes were not sent.
    pub(super) stopped: Option<SteeringError>,
}

impl Round<'_> {
    /// Saves the records' provider-specific attributes and effective TTLs in the Raft store. Call it before deleting
    /// any record. The reconciliation of another DNS provider may write the same TTLs concurrently. Returns the domain
    /// names whose TTLs were not saved for that reason. Their changes still go ahead, but the names must be reconciled
    /// again.
    pub(super) async fn write_learnt(
        &self,
        survey: &Survey,
    ) -> Result<Vec<DomainName>, SteeringError> {
        let (store, mut again) = (&self.reconciler.store, Vec::new());
        for (txn, _) in per_name::transactions(self.copy, &survey.attributes, |txn, _| txn) {
            store.commit(txn).await?;
        }
        for (txn, some) in
            per_name::transactions(&self.copy.zone, &survey.client_ttls, |txn, _| txn)
        {
            match store.commit(txn).await.map_err(SteeringError::from) {
                Ok(_) => {}
                Err(SteeringError::Store(Error::GuardFailed { .. })) => {
                    again.extend(some.iter().map(|write| write.name.clone()))
                }
                Err(error) => return Err(error),
            }
        }
        Ok(again)
    }

    /// Records in the store that the DNS changes in `due` are about to be sent. Also updates which record sets Portolan
    /// owns. Returns the domain names whose stored documents have changed since planning. The changes for those names
    /// must not be sent.
    pub(super) async fn write_intent(
        &self,
        survey: &Survey,
        index: &mut OwnershipIndex,
        due: &[Action],
    ) -> Result<BTreeSet<DomainName>, SteeringError> {
        let plan = &survey.plan;
        ownership::settle(&mut index.owned, plan);
        for action in due {
            ownership::intend(&mut index.owned, action, now_ms());
        }
        let settled = plan.forgotten.iter().chain(plan.confirmed.keys());
        let keys = settled.chain(due.iter().map(|action| &action.key));
        let names = keys.map(|key| key.name.clone()).collect();
        let writes = index.writes_at(&names, &survey.origin);
        let guard = |txn: Txn, name: &DomainName| survey.basis.guard(txn, name);
        let mut moved = BTreeSet::new();
        for (txn, some) in per_name::transactions(self.copy, &writes, guard) {
            let txn = survey.basis.guard_binding(txn);
            let committed = self.reconciler.store.commit(txn).await;
            match committed.map_err(SteeringError::from) {
                Ok(revision) => index.record_written(some, revision),
                Err(SteeringError::Store(Error::GuardFailed { .. })) => {
                    moved.extend(some.iter().map(|write| write.name.clone()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(moved)
    }

    /// Sends the changes: first those that create or update, then those that only delete.
    pub(super) async fn send_changes(
        &self,
        survey: &Survey,
        mut due: Vec<Action>,
        one_by_one: bool,
    ) -> SentChanges {
        let writes =
            due.iter().rposition(|it| it.kind != ActionKind::Delete).map_or(0, |at| at + 1);
        let deletes = due.split_off(writes);
        let size = match one_by_one {
            true => 1,
            false => survey.provider.batch(&survey.caps),
        };
        let mut sent = SentChanges::default();
        self.send_batches(survey, &due, size, &mut sent).await;
        // If an all-or-nothing provider rejects a batch, it is not known which change is at fault.
        let knows_culprit = one_by_one || due.len() == 1 || !survey.caps.features.atomic_zone;
        for omission in Omission::IN_TURN {
            if knows_culprit && sent.stopped.is_none() {
                let plain =
                    without_texts::take(&mut sent.results, omission, &survey.requested_attributes);
                self.send_batches(survey, &plain, size, &mut sent).await;
            }
        }
        // A record set is not deleted as long as its replacement is not in place.
        let failed: BTreeSet<DomainName> = sent
            .results
            .iter()
            .filter(|(_, result)| !is_made(result))
            .map(|(action, _)| action.key.name.clone())
            .collect();
        let free: Vec<Action> =
            deletes.into_iter().filter(|action| !failed.contains(&action.key.name)).collect();
        self.send_batches(survey, &free, size, &mut sent).await;
        sent
    }

    async fn send_batches(
        &self,
        survey: &Survey,
        actions: &[Action],
        size: usize,
        sent: &mut SentChanges,
    ) {
        for batch in batches(actions, size) {
            if sent.stopped.is_some() {
                return;
            }
            if let Err(error) = survey.provider.wait_to_write(batch.len()).await {
                sent.stopped = Some(survey.provider.failed("apply", error));
                return;
            }
            if self.term.is_cancelled() {
                let reason = message!("dns-member-no-longer-leads", "this member no longer leads");
                sent.stopped = Some(SteeringError::Unavailable(reason));
                return;
            }
            if !survey.permit.is_valid() {
                let reason = message!(
                    "dns-answers-sites-survivor-mode-too",
                    "the answers of the sites in survivor mode are too old"
                );
                sent.stopped = Some(SteeringError::Unavailable(reason));
                return;
            }
            if let Err(error) = self.reconciler.store.member.confirm_leadership().await {
                sent.stopped = Some(error.into());
                return;
            }
            let changes: Vec<Change> = batch.iter().map(|it| it.to_change()).collect();
            match survey.provider.apply(&self.copy.zone, &changes).await {
                Ok(results) => sent.results.extend(batch.into_iter().cloned().zip(results)),
                // The provider call failed as a whole, so its record changes may or may not have been made. The store
                // keeps them marked as pending until the next reconciliation.
                Err(error) => sent.stopped = Some(survey.provider.failed("apply", error)),
            }
        }
    }
}
