//! The leader verifies the names of each zone, at each of its providers: soon after a change, and slowly otherwise.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_consensus::documents::decode;
use portolan_dns::{DnsProvider as _, DomainName};
use portolan_steering_store::{
    Scope, SteeringError, ZoneCopy, delete_if, keys, put_if, revision_of,
};
use portolan_types::{Revision, now_ms};
use portolan_verify::{Batch, Endpoint, Expected, Findings, Schedule, Servers, Verdict};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::ZoneVerifier;
use super::inbox::Inbox;
use crate::connections::CopyBinding;

/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);
/// The first check of the name servers after a DNS change waits for a fraction of the expected propagation time. This
/// is the divisor. The wait keeps verification from competing with the reconciler.
const FIRST_CHECK: u32 = 10;

/// Verifies all zones as long as this member leads.
pub(crate) async fn watch_zones(parent: Arc<ZoneVerifier>, term: CancellationToken) {
    let watching = async {
        // Start verifying each zone for which the previous leader stored verification results, so that those results
        // are updated even if the reconciler cannot read the zone.
        let stored = parent.store.names(keys::FINDINGS, Stale);
        for key in stored.await.map(|(names, _)| names).unwrap_or_default() {
            if let Some(copy) = ZoneCopy::from_key(&key) {
                parent.inboxes.of(&copy);
            }
        }
        let mut watches = JoinSet::new();
        loop {
            for (copy, inbox) in parent.inboxes.unwatched().await {
                watches.spawn(ZoneWatch::new(Arc::clone(&parent), copy, inbox).run());
            }
            while watches.try_join_next().is_some() {}
        }
    };
    term.run_until_cancelled(watching).await;
}

struct ZoneWatch {
    parent: Arc<ZoneVerifier>,
    copy: ZoneCopy,
    inbox: Arc<Inbox>,
    interval: Duration,
    schedule: Schedule,
    /// The DNS provider's configuration on which `schedule` is based. The tuple is (revision of that configuration,
    /// time that a change takes to propagate, whether the provider is the embedded server `local`).
    binding: Option<(Revision, Duration, bool)>,
    /// The cached lookup of the zone's name servers: the servers, the time of the lookup, and whether the zone had
    /// services at that time.
    servers: Option<(Arc<Servers>, Instant, bool)>,
    /// The names with wrong answers for which a reconcile round was already requested. One request is enough while a
    /// name stays wrong.
    doubted: BTreeSet<DomainName>,
    /// The results of verifying the name servers' answers that are currently in the store.
    stored: Findings,
    /// Whether the verification results in memory may differ from the stored ones.
    is_dirty: bool,
}

impl ZoneWatch {
    fn new(parent: Arc<ZoneVerifier>, copy: ZoneCopy, inbox: Arc<Inbox>) -> Self {
        let interval = Duration::from_millis(parent.verifier.options().interval_ms);
        let key = keys::findings(&copy);
        let record = parent.store.member.peek(Space::Steering, &key);
        let stored = record.and_then(|it| decode(&key, &it.value).ok());
        let stored: Findings = stored.unwrap_or_default();
        Self {
            schedule: Schedule::new(interval, stored.clone(), Instant::now()),
            parent,
            copy,
            inbox,
            interval,
            binding: None,
            servers: None,
            doubted: BTreeSet::new(),
            stored,
            is_dirty: false,
        }
    }

