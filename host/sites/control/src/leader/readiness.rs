//! Periodically evaluates whether each site could be lost without an outage.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Worker;
use portolan_consensus::documents::guarded_put;
use portolan_site_model::{Effort, Readiness, SitesError};
use portolan_types::now_ms;
use tokio::time::{Instant, sleep};

use crate::forecaster::loss_of;
use crate::sites::Sites;
use crate::store::{READINESS, StoredReadiness, by_site};

/// The pause before a new leader first evaluates whether each site could be lost safely. It is short, because the death
/// of a site may have caused the election.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_secs(5);
/// In a large installation, the pause between evaluations is this many times the duration of one evaluation, up to
/// `LONGEST_PAUSE`.
const REST: u32 = 20;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// An evaluation may take this much processor time without a rest. After that, it rests after each site for `REST` times
/// as long as it has worked, so that health checks keep their share of the processor.
const BURST: Duration = Duration::from_secs(1);
/// How many risks are stored for one site, and for all sites together. One document holds them all.
const KEPT_RISKS: (usize, usize) = (10, 1_000);

pub(super) async fn run(sites: &Sites, worker: Worker) {
    let (mut pause, mut last) = (FIRST_PAUSE, Vec::new());
    loop {
        sleep(pause).await;
        let began = Instant::now();
        let result = Box::pin(update(sites, &mut last)).await;
        worker.report(&result);
        let awaits_confirmation = result.unwrap_or(false);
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
    let [stored, earlier] = [&before.sites, &*last].map(|it| by_site(it));
    let settled = found.iter().filter_map(|now| {
        let site = now.site.to_ascii_lowercase();
        let [stored, last] =
            [&stored, &earlier].map(|it| it.get(&site).filter(|it| it.site == now.site));
        settle(stored.copied(), last.copied(), now)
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
    let forecaster = &sites.forecaster;
    let layout = forecaster.locate().await?;
    let (all, (_, state)) = (forecaster.sites().await?, sites.store.state(Stale).await?);
    let (mut found, mut worked) = (Vec::new(), Duration::ZERO);
    if all.len() < 2 || state.evacuation.is_some() {
        return Ok(found);
    }
    forecaster.member.confirm_leadership().await?;
    for site in all {
        let loss = loss_of(&site.name);
        let (forecast, work) = with_work(forecaster.within(&layout, &loss, Effort::Routine)).await;
        let mut risks = forecast?.risks;
        let count = risks.len();
        risks.truncate(KEPT_RISKS.0);
        found.push(Readiness { site: site.name, count, risks, since_ms: now_ms() });
        worked += work;
        match worked > BURST {
            true => sleep(work * REST).await,
            false => tokio::task::yield_now().await,
        }
    }
    share_risks(&mut found);
    Ok(found)
}

/// Runs a future, and measures for how long it has computed rather than waited.
async fn with_work<T>(future: impl Future<Output = T>) -> (T, Duration) {
    let (mut future, mut work) = (pin!(future), Duration::ZERO);
    let output = poll_fn(|context| {
        let began = Instant::now();
        let polled = future.as_mut().poll(context);
        work += began.elapsed();
        polled
    })
    .await;
    (output, work)
}

/// Shortens the lists of risks until all of them fit into the stored document. Each site keeps its count.
fn share_risks(sites: &mut [Readiness]) {
    let (at_risk, mut room) = (sites.iter().filter(|it| it.count > 0).count(), KEPT_RISKS.1);
    let share = (room / at_risk.max(1)).max(1);
    for site in sites {
        site.risks.truncate(share.min(room));
        room -= site.risks.len();
    }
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

#[cfg(test)]
mod tests {
    use portolan_site_model::{Risk, RiskKind};

    use super::*;

    #[test]
    fn the_sites_at_risk_share_the_room_for_risks() {
        let kept = |sites: usize| {
            let risks = vec![Risk::new(RiskKind::Quota, "store", "full"); KEPT_RISKS.0];
            let site = Readiness { site: "a".into(), count: 12, risks, since_ms: 0 };
            let mut all = vec![site; sites];
            share_risks(&mut all);
            assert!(all.iter().all(|it| it.count == 12));
            [&all[0], &all[sites - 1]].map(|it| it.risks.len())
        };
        assert_eq!([100, 500, 1_000, 1_001].map(kept), [[10, 10], [2, 2], [1, 1], [1, 0]]);
    }
}
