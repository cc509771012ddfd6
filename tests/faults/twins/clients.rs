//! The clients of a world, and what they were told.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_tests::eventually_within;
use tokio::task::JoinSet;

/// Between two requests of a client.
pub(crate) const PAUSE: Duration = Duration::from_millis(40);
/// After so long without a reply, an impatient client tries anew. So it notices at once when an outage ends.
pub(crate) const IMPATIENT: Duration = Duration::from_millis(500);

/// The requests that have succeeded, each with its time and what it wrote or got.
#[derive(Clone, Default)]
pub(crate) struct Receipts(Arc<Mutex<Vec<(Instant, String)>>>);

impl Receipts {
    pub(crate) fn add(&self, receipt: String) {
        let mut all = self.0.lock();
        all.push((Instant::now(), receipt));
    }
}

/// Dropping this ends the clients.
#[derive(Default)]
pub(crate) struct Clients {
    receipts: Receipts,
    tasks: JoinSet<()>,
}

impl Clients {
    pub(crate) fn start<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        client: impl FnOnce(Receipts) -> F,
    ) {
        self.tasks.spawn(client(self.receipts.clone()));
    }

    pub(crate) fn receipts(&self) -> Vec<String> {
        self.receipts.0.lock().iter().map(|(_, it)| it.clone()).collect()
    }

    /// Waits for more successes than can have been on their way already.
    pub(crate) async fn are_served(&self) {
        let count = || self.receipts.0.lock().len();
        let goal = count() + 10;
        let is_reached = async || (count() >= goal).then_some(()).ok_or("they are not");
        eventually_within(Duration::from_secs(90), "clients are served", is_reached).await;
    }

    /// The longest time without a success, from `start` until now.
    pub(crate) fn outage_since(&self, start: Instant) -> Duration {
        let mut times = vec![start];
        times.extend(self.receipts.0.lock().iter().map(|(at, _)| *at).filter(|at| *at > start));
        times.push(Instant::now());
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}
