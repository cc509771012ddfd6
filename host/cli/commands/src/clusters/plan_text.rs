//! Formats rebalancing plans.

use std::collections::BTreeSet;
use std::time::Duration;

use indicatif::{HumanBytes, HumanDuration};
use portolan_shards::{Amount, PlanState, PlanView, Source};
use portolan_types::{Joined as _, Message};

use super::listing::each;
use crate::table::{count, decimal, or_empty, table, time, word};

pub(super) fn plans_table(all: &[(String, Vec<PlanView>)], width: Option<u16>) -> String {
    let rows = each(all).map(|(cluster, _, plan)| {
        [
            cluster.clone(),
            plan.id.to_string(),
            time(plan.created_at_ms),
            plan.policy.clone(),
            plan.trigger.clone(),
            plan.version.to_string(),
            word(&plan.state),
            (plan.moves.len() + plan.node_changes.len()).to_string(),
            decimal(plan.score_before),
            or_empty(promised_score(plan).map(decimal)),
        ]
    });
    let header = [
        "CLUSTER", "PLAN", "CREATED", "POLICY", "TRIGGER", "VERSION", "STATE", "MOVES", "SCORE",
        "AFTER",
    ];
    table(header, rows, width)
}

/// Formats a rebalancing plan: a summary line, a table of its slot moves, and the rejected moves with their reasons.
pub(super) fn plan_text(plan: &PlanView, width: Option<u16>) -> String {
    let mut parts = vec![heading(plan)];
    if !plan.moves.is_empty() {
        parts.push(moves_table(plan, width));
        let reasons = plan.moves.iter().filter_map(|it| it.planned.method_reason.as_ref());
        let lines = BTreeSet::from_iter(reasons.map(|it| format!("No quicker method: {it}")));
        parts.extend((!lines.is_empty()).then(|| Vec::from_iter(lines).join("\n")));
    }
    if !plan.node_changes.is_empty() {
        parts.push(changes_table(plan, width));
    }
    parts.extend(result_text(plan, width));
    if !plan.warnings.is_empty() {
        parts.push(format!("Warning: {}", plan.warnings.joined("\nWarning: ")));
    }
    if !plan.nothing_to_do.is_empty() {
        let reasons = plan.nothing_to_do.joined("\nNothing to do: ");
        parts.push(format!("Nothing to do: {reasons}"));
    }
    if !plan.rejected.is_empty() {
        parts.push(format!("Rejected:\n{}", rejected_table(plan, width)));
    }
    parts.join("\n\n")
}

/// The fullest shard's figures before a plan, as promised and as achieved, with Portolan's verdict.
pub(super) fn result_text(plan: &PlanView, width: Option<u16>) -> Option<String> {
    let rows = plan.figures.iter().map(|it| {
        let show = |amount: Option<f64>| or_empty(amount.map(|amount| it.metric.show(amount)));
        let goal = if plan.evens_out == Some(it.metric) { " (the goal)" } else { "" };
        let promised =
            if it.source == Source::Average { "nothing".to_owned() } else { show(it.promised) };
        [
            word(&it.metric) + goal,
            word(&it.source),
            show(Some(it.before)),
            promised,
            show(it.achieved),
        ]
    });
    let figures = table(["FULLEST SHARD", "SOURCE", "BEFORE", "PROMISED", "ACHIEVED"], rows, width);
    let verdict = plan
        .verdict
        .as_ref()
        .filter(|_| plan.has_gained.is_some())
        .map(|it| format!("Result: {it}"));
    let parts =
        Vec::from_iter(Some(figures).filter(|it| !it.is_empty()).into_iter().chain(verdict));
    (!parts.is_empty()).then(|| parts.join("\n"))
}

fn changes_table(plan: &PlanView, width: Option<u16>) -> String {
    let rows = plan.node_changes.iter().map(|it| {
        let change = &it.change;
        [
            it.action.to_string(),
            or_empty(change.state.as_ref().map(word)),
            why(&change.text, &change.reason),
            or_empty(change.refused.as_ref()),
        ]
    });
    table(["CHANGE", "STATE", "WHY", "REFUSED"], rows, width)
}

/// A plan's state, and how much it moves or has moved.
pub(super) fn heading(plan: &PlanView) -> String {
    let (id, policy, version, state) = (plan.id, &plan.policy, plan.version, word(&plan.state));
    let after = promised_score(plan).map_or_else(String::new, |it| format!(" -> {}", decimal(it)));
    let mut lines = vec![format!(
        "plan {id}: {policy}, topology version {version}, {state}, score {}{after}",
        decimal(plan.score_before)
    )];
    let amount = |it: Amount| {
        format!(
            "{}, {}, {}",
            count(it.slots as usize, "slot"),
            count(it.keys as usize, "key"),
            HumanBytes(it.bytes)
        )
    };
    lines.extend(plan.size.map(|it| format!("Size: {}", amount(it))));
    lines.extend(plan.moved.map(|it| format!("Moved: {}", amount(it))));
    lines
        .extend(plan.terms.max_bytes_per_s.map(|it| format!("Rate: at most {}/s", HumanBytes(it))));
    lines.extend(
        plan.remaining_ms
            .map(|ms| format!("Time left: {}", HumanDuration(Duration::from_millis(ms)))),
    );
    lines.extend(plan.reason.as_ref().map(|it| format!("Reason: {it}")));
    lines.join("\n")
}

