//! Measures how long shards reject writes while their masters move during a site's evacuation or return. Every voter
//! measures, so that a change of leader does not lose the result.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency::Stale;
use portolan_site_model::{Plan, SitesError, Stall, StepKind};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::quorum::members_at;
use crate::sites::Sites;

/// The message topic on which the leader asks the voters how long shards accepted no writes during a site's evacuation
/// or return. The request is empty.
pub(crate) const TOPIC: &str = "sites.stalls";
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// One member's measurement of how long Redis shards accepted no writes during a site's evacuation or return.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Watched {
    plan: u64,
    /// Whether the measurement of write downtime is complete: it began before the evacuation or return moved its first
    /// master.
    is_whole: bool,
    longest: Option<Stall>,
}

pub(crate) type OwnWatch = watch::Sender<Watched>;

/// Watches for periods in which database writes stall while a site's evacuation or return moves masters. Runs until the
/// future is dropped.
pub(crate) async fn watch(sites: &Sites) {
    let mut changes = sites.store.watch();
    loop {
        let Ok(Some(plan)) = moving(sites).await else {
            changes.changed().await;
            continue;
        };
        let mut steps = plan.steps.iter().filter(|it| it.kind == StepKind::MoveMasters);
        let began_ms = steps.find_map(|it| it.started_ms);
        sites.watched.send_replace(Watched {
            plan: plan.id,
            is_whole: began_ms.is_none_or(|it| now_ms() < it + 1_000),
            longest: None,
        });
        let note = |stall: Stall| {
            sites.watched.send_modify(|it| {
                it.longest =
                    it.longest.take().into_iter().chain([stall]).max_by_key(|it| it.duration_ms);
            });
        };
        let ends = async {
            while !moving(sites).await.is_ok_and(|it| it.is_none_or(|it| it.id != plan.id)) {
                changes.changed().await;
            }
        };
        let watches = async {
            sites.forecaster.data.watch_writes(&plan.scenario, &note).await;
            std::future::pending().await
        };
        tokio::select! {
            () = ends => {}
            () = watches => {}
        }
    }
}

/// Returns the site evacuation or return in progress, so that this member can measure how long it interrupts database
/// writes. `None` if its plan moves no masters, or if this member is not a Raft voter.
async fn moving(sites: &Sites) -> Result<Option<Plan>, SitesError> {
    let (store, member) = (&sites.store, &sites.store.member);
    let open = store.state(Stale).await?.1.open_plan;
    let plan = store.plan_if(open.filter(|_| member.voters().contains(&member.id()))).await?;
    Ok(plan.filter(|it| it.steps.iter().any(|it| it.kind == StepKind::MoveMasters)))
}

/// Returns the longest time for which any shard refused writes during a site's evacuation or return. The flag says
/// whether any member measured from the start of that move.
///
/// Each Raft voter reports the longest downtime that it saw. The lowest report is used, because a voter's own network
/// trouble can inflate its figure. Voters that measured from the start take precedence. Voters at the evacuated site
/// are asked only if there are no others.
pub(crate) async fn longest(
    sites: &Sites,
    plan: &Plan,
) -> Result<(Option<Stall>, bool), SitesError> {
    let member = &sites.store.member;
    let layout = sites.forecaster.traffic.layout().await?;
    let at_site = members_at(&layout.members, &plan.scenario.site);
    let mut voters = member.voters();
    if voters.iter().any(|id| !at_site.contains(id)) {
        voters.retain(|id| !at_site.contains(id));
    }
    let asked = voters.into_iter().map(|id| async move {
        if id == member.id() {
            return Some(sites.watched.borrow().clone());
        }
        let answer = member.ask(id, TOPIC, Vec::new(), ANSWER_WITHIN).await;
        serde_json::from_slice::<Watched>(&answer.ok()?).ok()
    });
    let accounts = join_all(asked).await.into_iter().flatten().filter(|it| it.plan == plan.id);
    let (whole, parts): (Vec<_>, Vec<_>) = accounts.partition(|it| it.is_whole);
    let duration = |it: &Watched| it.longest.as_ref().map(|it| it.duration_ms);
    Ok(match whole.into_iter().min_by_key(duration) {
        Some(account) => (account.longest, true),
        None => (parts.into_iter().max_by_key(duration).and_then(|it| it.longest), false),
    })
}
