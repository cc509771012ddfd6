//! Measures how long other work keeps the Raft core off its thread, by how late a timer on the same runtime fires.

use std::time::Duration;

use prometheus::Gauge;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The gauge shows the longest pause of the current and the previous period, so that a scrape once a minute sees every
/// pause.
const PERIOD: Duration = Duration::from_secs(60);
/// The interval of the timer that measures scheduling delays: `BUSY` while the runtime has work, and `IDLE` while it
/// has hardly any.
const BUSY: Duration = Duration::from_millis(10);
const IDLE: Duration = Duration::from_millis(100);

pub(crate) async fn measure(longest: Gauge, stop: CancellationToken) {
    let runtime = Handle::current().metrics();
    let worked = || -> Duration {
        let workers = 0..runtime.num_workers();
        workers.map(|it| runtime.worker_total_busy_duration(it)).sum()
    };
    let (mut period, mut pauses) = (Instant::now(), [Duration::ZERO; 2]);
    let mut interval = IDLE;
    while !stop.is_cancelled() {
        let (began, before) = (Instant::now(), worked());
        sleep(interval).await;
        if period.elapsed() >= PERIOD {
            (period, pauses) = (Instant::now(), [pauses[1], Duration::ZERO]);
        }
        pauses[1] = pauses[1].max(began.elapsed().saturating_sub(interval));
        longest.set(pauses[0].max(pauses[1]).as_secs_f64());
        // Also count the runtime as busy if this timer fired late. A Tokio worker reports its busy time only when it
        // parks, so one that never parks looks idle.
        let is_busy = worked() - before > interval / 10 || began.elapsed() > interval + BUSY;
        interval = if is_busy { BUSY } else { IDLE };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_shown_for_one_to_two_minutes() {
        let longest = Gauge::new("pause", "help").unwrap();
        tokio::spawn(measure(longest.clone(), CancellationToken::new()));
        tokio::task::yield_now().await;
        tokio::time::advance(IDLE + Duration::from_secs(2)).await;
        sleep(PERIOD).await;
        assert!((2.0..2.1).contains(&longest.get()), "{}", longest.get());
        sleep(PERIOD).await;
        assert!(longest.get() < 0.1);
    }
}
