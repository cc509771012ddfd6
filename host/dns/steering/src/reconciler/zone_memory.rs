//! What a leader remembers about a zone between reconcile rounds. It can be lost at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use portolan_dns::{
    Action, DomainName, Observation, Plan, ProviderError, RecordData, RecordKey, ZoneName,
    held_deletes,
};
use portolan_steering_store::{
    RecordTrouble, RecordTroubleKind, Scope, SteeringError, SteeringOptions, ZoneStatus,
};
use portolan_types::{Message, ToMessage as _, message, now_ms};
use tokio::time::Instant;

use super::contested::ContestedSets;
use super::unmanaged::UnmanagedChanges;
use super::what_if::WhatIf;
use crate::connections::backoff;

/// Tracks the attempts to write one record change that the provider does not show yet.
struct Attempts {
    /// The record data to be written. If it changes, the count of attempts starts again from zero.
    target: Option<RecordData>,
    attempts: u32,
    /// How many attempts to write this record set the DNS provider reported as successful.
    writes: u32,
    not_before: Instant,
    reason: Message,
    /// When the provider rejected the last attempt, if it did. Milliseconds since 1970.
    rejected_ms: Option<u64>,
}

/// A read of the whole zone.
struct FullRead {
    began: Instant,
    took: Duration,
    record_sets: usize,
    is_remote: bool,
}

/// The leader's in-memory state for one zone at one DNS provider, kept between reconciliations.
pub(crate) struct ZoneMemory {
    pub(crate) status: ZoneStatus,
    /// How many reconcile rounds have failed in a row.
    pub(crate) failures: u32,
    /// An all-or-nothing provider has refused a batch. Until a round succeeds, changes are sent one by one,
    /// so that a bad one does not block the others.
    pub(crate) one_by_one: bool,
    /// Tracks changes in the zone that Portolan did not ask for.
    pub(crate) unmanaged: UnmanagedChanges,
    pub(crate) contested: ContestedSets,
    pub(crate) what_if: WhatIf,
    /// The last read of the whole zone.
    whole: Option<FullRead>,
    /// Changes that still have to be made.
    pending: BTreeMap<RecordKey, ()>,
    tried: BTreeMap<RecordKey, Attempts>,
    refusals: BTreeMap<RecordKey, Message>,
}

/// A zone's planned record changes, divided into those that are due and those that must wait.
#[derive(Default)]
pub(crate) struct SortedChanges {
    pub(crate) due: Vec<Action>,
    /// The keys of the record sets whose changes must wait, each with the reason.
    pub(crate) waiting: Vec<(RecordKey, Message)>,
}

/// A zone with at least this many record sets counts as large: if few names have changed, only those are read.
const LARGE: usize = 1_000;
/// Reading one name costs about as much as reading this many record sets in bulk. The first number is for a remote
/// provider, the second for a local one.
const SETS_PER_NAME: [usize; 2] = [100, 10];
/// A failover reads up to this many names one by one, if the size of the zone is not known.
const FEW_NAMES: usize = 4;
/// Full reads of a large zone may take at most 1/`SHARE` of the time.
const SHARE: u32 = 20;

impl ZoneMemory {
    /// Notes a read of the whole zone.
    pub(crate) fn record_full_read(&mut self, began: Instant, record_sets: usize, is_remote: bool) {
        self.whole = Some(FullRead { began, took: began.elapsed(), record_sets, is_remote });
    }

    /// Whether the whole zone has been read.
    pub(crate) fn has_full_read(&self) -> bool {
        self.whole.is_some()
    }

    fn large(&self) -> Option<&FullRead> {
        self.whole.as_ref().filter(|it| it.record_sets >= LARGE)
    }

