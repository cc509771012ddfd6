//! The leader observes each site resource (such as a database), carries out requested moves, and applies the resource's
//! `on_loss` rule when its active instance is lost.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::LostRace as _;
use portolan_consensus::{Revision, Worker};
use portolan_site_model::{
    Effort, Instance, InstanceRole, LossRule, MoveOrder, ResourceState, SiteEvent, SitesError,
    Trial,
};
use portolan_types::{Message, ToMessage as _, age_ms, message, now_ms};
use tokio::time::{Instant, sleep, timeout};

use super::forecast::choose;
use super::mover::{Move, Progress, Terms};
use super::states;
use crate::catalogue::{NamedDocument as _, SealedResource};
use crate::progress::millis;
use crate::sites::Sites;
use crate::store::SPACE;

/// The usual pause between two polls of a site resource, such as a database that is active at one site. The shorter
/// `ALERT` applies while another instance is about to become active.
const CALM: Duration = Duration::from_secs(1);
const ALERT: Duration = Duration::from_millis(200);
/// A site resource (such as a database) is polled faster during an outage. After the outage has lasted this many
/// milliseconds, polling returns to the usual pace.
const ALERT_FOR_MS: u64 = 120_000;
/// The minimum time, in milliseconds, between two writes of a site resource's observed state to the store, if only
/// numbers or message texts in that state have changed.
const FIGURES_EVERY_MS: u64 = 30_000;
/// How long a resource, such as a database, must have no active instance before Portolan moves it to another site.
/// Applies only if its `on_loss` is `automatic`. It is also the pause between two such moves.
pub(super) const AUTOMATIC_AFTER: Duration = Duration::from_secs(10);
/// The time limit, in milliseconds, for starting a requested failover of a plugin-managed resource, such as a database.
/// Attempts that fail before the plugin is called are retried until then.
const ADMITTED_WITHIN_MS: u64 = 10_000;
const MOVED_WITHIN_MS: u64 = 120_000;

pub(crate) async fn run(sites: &Sites, worker: Worker) {
    let mut changes = sites.store.member.watch(SPACE, SealedResource::KEYS, Revision::LATEST);
    let (mut tended, mut tasks) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        let names = sites.store.documents.names(SealedResource::KEYS, Stale).await;
        worker.report(&names);
        let pause = if names.is_ok() { Duration::from_secs(30) } else { CALM };
        for name in names.map(|it| it.0).unwrap_or_default() {
            if tended.insert(name.clone()) {
                tasks.push(Box::pin(tend(sites, name, &worker)));
            }
        }
        tokio::select! {
            _ = timeout(pause, changes.changed()) => {}
            Some(name) = tasks.next() => drop(tended.remove(&name)),
        }
    }
}

/// Polls the state of one site resource, and carries out the moves that are requested for it. Returns the resource's
/// name once it is deleted.
async fn tend(sites: &Sites, name: String, worker: &Worker) -> String {
    let turn = sites.forecaster.fleet.turn(&name);
    let report = |result: &Result<_, SitesError>| match result {
        Err(error) if !error.is_lost_race() && !matches!(error, SitesError::NotFound(_)) => {
            worker.failed(error)
        }
        _ => worker.succeeded(),
    };
    let observes = async {
        loop {
            let pause = observe(sites, &name).await;
            report(&pause);
            let pause = match pause {
                Err(SitesError::NotFound(_)) => return,
                Err(error) if error.is_lost_race() => ALERT,
                pause => pause.unwrap_or(CALM),
            };
            let _ = timeout(pause, turn.look.notified()).await;
        }
    };
    let acts = async {
        let mut changes = sites.store.member.watch(SPACE, states::key(&name), Revision::LATEST);
        let mut rested = Instant::now();
        loop {
            report(&Box::pin(act(sites, &name, &mut rested)).await.map(|()| CALM));
            let _ = timeout(CALM, changes.changed()).await;
        }
    };
    tokio::select! {
        () = observes => {}
        () = acts => {}
    }
    name
}

