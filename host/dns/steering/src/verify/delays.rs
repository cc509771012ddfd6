//! Measures how long each provider takes from the start of a reconcile round until all name servers serve its change.
//! Only one change per provider is measured at a time.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_dns::{Action, BindingName, DnsProvider as _, DomainName, LineCode, RecordSet};
use portolan_steering_store::{ProviderDelay, SteeringError, ZoneCopy, keys, put_if, revision_of};
use portolan_verify::{Expected, Verdict};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::ZoneVerifier;
use super::confirm::holds_addresses;
use crate::connections::CopyBinding;
use crate::planner::Survey;

/// While measuring how long a record change takes to appear, the name servers are polled repeatedly. The shortest
/// polling interval is the setting `verify.grace_ms` divided by this number.
const GRACE_PARTS: u32 = 200;
/// Sets the precision of measured DNS propagation delays to one part in this number. The name servers are polled at
/// that fraction of the time since the record change. A new measurement is stored only if it differs from the stored
/// one by more than that fraction.
const PRECISION: u32 = 4;
/// The longest DNS propagation delay that is measured. If a record change takes longer to appear, verification reports
/// a wrong answer.
const LONGEST: Duration = Duration::from_secs(600);

/// A change that a reconcile round has made, and whose propagation delay is to be measured.
struct Sample {
    copy: ZoneCopy,
    is_local: bool,
    expected: Expected,
    line: LineCode,
    began: Instant,
}

/// The DNS record changes whose propagation to the name servers is being timed, at most one for each provider.
#[derive(Default)]
pub(super) struct Samples {
    /// For each provider, the record change whose propagation delay is to be measured. `None` while a task is measuring
    /// it.
    of_bindings: Mutex<HashMap<BindingName, Option<Sample>>>,
    added: Notify,
}

impl Samples {
    /// Picks one of the record changes in `made`, to measure how long it takes to reach the name servers. The change
    /// must be at one of `names`, the domain names of services. Does nothing if a measurement for this provider is
    /// under way.
    pub(super) fn offer<'a>(
        &self,
        survey: &Survey,
        began: Instant,
        names: &BTreeMap<DomainName, Expected>,
        made: impl Iterator<Item = &'a Action>,
    ) {
        // Measure only changes of a record's values, because the verification queries do not detect a changed TTL or
        // weight.
        let contents = |set: &'a Option<RecordSet>| set.as_ref().map(|it| it.data.contents());
        let visible = made.filter(|it| {
            names.contains_key(&it.key.name)
                && holds_addresses(&it.key)
                && it.after.is_some()
                && contents(&it.before) != contents(&it.after)
        });
        // Prefer to measure a change on the ISP line `default`, because every name server can be queried for that line.
        if let Some(Action { key, .. }) = visible.min_by_key(|it| !it.key.line.is_default()) {
            let sample = Sample {
                copy: survey.copy.clone(),
                is_local: !survey.provider.is_remote(),
                expected: names[&key.name].clone(),
                line: survey.nested_lines.get(&key.line).unwrap_or(&key.line).clone(),
                began,
            };
            self.of_bindings.lock().entry(survey.origin.binding.clone()).or_insert(Some(sample));
            self.added.notify_one();
        }
    }

    pub(super) fn clear(&self) {
        self.of_bindings.lock().clear();
    }
}

/// Measures how long DNS record changes take to reach the name servers, using sample changes that the reconciler
/// submits. Never returns.
pub(crate) async fn measure_delays(parent: &Arc<ZoneVerifier>) {
    let (samples, mut tasks) = (&parent.inboxes.samples, JoinSet::new());
    loop {
        samples.added.notified().await;
        for (binding, sample) in samples.of_bindings.lock().iter_mut() {
            let Some(sample) = sample.take() else {
                continue;
            };
            let (parent, binding) = (Arc::clone(parent), binding.clone());
            tasks.spawn(async move {
                if let Err(error) = sample.measure(&parent).await {
                    tracing::debug!(%binding, %error, "delay of the provider not measured");
                }
                parent.inboxes.samples.of_bindings.lock().remove(&binding);
            });
        }
        while tasks.try_join_next().is_some() {}
    }
}

impl Sample {
    async fn measure(self, parent: &ZoneVerifier) -> Result<(), SteeringError> {
        let least = Duration::from_millis(parent.verifier.options().grace_ms) / GRACE_PARTS;
        sleep(least).await;
        let held = parent.connections.binding_at(&self.copy, Stale).await?;
        let servers = parent.find_servers(&self.copy.zone, &held, self.is_local, true).await;
        while self.began.elapsed() < LONGEST && self.is_desired(parent) {
            let (took, asked) = (self.began.elapsed(), std::slice::from_ref(&self.expected));
            let (reports, _) = parent.verifier.verify(&servers, asked, true).await;
            let lines = reports.iter().flat_map(|it| &it.lines).filter(|it| it.line == self.line);
            match lines.flat_map(|it| &it.answered).map(|it| it.verdict).max() {
                Some(Verdict::Right) => return store(parent, &held, took).await,
                Some(_) => sleep(least.max(took / PRECISION)).await,
                None => break,
            }
        }
        Ok(())
    }

    /// Whether the DNS record change whose propagation delay is being measured is still desired, and has not been
    /// replaced by a later change.
    fn is_desired(&self, parent: &ZoneVerifier) -> bool {
        parent.inboxes.peek(&self.copy, |known| {
            known
                .names
                .get(&self.expected.name)
                .is_some_and(|it| it.desired == self.expected.desired)
        })
    }
}

async fn store(
    parent: &ZoneVerifier,
    held: &CopyBinding,
    took: Duration,
) -> Result<(), SteeringError> {
    let (key, delay_ms) = (keys::delay(&held.name), took.as_millis() as u64);
    let before = parent.store.load::<ProviderDelay>(&key, Stale).await?;
    let before_ms = before.as_ref().map(|it| it.document.delay_ms);
    if before_ms.is_none_or(|it| it.abs_diff(delay_ms) > it / u64::from(PRECISION)) {
        let txn = put_if(key, revision_of(&before), &ProviderDelay { delay_ms });
        let txn = txn.guard(Space::Steering, keys::binding(&held.name), held.stored.modified);
        parent.store.commit(txn).await?;
    }
    Ok(())
}
