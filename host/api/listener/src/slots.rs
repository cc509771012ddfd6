//! The listener's share of the file descriptors.
//!
//! A member that cannot open the next file of its log ends. So the listener has a limited number of connections. At the
//! limit, a new one takes the slot of the connection that has been idle for longest. Requests of clients never keep all
//! slots busy, so another member always finds one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// One slot in so many is not for the requests of clients, and another one not for their streams.
const SPARE: usize = 8;
/// How long a new connection waits for the one that it replaces, before it takes the next.
const CLOSES_WITHIN: Duration = Duration::from_millis(100);
/// How often the log says that the limit is reached.
const WARNS_EVERY: Duration = Duration::from_secs(60);

/// The connections of one listener.
pub struct Slots {
    /// Is asked for each new connection: an operator can change the limit of a running process.
    limit: fn() -> usize,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    limit: usize,
    open: usize,
    busy: usize,
    /// By the order in which they became idle.
    idle: BTreeMap<u64, Arc<Signals>>,
    turns: u64,
    warned: Option<Instant>,
}

#[derive(Default)]
struct Signals {
    evicted: CancellationToken,
    closed: CancellationToken,
}

impl Table {
    fn rest(&mut self, signals: &Arc<Signals>) -> Usage {
        self.turns += 1;
        self.idle.insert(self.turns, Arc::clone(signals));
        Usage::Idle(self.turns)
    }

    fn warn(&mut self) {
        if self.warned.is_none_or(|at| at.elapsed() > WARNS_EVERY) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                connections = self.open,
                "the limit of open files allows no more connections, so idle ones are closed"
            );
        }
    }
}

impl Slots {
    /// Slots for as many connections as `limit` says at the time.
    pub fn new(limit: fn() -> usize) -> Arc<Self> {
        let table = Mutex::default();
        Arc::new(Self { limit, table })
    }

    /// A slot for a new connection; none if all are busy.
    pub async fn admit(self: &Arc<Self>) -> Option<Arc<Slot>> {
        let limit = (self.limit)();
        loop {
            {
                let mut table = self.table.lock();
                table.limit = limit;
                if table.open < limit {
                    table.open += 1;
                    let signals = Arc::default();
                    return Some(Arc::new(Slot {
                        slots: Arc::clone(self),
                        usage: Mutex::new(table.rest(&signals)),
                        signals,
                    }));
                }
                table.warn();
            }
            self.evict().await?;
        }
    }

    /// Closes the connection that has been idle for longest; none if no connection is idle.
    pub async fn evict(&self) -> Option<()> {
        let (_, oldest) = self.table.lock().idle.pop_first()?;
        oldest.evicted.cancel();
        let _ = timeout(CLOSES_WITHIN, oldest.closed.cancelled()).await;
        Some(())
    }
}

/// The slot of one connection, until it is dropped.
pub struct Slot {
    slots: Arc<Slots>,
    signals: Arc<Signals>,
    /// Locked after the table, never before it.
    usage: Mutex<Usage>,
}

#[derive(Clone, Copy)]
enum Usage {
    /// With its key among the idle ones. If that is gone, it was evicted.
    Idle(u64),
    /// With so many requests.
    Busy(usize),
}

impl Slot {
    /// Returns when the connection is to be closed at once.
    pub async fn evicted(&self) {
        self.signals.evicted.cancelled().await;
    }

    /// Tells one idle period from the next; none while it is busy.
    pub fn idle_period(&self) -> Option<u64> {
        match *self.usage.lock() {
            Usage::Idle(turn) => Some(turn),
            Usage::Busy(_) => None,
        }
    }

    /// Keeps the connection for a client's request. None if it was evicted, or only spare slots are left.
    pub fn for_client(self: &Arc<Self>) -> Option<Busy> {
        self.occupy(|table| table.busy < table.limit - table.limit.div_ceil(SPARE))
    }

    /// Keeps the connection for another member, a probe, or a request that was let in. None if it was evicted.
    pub fn for_member(self: &Arc<Self>) -> Option<Busy> {
        self.occupy(|_| true)
    }

    fn occupy(self: &Arc<Self>, has_room: fn(&Table) -> bool) -> Option<Busy> {
        let mut table = self.slots.table.lock();
        let mut usage = self.usage.lock();
        *usage = match *usage {
            Usage::Busy(requests) => Usage::Busy(requests + 1),
            Usage::Idle(_) if !has_room(&table) => return None,
            Usage::Idle(turn) => {
                table.idle.remove(&turn)?;
                table.busy += 1;
                Usage::Busy(1)
            }
        };
        Some(Busy(Arc::clone(self)))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut table = self.slots.table.lock();
        table.open -= 1;
        if let Usage::Idle(turn) = self.usage.get_mut() {
            table.idle.remove(turn);
        }
        drop(table);
        self.signals.closed.cancel();
    }
}

/// A connection is not evicted while this lives.
pub struct Busy(Arc<Slot>);

impl Busy {
    /// Whether it may last for as long as its client likes. Streams leave slots to short requests.
    pub fn may_stream(&self) -> bool {
        let table = self.0.slots.table.lock();
        let is_shared = matches!(*self.0.usage.lock(), Usage::Busy(2..));
        is_shared || table.busy <= table.limit - 2 * (table.limit / SPARE)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let slot = &self.0;
        let mut table = slot.slots.table.lock();
        let mut usage = slot.usage.lock();
        *usage = match *usage {
            Usage::Busy(requests @ 2..) => Usage::Busy(requests - 1),
            _ => {
                table.busy -= 1;
                table.rest(&slot.signals)
            }
        };
    }
}