    /// Decides what to read from the DNS provider after the records at `names` have changed. If the zone is large and
    /// its other records are known, reading these names is enough. Otherwise the whole zone is read.
    pub(crate) fn part(&self, names: BTreeSet<DomainName>) -> Scope {
        let is_little = self.large().is_some_and(|it| {
            let [remote, local] = SETS_PER_NAME;
            let each = if it.is_remote { remote } else { local };
            names.len() <= it.record_sets / each
        });
        match is_little && !self.one_by_one && self.failures == 0 {
            true => Scope::Names(names),
            false => Scope::Zone,
        }
    }

    /// Chooses how much of the zone the reconciler reads next, after the records at the domain names `names` changed.
    /// Even with constant changes, the whole zone is read from time to time.
    pub(crate) fn next(&self, names: BTreeSet<DomainName>, least: Duration) -> Scope {
        let is_overdue = |it: &FullRead| it.began.elapsed() > 2 * self.interval(least);
        match self.whole.as_ref().is_some_and(is_overdue) {
            true => Scope::Zone,
            false => self.part(names),
        }
    }

    /// What to read for a failover at `names`: only those names where possible, so that it does not wait for all pages
    /// of the zone.
    pub(crate) fn for_failover(&self, names: BTreeSet<DomainName>) -> Scope {
        let few = match &self.whole {
            None => FEW_NAMES,
            Some(whole) if whole.is_remote => (whole.record_sets / SETS_PER_NAME[0]).max(1),
            // In a large zone of the embedded DNS server, never switch to reading the whole zone. Reading only the
            // names that fail over is faster even if they are many, because their batches run on several cores.
            Some(_) if self.large().is_some() && self.failures == 0 => names.len(),
            Some(_) => 0,
        };
        match names.len() <= few {
            true => Scope::Names(names),
            false => Scope::Zone,
        }
    }

    /// Updates the zone's read interval in its status. The value is the planned interval plus `waited`, the delay of
    /// the last periodic read. Small differences are ignored, because every status change costs a write to the store.
    pub(crate) fn read_after(&mut self, least: Duration, waited: Duration) {
        let interval = self.interval(least) + Duration::from_secs(waited.as_secs());
        let ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        let shown = &mut self.status.read_interval_ms;
        if shown.is_none_or(|shown| shown.abs_diff(ms) > (shown / 4).max(1_000)) {
            *shown = Some(ms);
        }
    }

    /// Whether a change still has to be made at one of these names.
    pub(crate) fn is_pending_at(&self, names: &BTreeSet<DomainName>) -> bool {
        self.pending.keys().any(|key| names.contains(&key.name))
    }

    /// The time between two reads of the whole zone if nothing happens.
    fn interval(&self, least: Duration) -> Duration {
        self.large().map_or(least, |it| least.max(it.took * SHARE))
    }

    /// The time until the next read of the whole zone.
    pub(crate) fn until_next(&self, scope: &Scope, least: Duration) -> Duration {
        let interval = self.interval(least);
        match (scope, &self.whole) {
            (Scope::Names(_), Some(whole)) => interval.saturating_sub(whole.began.elapsed()),
            (Scope::Names(_), None) => Duration::ZERO,
            (Scope::Zone, _) => interval,
        }
    }

    /// Records which record sets still need a change at the provider. For the domain names in `scope`, `keys` replaces
    /// what was recorded before. Returns how many record sets need a change in the whole zone.
    pub(crate) fn left(&mut self, scope: &Scope, keys: impl Iterator<Item = RecordKey>) -> usize {
        for key in Vec::from_iter(scope.entries(&self.pending).map(|(key, ())| key.clone())) {
            self.pending.remove(&key);
        }
        self.pending.extend(keys.map(|key| (key, ())));
        self.pending.len()
    }

    /// The number of refused record sets in the whole zone.
    pub(crate) fn refused(&self) -> usize {
        self.refusals.len()
    }

    pub(crate) fn new(zone: ZoneName) -> Self {
        Self {
            status: ZoneStatus::new(zone),
            failures: 0,
            one_by_one: false,
            unmanaged: UnmanagedChanges::default(),
            contested: ContestedSets::default(),
            what_if: WhatIf::default(),
            whole: None,
            pending: BTreeMap::new(),
            tried: BTreeMap::new(),
            refusals: BTreeMap::new(),
        }
    }

