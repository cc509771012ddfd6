//! An incident, with the working state that the leader needs to continue it.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Document, Message, Severity, Trouble, TroubleKind};
use serde::{Deserialize, Serialize};

use crate::entry::bounded;
use crate::incident::{Incident, IncidentStep, StepKind, may_have_lost};
use crate::ledger::LineMove;

/// How many events of each kind (failure, action, loss, recovery) an incident keeps.
const MAX_STEPS: usize = 30;
/// Failures at one site or host that begin within this time of one another count as having one cause.
const TOGETHER_MS: u64 = 30_000;
/// How long an incident must have no new events before it is closed. An urgent incident is reported to webhooks after
/// the same quiet time.
const QUIET_MS: u64 = 3_000;
/// An incident that affects clients, or that Portolan has acted on, is reported to webhooks after this long at the
/// latest, even if new events keep coming.
const LATEST_MS: u64 = 20_000;
/// An incident that affects no client is announced only if it lasts this long, so that restarts of replicas and
/// followers cause no alert.
const LASTS_MS: u64 = 15_000;
/// While an incident is still open, its clients may be served again. That improvement is announced only after it has
/// lasted this long.
const RELIEF_MS: u64 = 30_000;
/// An incident that keeps coming back ends only when nothing has happened in it for this long.
const FLAPPING_QUIET_MS: u64 = 120_000;
/// How many services, and how many databases, an incident names.
const MAX_NAMES: usize = 100;

/// The impact of an incident on users at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    pub severity: Severity,
    pub headline: Message,
    /// The headline for the end of the incident.
    pub all_clear: Message,
    /// Further problems for the incident's list of what is still wrong, besides its failures.
    #[serde(skip)]
    pub wrong: Vec<Message>,
}

/// An incident, with the working state that the leader needs to continue it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    pub incident: Incident,
    /// Where the incident is: the site, in lower case, or else the host.
    pub place: String,
    /// The alarm identities (kind and subject) that were used to report this incident to webhooks, oldest first. A new
    /// one is added when a deeper root cause is found.
    pub announced_as: Vec<(TroubleKind, String)>,
    /// How many alerts about this incident have been issued for webhooks.
    pub announcements: u32,
    /// The incident's impact at its last announcement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub announced: Option<Effect>,
    /// The incident's cause in a few words, for its headline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brief: Option<Message>,
    /// Whether this incident keeps recurring: several incidents with the same cause ended shortly before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_flapping: bool,
    /// The incident's current impact, and the time at which this Raft leader first saw it at that severity.
    #[serde(skip)]
    present: (Effect, u64),
    /// String tags for this incident. `ns/c` and `ns/c shard 0` name an involved cluster or shard. The prefix `stalled`
    /// marks a shard that accepted no writes, `inactive` a resource that was down, and `seen` an event that has already
    /// triggered an alert.
    pub(crate) parts: BTreeSet<String>,
    /// The time of the incident's oldest change that webhooks have not been told of yet.
    pub(crate) news_ms: Option<u64>,
    /// Whether the incident affects clients, or Portolan has acted on it.
    pub(crate) is_urgent: bool,
    pub(crate) changed_ms: u64,
    /// When one of the incident's failures last ended, in milliseconds since 1970.
    pub(crate) recovered_ms: u64,
    /// For each move of an ISP line to other sites: when the incident last logged it, and for how many services. More
    /// services may make the same move soon afterwards. They raise that log entry's count and add no new entry.
    moves: BTreeMap<String, (u64, usize)>,
}

impl Document for Case {}

/// Ranks a failure as a possible root cause, from 0 for a whole site that is down. An incident's cause is its failure
/// with the lowest rank.
fn rank(kind: TroubleKind, subject: &str) -> u8 {
    match kind {
        TroubleKind::SiteDown if !subject.contains(' ') => 0,
        TroubleKind::SiteDown => 1,
        TroubleKind::ServiceDown => 2,
        TroubleKind::NodeDown => 3,
        TroubleKind::WritesLost => 4,
        TroubleKind::ShardUnwritable | TroubleKind::ResourceDown => 5,
        _ => 6,
    }
}

impl Case {
    pub(crate) fn new(number: u64, trouble: &Trouble, place: &str, detected_ms: u64) -> Self {
        let incident = Incident {
            number,
            kind: trouble.kind,
            subject: trouble.subject.clone(),
            cause: bounded(trouble.message.clone()),
            began_ms: trouble.since_ms.unwrap_or(detected_ms),
            detected_ms,
            answered_ms: None,
            headline: None,
            severity: None,
            service_names: Vec::new(),
            failed_over: Vec::new(),
            expired_ms: None,
            writable_ms: None,
            ended_ms: None,
            services: 0,
            shards: 0,
            steps: Vec::new(),
            steps_left_out: 0,
            still_wrong: Vec::new(),
        };
        Self {
            incident,
            place: place.to_owned(),
            announced_as: Vec::new(),
            announcements: 0,
            announced: None,
            brief: None,
            is_flapping: false,
            present: Default::default(),
            parts: BTreeSet::new(),
            news_ms: Some(detected_ms),
            is_urgent: false,
            changed_ms: detected_ms,
            recovered_ms: detected_ms,
            moves: BTreeMap::new(),
        }
    }

