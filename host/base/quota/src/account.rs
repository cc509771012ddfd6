//! The API quotas of a provider account, and the charging of one provider call's requests against them.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::limit::Limit;
use crate::{KindRate, Rate};

/// The priority of a request to a provider, from the least urgent to the most. Every priority but `Failover` counts as
/// routine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// A periodic read of a zone in which nothing is known to have changed.
    Regular,
    /// A read that a user waits for, such as the zone read for a preview of changes.
    Plan,
    /// A change that an operator asked for.
    Change,
    /// A failover's change of records. Until it is made, DNS answers point to an address that is down.
    Failover,
}

/// The API quotas of one provider account, and how much of each is used. The quotas become known with the first
/// request.
#[derive(Default)]
pub struct Quotas {
    limits: Mutex<Vec<Limit>>,
    /// The quotas that apply only to certain kinds of HTTP request. Each request is checked against them when it is
    /// sent. The periodic read of a DNS zone also checks them before it starts. Other calls to the DNS provider cannot
    /// do so, because their kinds of request are not known in advance.
    kinds: Mutex<Vec<(KindRate, Limit)>>,
    requests: AtomicU32,
}

/// The error for a quota that stays used up for longer than the request may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaExhausted {
    /// The quota that is used up.
    pub rate: Rate,
    /// How long until the quota allows another request.
    pub wait: Duration,
}

impl Quotas {
    /// Whether any quota is known for this account.
    pub fn is_limited(&self) -> bool {
        !self.limits.lock().is_empty()
    }

    /// How long until periodic zone reads are back within the share of the provider's API quotas that they may use.
    pub fn wait_for_regular(&self) -> Duration {
        let now = Instant::now();
        let of_kinds = self.kinds.lock().iter().map(|(_, it)| it.wait_for_regular(now)).max();
        self.longest(Limit::wait_for_regular).max(of_kinds.unwrap_or_default())
    }

    /// How long until a provider call that is not a failover may begin, if it will send about this many requests.
    pub fn wait_for_routine(&self, requests: u32) -> Duration {
        self.longest(|limit, now| limit.wait_for_routine(now, requests))
    }

    /// How long a DNS failover would have to wait for the provider's API quotas to allow this many requests.
    pub fn wait_for_failover(&self, requests: u32) -> Duration {
        self.longest(|limit, now| limit.wait_for_failover(now, requests))
    }

    /// The maximum number of requests that one provider call should send unless it is a failover. `None` if no quota
    /// limits that.
    pub fn routine_burst(&self) -> Option<u32> {
        self.limits.lock().iter().filter_map(Limit::routine_burst).min()
    }

    /// Returns the number of requests sent since the last call, and resets the count.
    pub fn take_count(&self) -> u32 {
        self.requests.swap(0, Relaxed)
    }

    /// Charges the quotas for read requests that another member has sent to the provider, to preview changes.
    pub fn count_elsewhere(&self, requests: u32) {
        let now = Instant::now();
        let (mut limits, mut kinds) = (self.limits.lock(), self.kinds.lock());
        let of_reads = kinds.iter_mut().filter(|(kind, _)| kind.has_method("GET"));
        for limit in limits.iter_mut().chain(of_reads.map(|(_, limit)| limit)) {
            limit.depart(now, requests);
            limit.charge(now, Priority::Plan, requests);
        }
    }

    /// Creates the `QuotaAccount` that meters one provider call. `prepaid` requests are charged at once, so that the
    /// next call cannot count on the same free quota. Prepaid requests that are not sent are refunded.
    pub fn account(self: &Arc<Self>, priority: Priority, prepaid: u32) -> Arc<QuotaAccount> {
        let (mut limits, now) = (self.limits.lock(), Instant::now());
        for limit in limits.iter_mut() {
            limit.charge(now, priority, prepaid);
        }
        Arc::new(QuotaAccount {
            quotas: Arc::clone(self),
            priority,
            prepaid: AtomicU32::new(if limits.is_empty() { 0 } else { prepaid }),
        })
    }

    fn longest(&self, wait: impl Fn(&Limit, Instant) -> Duration) -> Duration {
        let (limits, now) = (self.limits.lock(), Instant::now());
        let waits = limits.iter().map(|limit| wait(limit, now));
        waits.max().unwrap_or_default()
    }
}

/// Charges the requests of one provider call against the provider's quotas, with the call's priority.
pub struct QuotaAccount {
    quotas: Arc<Quotas>,
    priority: Priority,
    prepaid: AtomicU32,
}

impl QuotaAccount {
    /// Waits until all `rates` allow one more request, counts it, and returns the time waited. A waiting request
    /// reserves nothing, so a failover that comes later still goes first.
    ///
    /// # Errors
    /// If the wait would exceed `patience`. The request is not counted then.
    pub async fn take(
        &self,
        rates: &[Rate],
        patience: Duration,
    ) -> Result<Duration, QuotaExhausted> {
        self.take_of(rates, &[], patience).await
    }

    /// Like `take`, for a request that also counts against `kinds`, the quotas for particular kinds of request.
    pub async fn take_of(
        &self,
        rates: &[Rate],
        kinds: &[&KindRate],
        patience: Duration,
    ) -> Result<Duration, QuotaExhausted> {
        let mut waited = Duration::ZERO;
        while let Err(exhausted) = self.try_take(rates, kinds) {
            waited = waited.saturating_add(exhausted.wait);
            if waited > patience {
                return Err(exhausted);
            }
            sleep(exhausted.wait).await;
        }
        Ok(waited)
    }

    fn try_take(&self, rates: &[Rate], kinds: &[&KindRate]) -> Result<(), QuotaExhausted> {
        let (mut limits, now) = (self.quotas.limits.lock(), Instant::now());
        if !limits.iter().map(|limit| &limit.rate).eq(rates) {
            *limits = rates.iter().map(|rate| Limit::new(*rate, now)).collect();
        }
        let mut known = self.quotas.kinds.lock();
        for kind in kinds {
            if known.iter().all(|(it, _)| it != *kind) {
                known.push(((*kind).clone(), Limit::new(kind.rate, now)));
            }
        }
        let of_kinds = known.iter_mut().filter(|(it, _)| kinds.contains(&it));
        let of_kinds = Vec::from_iter(of_kinds.map(|(_, limit)| limit));
        let waits = limits.iter().chain(of_kinds.iter().map(|it| &**it)).map(|limit| {
            QuotaExhausted { rate: limit.rate, wait: limit.wait_for_request(now, self.priority) }
        });
        if let Some(exhausted) = waits.max_by_key(|it| it.wait)
            && !exhausted.wait.is_zero()
        {
            return Err(exhausted);
        }
        let prepaid = self.prepaid.load(Relaxed);
        self.prepaid.store(prepaid.saturating_sub(1), Relaxed);
        for limit in limits.iter_mut() {
            limit.depart(now, 1);
            limit.charge(now, self.priority, u32::from(prepaid == 0));
        }
        for limit in of_kinds {
            limit.depart(now, 1);
            limit.charge(now, self.priority, 1);
        }
        self.quotas.requests.fetch_add(1, Relaxed);
        Ok(())
    }
}

impl Drop for QuotaAccount {
    fn drop(&mut self) {
        let unused = *self.prepaid.get_mut();
        if unused > 0 {
            for limit in self.quotas.limits.lock().iter_mut() {
                limit.refund(self.priority, unused);
            }
        }
    }
}
