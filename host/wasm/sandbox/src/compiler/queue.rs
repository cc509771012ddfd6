//! The queue that decides which component is compiled next.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A queued plugin component does not wait for the compilation of a much larger one. "Much larger" means at least this
/// many times its size.
const MUCH_LARGER: usize = 3;

/// How many compilations may run beyond the concurrency limit, so that a small component need not wait for a much
/// larger one. Two covers the three usual sizes of plugin: small (Rust), medium (Go) and large (Python).
const OVERTAKING: usize = 2;

/// Limits how many components are compiled at once. The smallest goes next and does not wait for much larger ones, so a
/// large component delays only others of similar size.
pub(crate) struct Queue {
    at_once: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The sizes of the components that are being compiled.
    compiling: Vec<usize>,
    /// The plugin components that wait to be compiled, ordered by size and then by arrival.
    waiting: BTreeMap<(usize, u64), oneshot::Sender<CompilePermit>>,
    came: u64,
}

/// The permission to compile one component. Dropping it lets the next component start.
pub(crate) struct CompilePermit {
    queue: Arc<Queue>,
    size: usize,
}

impl Queue {
    pub(crate) fn new(at_once: usize) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { at_once, state })
    }

    /// Joins the queue with a component of `size` bytes. The permit arrives on the returned receiver. Dropping the
    /// receiver leaves the queue.
    pub(crate) fn join(self: &Arc<Self>, size: usize) -> oneshot::Receiver<CompilePermit> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.state.lock();
        state.came += 1;
        let place = (size, state.came);
        state.waiting.insert(place, sender);
        drop(state);
        self.hand_out();
        receiver
    }

    fn hand_out(self: &Arc<Self>) {
        while let Some((size, next)) = self.next() {
            let queue = self.clone();
            // If the waiter has left the queue, the permit is dropped here and passes to the next waiter.
            let _ = next.send(CompilePermit { queue, size });
        }
    }

    /// Removes the smallest waiting component from the queue, if it may start compiling.
    fn next(&self) -> Option<(usize, oneshot::Sender<CompilePermit>)> {
        let mut state = self.state.lock();
        let (&(size, _), _) = state.waiting.first_key_value()?;
        let is_similar = |other: &&usize| **other / MUCH_LARGER < size;
        let similar = state.compiling.iter().filter(is_similar).count();
        if similar >= self.at_once || state.compiling.len() >= self.at_once + OVERTAKING {
            return None;
        }
        state.compiling.push(size);
        let (_, next) = state.waiting.pop_first()?;
        Some((size, next))
    }
}

impl Drop for CompilePermit {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        if let Some(index) = state.compiling.iter().position(|it| *it == self.size) {
            state.compiling.swap_remove(index);
        }
        drop(state);
        self.queue.hand_out();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_turn(place: &mut oneshot::Receiver<CompilePermit>) -> Option<CompilePermit> {
        place.try_recv().ok()
    }

    #[test]
    fn smallest_component_goes_next_regardless_of_arrival() {
        let queue = Queue::new(1);
        let turn = has_turn(&mut queue.join(500)).unwrap();
        let mut large = queue.join(900);
        let mut small = queue.join(400);
        let mut as_small = queue.join(400);
        assert!(has_turn(&mut small).is_none(), "one at a time");

        drop(turn);
        let turn = has_turn(&mut small).unwrap();
        assert!(has_turn(&mut as_small).is_none());
        drop(turn);
        let turn = has_turn(&mut as_small).unwrap();
        assert!(has_turn(&mut large).is_none());
        drop(turn);
        assert!(has_turn(&mut large).is_some());
    }

    #[test]
    fn a_small_component_does_not_wait_for_a_large_one_and_few_run_at_once() {
        let queue = Queue::new(1);
        let _python = has_turn(&mut queue.join(18_000)).unwrap();
        let mut as_large = queue.join(12_000);
        let _go = has_turn(&mut queue.join(3_000)).unwrap();
        let rust = has_turn(&mut queue.join(250)).unwrap();
        let mut tiny = queue.join(10);
        assert!(has_turn(&mut tiny).is_none(), "three are enough");

        drop(rust);
        assert!(has_turn(&mut tiny).is_some());
        assert!(has_turn(&mut as_large).is_none());
    }

    #[test]
    fn leaving_the_queue_releases_the_permit() {
        let queue = Queue::new(2);
        let first = queue.join(1);
        let second = queue.join(1);
        let gone = [queue.join(2), queue.join(3)];
        let mut last = queue.join(4);
        drop(gone);
        // Drop the waiter `first` after the queue has granted it a permit, but before it has picked the permit up. The
        // permit must pass to another waiter.
        drop(first);
        let turn = has_turn(&mut last).unwrap();
        drop((turn, second));
        assert!(has_turn(&mut queue.join(1)).is_some());
        assert!(has_turn(&mut queue.join(1)).is_some());
    }
}