    /// Returns the record sets that changed at the provider as a side effect of Portolan's last write, although that
    /// write did not include them.
    ///
    /// # Errors
    /// Fails if such side effects have happened too often to be a coincidence. Each further one lengthens the pause
    /// before the next write to the zone.
    pub(crate) fn find_unmanaged_changes(
        &mut self,
        observed: &Observation,
    ) -> Result<Vec<RecordTrouble>, SteeringError> {
        let changed = self.unmanaged.compare(observed);
        let Some(first) = changed.first() else {
            return Ok(vec![]);
        };
        let zone = &self.status.zone;
        tracing::warn!(%zone, count = changed.len(), key = %first, "more has changed than was asked for");
        if let Some(times) = self.unmanaged.is_no_coincidence() {
            // Each of the last `times` writes also changed record sets that Portolan did not ask to change. Raise the
            // zone's failure count to `times`. The backoff then grows, although the reconcile rounds between those
            // writes succeeded.
            self.failures = self.failures.max(times);
            return Err(SteeringError::Unavailable(message!(
                "dns-times-row-more-changed-zone",
                "{times} times in a row, more has changed in the zone than its provider was asked to \
                 change, now {first}: the plugin changes other record sets, too, or somebody else writes \
                 here each time that Portolan does; the pauses between writes now grow"
            )));
        }
        let reason = message!(
            "dns-changed-when-portolan-wrote-other",
            "it changed when Portolan wrote other record sets, but not at its request"
        );
        let trouble =
            |key| RecordTrouble::new(key, RecordTroubleKind::Unmanaged, reason.to_owned());
        Ok(changed.into_iter().map(trouble).collect())
    }

    /// Splits a zone's planned record changes into those to send now and those that must wait before a retry. Forgets
    /// earlier attempts at changes that are no longer planned. A deletion waits while another change at the same name
    /// waits, because that change may create the replacement record. `is_urgent` applies to changes that undo somebody
    /// else's edit: an urgent one waits only if its last attempt failed.
    pub(crate) fn sort(
        &mut self,
        scope: &Scope,
        plan: &Plan,
        now: Instant,
        is_urgent: impl Fn(&Action) -> bool,
    ) -> SortedChanges {
        let targets: BTreeMap<&RecordKey, Option<&RecordData>> =
            plan.changes().map(|action| (&action.key, target(action))).collect();
        let settling: BTreeSet<&RecordKey> =
            plan.actions.iter().filter(|it| it.is_waiting()).map(|it| &it.key).collect();
        let is_over = |key: &RecordKey, tried: &Attempts| {
            let same = |target: &Option<&RecordData>| *target == tried.target.as_ref();
            !settling.contains(key) && !targets.get(key).is_some_and(same)
        };
        let over = scope.entries(&self.tried);
        let over = over.filter(|(key, tried)| is_over(key, tried));
        let over: Vec<RecordKey> = over.map(|(key, _)| key.clone()).collect();
        for key in &over {
            self.tried.remove(key);
        }
        let waits = |action: &Action| {
            let tried = self.tried.get(&action.key).filter(|it| it.not_before > now);
            let has_failed = tried.is_some_and(|it| it.writes < it.attempts);
            let reason =
                tried.map(|it| it.reason.clone()).or_else(|| self.contested.delay(action, now));
            reason.filter(|_| has_failed || !action.drift || !is_urgent(action))
        };
        let waiting =
            plan.changes().filter_map(|action| Some((action.key.clone(), waits(action)?)));
        let mut waiting: Vec<(RecordKey, Message)> = waiting.collect();
        let held = held_deletes(&plan.actions, waiting.iter().map(|(key, _)| key));
        let mut due = Vec::new();
        for action in plan.changes() {
            if waits(action).is_some() {
                continue;
            }
            if held.contains_key(&action.key) {
                let reason = message!(
                    "dns-not-deleted-long-change-name",
                    "not deleted as long as a change at its name waits"
                );
                waiting.push((action.key.clone(), reason));
            } else {
                due.push(action.clone());
            }
        }
        SortedChanges { due, waiting }
    }

