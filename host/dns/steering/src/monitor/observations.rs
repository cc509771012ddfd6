//! The state of all health check targets, as each member sees them. The leader asks a member only for what has changed.

use std::collections::{BTreeMap, HashMap};

use imbl::OrdMap;
use parking_lot::Mutex;
use portolan_dns::LineCode;
use portolan_health::{LineVote, TargetState};
use portolan_lines::targets::TargetId;
use portolan_types::Message;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::measurements::Measurements;

/// The state of one target, as one member sees it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TargetObservation {
    #[serde(rename = "sight")]
    pub(crate) state: TargetState,
    /// Since when the target has been in this state, by the observing member's clock. Milliseconds since 1970.
    pub(crate) since_ms: u64,
    /// When the member last saw the target up, by its own clock; 0 if never. Milliseconds since 1970.
    #[serde(default)]
    pub(crate) last_up_ms: u64,
    /// Why the target is not up.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub(crate) reason: Message,
    /// The member's vote on whether the target is reachable from its ISP line. `None` if the member is on no line, or
    /// does not vote on this target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) vote: Option<LineVote>,
    /// The smoothed duration of the target's probes. Only a member that checks from an ISP line reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) latency_ms: Option<u32>,
    /// For how many seconds the checked server has not answered. Set only while its probes time out. It is no longer
    /// set once the outage is too long for any service to keep waiting instead of failing over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) silent_s: Option<u32>,
    /// Whether the health check target may be failing: its last probe failed, or one timed out recently. Never set for
    /// a target that is merely slow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_missed: bool,
}

impl TargetObservation {
    /// The fields of this health check result that the Raft leader must be told about when they change.
    fn news(&self) -> impl PartialEq {
        (
            self.state,
            self.reason.as_str(),
            self.vote,
            self.latency_ms,
            self.silent_s,
            self.is_missed,
        )
    }
}

/// One member's observations of all targets. Cheap to clone.
pub(crate) type Observations = OrdMap<TargetId, TargetObservation>;

/// The observations in a member's report, by target.
type Reported = BTreeMap<TargetId, TargetObservation>;

/// A position in the sequence of changes to one member's health check results, so that a request can ask only for later
/// changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// A random number that changes when the member starts and when it forgets a target. A request with an outdated
    /// number gets all observations, not just the changed ones.
    epoch: u64,
    changes: u64,
}

/// A member's answer to a request for its observations.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Report {
    /// The health check results that have changed since the request's `cursor`. If the member has since restarted or
    /// dropped a target, that cursor is invalid. All results are then included.
    Changes {
        cursor: Cursor,
        changed: Reported,
        /// The ISP line that the member is on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        line: Option<LineCode>,
    },
    /// All of a member's health check results, rather than only the changed ones. Used if the asking or the answering
    /// member runs a release that cannot exchange only the changes.
    All(Reported),
}

/// This member's observations of all health check targets.
pub struct OwnObservations {
    line: Option<LineCode>,
    log: Mutex<Log>,
    pub(crate) measurements: Measurements,
    /// Notified when a health check target leaves the state up or down. Also notified when this member changes its vote
    /// on whether its ISP line can reach the target.
    pub(crate) turned: Notify,
}

struct Log {
    cursor: Cursor,
    /// The latest health observation of each target, with the value of the change counter when it last changed. The
    /// counter lets the leader fetch only new changes.
    targets: HashMap<TargetId, (u64, TargetObservation)>,
}

impl Default for OwnObservations {
    fn default() -> Self {
        Self::on(None)
    }
}

impl OwnObservations {
    /// Creates an empty set of health check results for a member on this ISP line.
    pub(crate) fn on(line: Option<LineCode>) -> Self {
        let cursor = Cursor { epoch: rand::random(), changes: 0 };
        Self {
            line,
            log: Mutex::new(Log { cursor, targets: HashMap::new() }),
            turned: Notify::new(),
            measurements: Measurements::default(),
        }
    }

    /// Builds this member's report of its health check results, in answer to [`MemberView::question`].
    pub(crate) fn report(&self, question: &[u8]) -> Report {
        let log = self.log.lock();
        let after = |known: u64| {
            let changed = log.targets.iter().filter(|(_, (change, _))| *change > known);
            changed.map(|(id, (_, seen))| (id.clone(), seen.clone())).collect()
        };
        let cursor = log.cursor;
        let changed = match serde_json::from_slice::<Option<Cursor>>(question) {
            Ok(Some(known)) if known == cursor => Reported::new(),
            Ok(Some(known)) if known.epoch == cursor.epoch => after(known.changes),
            Ok(_) => after(0),
            Err(_) => return Report::All(after(0)),
        };
        let line = self.line.clone();
        Report::Changes { cursor, changed, line }
    }

    /// The state in which this member sees a target. None before its first probe.
    pub fn state_of(&self, target: &TargetId) -> Option<TargetState> {
        self.of(target).map(|seen| seen.state)
    }

    pub(crate) fn of(&self, target: &TargetId) -> Option<TargetObservation> {
        Some(self.log.lock().targets.get(target)?.1.clone())
    }

    pub(crate) fn set(&self, target: &TargetId, now: TargetObservation) {
        let Log { cursor, targets } = &mut *self.log.lock();
        match targets.get_mut(target) {
            Some((_, known)) if known.news() == now.news() => *known = now,
            known => {
                // Do not wake the leader for a target's first probe result. The leader's next regular poll then
                // collects the results of many new targets, and stores them together.
                let before = known.map(|(_, known)| (known.state, known.vote));
                if before
                    .is_some_and(|it| it.0 != TargetState::Unknown && it != (now.state, now.vote))
                {
                    self.turned.notify_one();
                }
                cursor.changes += 1;
                targets.insert(target.clone(), (cursor.changes, now));
            }
        }
    }

