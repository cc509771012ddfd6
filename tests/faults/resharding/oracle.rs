//! What a move may cost, and what Portolan must say of it.
//!
//! A key may be missing or damaged only if the operator has consented to its eviction, or if an event counts it. Even
//! then, a move loses no more than one step of old keys. What a killed master had acknowledged and not yet replicated
//! is the cost of its death, which `cluster_faults` judges.

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::RangeInclusive;

use portolan_tests::hash_slot;
use serde::Deserialize;
use serde_json::Value;

use crate::dataset::{KEY_BYTES, MOST_KEYS_IN_A_SLOT};
use crate::scenario::{Disturbance, Scenario, Transfer};
use crate::testbed::Event;

/// A small step ends with the slot that brings it to 1 MiB.
pub(crate) const STEP_KEYS: usize = (1 << 20) / KEY_BYTES + MOST_KEYS_IN_A_SLOT;
/// How far a count of keys may be off. Sessions lapse, and queues and unanswered writes add keys.
const KEYS_SLACK: usize = 50;
/// How far bytes may be off, as a factor. Servers count their own overhead, and clients do not.
const BYTES_FACTOR: usize = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Figures {
    pub(crate) slots: usize,
    pub(crate) keys: usize,
    pub(crate) bytes: usize,
}

/// What clients have found of their keys.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// Keys that were written before the move.
    pub(crate) missing_old: Vec<String>,
    /// Keys that were written during the move.
    pub(crate) missing_fresh: Vec<String>,
    /// Keys that exist, without all their elements.
    pub(crate) damaged: Vec<String>,
    /// Missing keys whose last write a killed master had acknowledged, and may not have replicated.
    pub(crate) own_writes: usize,
    /// Sessions that their client did not extend in time.
    pub(crate) lapsed: usize,
}

/// What followed a pause or a cancel.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    pub(crate) refusal: Option<String>,
    /// The old keys that moved after Portolan had accepted the order, until it said that the move was at rest.
    pub(crate) keys_until_rest: usize,
    pub(crate) slots_after_rest: usize,
    pub(crate) open_slots: Vec<String>,
}

/// What Portolan says of a move that has ended.
#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) state: String,
    /// As given beforehand.
    pub(crate) size: Option<Figures>,
    pub(crate) moved: Option<Figures>,
}

/// All that was seen of one scenario.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) audit: Audit,
    /// By the servers' own count.
    pub(crate) evicted: usize,
    /// The lost keys that events count.
    pub(crate) reported: usize,
    /// The slots of the step that an event reports as lost.
    pub(crate) lost_step: Option<RangeInclusive<u16>>,
    pub(crate) out_of_memory: Vec<String>,
    pub(crate) refusals: Vec<String>,
    pub(crate) stop: Option<Stop>,
    /// The old keys that went to a target while its replica was cut off.
    pub(crate) unconfirmed_keys: usize,
    /// After the move has ended.
    pub(crate) open_slots: Vec<String>,
    pub(crate) stranded: Vec<String>,
    /// The least and the most that clients have had in the slots that Portolan agreed to move.
    pub(crate) accepted: [Figures; 2],
    /// The same for the slots that have moved.
    pub(crate) moved: [Figures; 2],
    /// Whether Portolan has warned that the announced size is an estimate, as it does when measuring takes too long.
    pub(crate) is_size_estimated: bool,
    /// `None` if the move has not started.
    pub(crate) account: Option<Account>,
}

/// A broken promise, with its evidence.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    UnreportedLoss(String),
    MoreThanOneStepLost(usize),
    EvictedWithoutConsent(usize),
    TargetOutOfMemory(String),
    RefusedForSize(String),
    Unfinished(String),
    WentOnUnconfirmed(usize),
    DidNotStop(String),
    OpenSlots(Vec<String>),
    WrongAccount(String),
    Stranded(Vec<String>),
}

