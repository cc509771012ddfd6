//! The probe of another member of the group.

use std::future::pending;
use std::time::Duration;

use portolan_health::{ProbeFailure, ProbeTimer};
use portolan_types::ToMessage;
use tokio::time::{Instant, sleep};

/// Asks a member whether it is alive, with a request that expires after `timeout`. As with a server, only the time in
/// which this member could have noticed an answer counts against the other one.
pub(super) async fn ping<T, E: ToMessage, F: Future<Output = Result<T, E>>>(
    timer: &ProbeTimer,
    timeout: Duration,
    ask: impl Fn() -> F,
) -> Result<(), ProbeFailure> {
    let (began, mut silence) = (Instant::now(), None);
    let asking = async {
        let Some(reason) = ask().await.err().map(|it| it.to_message()) else {
            return Ok(());
        };
        if began.elapsed() < timeout / 2 {
            return Err(ProbeFailure::Down(reason));
        }
        silence = Some(reason);
        // If this member has kept up, the timer ends during this pause. Otherwise the request may have expired only
        // because this member stood still, so it gets a second chance.
        sleep(timeout / 10).await;
        match ask().await.is_ok() {
            true => Ok(()),
            false => pending().await,
        }
    };
    let answer = timer.within(timeout, asking).await;
    match (answer, silence) {
        (Err(ProbeFailure::Silent(_)), Some(reason)) => Err(ProbeFailure::Silent(reason)),
        (answer, _) => answer?,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use portolan_types::Message;
    use tokio::task::yield_now;
    use tokio::time::advance;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(1_500);

    /// Pings a member that answers only from its request number `answers_from` on, while this one stands still for
    /// `stall`. Returns the result, the number of requests, and whether this member counts as overloaded.
    async fn pinged(answers_from: u32, stall: Duration) -> (Result<(), ProbeFailure>, u32, bool) {
        let (timer, asked) = (ProbeTimer::default(), Cell::new(0));
        let ask = || async {
            asked.set(asked.get() + 1);
            if asked.get() >= answers_from {
                return Ok(());
            }
            sleep(TIMEOUT).await;
            Err(Message::verbatim("expired"))
        };
        let stalling = async {
            yield_now().await;
            advance(stall).await;
        };
        let (result, ()) = tokio::join!(ping(&timer, TIMEOUT, ask), stalling);
        (result, asked.get(), timer.is_overloaded())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_member_is_asked_once() {
        let outcome = pinged(u32::MAX, Duration::ZERO).await;
        assert!(matches!(outcome, (Err(ProbeFailure::Silent(_)), 1, false)), "{outcome:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_stood_still_asks_again_and_otherwise_abstains_with_a_warning() {
        let outcome = pinged(2, 3 * TIMEOUT).await;
        assert!(matches!(outcome, (Ok(()), 2, false)), "{outcome:?}");
        let outcome = pinged(u32::MAX, 3 * TIMEOUT).await;
        assert!(matches!(outcome, (Err(ProbeFailure::Unable(_)), 2, true)), "{outcome:?}");
    }
}
