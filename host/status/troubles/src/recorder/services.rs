//! The time in which the clients of a service can get a dead answer: from the failure of an address in its records until
//! that is up again, or until the name servers give a new answer and the TTL of the old one is over.

mod answers;
mod judge;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_consensus::{JournalEvent, Revision};
use portolan_dns::LineCode;
use portolan_lines::{NodeRole, Owners, Service, Target};
use portolan_steering::{EventKind, Steering};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_timeline::{Condition, Ledger, StepKind, Subject, SubjectKind};
use portolan_types::TroubleKind::{ResourceDown, ShardUnwritable, WrongAnswer};
use portolan_types::{Message, Trouble, message};

use self::answers::Answers;
use self::judge::{Cause, Judge, Served};
use super::moves::Moves;
use super::shards::Stall;
use super::sites::has_same_health;

/// For so long after an operator's change, lines that move are taken for its effect. Milliseconds.
const ORDERED_MS: u64 = 10_000;

/// A service whose clients can get a dead answer.
struct Exposure {
    cause: Cause,
    /// The owners that were dead; none if this leader has not seen them.
    owners: Option<Owners>,
    phase: Phase,
    /// What follows it. Its new owners may be ones that nothing checks.
    then: Condition,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Its present owners are dead.
    Stranded,
    /// It has others as of this revision, and the name servers are being asked.
    Moving(Revision),
    /// They give the new answer, and the old one expires at this time.
    Expiring(u64),
}

#[derive(Default)]
pub(super) struct Services {
    seen: Option<Arc<SteeringSnapshot>>,
    /// It has the owners that the first look of a term compares with.
    pub(super) inherited: Option<Arc<SteeringSnapshot>>,
    exposures: BTreeMap<String, Exposure>,
    /// The owners that each service had before its last move, and until when resolvers may have their addresses.
    former: BTreeMap<String, (Owners, u64)>,
    /// Those that must be looked at again, although their documents are the same.
    due: BTreeSet<String>,
    answers: Answers,
    ordered_ms: u64,
    /// The site resources whose plugins see them.
    pub(super) observed_resources: BTreeSet<String>,
    /// By incident: how many services are stranded, and how many are moving.
    counts: BTreeMap<u64, (usize, usize)>,
    /// The last incident of each name in a watched zone.
    watched_names: BTreeMap<String, u64>,
}

fn subject(name: &str) -> Subject {
    Subject(SubjectKind::Service, name.to_owned())
}

impl Services {
    /// What the clients of an incident's services get now.
    pub(super) fn effects(&self, incident: u64) -> Vec<Message> {
        let (stranded, moving) = self.counts.get(&incident).copied().unwrap_or_default();
        let effects = [
            (stranded > 0).then(|| {
                message!("incident-stranded", "services without a healthy site: {stranded}")
            }),
            (moving > 0).then(|| {
                message!(
                    "incident-moving",
                    "services whose name servers still give the old answer: {moving}"
                )
            }),
        ];
        effects.into_iter().flatten().collect()
    }

    /// The services that an incident has left without a healthy site.
    pub(super) fn stranded(&self) -> impl Iterator<Item = &String> {
        let stranded = self.exposures.iter().filter(|(_, it)| it.phase == Phase::Stranded);
        stranded.filter(|(_, it)| it.cause.incident.is_some()).map(|it| it.0)
    }

    /// A name that verification finds wrong is down until it is answered as desired.
    pub(super) fn note_wrong_answers(
        &mut self,
        ledger: &mut Ledger,
        snapshot: &SteeringSnapshot,
        troubles: &[Trouble],
    ) {
        let new = troubles
            .iter()
            .filter(|it| it.kind == WrongAnswer && ledger.open(it.kind, &it.subject).is_none());
        let wrong = BTreeMap::from_iter(
            new.filter_map(|it| Some((it.subject.split(' ').next()?, it.since_ms?))),
        );
        for (name, service) in snapshot.services.iter().filter(|_| !wrong.is_empty()) {
            if let Some(since_ms) =
                service.document.domain().ok().and_then(|it| wrong.get(it.as_str()))
            {
                ledger.set(&subject(name), *since_ms, Condition::Down);
                self.exposures.entry(name.clone()).and_modify(|it| it.owners = None);
                self.due.insert(name.clone());
            }
        }
    }

