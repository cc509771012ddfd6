//! How long clients fail when a master or a site falls silent, with default options and real servers.
//!
//! A client's own timeout is no part of the figures: it begins a new attempt at short intervals, without waiting for the
//! earlier ones, and each attempt asks a server that has survived where to go.

mod masters;
mod patience;
mod sites;
pub(crate) mod stalls;

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use portolan_tests::{ClusterClient, PATIENCE, Setup, hash_slot, lacks_kvrocks};
use tokio::time::{interval, timeout};

use crate::verdict::{Verdict, at_most};
use crate::{may_make_networks, median, progress};

/// Between the starts of two attempts, and how long each may take.
const ATTEMPTS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));

pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    if !may_make_networks("outage") || lacks_kvrocks() {
        return vec![];
    }
    let mut verdicts = sites::measure(&setup(directory), is_quick).await;
    verdicts.extend(masters::measure(&setup(directory), is_quick).await);
    verdicts
}

fn setup(directory: &Path) -> Setup {
    Setup { dns: true, sentinel: true, below: Some(directory.to_owned()), ..Setup::default() }
}

/// The milliseconds from a `fault` until the first attempt succeeds.
async fn outage_ms(fault: Instant, attempt: impl AsyncFn() -> bool) -> f64 {
    let (mut starts, mut under_way) = (interval(ATTEMPTS.0), FuturesUnordered::new());
    loop {
        assert!(fault.elapsed() < PATIENCE, "the outage does not end");
        tokio::select! {
            Some(outcome) = under_way.next() => if outcome == Ok(true) {
                return fault.elapsed().as_secs_f64() * 1e3;
            },
            _ = starts.tick() => under_way.push(timeout(ATTEMPTS.1, attempt())),
        }
    }
}

/// Writes to one shard.
struct Writer {
    /// Knows only servers that survive.
    client: ClusterClient,
    key: String,
}

impl Writer {
    fn to(slots: &RangeInclusive<u16>, client: ClusterClient) -> Self {
        let mut keys = (0..u32::MAX).map(|number| format!("key-{number}"));
        Self { client, key: keys.find(|key| slots.contains(&hash_slot(key))).expect("a key") }
    }

    /// Whether a write is acknowledged.
    async fn writes(&self) -> bool {
        self.client.another().set(&self.key, "written").await.is_ok()
    }
}

/// The median of some rounds, against a goal.
fn judged(what: String, goal: f64, rounds: &[f64]) -> Verdict {
    progress(&format!("{what}: {rounds:.2?}"));
    at_most(what, goal, median(rounds.to_vec())).of_rounds(rounds)
}
