//! One attempt to make another instance of a site resource (such as a database) active.

use std::time::Duration;

use portolan_sandbox::resource as wit;
use portolan_site_model::{Effort, Home, Instance, InstanceRole, ResourceState, SitesError};
use portolan_types::{Message, message, now_ms};
use tokio::time::{Instant, sleep};

use super::forecast::{cannot_fence, choose, has_own_manager, may_lose_data, no_successor};
use super::states;
use crate::sites::Sites;

/// How long one attempt to move a site resource, such as a database, waits to see the result. `LOOK_EVERY` is how often
/// it checks.
const RESULT_WITHIN: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How much data a move of a site resource to another instance may lose.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Terms {
    /// No data may be lost: the active instance hands over.
    Lossless,
    /// The active database instance has failed. Losing its unreplicated data is acceptable, provided that the failed
    /// instance is kept from accepting writes (fenced).
    AfterLoss,
    /// Any data may be lost, because an operator has forced the move.
    Forced,
}

/// The state that is kept between attempts to switch a plugin-managed resource, such as a database, to a standby
/// server.
#[derive(Default)]
pub(super) struct Progress {
    /// The instance of the resource (such as a database server) that the plugin was last asked to make active.
    pub(super) target: Option<Instance>,
    /// Whether the plugin has said that the move may lose data.
    pub(super) may_have_lost: bool,
}

/// The move of one site resource (such as a database) to another instance.
pub(super) struct Move<'a> {
    pub(super) sites: &'a Sites,
    pub(super) name: &'a str,
    pub(super) terms: Terms,
    /// The site that is being evacuated, if any. The resource's active instance at that site is remembered, so that it
    /// can be made active again when the site returns.
    pub(super) leaves: Option<&'a str>,
}

impl Move<'_> {
    /// Makes one attempt to switch a resource, such as a database, to another instance. `successors` returns the
    /// candidates, best first, or `None` if no switch is needed. Succeeds once a fresh observation shows that no switch
    /// is needed, and the stored state names the same active instance.
    pub(super) async fn attempt(
        &self,
        successors: impl for<'s> Fn(&'s ResourceState) -> Option<Vec<&'s Instance>> + Send + Sync,
        progress: &mut Progress,
    ) -> Result<(), SitesError> {
        let (sites, name, fleet) = (self.sites, self.name, &self.sites.forecaster.fleet);
        let (store, turn) = (&sites.store, fleet.turn(name));
        let _alone = turn.moving.lock().await;
        let (handle, layout) =
            (fleet.existing(store, name).await?, sites.forecaster.traffic.layout().await?);
        let now =
            handle.refreshed(&states::load(&store.member, name).await?.1, &layout.book).await?;
        if let Some(candidates) = successors(&now) {
            let target = self.admit(&handle, &now, &candidates).await?;
            handle.resource.check_managed().map_err(|refusal| {
                SitesError::Conflict(message!(
                    "site-resource-what-if",
                    "{target} would have become active, but {refusal}",
                    target = target.label()
                ))
            })?;
            let home = self
                .leaves
                .zip(now.active.clone())
                .map(|(site, instance)| Home { site: site.to_owned(), instance });
            // Store the start time of the switchover, and use that write's revision as the fencing token for the
            // plugin. Only the current leader can write, and each token is higher than all earlier ones.
            let fence = states::change(store, name, &[], |it| {
                let at_ms = now_ms();
                it.moved_ms = Some(at_ms);
                if now.claimants().next().is_none() {
                    // The outage has begun before the move, and so is not planned.
                    it.inactive_since_ms.get_or_insert(at_ms - 1);
                }
                it.home = home.clone().or(it.home.take());
            })
            .await?;
            store.member.confirm_leadership().await?;
            progress.target = Some(target.clone());
            turn.look.notify_one();
            tracing::info!(
                resource = name,
                target = target.name,
                "a plugin is asked to move a site resource"
            );
            let order = wit::Order {
                fence: fence.0,
                target: target.name.clone(),
                may_lose_data: self.terms != Terms::Lossless,
            };
            let sent = handle.send(order).await;
            if sent.as_ref().is_err_and(|it| !it.is_transient()) {
                // Nothing has moved, so what the resource's own manager does next is not Portolan's doing.
                states::change(store, name, &[], |it| it.moved_ms = now.moved_ms).await?;
            }
            progress.may_have_lost |= sent?;
        }
        let deadline = Instant::now() + RESULT_WITHIN;
        loop {
            let (_, stored) = states::load(&store.member, name).await?;
            let now = handle.refreshed(&stored, &layout.book).await?;
            let is_there = now.sole_active().is_some() && successors(&now).is_none();
            if is_there && stored.active == now.active {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(SitesError::Unavailable(match (&progress.target, now.sole_active()) {
                    (Some(target), Some(active)) if !is_there => message!(
                        "site-resource-not-observed",
                        "its plugin was asked for {target}, and {active} is still active",
                        target = target.label(),
                        active = active.label()
                    ),
                    _ => not_one(&now),
                }));
            }
            turn.look.notify_one();
            sleep(LOOK_EVERY).await;
        }
    }

    /// Chooses which candidate instance of a site resource (such as a database) to make active, given how much data the
    /// switch may lose. Fails if no candidate qualifies.
    async fn admit<'s>(
        &self,
        handle: &super::Handle,
        now: &ResourceState,
        candidates: &[&'s Instance],
    ) -> Result<&'s Instance, SitesError> {
        let wait = |reason| Err(SitesError::Unavailable(reason));
        let mut lost = Vec::new();
        match self.terms {
            Terms::Forced => {
                return candidates.first().copied().map_or_else(|| wait(no_successor()), Ok);
            }
            Terms::Lossless if now.sole_active().is_none() => return wait(not_one(now)),
            Terms::Lossless => {}
            Terms::AfterLoss => {
                let silent = now.instances.iter().filter(|it| it.role == InstanceRole::Unknown);
                lost.extend(silent.map(|it| it.name.clone()));
                if lost.is_empty() || now.claimants().next().is_some() {
                    return wait(message!("site-resource-not-lost", "no active instance is lost"));
                }
            }
        }
        let Some((target, assessment)) =
            choose(handle, candidates, (None, &lost), Effort::Afresh).await?
        else {
            return wait(no_successor());
        };
        match (assessment.findings.iter().find(|it| it.state == wit::Proof::Failed), self.terms) {
            (_, Terms::AfterLoss) if assessment.recovery_ms.is_some() => {
                Err(SitesError::Conflict(has_own_manager()))
            }
            (_, Terms::AfterLoss) if !assessment.fences => {
                Err(SitesError::Conflict(cannot_fence()))
            }
            (Some(failed), _) => wait(Message::verbatim(&failed.reason)),
            (None, Terms::Lossless) if assessment.may_lose_data => wait(may_lose_data(target)),
            _ => Ok(target),
        }
    }
}

fn not_one(state: &ResourceState) -> Message {
    message!(
        "site-resource-active-count",
        "it has {count} active instances, and needs one",
        count = state.claimants().count()
    )
}