/// Observes a site resource, stores the result if it has changed, and returns the pause before the next observation.
/// The stored state is read before the plugin is called, so a former leader cannot store a stale observation.
async fn observe(sites: &Sites, name: &str) -> Result<Duration, SitesError> {
    let (store, forecaster) = (&sites.store, &sites.forecaster);
    let resource_read = states::revision(store, name, Stale).await?;
    let ((state_read, before), layout) =
        (states::load(&store.member, name).await?, forecaster.traffic.layout().await?);
    let observation = async {
        forecaster.fleet.existing(store, name).await?.observe(&before, &layout.book).await
    };
    let after = before.observed(observation.await.map_err(|it| it.to_message()), now_ms());
    let now_ms = after.observed_ms;
    let has_new_figures = age_ms(before.observed_ms, now_ms) >= FIGURES_EVERY_MS
        && (&after.instances, &after.error) != (&before.instances, &before.error);
    if has_new_figures || after.is_news_after(&before) {
        let events = after.events_after(&before);
        states::save(store, name, (resource_read, state_read), &after, &events).await?;
        for (kind, text) in &events {
            tracing::info!(resource = name, %kind, text = text.as_str(), "a site resource has changed");
        }
    }
    let is_alert = after.is_moving(now_ms)
        || after.inactive_since_ms.is_some_and(|it| age_ms(it, now_ms) < ALERT_FOR_MS);
    Ok(if is_alert && after.error.is_none() { ALERT } else { CALM })
}

async fn act(sites: &Sites, name: &str, rested: &mut Instant) -> Result<(), SitesError> {
    let store = &sites.store;
    let (_, state) = states::load(&store.member, name).await?;
    if let Some(order) = &state.order {
        let result = carry_out(sites, name, order).await;
        *rested = Instant::now() + AUTOMATIC_AFTER;
        return conclude(sites, name, order, result).await;
    }
    let has_lasted = state
        .inactive_since_ms
        .is_some_and(|it| now_ms().saturating_sub(it) >= millis(AUTOMATIC_AFTER));
    let lost = state
        .last_active()
        .filter(|it| has_lasted && it.role == InstanceRole::Unknown && state.error.is_none());
    let Some(lost) = lost.filter(|_| Instant::now() >= *rested) else {
        return Ok(());
    };
    let Ok(handle) = sites.forecaster.fleet.existing(store, name).await else {
        return Ok(());
    };
    let trial = Trial::Resource {
        name: name.to_owned(),
        revision: handle.revision.0,
        instance: lost.name.clone(),
    };
    if handle.resource.on_loss != LossRule::Automatic
        || !sites.forecaster.witness.fails_for_most(trial).await
    {
        return Ok(());
    }
    // Do not order a failover if the database's own failover manager will replace the lost primary. An order names the
    // replica to promote, and that manager would then skip its checks of the replica's data.
    let (standbys, gone) = (state.standbys(), [lost.name.clone()]);
    let assessed = choose(&handle, &standbys, (None, &gone), Effort::Routine).await;
    if assessed.is_ok_and(|it| it.is_some_and(|(_, it)| it.recovery_ms.is_some())) {
        *rested = Instant::now() + AUTOMATIC_AFTER;
        return Ok(());
    }
    let text = message!(
        "site-resource-lost",
        "a majority of the voters does not reach {instance}",
        instance = lost.label()
    );
    let events = Vec::from_iter(state.failure.is_none().then_some((SiteEvent::Order, text)));
    let order = MoveOrder { to: None, force: false, at_ms: now_ms() };
    states::change(store, name, &events, |it| it.order = it.order.take().or(Some(order.clone())))
        .await
        .map(drop)
}