    pub(super) fn look(
        &mut self,
        ledger: &mut Ledger,
        steering: &Arc<Steering>,
        snapshot: &Arc<SteeringSnapshot>,
        stalls: &[Stall],
    ) {
        let (before, now_ms) = (self.seen.replace(Arc::clone(snapshot)), ledger.now_ms());
        self.note_stalls(ledger, snapshot, stalls);
        let is_answered = self.take_answers(ledger, snapshot);
        let is_same = before.as_ref().is_some_and(|it| it.has_same_decisions(snapshot));
        if is_same && self.due.is_empty() && !is_answered {
            return;
        }
        let is_ordered = |it: &Arc<SteeringSnapshot>| {
            !(it.sites.ptr_eq(&snapshot.sites)
                && it.services.ptr_eq(&snapshot.services)
                && it.evacuation.ptr_eq(&snapshot.evacuation))
        };
        if before.as_ref().is_some_and(is_ordered) {
            self.ordered_ms = now_ms;
        }
        self.former.retain(|_, (_, until_ms)| *until_ms > now_ms);
        self.exposures.retain(|name, it| {
            snapshot.services.contains_key(name)
                && !matches!(it.phase, Phase::Expiring(at_ms) if at_ms <= now_ms)
        });

        let addresses = snapshot.addresses();
        let mut judge = Judge::new(SnapshotHealth::new(snapshot, &addresses, now_ms));
        let (mut moves, due) = (Moves::default(), std::mem::take(&mut self.due));
        let unchanged =
            before.as_ref().filter(|it| has_same_health(it, snapshot)).map(|it| it.revision);
        let inherited = self.inherited.take();
        for (name, stored) in &snapshot.services {
            let (service, owners) = (&stored.document, snapshot.owners.get(name));
            let revision = stored.modified.max(owners.map_or(Revision::ZERO, |it| it.modified));
            if unchanged.is_some_and(|seen| revision <= seen) && !due.contains(name) {
                continue;
            }
            let earlier = before.as_ref().or(inherited.as_ref()).and_then(|it| it.owners.get(name));
            if let Some((earlier, owners)) =
                earlier.zip(owners).filter(|(it, now)| it.modified != now.modified)
            {
                if !snapshot.is_watched(&service.zone) {
                    moves.add(service, &earlier.document, &owners.document);
                }
                let until_ms = now_ms + ttl_ms(service) + 1_000;
                self.former.insert(name.clone(), (earlier.document.clone(), until_ms));
            }
            self.judge(ledger, &mut judge, service, owners.map(|it| &it.document), revision);
        }
        if before.is_none_or(|it| !it.services.ptr_eq(&snapshot.services)) {
            ledger.retain(SubjectKind::Service, "", |name| snapshot.services.contains_key(name));
        }
        moves.record(
            ledger,
            now_ms < self.ordered_ms + ORDERED_MS || snapshot.evacuated().is_some(),
        );
        self.answers.ask(steering);
        self.count(ledger);
        self.note_watched(snapshot);
        self.record_lines(ledger, snapshot);
    }

    fn note_watched(&mut self, snapshot: &SteeringSnapshot) {
        let exposed = self.exposures.iter().filter_map(|(name, exposure)| {
            let service = &snapshot.services.get(name)?.document;
            let incident =
                exposure.cause.incident.filter(|_| snapshot.is_watched(&service.zone))?;
            Some((service.domain().ok()?.to_string(), incident))
        });
        if snapshot.watched.is_empty() {
            self.watched_names.clear();
        }
        self.watched_names.extend(exposed);
    }