    pub fn is_open(&self) -> bool {
        self.incident.ended_ms.is_none()
    }

    /// Whether the incident's cause is that a whole site is down.
    pub fn is_of_whole_site(&self) -> bool {
        rank(self.incident.kind, &self.incident.subject) == 0
    }

    /// Whether a failure that began at this time may have the same cause.
    pub fn began_near(&self, began_ms: u64) -> bool {
        self.incident.began_ms.abs_diff(began_ms) <= TOGETHER_MS
    }

    /// Adds a failure to the incident. It triggers no new announcement if it is an expected consequence of a dead site,
    /// or has occurred in this incident before.
    pub(crate) fn fail(&mut self, trouble: &Trouble, detected_ms: u64, now_ms: u64) {
        use TroubleKind::{MemberSilent, NodeDown, ServiceDown};
        let Trouble { kind, subject, message, since_ms } = trouble;
        let is_expected =
            self.is_of_whole_site() && matches!(kind, NodeDown | MemberSilent | ServiceDown);
        let incident = &mut self.incident;
        incident.began_ms = incident.began_ms.min(since_ms.unwrap_or(detected_ms));
        incident.detected_ms = incident.detected_ms.min(detected_ms);
        if rank(*kind, subject) < rank(incident.kind, &incident.subject) {
            (incident.kind, incident.subject) = (*kind, subject.clone());
            (incident.cause, self.brief) = (bounded(message.clone()), None);
        }
        self.is_urgent |= !matches!(kind, NodeDown | MemberSilent);
        // Treat all failed services of an incident as one event, because thousands may fail at one site. Only the first
        // triggers an alert here. A rise in the impact on clients triggers its own alert.
        let which = if *kind == ServiceDown { "" } else { subject };
        if !is_expected {
            self.tell_once(&format!("{} {which}", kind.name()), now_ms);
        }
        self.step(detected_ms, StepKind::Failure, message.clone(), now_ms);
    }

    fn tell_once(&mut self, what: &str, now_ms: u64) {
        if self.parts.insert(format!("seen {what}")) {
            self.news_ms.get_or_insert(now_ms);
        }
    }

    /// Adds a step to the incident, such as an action that Portolan took or a loss of data. Only the first step of each
    /// kind for each database triggers a notification.
    pub(crate) fn act(&mut self, at_ms: u64, kind: StepKind, text: Message, now_ms: u64) {
        self.is_urgent = true;
        if self.is_open() {
            let (id, name) =
                (text.id().unwrap_or_default(), text.datum("name").unwrap_or_default());
            self.tell_once(&format!("{kind:?} {id} {name}"), now_ms);
        }
        self.step(at_ms, kind, text, now_ms);
    }

    /// Records that a database has failed over without a handover, and so may have lost writes.
    pub(crate) fn fail_over(&mut self, name: &str, at_ms: u64, now_ms: u64) {
        let known = &mut self.incident.failed_over;
        if known.len() < MAX_NAMES && !known.iter().any(|it| it == name) {
            known.push(name.to_owned());
            self.act(at_ms, StepKind::Loss, may_have_lost(name), now_ms);
        }
    }

    /// Records the services whose DNS answers currently point to a dead server. Returns whether any of them is new.
    pub(crate) fn hit(&mut self, names: &[String], now_ms: u64) -> bool {
        let Incident { services, service_names: known, .. } = &mut self.incident;
        let before = (*services, known.len());
        for name in names {
            if known.len() < MAX_NAMES && !known.contains(name) {
                known.push(name.clone());
            }
        }
        *services = before.0.max(known.len()).max(names.len());
        if *services > before.0 {
            self.news_ms.get_or_insert(now_ms);
            self.changed_ms = now_ms;
        }
        before != (*services, known.len())
    }

    /// The names of the Redis clusters and plugin-managed databases that were unable to accept writes at some point in
    /// this incident.
    pub fn databases(&self) -> BTreeSet<&str> {
        let marked = self
            .parts
            .iter()
            .filter_map(|it| it.strip_prefix("stalled ").or(it.strip_prefix("inactive ")));
        marked.filter_map(|it| it.split(' ').next()).collect()
    }

