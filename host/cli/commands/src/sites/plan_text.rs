//! Formats the plans that evacuate a site or bring it back, as text.

use portolan_site_model::{
    Direction, Order, Phase, Plan, PlanState, PlanView, SiteChange, Step, StepKind,
};
use portolan_types::Message;

use crate::session::table::{labelled_table, or_empty, time};
use crate::sites::forecast_text::effects;
use crate::sites::layout::{Layout, paragraphs, span};

/// The longest time for which writes pause during a normal handover of a master. A longer pause means that something
/// went wrong.
const LONG_STALL_MS: u64 = 5_000;

pub(crate) fn table(plans: &[Plan], width: Option<u16>) -> String {
    let rows = plans.iter().map(|plan| {
        let current = plan.current().filter(|_| plan.state != PlanState::Proposed);
        [
            ("ID", plan.id.to_string()),
            ("CREATED", time(plan.created_ms)),
            ("PLAN", purpose(plan)),
            ("STATE", plan.state.to_string()),
            ("AT STEP", or_empty(current.map(|(_, step)| step.name()))),
            ("WINDOW", or_empty(plan.window.as_ref())),
        ]
    });
    labelled_table(rows, width)
}

/// Describes what a site's evacuation or return plan is for, such as `evacuation of sh to bj`.
fn purpose(plan: &Plan) -> String {
    let scenario = &plan.scenario;
    let to = scenario.to.as_ref().filter(|_| plan.direction() == Direction::Evacuate);
    let to = or_empty(to.map(|to| format!(" to {to}")));
    let drill = if plan.is_drill { " (drill)" } else { "" };
    format!("{} of {}{to}{drill}", scenario.change, scenario.site)
}

pub(crate) fn title(plan: &Plan) -> String {
    let forced = if plan.force { ", forced" } else { "" };
    format!("Plan {}: {}, {}{forced}", plan.id, purpose(plan), plan.order)
}

/// Formats the title of a site's evacuation or return plan, followed by the plan's predicted effects.
pub(crate) fn introduction(view: &PlanView, layout: Layout) -> String {
    let forecast = view.forecast.as_ref().map(|it| effects(it, layout));
    paragraphs([title(&view.plan), or_empty(forecast)])
}

/// Formats a site's evacuation or return plan in full: its predicted effects, steps, timeline and outcome.
pub(crate) fn whole(view: &PlanView, layout: Layout) -> String {
    let (plan, in_full) = (&view.plan, Layout { shows_all: true, ..layout });
    let has_begun = plan.state != PlanState::Proposed;
    let steps = plan.steps.iter().enumerate().map(|(index, step)| {
        [
            ("#", index.to_string()),
            ("STEP", task(step)),
            ("STATE", or_empty(has_begun.then_some(step.state))),
            ("TOOK", or_empty(took_ms(step).map(span))),
            ("NOTE", or_empty(step.note.as_ref())),
        ]
    });
    let timeline = plan.report.timeline.iter().filter(|_| has_begun);
    let timeline = timeline.map(|it| [("TIME", time(it.at_ms)), ("EVENT", it.text.to_string())]);
    paragraphs([
        introduction(view, layout),
        in_full.section("Steps:", steps),
        in_full.section("Timeline:", timeline),
        conclusion(view),
    ])
}

/// A short description of a step in a site's evacuation or return, such as `move the lines` for moving the DNS traffic.
pub(crate) fn task(step: &Step) -> String {
    let is_of_data = step.phase == Some(Phase::Data);
    let task = match step.kind {
        StepKind::Check => "check for risks",
        StepKind::MoveLines => "move the lines",
        StepKind::VerifyAnswers if is_of_data => "verify names that follow data",
        StepKind::VerifyAnswers => "verify the answers",
        StepKind::WaitTtl if is_of_data => "wait out their TTL",
        StepKind::WaitTtl => "wait out the TTL",
        StepKind::MoveMasters => "hand over the masters",
        StepKind::MoveLeadership => "move the leadership",
        StepKind::Verify => "verify names and writes",
        StepKind::MoveResource => {
            return format!("move the resource {}", step.resource.as_deref().unwrap_or_default());
        }
        StepKind::Call => return format!("call: {}", step.name()),
        StepKind::Approval => return format!("approval: {}", step.name()),
    };
    task.to_owned()
}

pub(crate) fn took_ms(step: &Step) -> Option<u64> {
    Some(step.ended_ms?.saturating_sub(step.started_ms?))
}

/// Formats the end of the output for a site's evacuation or return: its state, the report of its results, and the
/// commands that the user can run next.
pub(crate) fn conclusion(view: &PlanView) -> String {
    let (plan, commands) = (&view.plan, next_commands(view));
    let mut lines = vec![format!("Plan {} {}", plan.id, standing(plan))];
    lines.extend(report(plan).iter().map(|line| format!("  {line}")));
    let width = commands.iter().map(|it| it.0.len()).max().unwrap_or(0);
    let commands =
        commands.iter().map(|(purpose, words)| format!("{purpose:width$}  portolan site {words}"));
    paragraphs([lines.join("\n"), Vec::from_iter(commands).join("\n")])
}

