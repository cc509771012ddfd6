//! `portolan slot-plan`: what policies would move, and why.

use std::time::Duration;

use clap::{Args, Subcommand};
use indicatif::{HumanBytes, HumanDuration};
use portolan_api_types::Call;
use portolan_api_types::clusters::{self as api, PlanRate, Planned};
use portolan_shards::{Amount, ClusterRef, PlanState, PlanView};
use portolan_types::Joined as _;

use super::budget::Rate;
use super::listing::{ClusterFilter, each, print_all};
use super::output::{print, show, show_any};
use super::progress;
use crate::outline::outline;
use crate::table::{count, decimal, or_empty, table, time, word};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan slot-plan`.
#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// Show the plans of all clusters, or of some
    List(ClusterFilter),
    /// Show the moves of a plan
    Show(PlanRef),
    /// Carry out a plan: queue its moves as migrations
    #[command(alias = "apply")]
    Run(Start),
    /// Pause a plan: the step in transit ends, and no other starts
    Pause(PlanRef),
    /// Go on with a plan that is paused or has failed, or change the rate of one that runs
    Resume(Start),
    /// Cancel a plan; slots that have moved stay in their new shard
    Cancel(PlanRef),
    /// Show why a policy made a plan: what it saw, and the reasons for its decision
    Explain(PlanRef),
}

/// The arguments that name a cluster's slot rebalancing plan.
#[derive(Debug, Args)]
pub struct PlanRef {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The plan's id
    #[arg(value_name = "ID")]
    id: u64,
}

/// The arguments of the commands that set a plan going.
#[derive(Debug, Args)]
pub struct Start {
    #[command(flatten)]
    plan_ref: PlanRef,
    #[command(flatten)]
    rate: Rate,
    /// Wait until the migrations have ended
    #[arg(long)]
    wait: bool,
}

impl PlanRef {
    fn call(&self, action: &str, rate: &Rate) -> Call<Planned> {
        api::change_plan(
            &self.cluster,
            self.id,
            action,
            &PlanRate { max_bytes_per_s: rate.max_bytes_per_s },
        )
    }

    /// Sends an action, and prints the state of the plan. Returns the plan's migrations.
    async fn change(
        &self,
        session: &Session,
        action: &str,
        rate: &Rate,
    ) -> Result<Vec<u64>, ClientError> {
        let reply = session.api.call(self.call(action, rate)).await?;
        print(session, &reply, |reply| Ok(heading(&reply.read()?.data.plan)))?;
        Ok(reply.read()?.migrations)
    }
}

impl Run for PlanCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let width = session.width();
        match self {
            Self::List(filter) => {
                let all = filter.gather(session, api::plans, "plans").await?;
                print_all(session, "plans", all, |all| plans_table(&all, width))
            }
            Self::Show(PlanRef { cluster, id }) => {
                let call = api::plan(&cluster, id);
                show(session, call, |one| plan_text(&one.plan, width)).await
            }
            Self::Run(Start { plan_ref, rate, wait }) => {
                apply(session, &plan_ref.cluster, plan_ref.call("apply", &rate), wait).await
            }
            Self::Pause(plan_ref) => {
                plan_ref.change(session, "pause", &Rate::default()).await.map(drop)
            }
            Self::Cancel(plan_ref) => {
                plan_ref.change(session, "cancel", &Rate::default()).await.map(drop)
            }
            Self::Resume(Start { plan_ref, rate, wait: false }) => {
                plan_ref.change(session, "resume", &rate).await.map(drop)
            }
            Self::Resume(Start { plan_ref, rate, wait: true }) => {
                let resumed = session.api.call(plan_ref.call("resume", &rate)).await?;
                progress::wait(session, &plan_ref.cluster, &resumed.read()?.migrations).await
            }
            Self::Explain(PlanRef { cluster, id }) => {
                let call = api::explain_plan(&cluster, id);
                show_any(session, call, |data| outline(&data["explanation"])).await
            }
        }
    }
}

/// Sends a request that queues the slot moves of a rebalancing plan, and prints the plan. With `--wait`, also waits for
/// the migrations to end. Fails if a move was refused, because the plan then misses its goal.
pub(super) async fn apply(
    session: &Session,
    cluster: &ClusterRef,
    call: Call<Planned>,
    wait: bool,
) -> Result<(), ClientError> {
    let reply = session.api.call(call).await?;
    let Planned { data, migrations: ids } = reply.read()?;
    if !(wait && session.json()) {
        print(session, &reply, |reply| {
            let plan = plan_text(&reply.read()?.data.plan, session.width());
            let started = if ids.is_empty() { "" } else { "started: " };
            Ok(format!("{plan}\n\n{started}{} queued", count(ids.len(), "migration")))
        })?;
    }
    if wait {
        progress::wait(session, cluster, &ids).await?;
    }
    let moves = &data.plan.moves;
    let refused = Vec::from_iter(moves.iter().filter_map(|it| it.planned.refused.as_ref()));
    match refused.first() {
        Some(reason) => Err(ClientError::Failed(format!(
            "{} of {} refused: {reason}",
            refused.len(),
            count(moves.len(), "move")
        ))),
        None => Ok(()),
    }
}

fn plans_table(all: &[(String, Vec<PlanView>)], width: Option<u16>) -> String {
    let rows = each(all).map(|(cluster, _, plan)| {
        [
            cluster.clone(),
            plan.id.to_string(),
            time(plan.created_at_ms),
            plan.policy.clone(),
            plan.trigger.clone(),
            plan.version.to_string(),
            word(&plan.state),
            plan.moves.len().to_string(),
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
    }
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

/// A plan's state, and how much it moves or has moved.
fn heading(plan: &PlanView) -> String {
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

/// The score after all moves, unless some of them will not be made.
fn promised_score(plan: &PlanView) -> Option<f64> {
    let is_cut_short =
        matches!(plan.state, PlanState::Cancelling | PlanState::Cancelled | PlanState::Failed);
    (!is_cut_short && plan.moves.iter().all(|it| it.planned.refused.is_none()))
        .then_some(plan.score_after)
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
            or_empty(planned.migration),
            why(&planned.text, &planned.reason),
            or_empty(planned.refused.as_ref()),
        ]
    });
    let header =
        ["SLOTS", "FROM", "TO", "PRIORITY", "GAIN", "KEYS", "SIZE", "MIGRATION", "WHY", "REFUSED"];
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
