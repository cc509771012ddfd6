//! Keeps routine calls within their share of a vendor's quota.
//!
//! Regular reads, plans and changes each wait in a line of their own, and the first of each line take turns. So none
//! of them starves another, and each can use what the others leave.

use std::sync::Arc;
use std::time::Duration;

use portolan_quota::{Priority, QuotaAccount, Quotas};
use tokio::sync::Mutex;
use tokio::time::sleep;

/// How often a waiting call looks again. Requests that were prepaid and not sent make room early.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The most requests that are expected of one write. Services that take more changes take them in one request.
const MOST_EXPECTED: u32 = 100;

/// The pacer of one binding.
#[derive(Default)]
pub struct Pacer {
    /// They outlive a change of the binding or of its plugin, as the vendor's count does.
    pub quotas: Arc<Quotas>,
    /// By routine priority: held by the first of its line.
    first: [Mutex<()>; 3],
    next: Mutex<()>,
}

impl Pacer {
    /// How many changes go into one write, of as many as suit the provider. A write is not paced within, so a
    /// routine one must fit into the share, at two requests for each change.
    pub fn batch(&self, priority: Priority, suits: u32) -> u32 {
        let burst = self.quotas.routine_burst();
        let burst = burst.filter(|_| priority < Priority::Failover && suits <= MOST_EXPECTED);
        burst.map_or(suits, |burst| suits.min(burst / 2)).max(1)
    }

    /// Waits until a call of about this many requests may begin. Returns what it spends from.
    pub async fn admit(&self, priority: Priority, requests: u32) -> Arc<QuotaAccount> {
        self.admit_after(priority, requests, async {}).await
    }

    /// The same, but the first of its line also awaits `consent`.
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
