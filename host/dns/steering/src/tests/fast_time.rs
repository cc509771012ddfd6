//! A test clock that makes minutes pass in moments.

use std::time::Duration;

use portolan_consensus::{Member, Space, Txn};
use serde_json::{Value, json};
use tokio::task::yield_now;
use tokio::time::{Instant, advance, pause, resume};

/// How far time advances in one step. It is shorter than any duration that the tests measure.
pub(crate) const STEP: Duration = Duration::from_millis(100);

/// How many times the test clock yields to other tasks before it checks for store writes in progress. This gives those
/// tasks time to start their writes.
const TURNS: usize = 5;

/// The clock of a test's runtime, advanced by the test.
///
/// The clock is not simply paused: a member's store is real and waits for a disk, and a paused clock would skip ahead
/// during that wait, so every deadline would expire at once. Instead, time runs normally and also jumps ahead in steps.
/// A step lasts until the store has written all that the step has caused.
pub(crate) struct FastTime(Member);

impl FastTime {
    /// Creates a test clock that can skip ahead, and that waits for this member's store writes after each step.
    pub(crate) fn of(member: &Member) -> Self {
        Self(member.clone())
    }

    /// Advances the clock by `time`, in steps.
    pub(crate) async fn pass(&self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            pause();
            advance(STEP).await;
            resume();
            while self.is_writing().await {
                // Writes are applied in order, so this dummy write waits for those that are under way.
                let txn = Txn::new().put(Space::User, "a moment", "has passed");
                self.0.txn(txn).await.unwrap();
            }
        }
    }

    /// Lets the other tasks run, and then tells whether the log has entries that are not applied yet.
    async fn is_writing(&self) -> bool {
        for _ in 0..TURNS {
            yield_now().await;
        }
        let raft = json!(self.0.metrics());
        let index = |index: &Value| index.as_u64().unwrap();
        index(&raft["last_applied"]["index"]) < index(&raft["last_log_index"])
    }

    /// Advances the clock until a condition holds. Panics if that takes longer than `within`.
    pub(crate) async fn until(&self, what: &str, within: Duration, holds: impl Fn() -> bool) {
        let end = Instant::now() + within;
        while !holds() {
            assert!(Instant::now() < end, "not within {within:?}: {what}");
            self.pass(STEP).await;
        }
    }
}
