//! Prints the steps of a site's evacuation or return while the leader runs them. The leader carries on if this command
//! exits.

use std::time::Duration;

use portolan_api_types::client::{CallError, Reply};
use portolan_api_types::sites;
use portolan_site_model::{Plan, PlanState, PlanView, Step, StepState};
use tokio::time::{Instant, sleep, timeout};

use crate::session::table::or_empty;
use crate::session::terminal::for_display;
use crate::session::{ClientError, Session};
use crate::sites::layout::span;
use crate::sites::plan_text::{conclusion, task, took_ms};

const POLL: Duration = Duration::from_millis(200);
/// How long a step of a site's evacuation or return must run before its start is printed. For a shorter step, only its
/// end is printed.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(1);
/// How long to wait for a member's answer before trying another member.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// How long the group may be unreachable before the command gives up. Long enough for an election or a member's
/// restart.
const AWAY_AT_MOST: Duration = Duration::from_secs(120);

/// Prints the progress of a site's evacuation or return until it stops, and fails unless it has completed. With
/// `--json`, prints only the final state.
pub(crate) async fn follow(
    session: &Session,
    mut reply: Reply<PlanView>,
    heading: impl FnOnce(&PlanView) -> String,
) -> Result<(), ClientError> {
    let say = |text: &str| match session.json() {
        true => Ok(()),
        false => session.line(text),
    };
    let mut view = reply.map(for_display).read()?;
    let id = view.plan.id;
    say(&format!("{}\n\nSteps (the plan goes on if you press Ctrl-C):", heading(&view)))?;
    let (mut progress, mut asked) = (Progress::default(), None);
    loop {
        for line in progress.news(&view.plan, Instant::now()) {
            say(&line)?;
        }
        let step = view.plan.current().map(|(index, _)| index);
        match view.plan.state {
            PlanState::AwaitingApproval if asked != step => {
                asked = step;
                match session.json() {
                    true => session.note(&format!("waiting for `portolan site plan approve {id}`")),
                    false => session.line(&format!("\n{}\n", conclusion(&view)))?,
                }
            }
            PlanState::Running | PlanState::AwaitingApproval => {}
            _ => break,
        }
        reply = read_again(session, id).await?;
        view = reply.map(for_display).read()?;
    }
    session.print(&reply, |view| format!("\n{}", conclusion(&view)))?;
    match view.plan.state {
        PlanState::Done => Ok(()),
        state => Err(ClientError::Failed(format!("plan {id} is not done: {state}"))),
    }
}

/// Pauses, then fetches the current state of a site's evacuation or return from any member that answers.
async fn read_again(session: &Session, id: u64) -> Result<Reply<PlanView>, CallError> {
    let (began, mut is_explained) = (Instant::now(), false);
    loop {
        sleep(POLL).await;
        let reason = match timeout(ANSWER_WITHIN, session.api.call(sites::plan(id))).await {
            Ok(Err(error)) if error.is_transient() || matches!(error.status(), Some(429 | 502)) => {
                error.to_string()
            }
            Ok(outcome) => return outcome,
            Err(_) => "no answer".to_owned(),
        };
        let remedy = format!("`portolan site plan show {id} --follow` works with any member");
        if began.elapsed() > AWAY_AT_MOST {
            return Err(CallError::Unreachable {
                server: "the group".to_owned(),
                reason: format!("{reason}; the plan may still be running, and {remedy}"),
                is_port_closed: false,
            });
        }
        if !is_explained && began.elapsed() > ANSWER_WITHIN / 2 {
            session.note(&format!("still trying: {reason}; {remedy}"));
            is_explained = true;
        }
    }
}

/// Tracks which steps of a site's evacuation or return have been printed.
#[derive(Default)]
struct Progress {
    /// The index of the first step of the site's evacuation or return whose end has not been printed yet.
    next: usize,
    /// When the step at index `next` was first seen running.
    running_since: Option<Instant>,
    last_line: String,
}

impl Progress {
    fn news(&mut self, plan: &Plan, now: Instant) -> Vec<String> {
        let width = plan.steps.iter().map(|it| task(it).len()).max().unwrap_or(0);
        let mut lines = Vec::new();
        while let Some(step) = plan.steps.get(self.next) {
            let line = format!("  {:>2}  {:width$}  {}", self.next, task(step), status(step));
            match step.state {
                StepState::Pending => break,
                StepState::Running => {
                    let is_long = now - *self.running_since.get_or_insert(now) >= ANNOUNCE_AFTER;
                    if is_long && plan.state == PlanState::Running && line != self.last_line {
                        self.last_line.clone_from(&line);
                        lines.push(line);
                    }
                    break;
                }
                StepState::Done | StepState::Skipped | StepState::Failed => lines.push(line),
            }
            (self.next, self.running_since) = (self.next + 1, None);
        }
        lines
    }
}

fn status(step: &Step) -> String {
    let note = or_empty(step.note.as_ref().map(|note| format!(": {note}")));
    match (step.state, took_ms(step), step.until_ms.zip(step.started_ms)) {
        (StepState::Done, Some(ms), _) => format!("done in {}{note}", span(ms)),
        (StepState::Running, _, Some((until, began))) => {
            format!("waiting {}{note}", span(until.saturating_sub(began)))
        }
        // Print only `FAILED` for a failed step of the evacuation or return: the reason is printed after the list of
        // steps.
        (StepState::Failed, ..) => "FAILED".to_owned(),
        (state, ..) => format!("{state}{note}"),
    }
}