/// Describes the state of a site's evacuation or return plan as the rest of a sentence that begins with "Plan N".
fn standing(plan: &Plan) -> String {
    let current = plan.current();
    let at = or_empty(current.map(|(index, step)| format!(" at step {index} ({})", task(step))));
    let reason = or_empty(plan.reason.as_ref());
    match plan.state {
        PlanState::Proposed => "is stored, and has changed nothing yet.".to_owned(),
        PlanState::Running => format!("is running{at}."),
        PlanState::AwaitingApproval => {
            let question = current.and_then(|(_, step)| step.hook.as_ref()?.approval.as_ref());
            format!("waits for an approval: {}", or_empty(question))
        }
        PlanState::Paused => format!("is paused{at}."),
        PlanState::Failed => {
            let note = current.and_then(|(_, step)| step.note.as_ref());
            format!("has failed{at}: {}", note.map_or(&*reason, Message::as_str))
        }
        PlanState::Refused => format!("was refused, and has changed nothing: {reason}"),
        PlanState::RolledBack => format!("was taken back{at}."),
        PlanState::Done => {
            let began = plan.steps.iter().filter_map(|it| it.started_ms).min();
            let ended = plan.steps.iter().filter_map(|it| it.ended_ms).max();
            let took = span(ended.unwrap_or(0).saturating_sub(began.unwrap_or(0)));
            match plan.direction() {
                Direction::Evacuate => {
                    format!("has taken {} out of service in {took}.", plan.scenario.site)
                }
                Direction::Return => format!("has brought {} back in {took}.", plan.scenario.site),
            }
        }
    }
}

fn report(plan: &Plan) -> Vec<String> {
    let report = &plan.report;
    let mut lines = Vec::from_iter(report.longest_stall.as_ref().map(|it| {
        let stall = span(it.duration_ms);
        match it.cluster.contains('/') {
            true => {
                format!("longest stall of writes: {stall}, at shard {} of {}", it.shard, it.cluster)
            }
            false => format!("longest stall of writes: {stall}, at the resource {}", it.cluster),
        }
    }));
    lines.extend(report.differences.iter().map(|it| format!("not as forecast: {it}")));
    lines.extend(report.unproven.iter().map(|it| format!("not proven: {it}")));
    let has_stalled =
        report.longest_stall.as_ref().is_some_and(|it| it.duration_ms > LONG_STALL_MS);
    if plan.state == PlanState::Done
        && report.differences.is_empty()
        && report.unproven.is_empty()
        && !has_stalled
    {
        lines.push("everything went as forecast".to_owned());
    }
    if let (Some(at_ms), None) = (plan.return_at_ms, plan.undone_by) {
        lines.push(format!("its window closes at {}", time(at_ms)));
    }
    lines
}

/// The commands that the user can run next on an evacuation or return plan, each with its purpose and without the
/// prefix `portolan site`.
fn next_commands(PlanView { plan, forecast }: &PlanView) -> Vec<(&'static str, String)> {
    let (id, site, direction) = (plan.id, &plan.scenario.site, plan.direction());
    if let Some(other) = plan.undone_by {
        return vec![("To see what undoes it:", format!("plan show {other}"))];
    }
    let act = |verb: &str| format!("plan {verb} {id}");
    let (index, step) = plan.current().unzip();
    let at_step = |verb: &str| format!("plan {verb} {id} --step {}", or_empty(index));
    let rollback = ("To take it back:", act("rollback"));
    let has_risks = !plan.force && forecast.as_ref().is_some_and(|it| !it.risks.is_empty());
    let force = ("To accept the risks:", format!("{} --force", planning(plan)));
    match plan.state {
        PlanState::Proposed if has_risks => vec![("Once the risks are gone:", act("start")), force],
        PlanState::Proposed => vec![("To carry it out:", act("start"))],
        PlanState::Running => vec![("To follow it:", act("show") + " --follow")],
        PlanState::AwaitingApproval => {
            vec![("To approve:", at_step("approve")), ("To reject:", at_step("reject"))]
        }
        PlanState::Paused => vec![("To go on:", act("resume")), rollback],
        PlanState::Failed => {
            let mut commands = vec![("To try the step again:", act("resume"))];
            if step.is_some_and(can_be_skipped) {
                commands.push(("To go on without it:", at_step("skip")));
            }
            commands.push(rollback);
            commands
        }
        PlanState::Refused => vec![("To plan again:", planning(plan))],
        PlanState::Done if direction == Direction::Evacuate => {
            vec![("To bring it back:", format!("return {site} --apply"))]
        }
        PlanState::Done | PlanState::RolledBack => Vec::new(),
    }
}

fn can_be_skipped(step: &Step) -> bool {
    !matches!(step.kind, StepKind::Check | StepKind::MoveLines | StepKind::MoveMasters)
}

/// The arguments of `portolan site` that would create this evacuation or return plan again.
fn planning(plan: &Plan) -> String {
    let (scenario, direction) = (&plan.scenario, plan.direction());
    let mut words = format!("{direction} {}", scenario.site);
    if let (Some(to), Direction::Evacuate) = (&scenario.to, direction) {
        words += &format!(" --to {to}");
    }
    match (scenario.change, plan.order) {
        (SiteChange::Drain, _) => words + " --traffic-only",
        (SiteChange::Evacuation, Order::TrafficFirst) => words,
        (_, order) => format!("{words} --order {order}"),
    }
}
