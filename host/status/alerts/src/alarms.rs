//! Decides which messages a webhook gets, and remembers which ones it got.

use std::collections::BTreeMap;

use portolan_types::age_ms;
use serde::{Deserialize, Serialize};

use crate::message::{Alert, Condition, MessageState};

/// The pause after the first failed delivery of a message. It doubles with each further failure. A delivery
/// fails only after several attempts of the sender.
const PAUSE_MIN_MS: u64 = 30_000;
/// The longest pause between delivery attempts. After a webhook recovers, a "resolved" message can take this long to be
/// sent.
const PAUSE_MAX_MS: u64 = 600_000;

/// When to send alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AlarmOptions {
    /// How long a problem must last before its alarm is sent, in milliseconds.
    pub hold_ms: u64,
    /// The time between reminders of a problem that persists, in milliseconds; 0 for no reminders.
    pub repeat_ms: u64,
}

impl Default for AlarmOptions {
    fn default() -> Self {
        Self { hold_ms: 0, repeat_ms: 4 * 3_600_000 }
    }
}

/// The result of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// The message arrived.
    Delivered,
    /// The message certainly did not arrive.
    NotDelivered,
    /// The message may have arrived, for example if the connection broke after it was sent.
    Unknown,
}

/// The alarms of one webhook. They are kept in the store, so that a new leader continues where the old one stopped.
///
/// Each alarm that was sent gets exactly one "resolved" message when its problem ends. A message that may or may not
/// have arrived is sent again, because a duplicate is better than a loss, and its alarm counts as sent. A problem that
/// returns before its "resolved" message was sent continues the same alarm. A problem that ends before its alarm was
/// sent causes no message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Alarm>", into = "Vec<Alarm>")]
pub struct Alarms {
    alarms: BTreeMap<Identity, Alarm>,
}

/// What identifies an alarm: the kind of problem, and the name of the affected thing.
type Identity = (String, String);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Alarm {
    /// The problem that the alarm reports, as last seen.
    condition: Condition,
    /// Whether the problem still exists.
    open: bool,
    told: Reported,
    /// When a message about this alarm was last delivered to the webhook, in milliseconds since 1970.
    told_ms: u64,
    /// The number of failed deliveries in a row.
    failures: u32,
    /// The earliest time of the next delivery after a failure.
    not_before_ms: u64,
}

/// Whether the webhook knows that the alarm is firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Reported {
    No,
    Perhaps,
    Yes,
}

impl Alarms {
    /// Takes the problems that exist now, and returns the messages to send. A message is returned again by each call
    /// until [`Alarms::record`] gets its result.
    pub fn step(&mut self, open: &[Condition], options: &AlarmOptions, now_ms: u64) -> Vec<Alert> {
        self.take_in(open);
        let due = self.alarms.values().filter_map(|alarm| {
            let state = alarm.due(options, now_ms)?;
            // Ignore an alarm's pause before its next delivery if it ends far later than the maximum allows: that means
            // the clock was set back.
            let is_pausing =
                (1..=2 * PAUSE_MAX_MS).contains(&alarm.not_before_ms.saturating_sub(now_ms));
            (!is_pausing).then(|| Alert::new(state, alarm.condition.clone()))
        });
        due.collect()
    }

    /// Records the result of a delivery.
    pub fn record(&mut self, message: &Alert, delivery: Delivery, now_ms: u64) {
        let identity = identity(&message.condition);
        let Some(alarm) = self.alarms.get_mut(&identity) else {
            return;
        };
        match (delivery, message.state) {
            (Delivery::Delivered, MessageState::Resolved) if !alarm.open => {
                self.alarms.remove(&identity);
                return;
            }
            (Delivery::Delivered, state) => {
                alarm.told = match state {
                    MessageState::Firing => Reported::Yes,
                    MessageState::Resolved => Reported::No,
                };
                alarm.told_ms = now_ms;
                alarm.failures = 0;
                alarm.not_before_ms = 0;
                return;
            }
            (Delivery::Unknown, _) => alarm.told = Reported::Perhaps,
            (Delivery::NotDelivered, _) => {}
        }
        alarm.failures = alarm.failures.saturating_add(1);
        alarm.not_before_ms = now_ms.saturating_add(pause_ms(alarm.failures));
    }

