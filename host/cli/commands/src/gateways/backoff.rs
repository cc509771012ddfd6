//! Pauses between attempts.

use std::time::Duration;

use tokio::time::sleep;

const FIRST: Duration = Duration::from_millis(50);
/// The longest pause between attempts. Each poll of a zone's pending changes uses the provider's API quota, which the
/// leader needs too.
const LONGEST: Duration = Duration::from_secs(5);

/// Exponential backoff with jitter, so that writers that have collided do not collide again.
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
