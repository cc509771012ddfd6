//! Measures how long other work keeps the Raft core off its thread, by how late a timer on the same runtime fires.

use std::sync::Arc;
use std::time::Duration;

use prometheus::Gauge;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::beat::next_beat;
use crate::member::Member;

/// The gauge shows the longest pause of the current and the previous period, so that a scrape once a minute sees every
/// pause.
const PERIOD: Duration = Duration::from_secs(60);
/// The interval of the timer: `BUSY` while the runtime has much work, `CALM` after a request or a heartbeat, and `IDLE` otherwise.
const BUSY: Duration = Duration::from_millis(10);
const CALM: Duration = Duration::from_millis(100);
const IDLE: Duration = Duration::from_secs(1);
/// For how long the timer keeps its interval after the last sign of much work, and after the last activity.
const BUSY_FOR: Duration = Duration::from_secs(1);
const CALM_FOR: Duration = Duration::from_secs(2);

impl Member {
    /// Notes that a request runs on the Raft core's thread, so that a pause which it causes is measured.
    pub fn note_request(&self) {
        self.0.activity.notify_one();
    }
}

/// Measures the pauses from `since` on. That includes the time before this task first runs.
pub(crate) async fn measure(
    longest: Gauge,
    activity: Arc<Notify>,
    stop: CancellationToken,
    mut since: Instant,
) {
    let runtime = Handle::current().metrics();
    let worked = || -> Duration {
        let workers = 0..runtime.num_workers();
        workers.map(|it| runtime.worker_total_busy_duration(it)).sum()
    };
    let (mut period, mut pauses) = (Instant::now(), [Duration::ZERO; 2]);
    let (mut busy_until, mut calm_until) = (period, period);
    while !stop.is_cancelled() {
        let (began, before) = (Instant::now(), worked());
        let interval =
            (began < busy_until).then_some(BUSY).or((began < calm_until).then_some(CALM));
        let due = interval.map_or_else(|| next_beat(IDLE).min(began + IDLE), |it| began + it);
        if interval.is_some() {
            tokio::time::sleep_until(due).await;
        } else if timeout_at(due, activity.notified()).await.is_ok() {
            calm_until = Instant::now() + CALM_FOR;
        }
        let now = Instant::now();
        if now - period >= PERIOD {
            (period, pauses) = (now, [pauses[1], Duration::ZERO]);
        }
        let pause = (began - since) + now.saturating_duration_since(due);
        since = now;
        pauses[1] = pauses[1].max(pause);
        longest.set(pauses[0].max(pauses[1]).as_secs_f64());
        // Also count the runtime as busy if this timer fired late. A Tokio worker reports its busy time only when it
        // parks, so one that never parks looks idle.
        if pause > BUSY || worked() - before > (now - began).max(CALM) / 10 {
            (busy_until, calm_until) = (now + BUSY_FOR, now + CALM_FOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::yield_now;
    use tokio::time::{advance, sleep, sleep_until};

    use super::*;

    fn start() -> (Gauge, Arc<Notify>) {
        let (longest, activity) = (Gauge::new("pause", "help").unwrap(), Arc::<Notify>::default());
        tokio::spawn(measure(
            longest.clone(),
            Arc::clone(&activity),
            CancellationToken::new(),
            Instant::now(),
        ));
        (longest, activity)
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_shown_for_one_to_two_minutes() {
        let (longest, _activity) = start();
        yield_now().await;
        advance(next_beat(IDLE) - Instant::now() + Duration::from_secs(2)).await;
        sleep(PERIOD).await;
        assert!((2.0..2.1).contains(&longest.get()), "{}", longest.get());
        sleep(PERIOD + IDLE).await;
        assert!(longest.get() < 0.1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_before_the_first_look_is_shown() {
        let (longest, since) = (Gauge::new("pause", "help").unwrap(), Instant::now());
        advance(Duration::from_secs(2)).await;
        tokio::spawn(measure(longest.clone(), Arc::default(), CancellationToken::new(), since));
        sleep(2 * IDLE).await;
        assert!((2.0..2.1).contains(&longest.get()), "{}", longest.get());
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_pause_after_a_request_is_seen_on_an_idle_member() {
        let (longest, activity) = start();
        sleep_until(next_beat(IDLE) + BUSY).await;
        activity.notify_one();
        sleep(BUSY).await;
        advance(3 * CALM).await;
        sleep(BUSY).await;
        assert!((0.2..0.3).contains(&longest.get()), "{}", longest.get());
    }
}
