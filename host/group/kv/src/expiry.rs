//! The leader expires leases that were not renewed.
//!
//! The leader times each lease on its monotonic clock. The timer starts when the leader sees a renewal, so always after
//! the client sent it. A new leader restarts all timers. The transaction that ends a lease fails if the lease was
//! renewed meanwhile. So even a long-deposed leader cannot end a renewed lease.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::decode;
use portolan_consensus::{Consistency, Error as StoreError, Revision, Space, Txn, Worker};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::error::KvError;
use crate::kv::Kv;
use crate::lease::{GRANTED, Lease, LeaseId, RENEWED};

/// How long to wait before retrying to delete an expired lease, after an error of the store.
const RETRY: Duration = Duration::from_secs(1);
/// How many leases may be expired concurrently.
const AT_ONCE: usize = 256;

/// When each lease ends.
#[derive(Default)]
struct Deadlines {
    /// The deadline of each lease, with the revision of the renewal that it is counted from.
    of: HashMap<LeaseId, (Instant, Revision)>,
    /// The leases whose expiry has not begun yet, ordered by deadline.
    waiting: BTreeSet<(Instant, LeaseId)>,
}

impl Deadlines {
    fn set(&mut self, id: LeaseId, deadline: Instant, renewal: Revision) {
        self.remove(id);
        self.of.insert(id, (deadline, renewal));
        self.waiting.insert((deadline, id));
    }

    fn remove(&mut self, id: LeaseId) {
        if let Some((deadline, _)) = self.of.remove(&id) {
            self.waiting.remove(&(deadline, id));
        }
    }

    /// Waits until the next lease is due to expire. Returns its id and the revision of its last renewal. Cancel-safe.
    async fn next(&mut self) -> Option<(LeaseId, Revision)> {
        sleep_until(self.waiting.first()?.0).await;
        let (_, id) = self.waiting.pop_first()?;
        Some((id, self.of.get(&id)?.1))
    }
}

impl Kv {
    /// Expires leases while this member leads. At `shutdown`, also ends all watches.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        let work = |term: CancellationToken, worker| {
            let kv = Arc::clone(&self);
            async move {
                term.run_until_cancelled(kv.lead(worker)).await;
                kv.leases.set(0);
            }
        };
        self.member.while_leading("leases", shutdown, work).await;
        self.stop.cancel();
    }

    async fn lead(self: &Arc<Self>, worker: Worker) {
        let mut deadlines = Deadlines::default();
        while let Err(error) = self.expire(&mut deadlines, &worker).await {
            worker.failed(error);
            sleep(RETRY).await;
        }
    }

    /// Reads all leases, then follows their changes and expires them, until an error occurs.
    async fn expire(
        self: &Arc<Self>,
        deadlines: &mut Deadlines,
        worker: &Worker,
    ) -> Result<(), KvError> {
        let from = self.read_all(deadlines).await?;
        let mut changes = self.member.watch(Space::System, "leases/", from);
        let mut ending = JoinSet::new();
        worker.succeeded();
        loop {
            self.leases.set(deadlines.of.len() as i64);
            tokio::select! {
                change = changes.next() => {
                    let key = change?.key;
                    if let Some(id) = id_in(&key) {
                        self.look_at(id, deadlines);
                    }
                }
                Some((id, renewal)) = deadlines.next(), if ending.len() < AT_ONCE => {
                    let kv = Arc::clone(self);
                    let not_renewed = Txn::new().guard(Space::System, id.renewed(), renewal);
                    ending.spawn(async move { kv.end(id, not_renewed).await });
                }
                Some(Ok(ended)) = ending.join_next() => match ended {
                    Ok(()) | Err(StoreError::GuardFailed { .. }) => {}
                    Err(error) => return Err(error.into()),
                },
            }
        }
    }

    /// Reads all leases from the store and gives each an expiry deadline, keeping the deadlines that are already known.
    /// Returns the store revision that was read.
    async fn read_all(&self, deadlines: &mut Deadlines) -> Result<Revision, KvError> {
        let state = self.member.state(Consistency::Linearizable).await?;
        let known = std::mem::take(deadlines).of;
        let all = state.range(Space::System, RENEWED, "");
        for id in all.filter_map(|(key, _)| id_in(&key)) {
            if let Some((deadline, renewal)) = known.get(&id) {
                deadlines.set(id, *deadline, *renewal);
            }
            self.look_at(id, deadlines);
        }
        Ok(state.revision())
    }

    /// Updates a lease's deadline from its current records in the store.
    fn look_at(&self, id: LeaseId, deadlines: &mut Deadlines) {
        let Some(renewed) = self.member.peek(Space::System, &id.renewed()) else {
            return deadlines.remove(id);
        };
        let renewal = renewed.modified;
        let Some(granted) = self.member.peek(Space::System, &id.granted()) else {
            // The lease has ended, but its keys are not deleted yet. Check again soon, in case the member that is
            // deleting them has died.
            return deadlines.set(id, Instant::now() + RETRY, renewal);
        };
        if deadlines.of.get(&id).is_some_and(|(_, known)| *known == renewal) {
            return;
        }
        match decode::<Lease>(&id.granted(), &granted.value) {
            Ok(lease) => {
                let ttl = Duration::from_secs(lease.ttl_s.into());
                deadlines.set(id, Instant::now() + ttl, renewal);
            }
            Err(error) => tracing::error!(%error, "a lease cannot expire"),
        }
    }
}

fn id_in(key: &str) -> Option<LeaseId> {
    let id = key.strip_prefix(RENEWED).or(key.strip_prefix(GRANTED));
    id?.parse().ok()
}
