//! Memory budgets for requests. Each byte counts against the budget of its client, and against the budget of all
//! clients.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_types::text::MAX_TREE_BYTES as BUILT;
use tokio::sync::Semaphore;

const MIB: usize = 1 << 20;

/// What a request uses memory for. Each use has its own share of a memory budget. A request reserves memory in the
/// order of these variants, so that no two requests can deadlock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemoryUse {
    /// A short request body. It has its own share, so that it does not wait behind long bodies.
    ShortBody,
    /// A long request body.
    Body,
    /// Data that a handler builds, such as the parsed body or the response.
    Built,
    /// A response, until its last byte is sent.
    Answer,
}

/// A memory budget: for each `MemoryUse`, a semaphore and its total size. One permit stands for one KiB.
#[derive(Debug)]
pub(crate) struct Budget([(Semaphore, u32); 4]);

impl Budget {
    fn new(bytes: [usize; 4]) -> Arc<Self> {
        let share = |bytes| (Semaphore::new(kib(bytes) as usize), kib(bytes));
        Arc::new(Self(bytes.map(share)))
    }

    /// The memory budget of one client, sized by `access.limits.body_bytes`.
    pub(crate) fn of_client(body_bytes: usize) -> Arc<Self> {
        let built = BUILT.max(body_bytes.saturating_mul(16));
        Self::new([16 * MIB, body_bytes, built, 128 * MIB])
    }

    pub(crate) fn of_all_clients() -> Arc<Self> {
        Self::new([64 * MIB, 64 * MIB, BUILT + 128 * MIB, 512 * MIB])
    }

    /// The memory budget of the unauthenticated clients at one address. It fits the largest body that a public route
    /// accepts.
    pub(crate) fn of_stranger(body_bytes: usize) -> Arc<Self> {
        Self::new([MIB, body_bytes.min(4 * MIB), 32 * MIB, 16 * MIB])
    }

    /// The memory budget of all unauthenticated clients together. It is separate, so that they can delay only one
    /// another.
    pub(crate) fn of_all_strangers() -> Arc<Self> {
        Self::new([16 * MIB, 16 * MIB, 64 * MIB, 64 * MIB])
    }

    /// Returns the semaphore that limits memory for `usage`, and the number of permits (one per KiB) for `bytes`. The
    /// number is capped at the semaphore's total.
    fn permits(&self, usage: MemoryUse, bytes: usize) -> (&Semaphore, u32) {
        let (free, all) = &self.0[usage as usize];
        (free, kib(bytes).min(*all))
    }

    async fn take(self: &Arc<Self>, usage: MemoryUse, bytes: usize) -> Option<Taken> {
        let (free, kib) = self.permits(usage, bytes);
        free.acquire_many(kib).await.ok()?.forget();
        Some(Taken(Arc::clone(self), usage, kib))
    }

    fn try_take(self: &Arc<Self>, usage: MemoryUse, bytes: usize) -> Option<Taken> {
        let (free, kib) = self.permits(usage, bytes);
        free.try_acquire_many(kib).ok()?.forget();
        Some(Taken(Arc::clone(self), usage, kib))
    }
}

fn kib(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX)
}

/// A reservation of memory, released on drop. The fields are the memory budget, the kind of use that is charged, and
/// the size in KiB.
#[derive(Debug)]
struct Taken(Arc<Budget>, MemoryUse, u32);

impl Drop for Taken {
    fn drop(&mut self) {
        let Self(budget, usage, kib) = self;
        budget.0[*usage as usize].0.add_permits(*kib as usize);
    }
}

/// The memory reservations of one request. They are released when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct RequestMemory(Arc<Account>);

#[derive(Debug)]
struct Account {
    own: Arc<Budget>,
    all: Arc<Budget>,
    taken: Mutex<Vec<[Taken; 2]>>,
}

impl RequestMemory {
    pub(crate) fn new(own: Arc<Budget>, all: Arc<Budget>) -> Self {
        let taken = Mutex::default();
        Self(Arc::new(Account { own, all, taken }))
    }

    /// Creates a second, empty `RequestMemory` that draws on the same memory budgets. It is for data that outlives the
    /// request's own reservations, such as the response.
    #[must_use]
    pub fn successor(&self) -> Self {
        Self::new(Arc::clone(&self.0.own), Arc::clone(&self.0.all))
    }

    /// The maximum number of bytes that a request can reserve for this use.
    pub fn share(&self, usage: MemoryUse) -> usize {
        (self.0.own.0[usage as usize].1 as usize) << 10
    }

    /// Whether the request has reserved any memory for this use.
    pub fn has(&self, usage: MemoryUse) -> bool {
        self.0.taken.lock().iter().any(|[own, _]| own.1 == usage)
    }

    /// Releases the memory that the request has reserved for this use.
    pub fn release(&self, usage: MemoryUse) {
        self.0.taken.lock().retain(|[own, _]| own.1 != usage);
    }

    /// Waits until both the client's and the shared budget have room, and reserves it. The client's budget comes first,
    /// so that a client with many large requests delays only itself.
    pub async fn take(&self, usage: MemoryUse, bytes: usize) {
        // Both calls always return a permit, because the semaphores are never closed.
        if let Some(own) = self.0.own.take(usage, bytes).await
            && let Some(all) = self.0.all.take(usage, bytes).await
        {
            self.0.taken.lock().push([own, all]);
        }
    }

    /// Reserves memory without waiting, from both the client's own budget and the budget that all clients share.
    /// Returns `false` if either is too low.
    pub fn try_take(&self, usage: MemoryUse, bytes: usize) -> bool {
        let own = self.0.own.try_take(usage, bytes);
        let both = own.and_then(|own| Some([own, self.0.all.try_take(usage, bytes)?]));
        both.map(|both| self.0.taken.lock().push(both)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::MemoryUse::{Body, ShortBody};
    use super::*;

    #[test]
    fn a_client_exhausts_its_own_budget_first_and_uses_are_independent() {
        let all = Budget::of_all_clients();
        let client = || RequestMemory::new(Budget::of_client(32 * MIB), Arc::clone(&all));
        let (first, second, third) = (client(), client(), client());
        assert!(first.try_take(Body, 20 * MIB) && !first.try_take(Body, 20 * MIB));
        assert!(first.take(Body, 20 * MIB).now_or_never().is_none());
        assert!(second.try_take(Body, 30 * MIB) && !third.try_take(Body, 20 * MIB));
        assert!(third.try_take(ShortBody, MIB) && !third.has(Body));
        drop((first, second));
        assert!(third.try_take(Body, 1 << 30), "alone, any body fits");
        assert!(!client().try_take(Body, 1));
    }
}
