//! The leader's health loop. It collects the members' check results, and stores which targets are up (for the voters
//! and on each line) and which sites serve the lines.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use portolan_consensus::{Space, Txn, Worker};
use portolan_dns::SiteCode;
use portolan_lines::targets::Targets;
use portolan_steering_store::{EventKind, SnapshotHealth, SteeringError, SteeringSnapshot};
use portolan_types::{Message, Revision, now_ms};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::patience::{Patience, foreseen};
use crate::monitor::HealthMonitor;
use crate::monitor::assignment::{changed_owners, next_decision_ms};
use crate::monitor::line_verdicts::{LineJudge, next_return_ms};
use crate::monitor::meter::HealthMeter;
use crate::monitor::polling::MemberViews;
use crate::monitor::recorder::record_lines;
use crate::monitor::reports::MemberReports;
use crate::monitor::verdicts::changed_verdicts;
use crate::policies::{Advices, Policies};

/// How many documents one transaction writes.
const BATCH: usize = 500;

/// The leader's inputs and intermediate results for judging health and assigning ISP lines to sites. They are reused
/// until the store snapshot changes.
#[derive(Default)]
struct AssignmentCache {
    snapshot: SteeringSnapshot,
    members: MemberViews,
    lines: LineJudge,
    /// Whether the up/down verdicts stored in `snapshot` agree with the health check results in `members`. If so, no
    /// verdict has to be rewritten.
    is_settled: bool,
    targets: Arc<Targets>,
    /// How long each of the `targets` may be unresponsive before it counts as down. Computed only when a target first
    /// stops answering.
    patience: Option<Patience>,
    /// The earliest time at which the cached assignment of ISP lines to sites can change merely because time has
    /// passed.
    again_ms: u64,
    advices: Advices,
    /// The services whose move was postponed at the last assignment.
    postponed: Vec<String>,
}

/// The result of evaluating the health checks: the documents to write to the store, and the events that report those
/// changes.
#[derive(Default)]
pub(crate) struct Writes {
    /// For each document: its key, the revision on which the decision is based, and the new value. `None` deletes the
    /// document.
    pub(crate) documents: Vec<(String, Revision, Option<bytes::Bytes>)>,
    pub(crate) events: Vec<(EventKind, Message)>,
    /// The sites that ISP lines are moved to.
    pub(crate) moved_to: Vec<SiteCode>,
    /// The services for which moving an ISP line was postponed and left out of these writes. A move waits while
    /// unconfirmed probe results could still change it.
    pub(crate) postponed: Vec<String>,
}

/// Turns the members' observations into verdicts and assignments of lines to sites, for one term of this member as
/// leader.
pub struct Evaluator<'a> {
    /// Collects the health check results of the group's members.
    pub monitor: &'a HealthMonitor,
    /// The metrics that show the decisions.
    pub meter: &'a HealthMeter,
    /// The steering policies, whose advice goes into the assignment of lines.
    pub policies: &'a Policies,
}

