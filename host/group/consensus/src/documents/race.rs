//! Optimistic concurrency: retries a change that lost a race with another, and checks the revision that a request
//! expects.

use std::time::Duration;

use portolan_store::Revision;
use portolan_types::{ToMessage, message};
use tokio::time::{Instant, sleep};

use crate::documents::DocumentError;
use crate::error::Error;

/// The minimum number of retries of a store write that conflicts with other writes, however long each attempt takes.
/// Each conflict means that another write succeeded. So this many clients can change one key at once, even in a slow
/// Raft group.
const RETRIES: u32 = 32;
/// A change that loses a race against another write is retried for at least this long. Where writes are fast, that
/// allows many more attempts than `RETRIES`, so more clients can change one key at once.
const CONTENDS_FOR: Duration = Duration::from_secs(5);
/// The pause before a conflicting write is tried again, once the first `RETRIES` attempts are used up. Without the
/// pause, attempts that fail without awaiting the store would spin and block their thread.
const PAUSE: Duration = Duration::from_millis(1);

/// An error that may mean that another change was committed first.
pub trait LostRace {
    fn is_lost_race(&self) -> bool;
}

impl LostRace for DocumentError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Store(Error::GuardFailed { .. }))
    }
}

/// Counts how often one change to the store has failed because of a concurrent write, and decides when to stop
/// retrying. Most changes use this through [`until_settled`].
#[derive(Default)]
pub struct Contention {
    lost: u32,
    since: Option<Instant>,
}

impl Contention {
    /// Counts a lost race. Returns true once the next attempt is due, or false if the change has to give up.
    pub async fn may_retry(&mut self) -> bool {
        let since = *self.since.get_or_insert_with(Instant::now);
        self.lost += 1;
        if self.lost <= RETRIES {
            return true;
        }
        sleep(PAUSE).await;
        since.elapsed() < CONTENDS_FOR
    }
}

/// Runs `attempt`, which decides on a change and commits it, and runs it again whenever another change was committed in
/// between.
///
/// # Errors
/// Any error of `attempt`. A lost race is returned only when [`Contention`] gives up.
pub async fn until_settled<T, E, F, A>(mut attempt: F) -> Result<T, E>
where
    E: LostRace,
    // The bound is not `AsyncFnMut`, because the compiler cannot prove that its future is `Send`, and the futures of
    // the API's handlers must be `Send`.
    F: FnMut() -> A,
    A: Future<Output = Result<T, E>>,
{
    let mut contention = Contention::default();
    loop {
        let error = match attempt().await {
            Err(error) if error.is_lost_race() => error,
            settled => return settled,
        };
        if !contention.may_retry().await {
            return Err(error);
        }
    }
}

/// Checks that a document is at the revision that a request has named, if it has named one. At [`Revision::ZERO`],
/// the document must not exist.
pub fn check_revision(
    what: impl ToMessage,
    named: Option<Revision>,
    actual: Revision,
) -> Result<(), DocumentError> {
    match named.filter(|it| *it != actual) {
        Some(named) => Err(DocumentError::Changed(message!(
            "group-revision-not-somebody-changed-meanwhile",
            "{what} is at revision {actual}, not {named}: somebody changed it meanwhile; read it again"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use portolan_store::Space;

    use super::*;

    /// Runs a change whose attempts each take `each`, and whose first `losses` attempts lose a race. Returns whether it
    /// succeeded, the number of attempts, and the time taken.
    async fn contend(losses: u32, each: Duration) -> (bool, u32, Duration) {
        let (began, mut attempts) = (Instant::now(), 0);
        let settled = until_settled(|| {
            attempts += 1;
            let lost = DocumentError::Store(Error::GuardFailed {
                space: Space::System,
                key: "k".into(),
                expected: Revision(1),
                actual: Revision(2),
            });
            let result = if attempts > losses { Ok(()) } else { Err(lost) };
            async move {
                sleep(each).await;
                result
            }
        });
        let has_won = settled.await.is_ok();
        (has_won, attempts, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_race_is_run_again_but_not_for_ever() {
        assert_eq!(contend(2, Duration::ZERO).await, (true, 3, Duration::ZERO));
        assert!(contend(1_000, Duration::ZERO).await.0);

        let (has_won, _, took) = contend(u32::MAX, Duration::ZERO).await;
        assert_eq!((has_won, took), (false, CONTENDS_FOR));

        let (has_won, attempts, _) = contend(u32::MAX, CONTENDS_FOR).await;
        assert_eq!((has_won, attempts), (false, RETRIES + 1));
    }
}
