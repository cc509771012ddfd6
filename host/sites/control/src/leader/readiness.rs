//! Periodically evaluates whether each site could be lost without an outage.

use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Worker;
use portolan_consensus::documents::guarded_put;
use portolan_site_model::{Effort, Readiness, SitesError};
use portolan_types::now_ms;
use tokio::time::{Instant, sleep};

use crate::forecaster::loss_of;
use crate::sites::Sites;
use crate::store::{READINESS, StoredReadiness};

/// The pause before a new leader first evaluates whether each site could be lost safely. It is short, because the death
/// of a site may have caused the election.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_secs(5);
/// In a large installation, the pause between evaluations is this many times the duration of one evaluation, up to
/// `LONGEST_PAUSE`.
const REST: u32 = 20;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
const KEPT_RISKS: usize = 10;

pub(super) async fn run(sites: &Sites, worker: Worker) {
    let (mut pause, mut last) = (FIRST_PAUSE, Vec::new());
    loop {
        sleep(pause).await;
        let began = Instant::now();
        let mut awaits_confirmation = false;
        if sites.store.is_upgraded() {
            let result = Box::pin(update(sites, &mut last)).await;
            worker.report(&result);
            awaits_confirmation = result.unwrap_or(false);
        }
        // Evaluate the sites again soon if one has a new risk, because a risk raises an alert only after a second
        // evaluation confirms it. The usual long pause would double the time until that alert.
        pause = match awaits_confirmation {
            true => INTERVAL,
            false => (began.elapsed() * REST).clamp(INTERVAL, LONGEST_PAUSE),
        };
    }
}

/// Evaluates whether each site could be lost without an outage, and stores the changes. `last` is the result of the
/// previous evaluation. Returns whether a site has a new risk that the next evaluation has to confirm.
async fn update(sites: &Sites, last: &mut Vec<Readiness>) -> Result<bool, SitesError> {
    let found = evaluate(sites).await?;
    let (read, before) = sites.store.load_or_default::<StoredReadiness>(READINESS, Stale).await?;
    let settled = found.iter().filter_map(|now| {
        let [stored, last] =
            [&before.sites, &*last].map(|all| all.iter().find(|it| it.site == now.site));
        settle(stored, last, now)
    });
    let after = StoredReadiness { sites: settled.collect() };
    *last = found;
    if after != before {
        sites.store.commit(guarded_put(READINESS, read, &after)).await?;
    }
    Ok(after.sites.len() < last.len())
}

/// Forecasts the loss of each site. Returns nothing while there is only one site or a site is evacuated, because a lack
/// of redundancy is expected then.
async fn evaluate(sites: &Sites) -> Result<Vec<Readiness>, SitesError> {
    sites.forecaster.locate().await?;
    let (all, (_, state)) = (sites.forecaster.sites().await?, sites.store.state(Stale).await?);
    let mut found = Vec::new();
    if all.len() < 2 || state.evacuation.is_some() {
        return Ok(found);
    }
    for site in all {
        let mut risks = sites.forecaster.one(&loss_of(&site.name), Effort::Routine).await?.risks;
        let count = risks.len();
        risks.truncate(KEPT_RISKS);
        found.push(Readiness { site: site.name, count, risks, since_ms: now_ms() });
    }
    Ok(found)
}

/// Decides which readiness to store for a site. Readiness says whether the site could be lost without an outage. A safe
/// site becomes unsafe only after two evaluations in a row find risks. After the first one it is unknown (`None`). The
/// stored value is kept if the risks are unchanged.
fn settle(
    stored: Option<&Readiness>,
    last: Option<&Readiness>,
    now: &Readiness,
) -> Option<Readiness> {
    let causes = |it: &Readiness| {
        (it.count, Vec::from_iter(it.risks.iter().map(|it| (it.kind, it.subject.clone()))))
    };
    match stored {
        Some(stored) if causes(stored) == causes(now) => Some(stored.clone()),
        Some(stored) if stored.count > 0 && now.count > 0 => {
            Some(Readiness { since_ms: stored.since_ms, ..now.clone() })
        }
        _ if now.count > 0 && last.is_none_or(|it| it.count == 0) => None,
        _ => Some(now.clone()),
    }
}
