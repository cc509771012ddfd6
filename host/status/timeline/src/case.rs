//! An incident, with what the leader needs to go on with it.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Document, Message, Trouble, TroubleKind};
use serde::{Deserialize, Serialize};

use crate::entry::bounded;
use crate::incident::{Incident, IncidentStep, StepKind};
use crate::ledger::LineMove;

/// How many steps of each kind an incident keeps.
const MAX_STEPS: usize = 30;
/// Failures at one place that begin within this time of one another have one cause.
const TOGETHER_MS: u64 = 30_000;
/// An incident is announced, and ends, when nothing has happened in it for this long.
const QUIET_MS: u64 = 3_000;
/// It is announced after this long in any case.
const LATEST_MS: u64 = 20_000;
/// One that no client feels is announced only if it lasts this long: replicas and followers restart.
const LASTS_MS: u64 = 15_000;

/// An incident, with what the leader needs to go on with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    pub incident: Incident,
    /// The site, in lower case, or else the host.
    pub place: String,
    /// The kinds and subjects under which webhooks were told of it, the present one last.
    pub announced_as: Vec<(TroubleKind, String)>,
    /// How often there was something to tell.
    pub announcements: u32,
    /// The clusters and the shards in it, as `ns/c` and `ns/c shard 0`.
    pub(crate) parts: BTreeSet<String>,
    /// Since when there is something to tell.
    pub(crate) news_ms: Option<u64>,
    /// Whether clients feel it, or Portolan has acted.
    pub(crate) is_urgent: bool,
    pub(crate) changed_ms: u64,
    /// When a failure has last ended.
    pub(crate) recovered_ms: u64,
    /// By line and sites: the time of the step that tells of their last move, and its number of services.
    moves: BTreeMap<String, (u64, usize)>,
}

impl Document for Case {}

/// The trouble with the lowest rank is the cause of an incident.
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

    /// Whether its cause is that a whole site is down.
    pub fn is_of_whole_site(&self) -> bool {
        rank(self.incident.kind, &self.incident.subject) == 0
    }

    pub(crate) fn began_near(&self, began_ms: u64) -> bool {
        self.incident.began_ms.abs_diff(began_ms) <= TOGETHER_MS
    }

    /// Takes in a failure. What a dead site takes with it is no news.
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
            incident.cause = bounded(message.clone());
        }
        self.is_urgent |= !matches!(kind, NodeDown | MemberSilent);
        if !is_expected {
            self.news_ms.get_or_insert(now_ms);
        }
        self.step(detected_ms, StepKind::Failure, message.clone(), now_ms);
    }

    /// Takes in an action or a loss, which webhooks must hear of.
    pub(crate) fn act(&mut self, at_ms: u64, kind: StepKind, text: Message, now_ms: u64) {
        self.is_urgent = true;
        self.news_ms.get_or_insert(now_ms);
        self.step(at_ms, kind, text, now_ms);
    }

    /// The services of one move arrive in batches, and make one step. A return is told with the end of the incident.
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

    pub(crate) fn is_quiet(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.changed_ms) >= QUIET_MS
    }

    /// Whether webhooks are to be told now. `is_in_doubt` if more at its place may be about to fail.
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
        self.news_ms = None;
    }

    /// One that was over before it was announced is announced all the same, if it is urgent.
    pub(crate) fn close(&mut self) {
        if self.is_urgent && self.announcements == 0 {
            self.announce();
        }
        self.incident.ended_ms = Some(self.recovered_ms.max(self.incident.detected_ms));
        (self.parts, self.moves) = Default::default();
    }
}