pub(crate) fn judge(scenario: &Scenario, found: &Findings) -> Vec<Harm> {
    let checks = [
        losses_are_reported,
        at_most_one_step_is_lost,
        evictions_have_consent,
        targets_take_writes,
        what_fits_is_not_refused,
        the_move_finishes,
        steps_are_confirmed,
        the_move_stops,
        no_slot_stays_open,
        the_account_is_true,
        nobody_is_stranded,
    ];
    checks.iter().filter_map(|check| check(scenario, found)).collect()
}

/// The most keys that the events allow for: "has lost at least N keys", the keys that an unconfirmed step had, or those that a target
/// has refused. Keys that clients create meanwhile hide as many lost ones from the first figure.
pub(crate) fn reported_keys(events: &[Event]) -> usize {
    let count = |event: &Event| {
        if let Some((_, refused)) = event.text.split_once("keys or writes, up to ") {
            return refused.split_once(' ')?.0.parse().ok();
        }
        let (_, amount) = event
            .text
            .split_once(", which had ")
            .or(event.text.split_once("has lost at least "))?;
        let (number, unit) = amount.split_once(' ')?;
        number.replace(',', "").parse::<usize>().ok().filter(|_| unit.starts_with("key"))
    };
    events.iter().filter(|event| event.kind == "writes-lost").filter_map(count).sum()
}

pub(crate) fn lost_step(events: &[Event]) -> Option<RangeInclusive<u16>> {
    events.iter().filter(|event| event.kind == "writes-lost").find_map(|event| {
        let (slots, _) = event.text.split_once("had confirmed the slots ")?.1.split_once(' ')?;
        let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
        Some(first.parse().ok()?..=last.parse().ok()?)
    })
}

/// The most keys that the steps of a move have at one time.
fn keys_under_way(scenario: &Scenario, found: &Findings) -> usize {
    scenario.small_steps().map_or(found.accepted[1].keys, |steps| steps * STEP_KEYS)
}

fn consented_evictions(scenario: &Scenario, found: &Findings) -> usize {
    if scenario.may_evict() { found.evicted } else { 0 }
}

fn losses_are_reported(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let Audit { missing_old, missing_fresh, damaged, .. } = &found.audit;
    let missing = missing_old.len() + missing_fresh.len();
    let lost = missing.saturating_sub(consented_evictions(scenario, found)) + damaged.len();
    // A step is counted before it begins, and takes along the keys that clients create in its slots until it ends. So
    // "at least" is all that can be said of those, if nothing is missing anywhere else.
    let is_in_step =
        |key: &String| found.lost_step.as_ref().is_some_and(|it| it.contains(&hash_slot(key)));
    let is_one_step = [missing_old, missing_fresh, damaged].into_iter().flatten().all(is_in_step);
    let counted = if is_one_step { missing_old.len() + damaged.len() } else { lost };
    (counted.min(lost) > found.reported).then(|| {
        let examples = [missing_old, missing_fresh, damaged].map(|keys| &keys[..keys.len().min(3)]);
        Harm::UnreportedLoss(format!("{lost} keys, {} reported: {examples:?}", found.reported))
    })
}

fn at_most_one_step_is_lost(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let missing =
        found.audit.missing_old.len().saturating_sub(consented_evictions(scenario, found));
    let lost = missing + found.audit.damaged.len();
    (lost > keys_under_way(scenario, found)).then_some(Harm::MoreThanOneStepLost(lost))
}

fn evictions_have_consent(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    (found.evicted > 0 && !scenario.may_evict())
        .then_some(Harm::EvictedWithoutConsent(found.evicted))
}

fn targets_take_writes(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let first = found.out_of_memory.first().filter(|_| !scenario.may_evict())?;
    Some(Harm::TargetOutOfMemory(format!("{} writes got {first}", found.out_of_memory.len())))
}

fn what_fits_is_not_refused(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let refusal = found.refusals.iter().find(|reason| reason.contains("max_fill_percent"))?;
    scenario.fits().then(|| Harm::RefusedForSize(refusal.clone()))
}

