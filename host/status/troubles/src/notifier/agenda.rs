//! Decides which messages one webhook gets. Pure: no I/O.
//!
//! An incident is sent as one alarm, with the kind and subject of the problem that caused it. A webhook that subscribes
//! to all kinds of problem gets the incident instead of the individual problems that belong to it. A webhook that
//! subscribes to a list of kinds also gets each individual problem of those kinds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_alerts::{
    AlarmOptions, Alarms, Alert, Condition, Context, Delivery, MessageState, Webhook,
};
use portolan_timeline::Case;
use portolan_types::{Document, Message, Revision, Severity, Trouble, TroubleKind};
use serde::{Deserialize, Serialize};

use crate::onsets::{is_confirmed, is_of_sites};
use crate::recorder::Bulletin;
use crate::site_alarms::SiteAlarm;

/// The alarm kind for a DNS line that moved to another site outside of an incident.
pub(crate) const LINE_MOVED: &str = "line-moved";
/// The maximum number of characters sent for each line of an incident's details.
const DETAIL: usize = 400;

/// The current problems and incidents, as input for alerting. A field is `None` if its problems could not be read.
/// Their alarms then stay unchanged.
#[derive(Default)]
pub(crate) struct Findings {
    /// The problems that DNS steering has found. It lists a problem only once that has lasted long enough to be
    /// confirmed.
    pub(crate) confirmed: Vec<Trouble>,
    /// The problems that affect whole sites. `None` if they could not be read.
    pub(crate) sites: Option<Vec<SiteAlarm>>,
    /// The problems of all subsystems that have persisted long enough to be reported. `None` if they are not known yet.
    pub(crate) lasting: Option<Arc<[Trouble]>>,
    pub(crate) bulletin: Arc<Bulletin>,
}

/// The alarms that were reported to a webhook. They are stored, so that a new leader continues from the same state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReportedAlarms {
    alarms: Alarms,
    /// For each recent incident or automatic action, the number of the last message about it that the webhook received.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    heard: BTreeMap<String, u32>,
}

impl Document for ReportedAlarms {}

/// Something to report to webhooks: an incident, or an automatic action that belongs to no incident. It is reported
/// even if it has already ended.
struct Occasion<'a> {
    id: String,
    announcement: u32,
    condition: Condition,
    case: Option<&'a Case>,
    /// The store revision at which the reported event ended; `None` while it lasts. The event is an incident, or a
    /// notice of an automatic action.
    ended: Option<Revision>,
}

type Identity = (String, String);

fn identity(condition: &Condition) -> Identity {
    (condition.kind.clone(), condition.subject.clone())
}

/// The highest severity that an alarm has had.
fn worst(condition: &Condition, case: Option<&Case>) -> Severity {
    let kind = || TroubleKind::ALL.iter().copied().find(|it| it.name() == condition.kind);
    case.and_then(|it| it.incident.severity)
        .or_else(|| kind().map(Severity::of))
        .unwrap_or_default()
}

pub(super) struct Agenda<'a> {
    pub(super) reported: ReportedAlarms,
    webhook: &'a Webhook,
    /// The revision at which the webhook was added. Incidents and notices that ended earlier are not sent to it.
    added: Revision,
    context: Context,
    findings: &'a Findings,
    /// Maps each alarm to the incident or automatic action that it reports. If several match, the oldest one that the
    /// webhook has not been sent is chosen. If it has been sent all of them, the newest is chosen.
    occasions: BTreeMap<Identity, Occasion<'a>>,
}

impl<'a> Agenda<'a> {
    pub(super) fn new(
        reported: ReportedAlarms,
        (webhook, added): (&'a Webhook, Revision),
        context: Context,
        findings: &'a Findings,
    ) -> Self {
        let mut this =
            Self { reported, webhook, added, context, findings, occasions: BTreeMap::new() };
        let all = this.all_occasions();
        if findings.bulletin.is_known {
            this.reported.heard.retain(|id, _| all.iter().any(|it| it.id == *id));
        }
        for occasion in all {
            let key = identity(&occasion.condition);
            if !this.occasions.get(&key).is_some_and(|earlier| this.is_unheard(earlier)) {
                this.occasions.insert(key, occasion);
            }
        }
        this
    }

    fn all_occasions(&self) -> Vec<Occasion<'a>> {
        let Bulletin { cases, notices, .. } = &*self.findings.bulletin;
        let mut all = Vec::new();
        for (case, ended) in cases {
            let incident = &case.incident;
            for (at, (kind, subject)) in case.announced_as.iter().enumerate() {
                all.push(Occasion {
                    id: format!("incident {} {at}", incident.number),
                    // An incident is reported under a new alarm when its root cause changes. Send only the newest
                    // alarm. Earlier alarms stay open only for webhooks that have already received them.
                    announcement: if at + 1 == case.announced_as.len() {
                        case.announcements
                    } else {
                        0
                    },
                    condition: self.condition(
                        (kind.name(), subject),
                        &incident.cause,
                        incident.began_ms,
                    ),
                    case: Some(case),
                    ended: *ended,
                });
            }
        }
        all.extend(notices.iter().map(|(it, ended)| Occasion {
            id: format!("notice {} {}", it.at_ms, it.subject),
            announcement: 1,
            condition: self.condition((LINE_MOVED, &it.subject), &it.text, it.at_ms),
            case: None,
            ended: Some(*ended),
        }));
        all.retain(|it| {
            let is_minded = self.webhook.minds(worst(&it.condition, it.case))
                || self.reported.heard.contains_key(&it.id);
            is_minded && self.webhook.wants(&it.condition.kind)
        });
        all
    }

