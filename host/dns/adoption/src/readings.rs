//! Caches what this member has read from providers, so that all pages of a list need only one provider read.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_dns::{BindingName, ZoneName};
use portolan_steering_store::{Binding, SteeringError};
use portolan_types::{message, now_ms};
use tokio::sync::watch;
use tracing::Instrument as _;

/// How long the result of a provider read stays in the cache.
const KEPT: Duration = Duration::from_secs(600);
/// A request may stop waiting for the DNS provider read that it started. The result then counts as fresh for this many
/// milliseconds, so that a retry can use it.
const UNCLAIMED_MS: u64 = 60_000;
/// The most items in all cached results together. Beyond this the oldest results are dropped, but never the newest.
const MAX_ITEMS: usize = 250_000;

/// The cache key of a provider read: one zone of an account, or the account's list of zones.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct ReadingKey {
    binding: BindingName,
    /// A hash of the provider's plugin, settings and credentials, which determine the account that is read.
    account: u64,
    zone: Option<ZoneName>,
}

impl ReadingKey {
    pub(crate) fn new(name: &BindingName, binding: &Binding, zone: Option<&ZoneName>) -> Self {
        let mut hasher = DefaultHasher::new();
        let settings = serde_json::to_string(&binding.settings).unwrap_or_default();
        (&binding.plugin, settings, &binding.credentials).hash(&mut hasher);
        Self { binding: name.clone(), account: hasher.finish(), zone: zone.cloned() }
    }
}

/// The result of one read from a provider.
pub(crate) struct Reading<T> {
    pub(crate) content: T,
    /// When the read ended. Milliseconds since 1970.
    pub(crate) at_ms: u64,
    items: usize,
}

type Outcome<T> = Result<Arc<Reading<T>>, SteeringError>;

struct CachedReading<T> {
    /// The result of the read. `None` while the read is running.
    outcome: watch::Receiver<Option<Outcome<T>>>,
    /// Whether the result of this cached provider read has already been returned to an API request.
    is_claimed: bool,
}

impl<T> CachedReading<T> {
    fn reading(&self) -> Option<Arc<Reading<T>>> {
        self.outcome.borrow().clone()?.ok()
    }

    fn will_do(&self, must_be_new: bool) -> bool {
        // Check that the channel's sender still exists: a read task that panicked has dropped its sender without
        // sending a result.
        let is_running = self.outcome.borrow().is_none() && self.outcome.has_changed().is_ok();
        let is_new = |it: &Reading<T>| !self.is_claimed && now_ms() < it.at_ms + UNCLAIMED_MS;
        is_running || self.reading().is_some_and(|it| !must_be_new || is_new(&it))
    }
}

/// Caches the results of slow queries to DNS providers. `T` is the type of a result.
pub(crate) struct Readings<T>(Arc<Mutex<HashMap<ReadingKey, CachedReading<T>>>>);

impl<T> Clone for Readings<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Readings<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Send + Sync + 'static> Readings<T> {
    /// Returns the cached result for `key`, or else runs `read`. `read` returns the result and the number of items in
    /// it. Concurrent requests share one read. The read continues even if they all give up, so that a slow DNS zone is
    /// ready for the next request.
    pub(crate) async fn get(
        &self,
        key: ReadingKey,
        must_be_new: bool,
        read: impl Future<Output = Result<(T, usize), SteeringError>> + Send + 'static,
    ) -> Outcome<T> {
        let mut receiver = {
            let mut entries = self.0.lock();
            match entries.get(&key).filter(|it| it.will_do(must_be_new)) {
                Some(entry) => entry.outcome.clone(),
                None => {
                    let outcome = self.start(key.clone(), read);
                    let entry = CachedReading { outcome: outcome.clone(), is_claimed: false };
                    entries.insert(key.clone(), entry);
                    outcome
                }
            }
        };
        let outcome = receiver.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        let mut entries = self.0.lock();
        if let Some(entry) = entries.get_mut(&key).filter(|it| it.outcome.same_channel(&receiver)) {
            entry.is_claimed = true;
        }
        let lost = || {
            SteeringError::Unavailable(message!(
                "adopt-reading-provider-ended-abnormally",
                "reading at the provider ended abnormally"
            ))
        };
        outcome.unwrap_or_else(|| Err(lost()))
    }

    fn start(
        &self,
        key: ReadingKey,
        read: impl Future<Output = Result<(T, usize), SteeringError>> + Send + 'static,
    ) -> watch::Receiver<Option<Outcome<T>>> {
        let (sender, receiver) = watch::channel(None);
        let entries = Arc::clone(&self.0);
        tokio::spawn(
            async move {
                let outcome = read.await.map(|(content, items)| {
                    let at_ms = now_ms();
                    Arc::new(Reading { content, at_ms, items })
                });
                let kept = if outcome.is_ok() { KEPT } else { Duration::ZERO };
                sender.send_replace(Some(outcome));
                drop_oldest(&mut entries.lock());
                // The channel's sender keeps the result in memory, so end this task, which owns the sender, as soon as
                // the cache entry is removed.
                if tokio::time::timeout(kept, sender.closed()).await.is_err() {
                    let own = sender.subscribe();
                    entries
                        .lock()
                        .retain(|other, it| *other != key || !it.outcome.same_channel(&own));
                }
            }
            .in_current_span(),
        );
        receiver
    }
}

fn drop_oldest<T>(entries: &mut HashMap<ReadingKey, CachedReading<T>>) {
    let read = entries.iter().filter_map(|(key, entry)| Some((entry.reading()?, key.clone())));
    let mut read = Vec::from_iter(read);
    read.sort_by_key(|(reading, _)| reading.at_ms);
    let mut items = read.pop().map_or(0, |(newest, _)| newest.items);
    for (reading, key) in read.into_iter().rev() {
        items += reading.items;
        if items > MAX_ITEMS {
            entries.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_types::Message;
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    fn key(account: u64) -> ReadingKey {
        ReadingKey { binding: BindingName::parse("ali").unwrap(), account, zone: None }
    }

    #[tokio::test]
    async fn cached_reading_is_used_until_refreshed_or_evicted() {
        let readings = Readings::default();
        let get = async |account, must_be_new, content: u8| {
            let read = ready(Ok((content, MAX_ITEMS)));
            readings.get(key(account), must_be_new, read).await.unwrap().content
        };
        let failure = ready(Err(SteeringError::Unavailable(Message::default())));
        assert!(readings.get(key(1), false, failure).await.is_err());
        assert_eq!(get(1, false, 1).await, 1);
        assert_eq!(get(1, false, 2).await, 1);
        assert_eq!(get(1, true, 3).await, 3);
        assert_eq!(get(2, false, 4).await, 4);
        assert_eq!(readings.0.lock().len(), 1);
    }

    #[tokio::test]
    async fn read_that_outlasts_its_request_serves_the_next_request() {
        let readings = Readings::default();
        let (answer, answered) = oneshot::channel();
        let slow = async { Ok((answered.await.unwrap(), 1)) };
        let first = readings.get(key(1), true, slow);
        assert!(tokio::time::timeout(Duration::ZERO, first).await.is_err());
        answer.send(7_u8).unwrap();
        assert_eq!(readings.get(key(1), true, pending()).await.unwrap().content, 7);
    }
}
