//! A common beat for periodic work. Waking a thread costs an idle member more than most of that work, so all of it is
//! done at the same moments.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

/// The next moment at which work with this period is due. It is at most one period away.
pub fn next_beat(period: Duration) -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (origin, now) = (*ORIGIN, Instant::now());
    let passed = now.saturating_duration_since(origin).as_nanos() % period.as_nanos().max(1);
    now + period.saturating_sub(Duration::from_nanos(passed as u64))
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_that_began_at_different_times_is_due_together() {
        let second = Duration::from_secs(1);
        // Another test may have set the origin, by a clock that is ahead of this one.
        next_beat(second);
        sleep(3_600 * second).await;
        let due = next_beat(second);
        sleep((due - Instant::now()) + second / 10).await;
        assert_eq!([next_beat(second / 2), next_beat(second)], [due + second / 2, due + second]);
    }
}
