//! The timeout of a probe. It counts only the time in which this member could have noticed an answer.
//!
//! A probe needs this member's processor several times: to connect, to shake hands, to ask and to read. If the member
//! is overloaded or suspended, a plain timeout would expire although the server has answered each step at once. So the
//! timeout passes in slices, and each slice begins only when the member has noticed the end of the one before.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::message;
use tokio::time::{Instant, timeout};

use crate::check::probe::ProbeFailure;

/// The number of slices. It exceeds the number of round trips of a probe.
const SLICES: u32 = 8;
/// A member that loses less time than this during a probe is not overloaded, however short the timeout is.
const TOLERATED: Duration = Duration::from_secs(1);
/// For how long a member counts as overloaded after it has had to discard a probe.
const OVERLOAD_LASTS: Duration = Duration::from_secs(60);

/// Times probes out, and remembers when this member was too busy to follow one.
#[derive(Default)]
pub struct ProbeTimer {
    overloaded_at: Mutex<Option<Instant>>,
}

impl ProbeTimer {
    /// Runs a probe until it ends, or until this member has waited for it for `limit`.
    ///
    /// # Errors
    /// [`ProbeFailure::Silent`] if the server has not answered in time. [`ProbeFailure::Unable`] if this member was so
    /// late that the missing answer is no evidence against the server.
    pub async fn within<T>(
        &self,
        limit: Duration,
        probe: impl Future<Output = T>,
    ) -> Result<T, ProbeFailure> {
        let (began, mut probe) = (Instant::now(), pin!(probe));
        for _ in 0..SLICES {
            if let Ok(result) = timeout(limit / SLICES, &mut probe).await {
                return Ok(result);
            }
        }
        if began.elapsed().saturating_sub(limit) <= limit.max(TOLERATED) {
            return Err(ProbeFailure::Silent(message!(
                "dial-no-answer-within-ms",
                "no answer within {ms} ms",
                ms = limit.as_millis()
            )));
        }
        *self.overloaded_at.lock() = Some(Instant::now());
        Err(ProbeFailure::Unable(message!(
            "check-member-overloaded",
            "this member is overloaded, and cannot tell whether the server is silent"
        )))
    }

    /// Whether this member has recently been too busy to tell a silent server from its own delay.
    pub fn is_overloaded(&self) -> bool {
        self.overloaded_at.lock().is_some_and(|at| at.elapsed() < OVERLOAD_LASTS)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use tokio::task::yield_now;
    use tokio::time::{advance, sleep};

    use super::*;

    const LIMIT: Duration = Duration::from_millis(1_600);

    /// Runs a probe on a member that gets its processor only once in each `lag`.
    async fn lagging(
        timer: &Arc<ProbeTimer>,
        lag: Duration,
        probe: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), ProbeFailure> {
        let timer = Arc::clone(timer);
        let probe = tokio::spawn(async move { timer.within(LIMIT, probe).await });
        while !probe.is_finished() {
            yield_now().await;
            advance(lag).await;
        }
        probe.await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_quick_server_passes_however_late_the_member_is() {
        let four_round_trips = async {
            for _ in 0..4 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        assert!(lagging(&Arc::default(), LIMIT, four_round_trips).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_member_that_keeps_up_calls_a_server_silent() {
        let (began, timer) = (Instant::now(), Arc::<ProbeTimer>::default());
        let at_ease = timer.within(LIMIT, pending::<()>()).await;
        assert!(matches!(at_ease, Err(ProbeFailure::Silent(_))));
        assert!((LIMIT..LIMIT + LIMIT / 50).contains(&began.elapsed()));
        let busy = lagging(&timer, LIMIT / 16, pending()).await;
        assert!(matches!(busy, Err(ProbeFailure::Silent(_))) && !timer.is_overloaded());
        let overloaded = lagging(&timer, LIMIT / 2, pending()).await;
        assert!(matches!(overloaded, Err(ProbeFailure::Unable(_))) && timer.is_overloaded());
        sleep(OVERLOAD_LASTS).await;
        assert!(!timer.is_overloaded());
    }
}