impl Evaluator<'_> {
    /// Evaluates health and assigns lines in a loop, as long as this member leads.
    pub async fn run(&self, term: CancellationToken, worker: Worker) {
        let pause = Duration::from_millis(self.monitor.options.judge_interval_ms);
        let least = self.monitor.options.min_decision_interval();
        let mut snapshots = self.monitor.store.snapshots.subscribe();
        let mut cache = AssignmentCache::default();
        let evaluating = async {
            loop {
                worker.report(&self.evaluate(&mut cache).await);
                sleep(least).await;
                if cache.is_settled && cache.targets.is_empty() && cache.again_ms == u64::MAX {
                    // There are no health checks and no timers, so sleep until the store changes. Waiting cannot fail,
                    // because the monitor keeps the snapshot channel open.
                    let _ = snapshots.changed().await;
                }
                let _ = timeout(pause - least, self.monitor.target_changed.notified()).await;
            }
        };
        let measuring = self.meter.follow(&self.monitor.store);
        term.run_until_cancelled(join3(evaluating, record_lines(self), measuring)).await;
        self.meter.clear();
        *self.monitor.reports.lock() = None;
    }

    async fn evaluate(&self, cache: &mut AssignmentCache) -> Result<(), SteeringError> {
        let was_settled = std::mem::take(&mut cache.is_settled);
        let votes_changed = cache.members.poll(self.monitor).await;
        let reports = cache.members.reports();
        if votes_changed {
            *self.monitor.reports.lock() = Some(reports.clone());
            self.meter.matrix.count(&reports.observers());
        }
        let store = &self.monitor.store;
        let mut snapshot = store.snapshot();
        if !snapshot.has_same_targets(&cache.snapshot) {
            (cache.targets, cache.patience) = (snapshot.purposes(), None);
        }
        snapshot.check_readable()?;
        let is_due = cache.lines.is_due(now_ms());
        if votes_changed || is_due || !was_settled || !snapshot.has_same_decisions(&cache.snapshot)
        {
            let mut reports = reports.clone();
            if reports.has_silence() {
                let patience = cache.patience.get_or_insert_with(|| Patience::of(&snapshot));
                reports = patience.apply(reports, &snapshot, &cache.targets);
            }
            let verdicts = changed_verdicts(&snapshot, &cache.targets, &reports, now_ms());
            snapshot = self.write_verdicts(verdicts, snapshot, cache).await?;
            let (observers, targets) = (reports.observers(), &cache.targets);
            let needed = self.monitor.options.min_observers.get();
            let verdicts = cache.lines.changes(&snapshot, targets, &observers, needed, now_ms());
            snapshot = self.write_verdicts(verdicts, snapshot, cache).await?;
        }
        self.assign(&snapshot, &reports, cache).await
    }

    /// Assigns the lines of the services for which anything has changed, and stores the result.
    async fn assign(
        &self,
        snapshot: &SteeringSnapshot,
        reports: &MemberReports,
        cache: &mut AssignmentCache,
    ) -> Result<(), SteeringError> {
        let (advices, now_ms) = (self.policies.advices(), now_ms());
        let is_current = now_ms < cache.again_ms && advices.is(&cache.advices);
        if is_current && snapshot.has_same_decisions(&cache.snapshot) && cache.postponed.is_empty()
        {
            cache.is_settled = true;
            return Ok(());
        }
        let affected =
            is_current.then(|| snapshot.services_affected_since(&cache.snapshot, &cache.targets));
        // The services that are not decided now still need their next decision in time.
        let (services, latest_ms) = match affected.flatten() {
            Some(mut names) => {
                names.extend(cache.postponed.iter().map(String::as_str));
                let services = names.into_iter().filter_map(|it| snapshot.services.get(it));
                (Vec::from_iter(services), cache.again_ms)
            }
            None => (Vec::from_iter(snapshot.services.values()), u64::MAX),
        };
        let addresses = snapshot.addresses();
        let health_view = SnapshotHealth::new(snapshot, &addresses, now_ms);
        let foreseen = foreseen(snapshot, reports, now_ms);
        let foreseen = foreseen.as_ref().map(|it| SnapshotHealth::new(it, &addresses, now_ms));
        let mut owners = changed_owners(services, &health_view, foreseen.as_ref(), &advices);
        let postponed = std::mem::take(&mut owners.postponed);
        self.write(owners).await?;
        (cache.advices, cache.postponed) = (advices, postponed);
        cache.again_ms = next_decision_ms(snapshot, &cache.targets, now_ms)
            .min(next_return_ms(snapshot, &cache.targets, now_ms))
            .min(latest_ms);
        cache.snapshot = snapshot.clone();
        Ok(())
    }

    /// Stores health check verdicts that were decided on the snapshot `before`. Returns a snapshot that includes them.
    async fn write_verdicts(
        &self,
        verdicts: Writes,
        before: Arc<SteeringSnapshot>,
        cache: &mut AssignmentCache,
    ) -> Result<Arc<SteeringSnapshot>, SteeringError> {
        let Some(revision) = self.write(verdicts).await? else {
            return Ok(before);
        };
        let after = self.monitor.store.snapshots.at(revision).await;
        if !after.has_same_targets(&before) {
            (cache.targets, cache.patience) = (after.purposes(), None);
        }
        Ok(after)
    }

    pub(crate) async fn write(
        &self,
        mut writes: Writes,
    ) -> Result<Option<Revision>, SteeringError> {
        let mut last = None;
        let mut events = std::mem::take(&mut writes.events);
        for batch in writes.documents.chunks(BATCH) {
            let txn = batch.iter().fold(Txn::new(), |txn, (key, revision, value)| {
                let txn = txn.guard(Space::Steering, key.as_str(), *revision);
                match value {
                    Some(value) => txn.put(Space::Steering, key.as_str(), value.clone()),
                    None => txn.delete(Space::Steering, key.as_str()),
                }
            });
            last = Some(self.monitor.store.events().commit(txn, &events).await?);
            events.clear();
        }
        for site in &writes.moved_to {
            self.meter.moved(site.as_str());
        }
        Ok(last)
    }
}
