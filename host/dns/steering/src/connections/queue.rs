//! A provider's call queue. It limits concurrency and rate, backs off after failures, and obeys the wait that the
//! provider asks for. Nothing in Portolan shortens that requested wait.
//!
//! Each priority has its own concurrency slots, so a failover never waits behind routine work. Routine calls also wait
//! for their share of the vendor's quota (`pacer`), which the leader tracks for all members (`leaders_quota`). A
//! reconcile round carries its priority in a `ticket`.

#[cfg(test)]
mod a_day;
mod pacer;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::documents::Stored;
use portolan_dns::{DnsProvider, ProviderError};
use portolan_quota::Priority;
use portolan_steering_store::{Binding, SteeringOptions};
use portolan_types::{Message, Revision, ToMessage as _};
use rand::RngExt as _;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use self::pacer::Pacer;

/// The longest `Retry-After` wait that is obeyed, so that a wrong header cannot block a provider for days.
const LONGEST_WAIT: Duration = Duration::from_secs(3_600);

/// The factor by which failovers get more concurrency slots than other work. A dead site affects many zones, and some
/// vendors take seconds to confirm a change.
const FAILOVER_SLOTS: usize = 4;

/// The delay after the `failures`-th failure in a row. It doubles each time, from `backoff_min_ms` up to
/// `backoff_max_ms`. A random value between half of it and all of it is used, so that zones do not retry in
/// step.
pub fn backoff(options: &SteeringOptions, failures: u32) -> Duration {
    let doublings = failures.saturating_sub(1).min(20);
    let full = options.backoff_min_ms.saturating_mul(1 << doublings).min(options.backoff_max_ms);
    Duration::from_millis(rand::rng().random_range(full / 2..=full))
}

/// Until when calls to a provider are suspended, and why.
#[derive(Debug, Clone)]
pub struct Postponed {
    /// When calls may be sent again.
    pub until: Instant,
    /// Why calls are suspended.
    pub reason: Message,
}

/// The queue for the calls to one provider.
pub struct BindingQueue {
    /// A cache of the provider's decoded binding document.
    pub binding: Mutex<Option<Arc<Stored<Binding>>>>,
    /// Keeps routine calls within their share of the vendor's quota.
    pub pacer: Pacer,
    /// The concurrency slots, with one semaphore for each priority.
    slots: [Semaphore; 4],
    /// A lock that lets only one non-failover call at a time wait for the rate limit. So a failover call never queues
    /// behind more than one of them.
    routine_turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

struct State {
    /// When the next call may be sent.
    next_call: Instant,
    spacing: Duration,
    /// Until when the provider asked not to be called, and its message.
    asked: Option<Postponed>,
    failures: u32,
    paused: Option<Postponed>,
    /// The revision of the provider's configuration that `failures` and `paused` apply to.
    revision: Revision,
    /// The cached connection to the DNS provider, whose sockets stay open between calls. The first two fields show
    /// whether it is outdated. They are the revision of the provider's configuration and the count of plugin changes,
    /// both from when it was made.
    connected: Option<(Revision, u64, Arc<dyn DnsProvider>)>,
}

impl BindingQueue {
    pub(crate) fn new(options: &SteeringOptions) -> Self {
        let zones = options.zones_at_once.max(1);
        Self {
            binding: Mutex::default(),
            pacer: Pacer::default(),
            slots: [zones, zones, zones, zones * FAILOVER_SLOTS].map(Semaphore::new),
            routine_turn: tokio::sync::Mutex::default(),
            state: Mutex::new(State {
                next_call: Instant::now(),
                spacing: Duration::ZERO,
                asked: None,
                failures: 0,
                paused: None,
                revision: Revision::ZERO,
                connected: None,
            }),
        }
    }

