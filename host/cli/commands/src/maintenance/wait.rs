//! Polls until a cluster reaches a wanted state, and keeps retrying during a Raft election.

use std::time::Duration;

use humantime::{format_duration, parse_duration};
use tokio::time::{Instant, sleep};

use crate::session::{ClientError, Session};

/// The pause between two attempts. Each may have the daemon probe all nodes of the cluster.
const PAUSE: Duration = Duration::from_millis(250);
/// After waiting this long, print a note that says what the command is waiting for.
const EXPLAIN_AFTER: Duration = Duration::from_secs(5);
const MAX_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

/// Reads `--timeout`.
pub(crate) fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let timeout = parse_duration(text).ok().filter(|it| *it <= MAX_TIMEOUT);
    timeout.ok_or("write a time such as 90s or 10m, of at most 24h")
}

/// Builds a transient error (503), which makes [`until`] try again.
pub(crate) fn not_yet(reason: String) -> ClientError {
    ClientError::refused(503, reason)
}

/// Repeats an attempt while its error is transient. The last attempt begins before the timeout, and is not cut short.
pub(crate) async fn until<T>(
    session: &Session,
    timeout: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let (began, mut is_explained) = (Instant::now(), false);
    loop {
        let error = match attempt().await {
            Err(error) if error.is_transient() => error,
            outcome => return outcome,
        };
        if began.elapsed() + PAUSE >= timeout {
            let timeout = format_duration(timeout);
            return Err(ClientError::Failed(format!("after {timeout}, {error}")));
        }
        if !is_explained && began.elapsed() >= EXPLAIN_AFTER {
            session.note(&format!("waiting: {error}"));
            is_explained = true;
        }
        sleep(PAUSE).await;
    }
}
