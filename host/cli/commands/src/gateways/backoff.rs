//! Pauses between attempts.

use std::time::Duration;

use tokio::time::sleep;

const FIRST: Duration = Duration::from_millis(50);
/// Each plan costs a call to the provider, whose quota the leader needs too.
const LONGEST: Duration = Duration::from_secs(5);

/// Pauses that double. They are random, so that writers that have collided do not collide again.
pub(crate) struct Backoff(Duration);

impl Backoff {
    pub(crate) fn new() -> Self {
        Self(FIRST)
    }

    pub(crate) async fn pause(&mut self) {
        sleep(rand::random_range(self.0 / 2..=self.0)).await;
        self.0 = LONGEST.min(self.0 * 2);
    }
}