/// The score after all moves, unless some of them will not be made, or are only a trial.
fn promised_score(plan: &PlanView) -> Option<f64> {
    let is_cut_short =
        matches!(plan.state, PlanState::Cancelling | PlanState::Cancelled | PlanState::Failed);
    let is_trial = plan
        .figures
        .iter()
        .any(|it| Some(it.metric) == plan.evens_out && it.source == Source::Average);
    (!is_cut_short && !is_trial && refusals(plan).is_empty()).then_some(plan.score_after)
}

/// Why Portolan refuses parts of a plan.
pub(super) fn refusals(plan: &PlanView) -> Vec<&Message> {
    let changes = plan.node_changes.iter().map(|it| &it.change.refused);
    plan.moves.iter().map(|it| &it.planned.refused).chain(changes).flatten().collect()
}

fn moves_table(plan: &PlanView, width: Option<u16>) -> String {
    let rows = plan.moves.iter().map(|step| {
        let planned = &step.planned;
        [
            planned.slots.to_string(),
            or_empty(step.from),
            or_empty(step.to),
            planned.priority.to_string(),
            decimal(planned.expected_gain),
            or_empty(planned.keys),
            or_empty(planned.estimated_bytes.map(HumanBytes)),
            or_empty(planned.method.as_ref().map(word)),
            or_empty(planned.migration),
            why(&planned.text, &planned.reason),
            or_empty(planned.refused.as_ref()),
        ]
    });
    let header = [
        "SLOTS",
        "FROM",
        "TO",
        "PRIORITY",
        "GAIN",
        "KEYS",
        "SIZE",
        "METHOD",
        "MIGRATION",
        "WHY",
        "REFUSED",
    ];
    table(header, rows, width)
}

fn rejected_table(plan: &PlanView, width: Option<u16>) -> String {
    let rows = plan.rejected.iter().map(|step| {
        let (from, to, step) = (or_empty(step.from), or_empty(step.to), &step.rejected);
        let why = why(&step.text, &step.reason);
        [step.slots.to_string(), from, to, why]
    });
    table(["SLOTS", "FROM", "TO", "WHY"], rows, width)
}

/// The reason that a policy gives for a slot move: `sentence`, or `code` if `sentence` is empty.
fn why(sentence: &str, code: &str) -> String {
    if sentence.is_empty() { code } else { sentence }.to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::clusters::tests::plan;

    #[test]
    fn a_plan_shows_its_moves_its_score_and_what_was_rejected() {
        let plan = plan(json!({
            "moves": [{
                "slots": "0-99", "from": 0, "to": 1, "from_shard": 0, "to_shard": 1, "priority": 10,
                "reason": "uneven", "text": "shard 1 has fewer", "expected_gain": 0.25,
                "estimated_bytes": 2048, "refused": null, "migration": null
            }],
            "rejected": [{
                "slots": "5", "from": 0, "to": 2, "from_shard": 0, "reason": "cooldown", "text": ""
            }]
        }));
        let expected = "\
plan 4: even-slots, topology version 7, proposed, score 0.5 -> 0

SLOTS  FROM  TO  PRIORITY  GAIN  SIZE      WHY
0-99   0     1   10        0.25  2.00 KiB  shard 1 has fewer

Rejected:
SLOTS  FROM  TO  WHY
5      0     2   cooldown";
        assert_eq!(plan_text(&plan, None), expected);
    }

    #[test]
    fn a_cancelled_plan_shows_what_has_moved_and_promises_no_score() {
        let amount =
            |slots: u32| json!({"slots": slots, "keys": slots * 10, "bytes": slots * 1024});
        let plan = plan(json!({"state": "cancelled", "size": amount(100), "moved": amount(2)}));
        assert_eq!(
            plan_text(&plan, None),
            "plan 4: even-slots, topology version 7, cancelled, score 0.5\n\
             Size: 100 slots, 1000 keys, 100.00 KiB\nMoved: 2 slots, 20 keys, 2.00 KiB"
        );
    }

    #[test]
    fn a_plan_without_moves_says_why() {
        let reasons = ["it is even", "all are busy"];
        let plan = plan(json!({"state": "nothing-to-do", "nothing_to_do": reasons}));
        assert_eq!(
            plan_text(&plan, None),
            "plan 4: even-slots, topology version 7, nothing-to-do, score 0.5 -> 0\n\n\
             Nothing to do: it is even\nNothing to do: all are busy"
        );
    }
}
