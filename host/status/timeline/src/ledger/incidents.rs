//! Groups failures into incidents.
//!
//! A failure joins an open incident at the same site or host in three cases. First, the whole site is down, or both are
//! failures of its addresses or lines. Second, the failure and the incident began at about the same time. Third, the
//! incident's failures have all ended, and its cause has the same category (such as database or site) as the new
//! failure. A shard that refuses or has lost writes can also join an incident that involves its cluster. Both must have
//! begun at about the same time.

use std::collections::BTreeMap;

use portolan_types::{Message, Trouble, TroubleKind, message};

use super::Ledger;
use super::troubles::{OpenTrouble, resolved};
use crate::case::{Case, Effect};
use crate::entry::{Entry, EntryKind};
use crate::incident::{Incident, StepKind, span};

/// How many problems an incident lists as still wrong.
const STILL_WRONG: usize = 10;
/// A number of incidents and a period in milliseconds. An incident's cause counts as flapping if that many incidents
/// with the same cause ended within the period.
const FLAPS: (usize, u64) = (2, 600_000);

/// A failure that begins or joins an incident.
#[derive(Debug, Clone)]
pub struct Fault {
    /// The description of what has failed, such as a site or a node. Its start time is when that site or node was last
    /// seen healthy.
    pub trouble: Trouble,
    pub detected_ms: u64,
    /// Where the failure is: the site's name in lower case, or the host if no site is known.
    pub place: String,
    /// The cluster and the index of the shard, if the failure is in a shard.
    pub shard: Option<(String, usize)>,
}

/// An ISP line whose DNS answers have moved to other sites.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineMove {
    pub line: String,
    pub from: Vec<String>,
    pub to: Vec<String>,
    /// The number of services for which the ISP line has moved.
    pub services: usize,
}

impl LineMove {
    pub fn text(&self) -> Message {
        let (from, to) = (self.from.join(", "), self.to.join(", "));
        if self.line == "default" {
            return message!(
                "incident-traffic-moved",
                "traffic went from {from} to {to} (services: {services})",
                services = self.services
            );
        }
        message!(
            "incident-line-moved",
            "the line {line} went from {from} to {to} (services: {services})",
            line = self.line,
            services = self.services
        )
    }

    pub fn leaves(&self, place: &str) -> bool {
        has(&self.from, place) && !has(&self.to, place)
    }

    pub fn reaches(&self, place: &str) -> bool {
        has(&self.to, place) && !has(&self.from, place)
    }
}

fn has(sites: &[String], place: &str) -> bool {
    sites.iter().any(|it| it.eq_ignore_ascii_case(place))
}

impl Ledger {
    /// The incidents that are open, or have ended within the last hour, oldest first.
    pub fn cases(&self) -> impl DoubleEndedIterator<Item = &Case> {
        self.cases.values()
    }

    /// Records the start of a failure, unless that failure is already recorded as ongoing. Returns the number of its
    /// incident.
    pub fn begin(&mut self, fault: Fault) -> u64 {
        let fault = self.dated(fault);
        let Fault { trouble, detected_ms, .. } = &fault;
        if let Some(number) = self.open(trouble.kind, &trouble.subject).and_then(|it| it.incident) {
            return number;
        }
        let (number, now_ms) = (self.case_for(&fault), self.now_ms);
        let since_ms = self.insert(trouble, Some(number));
        self.change(number, |case| {
            case.fail(trouble, *detected_ms, now_ms);
            if let Some((cluster, index)) = &fault.shard {
                case.parts.extend([cluster.clone(), format!("{cluster} shard {index}")]);
            }
            if trouble.kind == TroubleKind::ShardUnwritable {
                case.parts.insert(format!("stalled {}", trouble.subject));
                case.incident.shards =
                    case.parts.iter().filter(|it| it.starts_with("stalled ")).count();
                case.incident.writable_ms = None;
            }
            if trouble.kind == TroubleKind::ResourceDown {
                case.parts.insert(format!("inactive {}", trouble.subject));
            }
        });
        // Add a timeline entry only for a member's failure. Failures of sites and clusters reach the timeline from
        // their own event logs.
        if trouble.kind == TroubleKind::MemberSilent {
            let what = (EntryKind::Member, trouble.kind.name());
            let entry = Entry::new(since_ms, what, &trouble.subject, trouble.message.clone());
            self.add(Entry { incident: Some(number), ..entry });
        }
        number
    }

    fn dated(&self, mut fault: Fault) -> Fault {
        fault.detected_ms = self.recorded(fault.detected_ms);
        fault.trouble.since_ms = fault.trouble.since_ms.map(|it| self.recorded(it));
        fault
    }