    /// Adds what Portolan would have done at a name to the name's incident, if that is still open.
    pub(super) fn tell_what_if(&self, ledger: &mut Ledger, events: Vec<JournalEvent<EventKind>>) {
        for JournalEvent { at_ms, text, .. } in events {
            let name = text.datum("key").and_then(|key| key.split(' ').next());
            if let Some(incident) = name.and_then(|name| self.watched_names.get(name)) {
                ledger.act(*incident, at_ms, StepKind::Action, text);
            }
        }
    }

    /// The services that point to the master of a shard, or to a resource, share its fate.
    fn note_stalls(&mut self, ledger: &mut Ledger, snapshot: &SteeringSnapshot, stalls: &[Stall]) {
        for (name, service) in snapshot.services.iter().filter(|_| !stalls.is_empty()) {
            let (target, service) = (&service.document.target, &service.document);
            let Some(cluster) = target.is_of_nodes().then(|| service.cluster()).flatten() else {
                continue;
            };
            let is_its = |index| !matches!(target, Target::Cluster(it) if it.shard.is_some_and(|only| only != index));
            for stall in stalls.iter().filter(|it| it.cluster == cluster && is_its(it.index)) {
                if let Some(began_ms) = stall.began_ms.filter(|_| target.role() == NodeRole::Master)
                {
                    ledger.set(&subject(name), began_ms, Condition::Down);
                }
                self.due.insert(name.clone());
            }
        }
    }

