//! Passes the expected answers for the names of services from the leader's reconcile rounds to verification.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_dns::{Action, Desired, DomainName, ServiceName, at_name};
use portolan_steering_store::{Scope, ZoneCopy};
use portolan_types::MemberId;
use portolan_verify::{AddressSets, Expected};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::delays::Samples;
use super::delivery::WatchedRecords;
use crate::planner::Survey;

/// One mailbox for each zone at each provider, in which the reconciler leaves the expected DNS answers for the task
/// that verifies the name servers.
#[derive(Default)]
pub(crate) struct Inboxes {
    zones: Mutex<HashMap<ZoneCopy, Arc<Inbox>>>,
    /// The zones whose task for verifying DNS answers has not been started yet. The reconciler has already supplied
    /// their expected answers.
    unwatched: Mutex<Vec<(ZoneCopy, Arc<Inbox>)>>,
    added: Notify,
    /// The names that get wrong answers although the provider had the right records when it was last read.
    doubted: Mutex<Vec<(ZoneCopy, DomainName)>>,
    doubts: Notify,
    pub(super) samples: Samples,
    pub(crate) watched: WatchedRecords,
}

/// The expected DNS answers that the reconciler has passed on for verifying one zone at one provider.
#[derive(Default)]
pub(crate) struct Inbox {
    pub(super) known: Mutex<ZoneExpectations>,
    pub(super) updated: Notify,
}

/// The answers that the service names of a zone are expected to get, and how current that knowledge is.
#[derive(Default)]
pub(super) struct ZoneExpectations {
    /// Whether the leader has finished at least one attempt to sync this zone with its provider, successfully or not.
    pub(super) is_tried: bool,
    /// Whether the last reconcile round failed.
    pub(super) is_failing: bool,
    /// Whether `names` has all service names of the zone.
    pub(super) is_whole: bool,
    pub(super) names: BTreeMap<DomainName, Expected>,
    /// The DNS names whose desired records may have changed, each with the time of the change. The reconciler has not
    /// read these changes yet. It may still be waiting for the provider.
    pub(super) unread: HashMap<DomainName, Instant>,
    /// The changed names that are not scheduled for verification yet, each with whether it is urgent.
    pub(super) changed: HashMap<DomainName, bool>,
    /// The members whose embedded DNS servers answer for the zone. Empty if its binding names other servers.
    pub(super) members: BTreeSet<MemberId>,
}

impl Inboxes {
    /// Returns the mailbox with the expected DNS answers for a zone at one provider, and creates it when it is first
    /// needed.
    pub(super) fn of(&self, copy: &ZoneCopy) -> Arc<Inbox> {
        let mut zones = self.zones.lock();
        let inbox = zones.entry(copy.clone()).or_insert_with(|| {
            let inbox = Arc::new(Inbox::default());
            self.unwatched.lock().push((copy.clone(), Arc::clone(&inbox)));
            self.added.notify_one();
            inbox
        });
        Arc::clone(inbox)
    }

    /// Reads the expected DNS answers for a zone at one provider, without starting a task that verifies them.
    pub(super) fn peek<T: Default>(
        &self,
        copy: &ZoneCopy,
        read: impl FnOnce(&ZoneExpectations) -> T,
    ) -> T {
        let inbox = self.zones.lock().get(copy).cloned();
        inbox.map(|it| read(&it.known.lock())).unwrap_or_default()
    }

    /// Waits for zones whose DNS answers no task verifies yet. Returns each such zone with its inbox, which holds the
    /// answers that are expected.
    pub(super) async fn unwatched(&self) -> Vec<(ZoneCopy, Arc<Inbox>)> {
        self.added.notified().await;
        std::mem::take(&mut self.unwatched.lock())
    }

    /// Forgets the expected DNS answers for a zone at one provider, once that provider no longer serves the zone.
    pub(super) fn remove(&self, copy: &ZoneCopy) {
        self.zones.lock().remove(copy);
    }

    /// Forgets the expected DNS answers for a zone at one provider, and wakes the task that verifies the zone, if there
    /// is one.
    pub(crate) fn reset(&self, copy: &ZoneCopy) {
        if let Some(inbox) = self.zones.lock().get(copy) {
            *inbox.known.lock() = ZoneExpectations::default();
            inbox.updated.notify_one();
        }
    }

    /// Forgets the expected DNS answers of all zones, because this member no longer leads.
    pub(crate) fn clear(&self) {
        self.zones.lock().clear();
        self.unwatched.lock().clear();
        self.doubted.lock().clear();
        self.samples.clear();
        self.watched.clear();
    }

    /// Requests a reconcile round for a name, because someone may have changed it at the provider.
    pub(super) fn doubt(&self, copy: &ZoneCopy, name: &DomainName) {
        self.doubted.lock().push((copy.clone(), name.clone()));
        self.doubts.notify_one();
    }

    /// Waits until verification finds wrong DNS answers and asks for a new reconciliation. Returns the affected domain
    /// names.
    pub(crate) async fn doubted(&self) -> Vec<(ZoneCopy, DomainName)> {
        self.doubts.notified().await;
        std::mem::take(&mut self.doubted.lock())
    }

    /// Records that a reconcile round has failed, so the provider's records are uncertain.
    pub(crate) fn round_failed(&self, copy: &ZoneCopy) {
        let inbox = self.of(copy);
        let known = &mut *inbox.known.lock();
        (known.is_tried, known.is_failing) = (true, true);
        inbox.updated.notify_one();
    }