    /// Updates the incident's current impact on users. Triggers another alert if the severity differs from that of the
    /// last alert for long enough.
    pub(crate) fn feel(&mut self, effect: Effect, now_ms: u64) {
        let severity = effect.severity;
        let since_ms = if severity == self.present.0.severity { self.present.1 } else { now_ms };
        self.present = (effect, since_ms);
        if self.announcements > 0 && self.announced.is_none() {
            self.publish_effect();
        }
        let (told, lasts_ms) =
            (self.announced.as_ref().map_or(severity, |it| it.severity), now_ms.abs_diff(since_ms));
        // If all of the incident's failures have ended, wait longer before reporting that its severity has dropped. The
        // incident usually closes in that time, and its closing message reports the recovery.
        let relief_ms =
            if self.incident.still_wrong.is_empty() { 3 * RELIEF_MS } else { RELIEF_MS };
        let is_relieved = severity < told && lasts_ms >= relief_ms;
        if is_relieved || severity > told && lasts_ms >= QUIET_MS {
            self.is_urgent = true;
            self.news_ms.get_or_insert(now_ms);
        }
    }

    fn publish_effect(&mut self) {
        let effect = self.announced.insert(self.present.0.clone());
        if Some(effect.severity) >= self.incident.severity {
            (self.incident.severity, self.incident.headline) =
                (Some(effect.severity), Some(bounded(effect.headline.clone())));
        }
    }

    /// Logs in the incident that the clients of an ISP line were moved to other sites through DNS. Repeated calls for
    /// the same move are merged into one log entry. A move away from the failed site triggers an alert, and the move
    /// back does not.
    pub(crate) fn move_line(&mut self, moved: &LineMove, now_ms: u64) {
        let key = LineMove { services: 0, ..moved.clone() }.text().to_string();
        let (mut at_ms, mut all) = (now_ms, moved.clone());
        if let Some(&(earlier_ms, services)) = self.moves.get(&key)
            && now_ms.saturating_sub(earlier_ms) <= TOGETHER_MS
        {
            let earlier = LineMove { services, ..moved.clone() }.text();
            self.incident.steps.retain(|it| it.at_ms != earlier_ms || it.text != earlier);
            (at_ms, all.services) = (earlier_ms, services + moved.services);
        }
        if self.moves.len() < MAX_STEPS || self.moves.contains_key(&key) {
            self.moves.insert(key, (at_ms, all.services));
        }
        match moved.leaves(&self.place) {
            true => self.act(at_ms, StepKind::Action, all.text(), now_ms),
            false => self.step(at_ms, StepKind::Action, all.text(), now_ms),
        }
    }

    pub(crate) fn step(&mut self, at_ms: u64, kind: StepKind, text: Message, now_ms: u64) {
        self.changed_ms = now_ms;
        let steps = &mut self.incident.steps;
        if steps.iter().filter(|it| it.kind == kind).count() >= MAX_STEPS {
            self.incident.steps_left_out += 1;
            return;
        }
        let place = steps.partition_point(|it| it.at_ms <= at_ms);
        steps.insert(place, IncidentStep { at_ms, kind, text: bounded(text) });
    }

    fn is_quiet(&self, now_ms: u64) -> bool {
        // Delay a critical alert until the severity has been critical for `QUIET_MS`, so that a failover in progress is
        // not reported as a total outage.
        let (effect, since_ms) = &self.present;
        now_ms.abs_diff(self.changed_ms) >= QUIET_MS
            && (effect.severity < Severity::Critical || now_ms.abs_diff(*since_ms) >= QUIET_MS)
    }

    pub(crate) fn is_over(&self, now_ms: u64) -> bool {
        let quiet_ms = if self.is_flapping { FLAPPING_QUIET_MS } else { QUIET_MS };
        self.incident.still_wrong.is_empty() && now_ms.abs_diff(self.changed_ms) >= quiet_ms
    }

    /// Whether webhooks are to be told of the incident now. `is_in_doubt` means that further failures at the incident's
    /// site or host are suspected but not confirmed yet.
    pub(crate) fn is_due(&self, is_in_doubt: bool, now_ms: u64) -> bool {
        let Some(waited_ms) = self.news_ms.map(|it| now_ms.abs_diff(it)) else {
            return false;
        };
        match self.is_urgent {
            true => self.is_quiet(now_ms) && !is_in_doubt || waited_ms >= LATEST_MS,
            false => waited_ms >= LASTS_MS && !self.incident.still_wrong.is_empty(),
        }
    }

    pub(crate) fn announce(&mut self) {
        let name = (self.incident.kind, self.incident.subject.clone());
        if self.announced_as.last() != Some(&name) {
            self.announced_as.push(name);
        }
        self.announcements += 1;
        self.publish_effect();
        self.news_ms = None;
    }

    /// Ends the incident. An urgent incident that has not been announced yet is still announced.
    pub(crate) fn close(&mut self) {
        if self.is_urgent && self.announcements == 0 {
            self.announce();
        }
        if let Some(announced) = &mut self.announced {
            announced.all_clear = self.present.0.all_clear.clone();
        }
        self.incident.ended_ms = Some(self.recovered_ms.max(self.incident.detected_ms));
        (self.parts, self.moves) = Default::default();
    }
}