/// The instances of a site resource that a requested move can make active. `None` if the move's target is already
/// active.
fn successors<'a>(state: &'a ResourceState, to: Option<&str>) -> Option<Vec<&'a Instance>> {
    let is_wanted = |it: &Instance| {
        to.is_none_or(|to| it.name == to || state.instance(to).is_none() && it.is_at(to))
    };
    let all = state.standbys().into_iter().chain(state.claimants());
    (!state.sole_active().is_some_and(is_wanted)).then(|| all.filter(|it| is_wanted(it)).collect())
}

/// Carries out a requested switch of a resource, such as a database, to another instance. If data may have been lost,
/// returns the promoted instance's state from before the switch. A newer request cancels the switch.
async fn carry_out(
    sites: &Sites,
    name: &str,
    order: &MoveOrder,
) -> Result<Option<Instance>, SitesError> {
    let terms = match (&order.to, order.force) {
        (None, _) => Terms::AfterLoss,
        (_, true) => Terms::Forced,
        (_, false) => Terms::Lossless,
    };
    let (moved, mut progress) = (Move { sites, name, terms, leaves: None }, Progress::default());
    // Measure with the monotonic clock from here on, so that a jump of the wall clock cannot end a running move of a
    // site resource.
    let (waited_ms, begun) = (now_ms().saturating_sub(order.at_ms), Instant::now());
    let is_late = |within_ms| waited_ms + millis(begun.elapsed()) > within_ms;
    loop {
        let (_, state) = states::load(&sites.store.member, name).await?;
        let is_under_way = progress.target.is_some() || state.moved_ms >= Some(order.at_ms);

        if state.order.as_ref() != Some(order) || is_late(MOVED_WITHIN_MS + millis(AUTOMATIC_AFTER))
        {
            return Err(SitesError::Unavailable(message!(
                "site-resource-order-old",
                "the order is too old; give it again"
            )));
        }
        match moved.attempt(|it| successors(it, order.to.as_deref()), &mut progress).await {
            Err(error)
                if error.is_transient()
                    && !is_late(if is_under_way || progress.target.is_some() {
                        MOVED_WITHIN_MS
                    } else {
                        ADMITTED_WITHIN_MS
                    }) =>
            {
                sleep(CALM).await;
            }
            result => return result.map(|()| progress.target.filter(|_| progress.may_have_lost)),
        }
    }
}

async fn conclude(
    sites: &Sites,
    name: &str,
    order: &MoveOrder,
    result: Result<Option<Instance>, SitesError>,
) -> Result<(), SitesError> {
    let store = &sites.store;
    // Confirm leadership before storing the result of activating a resource's instance. On a leader that is cut off,
    // every such attempt fails, while the next leader may succeed.
    store.member.confirm_leadership().await?;
    let (_, state) = states::load(&store.member, name).await?;
    if state.order.as_ref() != Some(order) {
        return Ok(());
    }
    let failure: Option<Message> = result.as_ref().err().map(|it| it.to_message());
    let lag = result.ok().flatten().map(|it| it.last_lag());
    let is_what_if = failure.as_ref().is_some_and(|it| it.id() == Some("site-resource-what-if"));
    let text = match (&failure, &lag) {
        (Some(what_if), _) if is_what_if => (state.failure != failure).then(|| what_if.clone()),
        (Some(error), _) => (state.failure != failure)
            .then(|| message!("site-resource-move-failed", "the move has failed: {error}")),
        (None, Some(lag)) => Some(message!(
            "{loss}: {lag}",
            loss = message!(
                "site-resource-may-have-lost",
                "the plugin of {name} says that its move may have lost data"
            )
        )),
        (None, None) => None,
    };
    let kind = if is_what_if { SiteEvent::WhatIf } else { SiteEvent::Order };
    let events = Vec::from_iter(text.map(|it| (kind, it)));
    let end = |it: &mut ResourceState| {
        if it.order.take_if(|it| it == order).is_some() {
            it.failure.clone_from(&failure);
            it.loss.clone_from(&lag);
        }
    };
    states::change(store, name, &events, end).await.map(drop)
}