    fn judge<'a>(
        &mut self,
        ledger: &mut Ledger,
        judge: &mut Judge<'a>,
        service: &'a Service,
        owners: Option<&Owners>,
        revision: Revision,
    ) {
        let (name, now_ms) = (service.name.as_str(), ledger.now_ms());
        let (subject, known) = (subject(name), self.exposures.remove(name));
        let served = match &service.target {
            Target::Sites(_) => {
                owners.map_or(Served::Unobserved, |it| judge.served(ledger, service, it))
            }
            Target::Cluster(target) if target.role == NodeRole::Master => {
                let prefix = format!("{}/{} shard ", target.namespace, target.cluster);
                let is_its =
                    |index: &str| target.shard.is_none_or(|only| index == only.to_string());
                let stall = ledger
                    .open_of(ShardUnwritable, &prefix)
                    .find(|it| is_its(&it.subject[prefix.len()..]));
                stall.map_or(Served::Healthy, |it| Served::Dead(Cause::of(it)))
            }
            Target::Resource(target) => match ledger.open(ResourceDown, &target.resource) {
                Some(down) => Served::Dead(Cause::of(down)),
                None if self.observed_resources.contains(&target.resource) => Served::Healthy,
                None => Served::Unobserved,
            },
            Target::Cluster(_) => Served::Unobserved,
        };
        let condition = match served {
            Served::Dead(cause) => {
                ledger.set(&subject, cause.since_ms, Condition::Down);
                self.exposures.insert(
                    name.to_owned(),
                    Exposure {
                        cause,
                        owners: owners.cloned(),
                        phase: Phase::Stranded,
                        then: Condition::Unknown,
                    },
                );
                return;
            }
            Served::Healthy => Condition::Up,
            Served::Unobserved => Condition::Unknown,
        };
        let is_down = ledger.condition(&subject) == Some(Condition::Down);
        let old = match &known {
            Some(known) => known.owners.clone(),
            None => self.former.get(name).map(|it| it.0.clone()),
        };
        let moving = Phase::Moving(revision);
        let exposure = match (old.as_ref().map(|it| judge.served(ledger, service, it)), known) {
            // They have recovered, so what resolvers still have does no harm.
            (Some(Served::Healthy | Served::Unobserved), Some(_)) => {
                return ledger.set(&subject, now_ms, condition);
            }
            (_, Some(known)) => match known.phase {
                Phase::Moving(_) => return drop(self.exposures.insert(name.to_owned(), known)),
                Phase::Expiring(_) if !is_down => {
                    return drop(self.exposures.insert(name.to_owned(), known));
                }
                _ => Exposure { phase: moving, then: condition, ..known },
            },
            (Some(Served::Dead(cause)), None) => {
                ledger.set(&subject, cause.since_ms, Condition::Down);
                Exposure { cause, owners: old, phase: moving, then: condition }
            }
            // An earlier leader has seen it fail, or verification has.
            (_, None) if is_down => Exposure {
                cause: Cause::unseen(ledger),
                owners: None,
                phase: moving,
                then: condition,
            },
            (_, None) => return ledger.keep(&subject, condition),
        };
        self.former.remove(name);
        self.answers.add(service, revision);
        self.exposures.insert(name.to_owned(), exposure);
    }

    /// Returns whether there were any.
    fn take_answers(&mut self, ledger: &mut Ledger, snapshot: &SteeringSnapshot) -> bool {
        let (mut answered, taken) = (BTreeMap::<u64, (u64, u64)>::new(), self.answers.take());
        for (name, revision, at_ms) in &taken {
            let exposure =
                self.exposures.get_mut(name).filter(|it| it.phase == Phase::Moving(*revision));
            let Some((exposure, service)) = exposure.zip(snapshot.services.get(name)) else {
                continue;
            };
            let expired_ms = at_ms + ttl_ms(&service.document);
            exposure.phase = Phase::Expiring(expired_ms);
            ledger.set(&subject(name), expired_ms, exposure.then);
            if let Some(incident) = exposure.cause.incident {
                let latest = answered.entry(incident).or_default();
                *latest = (latest.0.max(*at_ms), latest.1.max(expired_ms));
            }
        }
        for (incident, (answered_ms, expired_ms)) in answered {
            ledger.note_answered(incident, answered_ms, expired_ms);
        }
        !taken.is_empty()
    }

    fn count(&mut self, ledger: &mut Ledger) {
        let mut totals = BTreeMap::<u64, usize>::new();
        self.counts.clear();
        for (incident, phase) in
            self.exposures.values().filter_map(|it| Some((it.cause.incident?, it.phase)))
        {
            let counts = self.counts.entry(incident).or_default();
            counts.0 += usize::from(phase == Phase::Stranded);
            counts.1 += usize::from(matches!(phase, Phase::Moving(_)));
            *totals.entry(incident).or_default() += 1;
        }
        for (incident, services) in totals {
            ledger.count_services(incident, services);
        }
    }

    /// A line is down while any service on it is, because of a site.
    fn record_lines(&self, ledger: &mut Ledger, snapshot: &SteeringSnapshot) {
        let mut down = BTreeMap::<&LineCode, (u64, u64)>::new();
        for Exposure { cause, phase, .. } in self.exposures.values() {
            let until_ms = if let Phase::Expiring(at_ms) = phase { *at_ms } else { u64::MAX };
            for line in &cause.lines {
                let span = down.entry(line).or_insert((cause.since_ms, until_ms));
                *span = (span.0.min(cause.since_ms), span.1.max(until_ms));
            }
        }
        let mut lines = BTreeMap::<&LineCode, bool>::new();
        for site in snapshot.sites.values().map(|it| &it.document) {
            let state = ledger.condition(&Subject(SubjectKind::Site, site.code.to_string()));
            for listed in &site.lines {
                *lines.entry(&listed.line).or_default() |= state > Some(Condition::Unknown);
            }
        }
        for (line, is_observed) in &lines {
            let subject = Subject(SubjectKind::Line, line.to_string());
            let usual = if *is_observed { Condition::Up } else { Condition::Unknown };
            match down.get(line) {
                Some((since_ms, u64::MAX)) => ledger.set(&subject, *since_ms, Condition::Down),
                Some((_, until_ms)) => ledger.set(&subject, *until_ms, usual),
                None => ledger.keep(&subject, usual),
            }
        }
        ledger.retain(SubjectKind::Line, "", |name| lines.keys().any(|it| it.as_str() == name));
    }
}

fn ttl_ms(service: &Service) -> u64 {
    u64::from(service.ttl.seconds()) * 1_000
}