    fn condition(&self, (kind, subject): (&str, &str), text: &Message, since_ms: u64) -> Condition {
        let summary = self.context.language.say(text);
        Condition { kind: kind.to_owned(), subject: subject.to_owned(), summary, since_ms }
    }

    fn is_unheard(&self, occasion: &Occasion<'_>) -> bool {
        let heard = self.reported.heard.get(&occasion.id).copied();
        match occasion.ended {
            Some(ended) => heard.is_none() && occasion.announcement > 0 && self.added <= ended,
            None => heard.unwrap_or(0) < occasion.announcement,
        }
    }

    /// Returns the messages that are due for the webhook.
    pub(super) fn due(&mut self, options: &AlarmOptions, now_ms: u64) -> Vec<Alert> {
        let mut open = self.troubles(now_ms);
        for occasion in self.occasions.values() {
            let is_heard = self.reported.heard.contains_key(&occasion.id);
            if self.is_unheard(occasion) {
                self.reported.alarms.tell_again(&occasion.condition);
            } else if !is_heard || occasion.ended.is_some() {
                continue;
            }
            // Add incidents after the individual problems, so that an incident's alarm replaces that of the problem
            // that caused it.
            open.push(occasion.condition.clone());
        }
        let (alarms, webhook) = (&mut self.reported.alarms, self.webhook);
        alarms.keep_kinds(|kind| webhook.wants(kind));
        let due = alarms.step(&open, options, now_ms).into_iter();
        let mut due =
            Vec::from_iter(due.map(|alert| Alert { context: self.context_of(&alert), ..alert }));
        // Reduce noise on webhooks that people read, such as chat. Send no "resolved" message for a DNS line's move,
        // and at most one "resolved" message per incident.
        let mut ended = BTreeSet::new();
        let is_needless = |it: &mut Alert| {
            it.state == MessageState::Resolved
                && !webhook.may_track_alarms()
                && (it.condition.kind == LINE_MOVED
                    || it.context.incident.is_some_and(|number| !ended.insert(number)))
        };
        for end in due.extract_if(.., is_needless) {
            self.reported.alarms.record(&end, Delivery::Delivered, now_ms);
        }
        due
    }

    /// The problems that are sent to the webhook as separate alarms, not as part of an incident.
    fn troubles(&self, now_ms: u64) -> Vec<Condition> {
        let Findings { confirmed, sites, lasting, bulletin } = self.findings;
        let of_sites = sites.iter().flatten().filter(|it| self.added <= it.until);

        let others =
            lasting.iter().flat_map(|it| it.iter()).filter(|it| !is_confirmed(it.kind.name()));
        let of_sites = of_sites.map(|it| (&it.trouble, it.risks.as_deref()));
        let all = confirmed
            .iter()
            .map(|it| (it, None))
            .chain(of_sites)
            .chain(others.map(|it| (it, None)));
        let is_own = |it: &Trouble, risks| {
            let is_told = self.reported.alarms.has_told(it.kind.name(), &it.subject);
            match bulletin.is_cause(it) {
                // This problem is reported as an incident, so it needs no separate alarm. But if its alarm has already
                // been sent to the webhook, keep that alarm open until the incident replaces it.
                true => {
                    is_told
                        && !self
                            .occasions
                            .contains_key(&(it.kind.name().to_owned(), it.subject.clone()))
                }
                false => {
                    is_told
                        || self.webhook.minds(Severity::of(it.kind))
                            && !(self.webhook.wants_all() && bulletin.explains(it, risks))
                }
            }
        };
        let own =
            all.filter(|(it, risks)| self.webhook.wants(it.kind.name()) && is_own(it, *risks));
        let own = own.map(|(it, _)| {
            self.condition(
                (it.kind.name(), &it.subject),
                &it.message,
                it.since_ms.unwrap_or(now_ms),
            )
        });
        let unknown = self.reported.alarms.open().filter(|it| {
            let is_of_occasion = self.occasions.contains_key(&identity(it));
            let is_unknown = lasting.is_none() && !is_confirmed(&it.kind)
                || sites.is_none() && is_of_sites(&it.kind);
            is_unknown && !is_of_occasion && self.webhook.wants(&it.kind)
        });
        own.chain(unknown.cloned()).collect()
    }

    fn context_of(&self, alert: &Alert) -> Context {
        let occasion = self.occasions.get(&identity(&alert.condition));
        let is_of_alert = |it: &&Occasion<'_>| {
            it.ended.is_none() || it.condition.since_ms >= alert.condition.since_ms
        };
        let case = occasion.filter(is_of_alert).and_then(|it| it.case);
        let mut context =
            Context { severity: worst(&alert.condition, case), ..self.context.clone() };
        let Some(Case { incident, announced, .. }) = case else {
            return context;
        };
        if let Some(effect) = announced {
            let (severity, headline) = match alert.state {
                MessageState::Firing => (effect.severity, &effect.headline),
                MessageState::Resolved => (context.severity, &effect.all_clear),
            };
            (context.severity, context.headline) = (severity, Some(context.language.say(headline)));
        }
        let said = incident.account().into_iter().map(|it| self.context.language.say(&it));
        let cut = |line: String| match line.char_indices().nth(DETAIL) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => line,
        };
        Context { incident: Some(incident.number), details: said.map(cut).collect(), ..context }
    }

    /// Records the result of a delivery.
    pub(super) fn record(&mut self, alert: &Alert, delivery: Delivery, now_ms: u64) {
        self.reported.alarms.record(alert, delivery, now_ms);
        let has_fired = delivery == Delivery::Delivered && alert.state == MessageState::Firing;
        if let Some(occasion) =
            self.occasions.get(&identity(&alert.condition)).filter(|_| has_fired)
        {
            self.reported.heard.insert(occasion.id.clone(), occasion.announcement);
        }
    }
}