    /// Records that the provider accepted a change. If a later read shows other data, because the provider altered it
    /// or another writer undid it, the change is sent again. The first resend is immediate, and later ones back off.
    pub(crate) fn made(&mut self, action: &Action, options: &SteeringOptions, now: Instant) {
        // Changes are tracked in case a DNS provider does not keep them. The embedded DNS server stores exactly what it
        // is given, so it needs no tracking.
        if self.whole.as_ref().is_some_and(|it| !it.is_remote) {
            self.tried.remove(&action.key);
            return;
        }
        if action.drift {
            self.contested.record_repair(action, Duration::from_millis(options.interval_ms), now);
        }
        let tried = self.entry(action, now);
        tried.attempts += 1;
        tried.writes += 1;
        tried.rejected_ms = None;
        if tried.attempts > 1 {
            tried.not_before = now + backoff(options, tried.attempts - 1);
        }
        tried.reason = message!(
            "dns-written-times-not-stay-provider",
            "it was written {writes} times and does not stay so: the provider keeps something else, or \
             somebody else keeps changing it",
            writes = tried.writes
        );
    }

    /// Remembers that a change failed.
    pub(crate) fn failed(
        &mut self,
        action: &Action,
        error: &ProviderError,
        options: &SteeringOptions,
        now: Instant,
    ) {
        let tried = self.entry(action, now);
        tried.attempts += 1;
        tried.not_before = now + backoff(options, tried.attempts);
        tried.reason = error.to_message();
        tried.rejected_ms = error.is_rejection().then(now_ms);
    }

    /// The time at which the provider rejected the still pending change of this record set, if it did.
    pub(crate) fn rejected_ms(&self, key: &RecordKey) -> Option<u64> {
        self.tried.get(key)?.rejected_ms
    }

    /// Returns the reason if a change has already been written several times without persisting at the provider, so
    /// that writing it again is futile.
    pub(crate) fn why_in_vain(&self, key: &RecordKey) -> Option<&Message> {
        let tried = self.tried.get(key).filter(|it| it.writes > 2)?;
        Some(&tried.reason)
    }

    /// The time until the first waiting change may be tried.
    pub(crate) fn next_try(&self, now: Instant) -> Option<Duration> {
        let waits = self.tried.values().map(|tried| tried.not_before);
        waits.filter(|at| *at > now).map(|at| at - now).min()
    }

    /// The record sets whose change is newly refused, with their reasons. Only these are logged.
    pub(crate) fn new_refusals(&mut self, scope: &Scope, plan: &Plan) -> Vec<(RecordKey, Message)> {
        let refused = plan.refused_texts.iter().chain(&plan.refused);
        let refused = refused.map(|refusal| (refusal.key.clone(), refusal.reason.clone()));
        let mut refusals: BTreeMap<RecordKey, Message> = refused.collect();
        let before = std::mem::take(&mut self.refusals);
        let others = before.iter().filter(|(key, _)| !scope.has(&key.name));
        refusals.extend(others.map(|(key, reason)| (key.clone(), reason.clone())));
        self.refusals = refusals;
        let new = self.refusals.iter().filter(|(key, reason)| before.get(key) != Some(reason));
        new.map(|(key, reason)| (key.clone(), reason.clone())).collect()
    }

    fn entry(&mut self, action: &Action, now: Instant) -> &mut Attempts {
        self.tried.entry(action.key.clone()).or_insert_with(|| Attempts {
            target: target(action).cloned(),
            attempts: 0,
            writes: 0,
            not_before: now,
            reason: Message::default(),
            rejected_ms: None,
        })
    }
}

fn target(action: &Action) -> Option<&RecordData> {
    action.after.as_ref().map(|after| &after.data)
}
