//! `portolan slot-plan`: what policies would move, and why.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use portolan_api_types::Call;
use portolan_api_types::clusters::{self as api, PlanRate, Planned};
use portolan_shards::{ClusterRef, JobState, PlanState, PlanView};

use super::budget::Rate;
use super::listing::{ClusterFilter, print_all};
use super::output::{print, show, show_any};
use super::plan_text::{heading, plan_text, plans_table, refusals, result_text};
use super::progress;
use crate::maintenance::wait::{not_yet, until};
use crate::outline::outline;
use crate::table::{count, word};
use crate::{ClientError, Run, Session};

/// How long `--wait` waits for the measurement after a plan, and for its changes of replicas.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(180), Duration::from_secs(24 * 3_600));

/// The subcommands of `portolan slot-plan`.
#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// Show the plans of all clusters, or of some
    List(ClusterFilter),
    /// Show the moves of a plan
    Show(PlanRef),
    /// Carry out a plan: queue its moves as migrations
    Run(Start),
    /// Pause a plan: the step in transit ends, and no other starts
    Pause(PlanRef),
    /// Go on with a plan that is paused or has failed, or change the rate of one that runs
    Resume(Start),
    /// Cancel a plan; slots that have moved stay in their new shard
    Cancel(PlanRef),
    /// Show why a policy made a plan: what it saw, and the reasons for its decision
    Explain {
        #[command(flatten)]
        plan_ref: PlanRef,
        /// Save what the policy saw, for `portolan plugin run --snapshot`
        #[arg(long, value_name = "FILE")]
        snapshot: Option<PathBuf>,
    },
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
                wait_for(session, &plan_ref.cluster, resumed.read()?).await
            }
            Self::Explain { plan_ref: PlanRef { cluster, id }, snapshot } => {
                if let Some(file) = snapshot {
                    let saved =
                        session.fetch(api::plan_snapshot(&cluster, id)).await?.data.snapshot;
                    std::fs::write(&file, format!("{saved}\n")).map_err(|error| {
                        ClientError::Failed(format!("cannot write {}: {error}", file.display()))
                    })?;
                    session.note(&format!("the snapshot is in {}", file.display()));
                }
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
    let plan = &data.plan;
    if !(wait && session.json()) {
        print(session, &reply, |reply| {
            let text = plan_text(&reply.read()?.data.plan, session.width());
            let changes = plan.node_changes.iter().filter(|it| it.change.state.is_some()).count();
            let queued = match (ids.len(), changes) {
                (0, 0) => count(0, "migration"),
                (moves, 0) => format!("started: {}", count(moves, "migration")),
                (0, _) => format!("started: {}", count(changes, "node change")),
                (moves, _) => format!(
                    "started: {} and {}",
                    count(moves, "migration"),
                    count(changes, "node change")
                ),
            };
            Ok(format!("{text}\n\n{queued} queued"))
        })?;
    }
    if wait {
        wait_for(session, cluster, reply.read()?).await?;
    }
    let refused = refusals(plan);
    match refused.first() {
        Some(reason) => Err(ClientError::Failed(format!(
            "{} of {} refused: {reason}",
            refused.len(),
            count(plan.moves.len() + plan.node_changes.len(), "move")
        ))),
        None => Ok(()),
    }
}

/// Waits until a plan has ended, and prints what it has achieved.
async fn wait_for(
    session: &Session,
    cluster: &ClusterRef,
    started: Planned,
) -> Result<(), ClientError> {
    if session.json() || !started.migrations.is_empty() {
        progress::wait(session, cluster, &started.migrations).await?;
    }
    let (id, mut plan) = (started.data.plan.id, started.data.plan);
    let read_until = async |patience, what: &str, is_there: fn(&PlanView) -> bool| {
        until(session, patience, async || {
            let plan = session.fetch(api::plan(cluster, id)).await?.data.plan;
            if is_there(&plan) { Ok(plan) } else { Err(not_yet(format!("plan {id} {what}"))) }
        })
        .await
    };
    if plan.node_changes.iter().any(|it| it.change.state.is_some()) {
        let has_ended = |it: &PlanView| {
            matches!(it.state, PlanState::Done | PlanState::Failed | PlanState::Cancelled)
        };
        plan = read_until(PATIENCE.1, "is changing replicas", has_ended).await?;
        for done in plan
            .node_changes
            .iter()
            .filter(|it| it.change.state == Some(JobState::Done) && !session.json())
        {
            session.line(&format!("done: {}", done.action))?;
        }
        if plan.state != PlanState::Done {
            let reason = plan.reason.map_or_else(String::new, |it| format!(": {it}"));
            return Err(ClientError::Failed(format!(
                "plan {id} has ended as {}{reason}",
                word(&plan.state)
            )));
        }
    }
    if plan.awaits_measurement && !session.json() {
        match read_until(PATIENCE.0, "is being measured", |it| !it.awaits_measurement).await {
            Ok(measured) => plan = measured,
            Err(error) => session.note(&format!("warning: {error}")),
        }
    }
    match result_text(&plan, session.width()).filter(|_| !session.json()) {
        Some(text) => session.print_text(text.into()),
        None => Ok(()),
    }
}