    /// The problems that existed at the last call of `step`.
    pub fn open(&self) -> impl Iterator<Item = &Condition> {
        let open = self.alarms.values().filter(|alarm| alarm.open);
        open.map(|alarm| &alarm.condition)
    }

    /// Whether the webhook was told of this problem, and not of its end.
    pub fn has_told(&self, kind: &str, subject: &str) -> bool {
        let alarm = self.alarms.get(&(kind.to_owned(), subject.to_owned()));
        alarm.is_some_and(|it| it.told != Reported::No)
    }

    /// Makes a problem's alarm due again, because there is new information about it.
    pub fn tell_again(&mut self, condition: &Condition) {
        if let Some(alarm) = self.alarms.get_mut(&identity(condition)) {
            alarm.condition.since_ms = condition.since_ms;
            if alarm.told == Reported::Yes {
                alarm.told = Reported::Perhaps;
            }
        }
    }

    /// Drops the alarms whose kind is not `wanted`, without sending a "resolved" message for them. A webhook that no
    /// longer subscribes to a kind must not be told that those problems have ended.
    pub fn keep_kinds(&mut self, wanted: impl Fn(&str) -> bool) {
        self.alarms.retain(|_, alarm| wanted(&alarm.condition.kind));
    }

    fn take_in(&mut self, open: &[Condition]) {
        let mut present: BTreeMap<Identity, &Condition> =
            open.iter().map(|condition| (identity(condition), condition)).collect();
        for (identity, alarm) in &mut self.alarms {
            let was_open = alarm.open;
            alarm.open = false;
            if let Some(condition) = present.remove(identity) {
                let before = std::mem::replace(&mut alarm.condition, condition.clone());
                if was_open {
                    // A problem that persists keeps its start time, whatever else changes.
                    let since = &mut alarm.condition.since_ms;
                    *since = before.since_ms.min(*since);
                }
                alarm.open = true;
            }
        }
        self.alarms.retain(|_, alarm| alarm.open || alarm.told != Reported::No);
        let new = present.into_iter();
        self.alarms
            .extend(new.map(|(identity, condition)| (identity, Alarm::new(condition.clone()))));
    }
}

impl Alarm {
    fn new(condition: Condition) -> Self {
        Self {
            condition,
            open: true,
            told: Reported::No,
            told_ms: 0,
            failures: 0,
            not_before_ms: 0,
        }
    }

    fn due(&self, options: &AlarmOptions, now_ms: u64) -> Option<MessageState> {
        // If the clock was set back, a start time lies in the future. That must not delay the alarm.
        let passed = |since_ms: u64| age_ms(since_ms, now_ms);
        let fires = match (self.open, self.told) {
            (false, _) => return Some(MessageState::Resolved),
            (true, Reported::Yes) => {
                options.repeat_ms > 0 && passed(self.told_ms) >= options.repeat_ms
            }
            (true, Reported::Perhaps) => true,
            (true, Reported::No) => passed(self.condition.since_ms) >= options.hold_ms,
        };
        fires.then_some(MessageState::Firing)
    }
}

impl From<Vec<Alarm>> for Alarms {
    fn from(alarms: Vec<Alarm>) -> Self {
        let alarms = alarms.into_iter();
        Self { alarms: alarms.map(|alarm| (identity(&alarm.condition), alarm)).collect() }
    }
}

impl From<Alarms> for Vec<Alarm> {
    fn from(alarms: Alarms) -> Self {
        alarms.alarms.into_values().collect()
    }
}

fn identity(condition: &Condition) -> Identity {
    (condition.kind.clone(), condition.subject.clone())
}

fn pause_ms(failures: u32) -> u64 {
    let doublings = failures.saturating_sub(1).min(20);
    PAUSE_MIN_MS.saturating_mul(1 << doublings).min(PAUSE_MAX_MS)
}