    /// Continuously verifies the DNS answers for one zone at one provider. Returns when that provider is removed from
    /// the zone.
    async fn run(mut self) {
        loop {
            // Box the step's future so that a verification task uses little memory while it is idle, because there can
            // be thousands of these tasks.
            match Box::pin(self.step()).await {
                Ok(Some(next)) => drop(timeout_at(next, self.inbox.updated.notified()).await),
                Ok(None) => return self.parent.inboxes.remove(&self.copy),
                Err(error) => {
                    tracing::debug!(zone = %self.copy.zone, %error, "zone not verified");
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Verifies one batch of names, if one is due. Returns when to continue, or `None` if the provider has been removed
    /// from the zone.
    async fn step(&mut self) -> Result<Option<Instant>, SteeringError> {
        let (parent, now) = (Arc::clone(&self.parent), Instant::now());
        let idle = now + self.interval;
        let serving = parent.store.holder_of(&self.copy, Stale).await?;
        if serving.is_none() {
            return self.store(Findings::default()).await.map(|()| None);
        }
        let held = parent.connections.binding_at(&self.copy, Stale).await?;
        let binding = &held.stored;
        if !binding.document.verify.enabled {
            self.schedule = Schedule::new(self.interval, Findings::default(), now);
            return self.store(Findings::default()).await.map(|()| Some(idle));
        }
        if !self.inbox.known.lock().is_tried {
            return Ok(Some(idle));
        }
        let grace = Duration::from_millis(parent.verifier.options().grace_ms);
        let soon = now + grace / FIRST_CHECK;
        let provider = match self.binding {
            Some((revision, settle, is_local)) if revision == binding.modified => {
                (settle, is_local)
            }
            _ => {
                let provider = parent.connections.connect(&held.name, binding)?;
                let caps = provider.describe().await;
                let settle = caps.map_err(|it| provider.failed("describe", it))?.served_within();
                self.binding = Some((binding.modified, settle, !provider.is_remote()));
                self.start_over(now, soon);
                (settle, !provider.is_remote())
            }
        };
        for (name, is_urgent) in std::mem::take(&mut self.inbox.known.lock().changed) {
            self.schedule.add(name, soon, is_urgent);
        }
        if let Some(batch) = self.schedule.due(now) {
            self.verify(batch, &held, provider).await?;
            self.is_dirty = true;
        }
        if self.is_dirty {
            self.store(self.schedule.findings()).await?;
            self.is_dirty = false;
        }
        Ok(Some(self.schedule.next().map_or(idle, |next| next.min(idle))))
    }

    /// Schedules all names for verification, because the provider's changed configuration may list other name servers.
    fn start_over(&mut self, now: Instant, soon: Instant) {
        self.servers = None;
        self.schedule.retry_differences(now);
        let known = self.inbox.known.lock();
        let mut names: Vec<DomainName> = known.names.keys().cloned().collect();
        if !known.is_whole {
            let snapshot = self.parent.store.snapshot();
            let services = snapshot.services.values().map(|it| &it.document);
            let here = services.filter(|service| service.zone == self.copy.zone);
            names.extend(here.filter_map(|service| service.domain().ok()));
        }
        for name in names {
            self.schedule.add(name, soon, false);
        }
    }

    async fn verify(
        &mut self,
        batch: Batch,
        held: &CopyBinding,
        (settle, is_local): (Duration, bool),
    ) -> Result<(), SteeringError> {
        let mut expected = self.expected(&batch.names).await?;
        for name in &batch.names {
            if !expected.iter().any(|it| it.name == *name) {
                self.schedule.remove(name);
                self.doubted.remove(name);
            }
        }
        if expected.is_empty() {
            return Ok(());
        }
        let has_services = expected.iter().any(|it| !it.services.is_empty());
        let servers = self.servers(held, is_local, has_services).await;
        if held.is_mirrored {
            self.parent.accept_unheld(&self.copy, &servers, &mut expected).await?;
        }
        let verifier = &self.parent.verifier;
        let (reports, turn) = verifier.verify(&servers, &expected, batch.is_urgent).await;
        let (grace, now) = (verifier.grace(&servers, settle), Instant::now());
        // Look up the name servers again, because a wrong answer may mean that they, or the networks of lines, have
        // changed.
        if reports.iter().any(|report| report.verdict != Verdict::Right) {
            self.servers.take_if(|(_, found, _)| now >= *found + grace / 2);
        }
        for (expected, report) in expected.iter().zip(&reports) {
            let is_wrong = report.lines.iter().any(|line| {
                line.verdict == Verdict::Wrong && line.at_provider.as_ref() == Some(&line.desired)
            });
            if !is_wrong || expected.provider_fails {
                self.doubted.remove(&report.name);
            } else if self.doubted.insert(report.name.clone()) {
                self.parent.inboxes.doubt(&self.copy, &report.name);
            }
        }
        self.schedule.wait_until(turn, batch.is_urgent);
        self.schedule.record(reports, grace, now, now_ms());
        Ok(())
    }

    /// The expected answers for these names. A name without a service is left out.
    async fn expected(&self, names: &BTreeSet<DomainName>) -> Result<Vec<Expected>, SteeringError> {
        let (mut expected, mut unread) = (Vec::new(), BTreeSet::new());
        {
            let known = self.inbox.known.lock();
            for name in names {
                let is_unknown = !known.is_whole && !known.names.contains_key(name);
                if is_unknown || known.is_failing || known.unread.contains_key(name) {
                    unread.insert(name.clone());
                } else {
                    expected.extend(known.names.get(name).cloned());
                }
            }
        }
        if !unread.is_empty() {
            let desired = self.parent.desired_now(&self.copy, &Scope::Names(unread)).await?;
            let known = self.inbox.known.lock();
            expected.extend(desired.into_values().map(|desired| Expected {
                at_provider: known.names.get(&desired.name).and_then(|it| it.at_provider.clone()),
                provider_fails: known.is_failing,
                ..desired
            }));
        }
        Ok(expected)
    }

    async fn servers(
        &mut self,
        held: &CopyBinding,
        is_local: bool,
        has_services: bool,
    ) -> Arc<Servers> {
        if let Some((servers, found, for_services)) = &self.servers
            && found.elapsed() < self.interval
            && *for_services == has_services
        {
            return Arc::clone(servers);
        }
        let found = self.parent.find_servers(&self.copy.zone, held, is_local, has_services);
        let servers = Arc::new(found.await);
        // Find the Portolan members that serve the zone from the name servers in the provider's configuration. Skip the
        // servers found through NS records: they are the same members under their public addresses.
        let named = servers.servers.iter().filter(|it| !it.is_delegated);
        let members = named.map(|server| match server.endpoint {
            Endpoint::Member(id) => Some(id),
            _ => None,
        });
        self.inbox.known.lock().members = members.collect::<Option<_>>().unwrap_or_default();
        self.servers = Some((Arc::clone(&servers), Instant::now(), has_services));
        servers
    }

    /// Stores the results of verifying the name servers' answers for all members, if they have changed.
    async fn store(&mut self, findings: Findings) -> Result<(), SteeringError> {
        if findings == self.stored {
            return Ok(());
        }
        let (store, key) = (&self.parent.store, keys::findings(&self.copy));
        let before = store.load::<Findings>(&key, Stale).await?;
        let txn = match findings.listed.is_empty() {
            true => delete_if(key, revision_of(&before)),
            false => put_if(key, revision_of(&before), &findings),
        };
        store.commit(txn).await?;
        let is_new = |name: &DomainName| !self.stored.listed.iter().any(|it| it.name == *name);
        for finding in findings.listed.iter().filter(|it| is_new(&it.name)) {
            let (name, verdict, reason) = (&finding.name, finding.verdict, &finding.reason);
            tracing::warn!(%name, ?verdict, reason = reason.as_str(), "answers are not as desired");
        }
        self.stored = findings;
        Ok(())
    }
}
