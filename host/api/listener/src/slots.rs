//! The listener's share of the file descriptors.
//!
//! A member exits if it cannot open the next file of its log, so the listener must not use up all file descriptors. At
//! its limit, a new connection replaces the one that has been idle longest. Client requests can never keep all slots
//! busy, so another member can always connect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// The fraction of connection slots that is kept free. Client requests may not use the last 1/`SPARE` of the slots, and
/// client streams may not use the last 2/`SPARE`.
const SPARE: usize = 8;
/// How long a new connection waits for an evicted one to close, before it evicts another.
const CLOSES_WITHIN: Duration = Duration::from_millis(100);
/// The minimum interval between log warnings that the connection limit is reached.
const WARNS_EVERY: Duration = Duration::from_secs(60);

/// Limits the open connections of one listener, and evicts idle ones at the limit.
pub struct Slots {
    /// Returns the connection limit. It is called for each new connection, because an operator can change the limit of
    /// a running process.
    limit: fn() -> usize,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    limit: usize,
    open: usize,
    busy: usize,
    /// The idle connections, keyed by the order in which they became idle.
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
    /// Creates an empty table of connection slots. `limit` returns the current maximum number of connections, and is
    /// called for each new one.
    pub fn new(limit: fn() -> usize) -> Arc<Self> {
        let table = Mutex::default();
        Arc::new(Self { limit, table })
    }

    /// Returns a slot for a new connection, evicting idle connections if necessary. `None` if all slots are busy.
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

    /// Closes the connection that has been idle longest. Returns `None` if no connection is idle.
    pub async fn evict(&self) -> Option<()> {
        let (_, oldest) = self.table.lock().idle.pop_first()?;
        oldest.evicted.cancel();
        let _ = timeout(CLOSES_WITHIN, oldest.closed.cancelled()).await;
        Some(())
    }
}

/// One connection's place within the connection limit. Dropping it frees the place.
pub struct Slot {
    slots: Arc<Slots>,
    signals: Arc<Signals>,
    /// Whether the connection is idle or busy. Lock order: the table first, then this.
    usage: Mutex<Usage>,
}

#[derive(Clone, Copy)]
enum Usage {
    /// The connection is idle. The value is its key in `Table::idle`; if that table no longer has the key, the
    /// connection was evicted.
    Idle(u64),
    /// Busy with this number of requests.
    Busy(usize),
}

impl Slot {
    /// Completes when the connection has been evicted and must be closed at once.
    pub async fn evicted(&self) {
        self.signals.evicted.cancelled().await;
    }

    /// A number that identifies the connection's current idle period. `None` while the connection is busy.
    pub fn idle_period(&self) -> Option<u64> {
        match *self.usage.lock() {
            Usage::Idle(turn) => Some(turn),
            Usage::Busy(_) => None,
        }
    }

    /// Marks the connection as busy with a client's request. Returns `None` if the connection was closed to make room
    /// for another, or if the only free connection slots are those reserved for members and health probes.
    pub fn for_client(self: &Arc<Self>) -> Option<Busy> {
        self.occupy(|table| table.busy < table.limit - table.limit.div_ceil(SPARE))
    }

    /// Marks the connection as busy with a request that may use the listener's reserved connection slots. Such requests
    /// are those from other members, health probes, and requests that were already admitted. Returns `None` if the
    /// listener has evicted the connection.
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

/// A guard that protects a connection from eviction.
pub struct Busy(Arc<Slot>);

impl Busy {
    /// Whether the request may become a long-lived stream. Streams must leave part of the listener's connection limit
    /// free for short requests.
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