    fn case_for(&mut self, Fault { trouble, detected_ms, place, shard }: &Fault) -> u64 {
        let began_ms = trouble.since_ms.unwrap_or(*detected_ms);
        let is_here = |case: &&Case| {
            let Incident { kind, subject, still_wrong, .. } = &case.incident;
            let is_site_down = || case.is_of_whole_site() && self.open(*kind, subject).is_some();
            let is_ending =
                still_wrong.is_empty() && EntryKind::of(*kind) == EntryKind::of(trouble.kind);
            let has_spread = trouble.kind == TroubleKind::SiteDown && *kind == trouble.kind;
            case.place == *place
                && (case.began_near(began_ms) || is_ending || has_spread || is_site_down())
        };
        let has_cluster = |case: &&Case| {
            let is_of_shard =
                matches!(trouble.kind, TroubleKind::ShardUnwritable | TroubleKind::WritesLost);
            let has_it = shard.as_ref().is_some_and(|(cluster, _)| case.parts.contains(cluster));
            is_of_shard && has_it && case.began_near(began_ms)
        };
        let open = || self.cases.values().rev().filter(|it| it.is_open());
        if let Some(case) = open().find(is_here).or_else(|| open().find(has_cluster)) {
            return case.incident.number;
        }
        self.head.last_incident += 1;
        let number = self.head.last_incident;
        let mut case = Case::new(number, trouble, place, *detected_ms);
        let alike = self.cases.values().filter(|it| {
            it.announcements > 0
                && (it.incident.kind, &it.incident.subject) == (trouble.kind, &trouble.subject)
        });
        case.is_flapping =
            alike.filter(|it| it.changed_ms + FLAPS.1 > self.now_ms).count() >= FLAPS.0;
        self.cases.insert(number, case);
        let text = message!(
            "timeline-incident-begins",
            "incident {number} begins: {cause}",
            cause = trouble.message
        );
        let entry =
            Entry::new(*detected_ms, (EntryKind::Incident, "begun"), &trouble.subject, text);
        self.add(Entry { incident: Some(number), ..entry });
        number
    }

    /// Records that a failure has ended, if it is open.
    pub fn end(&mut self, kind: TroubleKind, subject: &str, at_ms: u64) {
        let Some(OpenTrouble { message, incident: Some(number), .. }) = self.remove(kind, subject)
        else {
            return;
        };
        let (text, now_ms, at_ms) = (resolved(&message), self.now_ms, self.recorded(at_ms));
        let stalls = || self.open_of(kind, "").any(|it| it.incident == Some(number));
        let is_writable = kind == TroubleKind::ShardUnwritable && !stalls();
        if kind == TroubleKind::MemberSilent {
            let entry = Entry::new(at_ms, (EntryKind::Member, "resolved"), subject, text.clone());
            self.add(Entry { incident: Some(number), ..entry });
        }
        self.change(number, |case| {
            case.step(at_ms, StepKind::Recovery, text, now_ms);
            case.recovered_ms = case.recovered_ms.max(at_ms);
            if is_writable {
                case.incident.writable_ms = Some(case.recovered_ms);
            }
        });
    }

    /// Adds an event, such as a failover or a loss of data, to the log of the incident `number`.
    pub fn act(&mut self, number: u64, at_ms: u64, kind: StepKind, text: Message) {
        let (now_ms, at_ms) = (self.now_ms, self.recorded(at_ms));
        self.change(number, |case| case.act(at_ms, kind, text, now_ms));
    }

    /// The open incident that includes this shard, or else one that includes its cluster.
    pub fn incident_of(&self, cluster: &str, shard: Option<u64>) -> Option<u64> {
        let with = |part: &str| self.cases.values().rev().find(|it| it.parts.contains(part));
        let case = shard.and_then(|index| with(&format!("{cluster} shard {index}")));
        case.or_else(|| with(cluster)).map(|it| it.incident.number)
    }

    /// Returns the number of the incident to which a failover or data loss belongs, and opens one if needed. It is for
    /// events that no detected outage preceded.
    pub fn open_incident(&mut self, fault: &Fault) -> u64 {
        let number = self.case_for(&self.dated(fault.clone()));
        self.change(number, |case| case.parts.extend(fault.shard.iter().map(|it| it.0.clone())));
        number
    }

    pub fn move_line(&mut self, number: u64, moved: &LineMove) {
        let now_ms = self.now_ms;
        self.change(number, |case| case.move_line(moved, now_ms));
    }

    /// Records that the DNS answers of these services point to a dead server during an incident.
    pub fn hit(&mut self, number: u64, services: &[String]) {
        if self
            .cases
            .get_mut(&number)
            .is_some_and(|it| it.is_open() && it.hit(services, self.now_ms))
        {
            self.changed_cases.insert(number);
        }
    }