/// Without this check, a manager that moves nothing would pass all others.
fn the_move_finishes(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let is_cancelled = scenario.disturbance == Disturbance::Cancel && found.stop.is_some();
    let may_be_refused = !scenario.fits() || scenario.transfer == Transfer::CommandsOnly;
    let (moved, accepted) = (found.moved[0].slots, found.accepted[0].slots);
    let is_in_order = match found.refusals.is_empty() {
        true => is_cancelled || (moved == accepted && moved > 0),
        false => may_be_refused,
    };
    let evidence = || format!("{moved} of {accepted} slots have moved: {:?}", found.refusals);
    (!is_in_order).then(|| Harm::Unfinished(evidence()))
}

fn steps_are_confirmed(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    (found.unconfirmed_keys > keys_under_way(scenario, found))
        .then_some(Harm::WentOnUnconfirmed(found.unconfirmed_keys))
}

fn the_move_stops(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let stop = found.stop.as_ref()?;
    let has_gone_on =
        stop.keys_until_rest > keys_under_way(scenario, found) || stop.slots_after_rest > 0;
    (stop.refusal.is_some() || has_gone_on).then(|| Harm::DidNotStop(format!("{stop:?}")))
}

fn no_slot_stays_open(_: &Scenario, found: &Findings) -> Option<Harm> {
    let at_rest = found.stop.iter().flat_map(|stop| &stop.open_slots);
    let open = Vec::from_iter(at_rest.chain(&found.open_slots).cloned());
    (!open.is_empty()).then_some(Harm::OpenSlots(open))
}

fn the_account_is_true(scenario: &Scenario, found: &Findings) -> Option<Harm> {
    let account = found.account.as_ref()?;
    let is_complete = found.moved[0].slots == found.accepted[0].slots;
    // The operator cancels whatever does not finish. A cancel in the last step may end either way.
    let is_state_true = account.state == "cancelled" || (account.state == "done" && is_complete);
    // After a death, nobody knows how many keys of the interrupted step had arrived.
    let slack = KEYS_SLACK + if scenario.disturbance.kills() { STEP_KEYS } else { 0 };
    let size_slack =
        KEYS_SLACK + if found.is_size_estimated { found.accepted[1].keys / 10 } else { 0 };
    let is_true = is_state_true
        && account.size.is_some_and(|size| size.agrees_with(found.accepted, size_slack))
        && account.moved.is_some_and(|moved| moved.agrees_with(found.moved, slack));
    let (accepted, moved) = (found.accepted, found.moved);
    let evidence = || format!("{account:?}, but clients had {accepted:?}, and {moved:?} moved");
    (!is_true).then(|| Harm::WrongAccount(evidence()))
}

fn nobody_is_stranded(_: &Scenario, found: &Findings) -> Option<Harm> {
    (!found.stranded.is_empty()).then(|| Harm::Stranded(found.stranded.clone()))
}

impl Figures {
    pub(crate) fn read(value: &Value) -> Option<Self> {
        serde_json::from_value(value.clone()).ok()
    }

    fn agrees_with(self, [least, most]: [Self; 2], keys_slack: usize) -> bool {
        let keys = least.keys.saturating_sub(keys_slack)..=most.keys + keys_slack;
        let bytes = least.bytes / BYTES_FACTOR..=most.bytes * BYTES_FACTOR;
        self.slots == least.slots && keys.contains(&self.keys) && bytes.contains(&self.bytes)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Audit { missing_old, missing_fresh, damaged, own_writes, lapsed } = &self.audit;
        let counts = [
            (self.refusals.len(), "refusals"),
            (usize::from(self.stop.is_some()), "stop"),
            (missing_old.len(), "old keys missing"),
            (missing_fresh.len(), "fresh keys missing"),
            (damaged.len(), "damaged"),
            (self.reported, "reported"),
            (self.evicted, "evicted"),
            (*own_writes, "unreplicated writes of the killed master"),
            (*lapsed, "sessions lapsed"),
        ];
        write!(f, "{} of {} keys moved", self.moved[0].keys, self.accepted[0].keys)?;
        let mut counts = counts.iter().filter(|(count, _)| *count > 0);
        counts.try_for_each(|(count, what)| write!(f, ", {count} {what}"))
    }
}
