//! The timeout of a probe. It counts only the time in which this member could have noticed an answer.
//!
//! A probe needs this member's processor several times: to connect, to shake hands, to ask and to read. If the member
//! is overloaded or suspended, a plain timeout would expire although the server has answered each step at once. So the
//! timeout passes in slices, and each slice begins only when the member has noticed the end of the one before.

use std::pin::pin;
use std::time::Duration;

use portolan_types::message;
use tokio::time::{Instant, timeout};

use crate::check::probe::ProbeFailure;

/// The number of slices. It exceeds the number of round trips of a probe.
const SLICES: u32 = 8;
/// A member that loses less time than this during a probe is not overloaded, however short the timeout is.
const TOLERATED: Duration = Duration::from_secs(1);

/// Why a probe has no result.
#[derive(Debug, PartialEq, Eq)]
pub enum Expiry {
    /// The server has not answered in time.
    Silence,
    /// This member was so late that the missing answer is no evidence against the server.
    Overload,
}

impl Expiry {
    /// The failure of a probe whose timeout was `limit`.
    pub fn failure(self, limit: Duration) -> ProbeFailure {
        match self {
            Self::Silence => ProbeFailure::Silent(message!(
                "dial-no-answer-within-ms",
                "no answer within {ms} ms",
                ms = limit.as_millis()
            )),
            Self::Overload => ProbeFailure::Unable(message!(
                "check-member-overloaded",
                "this member is overloaded, and cannot tell whether the server is silent"
            )),
        }
    }
}

/// Runs a probe until it ends, or until this member has waited for it for `limit`.
pub async fn within<T>(limit: Duration, probe: impl Future<Output = T>) -> Result<T, Expiry> {
    let (began, mut probe) = (Instant::now(), pin!(probe));
    for _ in 0..SLICES {
        if let Ok(result) = timeout(limit / SLICES, &mut probe).await {
            return Ok(result);
        }
    }
    let lost = began.elapsed().saturating_sub(limit);
    Err(if lost > limit.max(TOLERATED) { Expiry::Overload } else { Expiry::Silence })
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::task::yield_now;
    use tokio::time::{advance, sleep};

    use super::*;

    const LIMIT: Duration = Duration::from_millis(1_600);

    /// Runs a probe on a member that gets its processor only once in each `lag`.
    async fn lagging(
        lag: Duration,
        probe: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Expiry> {
        let probe = tokio::spawn(within(LIMIT, probe));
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
        assert_eq!(lagging(LIMIT, four_round_trips).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_member_that_keeps_up_calls_a_server_silent() {
        let began = Instant::now();
        assert_eq!(within(LIMIT, pending::<()>()).await, Err(Expiry::Silence));
        assert!((LIMIT..LIMIT + LIMIT / 50).contains(&began.elapsed()));
        assert_eq!(lagging(LIMIT / 16, pending()).await, Err(Expiry::Silence));
        assert_eq!(lagging(LIMIT / 2, pending()).await, Err(Expiry::Overload));
    }
}