    /// Waits for a turn to call the DNS provider. Fails while calls to the provider are paused after failures. A change
    /// of the provider's configuration ends the pause. A failover ignores the pause, because the failure may have
    /// concerned another zone.
    pub async fn enter(
        &self,
        revision: Revision,
        priority: Priority,
    ) -> Result<SemaphorePermit<'_>, Postponed> {
        // `acquire` fails only on a closed semaphore, and this one is never closed. Map the impossible error to a
        // harmless "retry now".
        let closed = |_| Postponed { until: Instant::now(), reason: Message::word("stopping") };
        let slot = self.slots[priority as usize].acquire().await.map_err(closed)?;
        let mut state = self.state.lock();
        if state.revision != revision {
            state.revision = revision;
            state.failures = 0;
            state.paused = None;
        }
        match &state.paused {
            Some(paused) if paused.until > Instant::now() && priority < Priority::Failover => {
                Err(paused.clone())
            }
            _ => Ok(slot),
        }
    }

    /// Waits for a concurrency slot to read a zone for a preview of changes. Never `None`, because the semaphore is
    /// never closed.
    pub async fn enter_for_plan(&self) -> Option<SemaphorePermit<'_>> {
        self.slots[Priority::Plan as usize].acquire().await.ok()
    }

    /// Returns the cached connection to the DNS provider. It is valid only if the provider's configuration and the
    /// plugins have not changed since it was made.
    pub fn connected(&self, revision: Revision, plugins: u64) -> Option<Arc<dyn DnsProvider>> {
        let state = self.state.lock();
        let (of, when, provider) = state.connected.as_ref()?;
        (*of == revision && *when == plugins).then(|| Arc::clone(provider))
    }

    /// Caches a provider connection, and sets the minimum time between its calls to `spacing`.
    pub fn set_connected(
        &self,
        revision: Revision,
        plugins: u64,
        provider: &Arc<dyn DnsProvider>,
        spacing: Duration,
    ) {
        let mut state = self.state.lock();
        state.connected = Some((revision, plugins, Arc::clone(provider)));
        state.spacing = spacing;
    }

    /// Waits for a [`turn`](Self::turn) under the rate limit. Routine calls wait one at a time, so that failovers can
    /// overtake them.
    pub async fn turn_for(&self, priority: Priority) -> Result<(), ProviderError> {
        let _routine = match priority {
            Priority::Failover => None,
            _ => Some(self.routine_turn.lock().await),
        };
        self.turn().await
    }

    /// Waits until the rate limit allows one more call to the DNS provider. Fails during a wait that the provider has
    /// asked for.
    pub async fn turn(&self) -> Result<(), ProviderError> {
        self.may_call()?;
        let (slot, now) = {
            let mut state = self.state.lock();
            let now = Instant::now();
            let slot = state.next_call.max(now);
            state.next_call = slot + state.spacing;
            (slot, now)
        };
        if slot > now {
            sleep_until(slot).await;
        }
        self.may_call()
    }

    fn may_call(&self) -> Result<(), ProviderError> {
        let state = self.state.lock();
        let now = Instant::now();
        match &state.asked {
            Some(asked) if asked.until > now => Err(ProviderError::Throttled {
                message: asked.reason.clone(),
                retry_after: Some(asked.until - now),
            }),
            _ => Ok(()),
        }
    }

    /// If the error asks for a wait (`Retry-After`), suspends all calls to the provider for that long.
    pub fn heed(&self, error: &ProviderError) {
        if let ProviderError::Throttled { message, retry_after: Some(wait) } = error {
            let mut state = self.state.lock();
            let until = Instant::now() + LONGEST_WAIT.min(*wait);
            if state.asked.as_ref().is_none_or(|asked| asked.until < until) {
                state.asked = Some(Postponed { until, reason: message.clone() });
            }
        }
    }

    /// Pauses all calls to a provider after a failure that concerns the account or the vendor as a whole. The pause is
    /// never shorter than the provider asked for.
    pub fn pause(&self, options: &SteeringOptions, error: &ProviderError) {
        self.heed(error);
        let mut state = self.state.lock();
        state.failures += 1;
        let own = Instant::now() + backoff(options, state.failures);
        let until = state.asked.as_ref().map_or(own, |asked| asked.until.max(own));
        state.paused = Some(Postponed { until, reason: error.to_message() });
    }

    /// Ends the backoff and resets the failure count, because the provider answers again.
    pub fn resume(&self) {
        let mut state = self.state.lock();
        state.failures = 0;
        state.paused = None;
    }
}