    /// Records that the desired records at a service's name may have changed, and marks the name as urgent.
    pub(crate) fn service_changed(&self, copy: &ZoneCopy, name: &DomainName) {
        let inbox = self.of(copy);
        let mut known = inbox.known.lock();
        known.unread.insert(name.clone(), Instant::now());
        known.changed.insert(name.clone(), true);
        inbox.updated.notify_one();
    }

    /// Updates the DNS answers that verification expects, after a reconciliation. `scope` is the domain names that were
    /// read, `began` is when the read started, and `made` lists the record changes made.
    pub(crate) fn round_ended<'a>(
        &self,
        scope: &Scope,
        began: Instant,
        survey: &Survey,
        made: impl Iterator<Item = &'a Action> + Clone,
    ) {
        let (copy, is_whole) = (&survey.copy, *scope == Scope::Zone);
        if !survey.is_verified {
            // Checking the name servers' answers is disabled for this zone. Clear the expected answers. A check task
            // that is still running then forgets the zone and withdraws the problems that it reported.
            return self.reset(copy);
        }
        let mut read = expected(survey, made.clone());
        self.samples.offer(survey, began, &read, made);
        // The zone has no services whose DNS answers could be verified, so query its apex instead. That detects when no
        // member answers for the zone, or when resolvers reject the zone.
        if is_whole && read.is_empty() && survey.has_records {
            let apex = DomainName::apex(&copy.zone);
            read.insert(apex.clone(), Expected::nothing_at(apex));
        }
        let inbox = self.of(copy);
        let known = &mut *inbox.known.lock();
        let is_gone = |name: &DomainName| scope.has(name) && !read.contains_key(name);
        let gone: Vec<DomainName> = match scope {
            Scope::Zone => known.names.keys().filter(|it| is_gone(it)).cloned().collect(),
            Scope::Names(names) => names.iter().filter(|it| is_gone(it)).cloned().collect(),
        };
        for name in gone {
            if known.names.remove(&name).is_some() {
                known.changed.insert(name, true);
            }
        }
        // Names whose expected answers have changed are normally verified first. After a new leader's first full read,
        // however, every name looks changed. Give them priority then only if record changes were planned.
        let is_urgent = known.is_whole || !is_whole || survey.plan.changes().next().is_some();
        for (name, mut expected) in read {
            if let Some(before) = known.names.get(&name) {
                expected.remember_deleted(before);
            }
            if known.names.get(&name) != Some(&expected) {
                *known.changed.entry(name.clone()).or_default() |= is_urgent;
                known.names.insert(name, expected);
            }
        }
        let unread = &mut known.unread;
        unread.retain(|name, changed| *changed >= began || !scope.has(name));
        (known.is_tried, known.is_failing) = (true, false);
        known.is_whole |= is_whole;
        inbox.updated.notify_one();
    }
}

/// For each service's DNS name in `survey` (a read of the zone), returns the desired answers and the records that the
/// provider should now hold. `made` lists the record changes sent since that read.
pub(super) fn expected<'a>(
    survey: &Survey,
    made: impl Iterator<Item = &'a Action>,
) -> BTreeMap<DomainName, Expected> {
    let mut names = expected_of(survey.services.iter().cloned(), &survey.desired);
    let made: Vec<&Action> = made.filter(|it| names.contains_key(&it.key.name)).collect();
    let replaced: BTreeSet<_> = made.iter().map(|action| &action.key).collect();
    for (name, expected) in &mut names {
        let mut stored = AddressSets::default();
        for (key, set) in at_name(&survey.observed.sets, name) {
            if !replaced.contains(key) {
                stored.add(key, &set.data.values, set.facts().is_proxied);
            }
        }
        expected.at_provider = Some(stored);
    }
    for set in survey.kept.iter().filter_map(|key| survey.observed.sets.get(key)) {
        if let Some(expected) = names.get_mut(&set.key.name) {
            expected.desired.add(&set.key, &set.data.values, false);
        }
    }
    for set in made.iter().filter_map(|action| action.after.as_ref()) {
        let expected = names.get_mut(&set.key.name);
        if let Some(stored) = expected.and_then(|it| it.at_provider.as_mut()) {
            stored.add(&set.key, &set.data.values, set.facts().is_proxied);
        }
    }
    for key in survey.plan.changes().filter(|it| it.after.is_none()).map(|it| &it.key) {
        if let Some(stored) = names.get_mut(&key.name).and_then(|it| it.at_provider.as_mut()) {
            stored.mark_leftover(key);
        }
    }
    for expected in names.values_mut() {
        if survey.caps.serving.may_pick {
            expected.desired.allow_picking();
        }
        expected.rename_lines(&survey.nested_lines);
    }
    names
}

/// The desired answers for the names of these services.
pub(super) fn expected_of(
    services: impl Iterator<Item = (DomainName, ServiceName)>,
    desired: &[Desired],
) -> BTreeMap<DomainName, Expected> {
    let mut names = BTreeMap::new();
    for (name, service) in services {
        let expected = names.entry(name);
        let expected = expected.or_insert_with_key(|name| Expected::nothing_at(name.clone()));
        expected.services.reserve_exact(1);
        expected.services.push(service);
    }
    for set in desired {
        if let Some(expected) = names.get_mut(&set.key.name) {
            expected.desired.add(&set.key, &set.values, false);
        }
    }
    names
}
