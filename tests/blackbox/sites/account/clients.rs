//! Clients that note when they are not served. They never ask Portolan's API.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::now_ms;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(200);

/// The beginning and the end of an outage. One that lasts ends at `u64::MAX`.
pub(super) type Span = (u64, u64);

#[derive(Clone, Default)]
pub(super) struct Diary(Arc<Mutex<Vec<Span>>>);

impl Diary {
    pub(super) async fn keep(&self, mut is_served: impl AsyncFnMut() -> bool) {
        loop {
            let began_ms = now_ms();
            match (is_served().await, self.is_served()) {
                (false, true) => self.0.lock().push((began_ms, u64::MAX)),
                (true, false) => self.0.lock().last_mut().unwrap().1 = now_ms(),
                _ => {}
            }
            sleep(PAUSE).await;
        }
    }

    pub(super) fn is_served(&self) -> bool {
        self.0.lock().last().is_none_or(|it| it.1 < u64::MAX)
    }

    pub(super) fn since(&self, from_ms: u64) -> Vec<Span> {
        self.0.lock().iter().copied().filter(|it| it.1 > from_ms).collect()
    }
}

/// The caches of all resolvers together: each address stays for its TTL after it was last given.
#[derive(Default)]
pub(super) struct Caches(BTreeMap<Ipv4Addr, u64>);

impl Caches {
    /// Takes in an answer with its TTL. Returns whether all cached addresses serve.
    pub(super) async fn serve(
        &mut self,
        answer: Option<(Ipv4Addr, u64)>,
        serves: impl AsyncFn(Ipv4Addr) -> bool,
    ) -> bool {
        self.0.extend(answer.map(|(address, ttl)| (address, now_ms() + ttl * 1_000)));
        self.0.retain(|_, until_ms| *until_ms > now_ms());
        for address in self.0.keys() {
            if !serves(*address).await {
                return false;
            }
        }
        !self.0.is_empty()
    }
}
