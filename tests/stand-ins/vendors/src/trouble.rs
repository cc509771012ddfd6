//! Faults between a client and a service, whatever the protocol, and the list of requests.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A fault, whatever the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The service wants fewer requests; it may say for how many seconds. Nothing is carried out.
    Throttled(Option<u32>),
    /// The request is carried out, and no answer comes.
    Silence,
    /// The request is carried out, and the answer breaks off in the middle.
    Cut,
    /// The request is carried out, and the answer is one that the API never gives: the page of a proxy.
    Nonsense,
}

/// The page of a proxy.
pub(crate) const PAGE: &str = "<html><body><h1>It works!</h1></body></html>";

/// Which requests a fault is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Any.
    Any,
    /// Those that change something.
    Writes,
    /// Those that do not.
    Reads,
    /// Those that the service calls by this name.
    Named(&'static str),
}

impl When {
    pub(crate) fn is_for(self, name: &str, is_write: bool) -> bool {
        match self {
            Self::Any => true,
            Self::Writes => is_write,
            Self::Reads => !is_write,
            Self::Named(wanted) => name == wanted,
        }
    }
}

/// A request that arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// What it asked for, as the service names it.
    pub name: String,
    /// Did it change something, or try to?
    pub is_write: bool,
    /// The octets of its body and its target.
    pub sent: usize,
    /// The octets of the body that it was answered with.
    pub received: usize,
}

/// The front of a service, whatever protocol it speaks.
pub trait AnyFront: Send + Sync {
    /// Makes this fault hit the next matching request. Returns false, and does nothing, if this service
    /// cannot have such a fault.
    fn trouble(&self, when: When, trouble: Trouble) -> bool;

    /// Removes the faults that no request met, and returns how many there were.
    fn clear_troubles(&self) -> usize;

    /// The requests so far, in the order in which they came.
    fn seen(&self) -> Vec<Seen>;
}

/// What a front shares with its connections: the requests so far, and the faults to come.
pub(crate) struct Ledger<F>(Arc<Mutex<Entries<F>>>);

struct Entries<F> {
    seen: Vec<Seen>,
    /// The next ones first.
    faults: Vec<(When, F)>,
}

impl<F> Ledger<F> {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Entries { seen: Vec::new(), faults: Vec::new() })))
    }

    /// Makes this fault hit the next matching request, after the faults that were added before.
    pub(crate) fn next(&self, when: When, fault: F) {
        lock(&self.0).faults.push((when, fault));
    }

    /// The fault for a request that has arrived.
    pub(crate) fn due(&self, name: &str, is_write: bool) -> Option<F> {
        let mut entries = lock(&self.0);
        let is_for = |(when, _): &(When, F)| when.is_for(name, is_write);
        let at = entries.faults.iter().position(is_for)?;
        Some(entries.faults.remove(at).1)
    }

    pub(crate) fn clear_faults(&self) -> usize {
        lock(&self.0).faults.drain(..).count()
    }

    /// Lists a request before it is carried out, so that whoever sees its effect also finds it listed. Returns its
    /// place in the list.
    pub(crate) fn note(&self, seen: Seen) -> usize {
        let mut entries = lock(&self.0);
        entries.seen.push(seen);
        entries.seen.len() - 1
    }

    /// Adds so many octets to the answer to the request at a place in the list.
    pub(crate) fn note_answer(&self, place: usize, octets: usize) {
        lock(&self.0).seen[place].received += octets;
    }

    pub(crate) fn seen(&self) -> Vec<Seen> {
        lock(&self.0).seen.clone()
    }
}

impl<F> Clone for Ledger<F> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// The content of a mutex, even after a test has panicked while it held the lock.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
