//! Keeps routine calls within their share of a vendor's quota.
//!
//! Periodic zone reads, previews of changes and writes each wait in their own queue, and the heads of the queues take
//! turns. So no kind starves another, and each can use the quota that the others leave.

use std::sync::Arc;
use std::time::Duration;

use portolan_quota::{Priority, QuotaAccount, Quotas};
use tokio::sync::Mutex;
use tokio::time::sleep;

/// How often a waiting call checks the quota again. Room can appear early, when reserved requests are not sent.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The most API requests that one DNS write reserves in the vendor's quota. A provider with a larger batch size is
/// assumed to have a bulk API. Such an API needs only one request per batch.
const MOST_EXPECTED: u32 = 100;

/// Keeps the routine calls to one provider within their share of the vendor's quota.
#[derive(Default)]
pub struct Pacer {
    /// Counts the requests sent against the vendor's quotas. Like the vendor's own count, it is not reset when the
    /// provider's configuration or plugin changes.
    pub quotas: Arc<Quotas>,
    /// One lock for each priority below failover. Calls of the same priority queue on it, so that only one of them at a
    /// time waits for the quota.
    first: [Mutex<()>; 3],
    next: Mutex<()>,
}

impl Pacer {
    /// How many record changes to send in one write to the DNS provider. The maximum is `suits`, the provider's
    /// preferred batch size. A write sends all its requests at once, assumed to be two per change. Except in a
    /// failover, they must fit into the part of the provider's request quota for routine calls.
    pub fn batch(&self, priority: Priority, suits: u32) -> u32 {
        let burst = self.quotas.routine_burst();
        let burst = burst.filter(|_| priority < Priority::Failover && suits <= MOST_EXPECTED);
        burst.map_or(suits, |burst| suits.min(burst / 2)).max(1)
    }

    /// Waits until the DNS provider's quota allows a call that sends about `requests` requests. Returns the quota
    /// account to charge them to.
    pub async fn admit(&self, priority: Priority, requests: u32) -> Arc<QuotaAccount> {
        self.admit_after(priority, requests, async {}).await
    }

    /// Waits until the DNS provider's quota allows a call of about `requests` requests. Once the call is first in its
    /// queue, this also waits for `consent`, such as the leader's permission.
    pub async fn admit_after(
        &self,
        priority: Priority,
        requests: u32,
        consent: impl Future<Output = ()>,
    ) -> Arc<QuotaAccount> {
        let (quotas, requests) = (&self.quotas, requests.min(MOST_EXPECTED));
        if priority == Priority::Failover || !quotas.is_limited() {
            return quotas.account(priority, 0);
        }
        let _first = self.first[priority as usize].lock().await;
        consent.await;
        if priority == Priority::Regular {
            until_zero(|| quotas.wait_for_regular()).await;
        }
        let _next = self.next.lock().await;
        until_zero(|| quotas.wait_for_routine(requests)).await;
        quotas.account(priority, requests)
    }
}

async fn until_zero(wait: impl Fn() -> Duration) {
    while let Some(wait) = Some(wait()).filter(|wait| !wait.is_zero()) {
        sleep(wait.min(POLL_INTERVAL)).await;
    }
}
