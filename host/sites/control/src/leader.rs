//! The leader's work on sites.
//!
//! * `runner` carries out the open plan one `step` at a time, protected by a `fence` against former leaders.
//! * `schedule` opens and closes maintenance windows.
//! * `readiness` evaluates whether the system would survive the loss of each site, and `gauges` exports the result.
//! * `follow` keeps DNS services at the same site as the masters that they follow.
//! * `losses` calls hooks after the loss of a site.
//! * `leadership` keeps the Raft leader away from an evacuated site.

pub(crate) mod fence;
mod follow;
mod gauges;
mod leadership;
mod losses;
mod readiness;
mod runner;
mod schedule;
mod step;

use std::time::Duration;

use portolan_consensus::Worker;
use portolan_consensus::documents::LostRace as _;
use portolan_site_model::SitesError;
use portolan_types::now_ms;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::gauges::Gauges;
use crate::sites::Sites;

/// How long running handovers of database masters may take to finish when this member stops being the Raft leader. The
/// next leader completes any that are left.
const WIND_UP: Duration = Duration::from_secs(2);
/// The pause after an error.
const RETRY: Duration = Duration::from_secs(1);
/// The longest sleep of a worker, so that a jump of the wall clock is noticed.
const IDLE: Duration = Duration::from_secs(30);

pub(crate) async fn lead(sites: &Sites, term: CancellationToken, worker: Worker) {
    let background = async {
        tokio::join!(
            on_change(sites, worker.part("windows"), || schedule::turn(sites)),
            on_change(sites, worker.part("leadership"), || leadership::stay_away(sites)),
            on_change(sites, worker.part("metrics"), || sites.gauges.update(&sites.store)),
            readiness::run(sites, worker.part("readiness")),
            follow::run(sites, worker.part("follow")),
            losses::run(sites, worker.part("losses")),
            crate::resources::controller::run(sites, worker.part("resources")),
        );
    };
    let winds_up = async {
        term.run_until_cancelled(Box::pin(background)).await;
        sleep(WIND_UP).await;
    };
    tokio::select! {
        () = Box::pin(runner::run(sites, &term, worker.part("plans"))) => {}
        () = winds_up => {}
    }
    sites.gauges.clear();
}

/// Runs `turn` in a loop. Each run returns when the next is due. A change of the stored site data starts the next run
/// early.
async fn on_change<F>(sites: &Sites, worker: Worker, turn: impl Fn() -> F)
where
    F: Future<Output = Result<Option<u64>, SitesError>>,
{
    let mut changes = sites.store.watch();
    loop {
        let pause = pause_after(Box::pin(turn()).await, &worker);
        let _ = timeout(pause, changes.changed()).await;
    }
}

/// Reports the result of one run of a background task to its status handle `worker`, and returns how long to pause. A
/// successful result is the time when the next run is due, in milliseconds since 1970.
fn pause_after(result: Result<Option<u64>, SitesError>, worker: &Worker) -> Duration {
    if !result.as_ref().is_err_and(|it| it.is_lost_race()) {
        worker.report(&result);
    }
    result.map_or(RETRY, |due_ms| due_ms.map_or(IDLE, until).min(IDLE))
}

fn until(at_ms: u64) -> Duration {
    Duration::from_millis(at_ms.saturating_sub(now_ms()))
}