/// Whether an error concerns the DNS account or its vendor as a whole, rather than one zone or one change.
pub fn concerns_all(error: &ProviderError) -> bool {
    match error {
        ProviderError::Auth(_)
        | ProviderError::Denied(_)
        | ProviderError::Quota(_)
        | ProviderError::Throttled { .. }
        | ProviderError::Transient(_)
        | ProviderError::UnknownOutcome(_) => true,
        ProviderError::NotFound(_)
        | ProviderError::Conflict(_)
        | ProviderError::Invalid(_)
        | ProviderError::Unsupported(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> SteeringOptions {
        SteeringOptions { backoff_min_ms: 100, backoff_max_ms: 1_000, ..Default::default() }
    }

    #[test]
    fn backoff_doubles_up_to_its_limit() {
        for (failures, full) in [(1, 100), (2, 200), (4, 800), (5, 1_000), (u32::MAX, 1_000)] {
            let delay = backoff(&options(), failures).as_millis();
            assert!((full / 2..=full).contains(&delay), "{failures}: {delay}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_queue_waits_at_least_as_long_as_asked() {
        let queue = BindingQueue::new(&options());
        assert!(queue.enter(Revision(1), Priority::Change).await.is_ok());
        let retry_after = Some(Duration::from_secs(30));
        queue.pause(&options(), &ProviderError::Throttled { message: "slow".into(), retry_after });
        tokio::time::advance(Duration::from_secs(29)).await;
        assert!(queue.enter(Revision(1), Priority::Change).await.is_err());
        assert!(queue.enter(Revision(1), Priority::Failover).await.is_ok());
        assert!(queue.turn_for(Priority::Failover).await.is_err());
        tokio::time::advance(Duration::from_secs(2)).await;
        assert!(queue.enter(Revision(1), Priority::Change).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_changed_binding_is_tried_at_once() {
        let queue = BindingQueue::new(&options());
        queue.pause(&options(), &ProviderError::Auth("wrong key".into()));
        assert!(queue.enter(Revision::ZERO, Priority::Change).await.is_err());
        assert!(queue.enter(Revision(2), Priority::Change).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn calls_are_spaced_by_the_rate() {
        let queue = BindingQueue::new(&options());
        queue.state.lock().spacing = Duration::from_millis(100);
        let began = Instant::now();
        for _ in 0..11 {
            queue.turn().await.unwrap();
        }
        assert_eq!(began.elapsed().as_millis(), 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn retry_after_still_applies_after_the_queue_resumes() {
        let queue = BindingQueue::new(&options());
        queue.heed(&ProviderError::Throttled {
            message: "slow".into(),
            retry_after: Some(Duration::from_secs(30)),
        });
        // Resume the queue, as happens when another zone is reconciled successfully, an operator asks for it, or the
        // provider's configuration changes.
        queue.resume();
        assert!(queue.enter(Revision(2), Priority::Change).await.is_ok());
        let left = Some(Duration::from_secs(30));
        let refused = queue.turn().await.unwrap_err();
        assert!(
            matches!(refused, ProviderError::Throttled { retry_after, .. } if retry_after == left)
        );
        tokio::time::advance(Duration::from_secs(30)).await;
        assert!(queue.turn().await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn retry_after_is_capped_at_the_longest_wait() {
        let queue = BindingQueue::new(&options());
        queue.heed(&ProviderError::Throttled {
            message: "never again".into(),
            retry_after: Some(Duration::MAX),
        });
        assert!(queue.turn().await.is_err());
        tokio::time::advance(LONGEST_WAIT).await;
        assert!(queue.turn().await.is_ok());
    }
}
