//! A ticket carries the priority of a reconcile round and its provider calls, and lets more urgent work preempt the
//! round.
//!
//! One task at a time reconciles a zone, and routine work can wait for minutes. So urgent work for the zone cancels
//! routine work that is waiting for a concurrency slot or for quota. A failover cancels routine work even during a
//! provider call. A cancelled write stays recorded as pending, and a later reconciliation completes it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_dns::DomainName;
use portolan_quota::{Priority, QuotaAccount};
use portolan_types::{Message, message};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Accompanies one reconciliation of a DNS zone. Holds the priority of its provider calls, and the signals that tell it
/// to yield to more urgent work.
pub struct Ticket {
    /// How urgent the calls are.
    pub priority: Priority,
    /// For a failover, the domain names whose records it changes.
    pub names: BTreeSet<DomainName>,
    /// The quota that has already been reserved for the next write.
    pub next_write: Mutex<Option<Arc<QuotaAccount>>>,
    /// Cancelled when more urgent work is waiting for the zone.
    outranked: CancellationToken,
    /// Cancelled when a failover is waiting for the zone.
    interrupted: CancellationToken,
    gave_way: AtomicBool,
    for_slot: Stopwatch,
    for_quota: Stopwatch,
}

/// The total time of the finished waits, and the start of the current wait, if any.
type Stopwatch = Mutex<(Duration, Option<Instant>)>;

impl Ticket {
    /// Creates a ticket for reconciling these domain names. It holds the work's priority, and the signals by which more
    /// urgent work can interrupt it.
    pub fn new(priority: Priority, names: BTreeSet<DomainName>) -> Arc<Self> {
        Arc::new(Self {
            priority,
            names,
            next_write: Mutex::default(),
            outranked: CancellationToken::new(),
            interrupted: CancellationToken::new(),
            gave_way: AtomicBool::new(false),
            for_slot: Mutex::default(),
            for_quota: Mutex::default(),
        })
    }

    /// Creates a ticket for DNS provider calls that are not part of reconciling a zone. The ticket tells those calls
    /// their priority.
    pub fn of(priority: Priority) -> Arc<Self> {
        Self::new(priority, BTreeSet::new())
    }

    /// Whether this reconcile round handles the changes at a domain name. A round that runs for a failover handles only
    /// the names that fail over.
    pub fn covers(&self, name: &DomainName) -> bool {
        self.priority < Priority::Failover || self.names.contains(name)
    }

    /// Tells the task that is reconciling a zone that other work with `priority` waits for the same zone. Work of a
    /// higher priority may preempt that task.
    pub fn compete(&self, priority: Priority) {
        if priority > self.priority {
            self.outranked.cancel();
            if priority == Priority::Failover {
                self.interrupted.cancel();
            }
        }
    }

    /// Completes when the current reconciliation of a zone should stop, because a failover needs to change that zone.
    pub async fn interrupted(&self) {
        self.interrupted.cancelled().await;
    }

    /// Records that a call was preempted by more urgent work, and returns the text for its error.
    pub fn give_way(&self) -> Message {
        self.gave_way.store(true, Relaxed);
        message!("dns-more-urgent-work-zone-goes", "more urgent work in the zone goes first")
    }

    /// Whether this work at a DNS provider was abandoned to let more urgent work go first.
    pub fn has_given_way(&self) -> bool {
        self.gave_way.load(Relaxed)
    }

    /// Waits for a concurrency slot. `None` if more urgent work preempts this reconcile round first.
    pub async fn queue<T>(&self, slot: impl Future<Output = T>) -> Option<T> {
        self.wait(&self.for_slot, slot).await
    }

    /// Waits until the DNS provider's request quota has room. Returns `None` if more urgent work preempts this
    /// reconciliation first.
    pub async fn pace<T>(&self, share: impl Future<Output = T>) -> Option<T> {
        self.wait(&self.for_quota, share).await
    }

    /// How long this reconcile round has waited for the vendor's quota.
    pub fn paced(&self) -> Duration {
        elapsed(&self.for_quota)
    }

    /// How long this reconcile round has waited in all, for a concurrency slot and for the vendor's quota.
    pub fn waited(&self) -> Duration {
        elapsed(&self.for_slot) + self.paced()
    }

    async fn wait<T>(&self, stopwatch: &Stopwatch, wait: impl Future<Output = T>) -> Option<T> {
        stopwatch.lock().1.get_or_insert_with(Instant::now);
        let result = tokio::select! {
            biased;
            result = wait => Some(result),
            () = self.outranked.cancelled() => None,
        };
        let sum = elapsed(stopwatch);
        *stopwatch.lock() = (sum, None);
        result
    }
}

fn elapsed(stopwatch: &Stopwatch) -> Duration {
    let (sum, since) = *stopwatch.lock();
    sum + since.map_or(Duration::ZERO, |since| since.elapsed())
}