    pub(crate) fn forget(&self, target: &TargetId) {
        self.measurements.forget(target);
        let mut log = self.log.lock();
        log.targets.remove(target);
        log.cursor.epoch = rand::random();
    }
}

/// The health check results that one member has reported so far.
#[derive(Clone, Default)]
pub(crate) struct MemberView {
    cursor: Option<Cursor>,
    pub(crate) observations: Observations,
    pub(crate) has_answered: bool,
    line: Option<LineCode>,
}

impl MemberView {
    pub(crate) fn question(&self) -> Vec<u8> {
        // The cursor is plain data, so serializing it with serde_json cannot fail.
        serde_json::to_vec(&self.cursor).unwrap_or_default()
    }

    /// Applies a member's report, or `None` if the member did not answer. Returns whether a vote may have changed.
    pub(crate) fn update(&mut self, report: Option<Report>) -> bool {
        let before = (self.cursor, self.has_answered);
        self.has_answered = report.is_some();
        match report {
            None => {}
            Some(Report::All(all)) => {
                (self.cursor, self.observations, self.line) =
                    (None, all.into_iter().collect(), None);
                return true;
            }
            Some(Report::Changes { cursor, changed, line }) => {
                self.line = line;
                if self.cursor.replace(cursor).is_none_or(|known| known.epoch != cursor.epoch) {
                    self.observations.clear();
                }
                self.observations.extend(changed);
            }
        }
        before != (self.cursor, self.has_answered)
    }

    /// Whether nothing is known of the member yet.
    pub(crate) fn is_blank(&self) -> bool {
        self.cursor.is_none() && !self.has_answered
    }

    /// The ISP line that the member was on when it last answered.
    pub(crate) fn line(&self) -> Option<&LineCode> {
        self.line.as_ref()
    }

    /// The member's observations. `None` if it did not answer the last poll, because earlier answers do not count as
    /// votes.
    pub(crate) fn observations(&self) -> Option<&Observations> {
        self.has_answered.then_some(&self.observations)
    }
}

#[cfg(test)]
mod tests {
    use TargetState::{Down, Unknown, Up};
    use futures_util::FutureExt as _;

    use super::*;

    fn see(own: &OwnObservations, target: &str, state: TargetState) {
        let seen = TargetObservation {
            silent_s: None,
            is_missed: false,
            state,
            since_ms: 0,
            last_up_ms: rand::random(),
            reason: Message::default(),
            vote: None,
            latency_ms: None,
        };
        own.set(&TargetId(target.to_owned()), seen);
    }

    /// Simulates one poll by the leader: fetches a member's health observations (`own`) into the leader's copy
    /// (`view`). Returns how many were sent, whether an up/down vote may have changed, and each target's state
    /// afterwards.
    fn ask(own: &OwnObservations, view: &mut MemberView) -> (usize, bool, Vec<TargetState>) {
        let text = serde_json::to_string(&own.report(&view.question())).unwrap();
        let has_changed = view.update(serde_json::from_str(&text).unwrap());
        let states = view.observations().unwrap().values().map(|seen| seen.state);
        (text.matches("sight").count(), has_changed, states.collect())
    }

    #[test]
    fn only_changes_are_sent_and_none_is_missed() {
        let (own, mut view) = (OwnObservations::default(), MemberView::default());
        see(&own, "a", Up);
        see(&own, "b", Up);
        assert_eq!(ask(&own, &mut view), (2, true, vec![Up, Up]));
        see(&own, "a", Up);
        assert_eq!(ask(&own, &mut view), (0, false, vec![Up, Up]));
        see(&own, "b", Down);
        assert_eq!(ask(&own, &mut view), (1, true, vec![Up, Down]));

        assert!(view.update(None) && view.observations().is_none());
        assert_eq!(ask(&own, &mut view), (0, true, vec![Up, Down]));
        own.forget(&TargetId("a".to_owned()));
        assert_eq!(ask(&own, &mut view), (1, true, vec![Down]));
        let restarted = OwnObservations::default();
        assert_eq!(ask(&restarted, &mut view), (0, true, vec![]));
    }

    #[test]
    fn leader_is_notified_of_a_state_change_but_not_of_a_first_result() {
        let own = OwnObservations::default();
        let calls = [Unknown, Up, Up, Down, Up].map(|state| {
            see(&own, "a", state);
            own.turned.notified().now_or_never().is_some()
        });
        assert_eq!(calls, [false, false, false, true, true]);
    }

    #[test]
    fn member_reports_its_line_until_it_restarts_without_one() {
        let (line, mut view) = (LineCode::parse("CT").ok(), MemberView::default());
        ask(&OwnObservations::on(line.clone()), &mut view);
        assert_eq!(view.line(), line.as_ref());
        assert!(ask(&OwnObservations::default(), &mut view).1 && view.line().is_none());
    }

    #[test]
    fn poll_without_a_cursor_gets_a_full_report() {
        let (own, mut view) = (OwnObservations::default(), MemberView::default());
        see(&own, "a", Down);
        let text = serde_json::to_string(&own.report(b"")).unwrap();
        assert_eq!(serde_json::from_str::<Reported>(&text).unwrap().len(), 1);
        assert!(view.update(serde_json::from_str(&text).unwrap()));
        assert_eq!(view.observations().unwrap().len(), 1);
    }
}