    /// Like [`begin`](Self::begin). `brief` describes the failure in a few words, for the headline of an incident that
    /// it causes.
    pub fn begin_as(&mut self, fault: Fault, brief: Option<Message>) {
        let (kind, subject) = (fault.trouble.kind, fault.trouble.subject.clone());
        let number = self.begin(fault);
        if let Some(case) = self.cases.get_mut(&number)
            && (case.incident.kind, &case.incident.subject) == (kind, &subject)
        {
            case.brief = case.brief.take().or(brief);
        }
    }

    /// Records in an incident that the named cluster or plugin-managed database had an unplanned failover.
    pub fn fail_over(&mut self, number: u64, name: &str, at_ms: u64) {
        let (now_ms, at_ms) = (self.now_ms, self.recorded(at_ms));
        self.change(number, |case| case.fail_over(name, at_ms, now_ms));
    }

    /// Records in an incident when its DNS changes took effect. `answered_ms` is when the name servers served the new
    /// records, or `None` if they were not queried. `expired_ms` is when the old answers expire from caches.
    pub fn note_answered(&mut self, number: u64, answered_ms: Option<u64>, expired_ms: u64) {
        let (answered_ms, expired_ms) =
            (answered_ms.map(|it| self.recorded(it)), self.recorded(expired_ms));
        self.change(number, |Case { incident, .. }| {
            let were_asked = answered_ms.is_some()
                && (incident.answered_ms.is_some() || incident.expired_ms.is_none());
            incident.answered_ms = incident.answered_ms.max(answered_ms).filter(|_| were_asked);
            incident.expired_ms = incident.expired_ms.max(Some(expired_ms));
        });
    }

    /// Closes the incidents that are over, and flags those for which an alert is due. Call it at the end of each
    /// timeline update. `effect_of` computes an incident's impact on users. `is_in_doubt` tells whether a site or host
    /// has suspected but unconfirmed failures. `is_returning` tells whether a site is still waiting to get its DNS
    /// lines back.
    pub fn settle(
        &mut self,
        effect_of: impl Fn(&Case, &[&OpenTrouble]) -> Effect,
        is_in_doubt: impl Fn(&str) -> bool,
        is_returning: impl Fn(&str) -> bool,
    ) {
        let mut faults = BTreeMap::<u64, Vec<&OpenTrouble>>::new();
        for fault in self.open.values() {
            if let Some(number) = fault.incident {
                faults.entry(number).or_default().push(fault);
            }
        }
        let (now_ms, mut ended) = (self.now_ms, Vec::new());
        for (number, case) in self.cases.iter_mut().filter(|it| it.1.is_open()) {
            let faults = faults.remove(number).unwrap_or_default();
            let mut effect = effect_of(case, &faults);
            let mut wrong =
                if faults.is_empty() { Vec::new() } else { std::mem::take(&mut effect.wrong) };
            // List failures of Raft members last, because they matter least to clients.
            let (members, others): (Vec<_>, Vec<_>) =
                faults.into_iter().partition(|it| it.kind == TroubleKind::MemberSilent);
            let left_out = (members.len() + others.len()).saturating_sub(STILL_WRONG);
            wrong.extend(
                others.iter().chain(&members).take(STILL_WRONG).map(|it| it.message.clone()),
            );
            wrong.extend(
                (left_out > 0).then(|| message!("and-more", "and {count} more", count = left_out)),
            );
            let mut is_changed = wrong != case.incident.still_wrong;
            case.incident.still_wrong = wrong;
            case.feel(effect, now_ms);
            if case.incident.still_wrong.is_empty() && is_returning(&case.place) {
                // Keep the incident open until DNS has failed back to the recovered site, so that the failback is
                // logged in the same incident.
                case.changed_ms = now_ms;
            }
            if case.is_over(now_ms) {
                case.close();
                ended.push(case.incident.clone());
                is_changed = true;
            } else if case.news_ms.is_some() && case.is_due(is_in_doubt(&case.place), now_ms) {
                case.announce();
                is_changed = true;
            }
            if is_changed {
                self.changed_cases.insert(*number);
            }
        }
        for Incident { number, subject, cause, began_ms, ended_ms, .. } in ended {
            let ended_ms = ended_ms.unwrap_or(now_ms);
            let time = span(ended_ms.saturating_sub(began_ms));
            let text = message!(
                "timeline-incident-over",
                "incident {number} is over after {time}: {cause}"
            );
            let entry = Entry::new(ended_ms, (EntryKind::Incident, "resolved"), subject, text);
            self.add(Entry { incident: Some(number), ..entry });
        }
    }

    fn change(&mut self, number: u64, change: impl FnOnce(&mut Case)) {
        if let Some(case) = self.cases.get_mut(&number) {
            change(case);
            self.changed_cases.insert(number);
        }
    }
}
