//! A runtime whose clock moves by ticks.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_types::VirtualClock;
use tokio::runtime::{Builder, Runtime};
use tokio::task::yield_now;
use tokio::time::{advance, sleep};
use tracing::{Dispatch, dispatcher};

/// As [`VirtualClock::tick`] has it, and the resolution of tokio's timers.
pub(super) const TICK: Duration = Duration::from_millis(1);

pub(super) struct Host {
    runtime: Runtime,
    /// Where its tasks log.
    log: Dispatch,
    /// The time that has passed while it stood still.
    missed: Duration,
}

impl Host {
    pub(super) fn new(clock: &Arc<VirtualClock>, log: Dispatch) -> Self {
        let (clock, shared) = (Arc::clone(clock), log.clone());
        let runtime = Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .on_thread_start(move || {
                clock.install();
                // It lasts as long as the thread.
                std::mem::forget(dispatcher::set_default(&shared));
            })
            .build();
        Self { runtime: runtime.expect("start a runtime"), log, missed: Duration::ZERO }
    }

    pub(super) fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// Runs `work` and all tasks until they wait, and lets a tick pass. Returns the result of the work once it has one.
    pub(super) fn tick<T>(&mut self, work: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        let missed = std::mem::take(&mut self.missed);
        let tick = async {
            if !missed.is_zero() {
                advance(missed).await;
            }
            // Has the runtime look at its sockets. A paused clock only moves on when all tasks wait.
            yield_now().await;
            sleep(TICK).await;
        };
        let either = async {
            tokio::select! {
                biased;
                result = work => Some(result),
                () = tick => None,
            }
        };
        dispatcher::with_default(&self.log, || self.runtime.block_on(either))
    }

    /// Lets a tick pass in which it does nothing, like a process that is suspended.
    pub(super) fn stand_still(&mut self) {
        self.missed += TICK;
    }
}
