//! Carries out the site evacuation or return that is in progress. The start of a step is stored before the step acts,
//! and its end before the next step starts.

use std::sync::Arc;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Worker;
use portolan_site_model::{PlanState, SitesError};
use portolan_types::now_ms;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::fence::Fence;
use super::pause_after;
use super::step::StepRun;
use crate::progress::{Findings, StepEnd};
use crate::sites::Sites;

pub(super) async fn run(sites: &Sites, term: &CancellationToken, worker: Worker) {
    let (mut changes, mut fence) = (sites.store.watch(), None);
    while !term.is_cancelled() {
        let pause = pause_after(turn(sites, term, &mut fence).await, &worker);
        term.run_until_cancelled(timeout(pause, changes.changed())).await;
    }
}

/// Advances the site evacuation or return in progress by one step. Returns the time at which to call this again. A
/// change of a stored document triggers the next call earlier.
async fn turn(
    sites: &Sites,
    term: &CancellationToken,
    fence: &mut Option<Fence>,
) -> Result<Option<u64>, SitesError> {
    let store = &sites.store;
    let (_, state) = store.state(Stale).await?;
    let Some(plan) = store.plan_if(state.open_plan).await? else {
        return Ok(None);
    };
    let until_ms = plan.current().and_then(|(_, step)| step.until_ms);
    match plan.state {
        PlanState::Running => {
            let claimed = match *fence {
                Some(claimed) => claimed,
                None => *fence.insert(Fence::claim(store).await?),
            };
            let fenced = sites.through(&store.member.with_hook(Arc::new(claimed)));
            Box::pin(take_step(&fenced, plan.id, term)).await?;
        }
        PlanState::AwaitingApproval if until_ms > Some(now_ms()) => return Ok(until_ms),
        PlanState::AwaitingApproval => {
            store.change(plan.id, |it| it.expire_approval()).await?;
        }
        _ => {}
    }
    Ok(None)
}

async fn take_step(sites: &Sites, id: u64, term: &CancellationToken) -> Result<(), SitesError> {
    let store = &sites.store;
    let (fence, plan) = store.change(id, |it| it.begin_step(store.member.id())).await?;
    let Some((index, step)) = plan.current().filter(|_| plan.state == PlanState::Running) else {
        return Ok(());
    };
    let (site, name) = (&plan.scenario.site, step.name());
    tracing::info!(plan = id, site, step = index, name, "step begins");
    let stop = term.child_token();
    let mut run =
        StepRun { sites, plan: &plan, index, fence, stop: &stop, findings: Findings::default() };
    let halts = async {
        let mut changes = store.watch();
        while !store.plan(id).await.is_ok_and(|it| it.state != PlanState::Running) {
            changes.changed().await;
        }
        stop.cancel();
        std::future::pending().await
    };
    let end = tokio::select! {
        end = run.until_ended() => end,
        never = halts => never,
    };
    if term.is_cancelled() {
        return Ok(());
    }
    if let StepEnd::Failed(reason) = &end {
        // Confirm leadership before storing a failure: every step fails on a leader that is cut off, and the next
        // leader may succeed.
        store.member.confirm_leadership().await?;
        tracing::warn!(
            plan = id,
            site,
            step = index,
            name,
            reason = reason.as_str(),
            "step has failed"
        );
    }
    store.change(id, |it| it.end_step(index, &end, &run.findings)).await.map(drop)
}
