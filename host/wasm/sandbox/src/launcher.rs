//! Chooses the thread on which a plugin call runs.
//!
//! Switching to a sandbox thread and back takes longer than a small call. So a call starts on its caller's thread, and
//! moves to a sandbox thread when it first waits or is interrupted.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use crate::meter::processor_time;

/// The CPU time that a plugin call may use on its caller's thread. Once a call exceeds it, all later calls of that
/// plugin start on a sandbox thread.
const BRIEF: Duration = Duration::from_millis(5);

/// Runs the calls of one plugin.
#[derive(Default)]
pub(crate) struct Launcher {
    has_overstayed: AtomicBool,
}

impl Launcher {
    /// Runs a plugin call. Dropping the future cancels the call. The error says why there is no result, such as a
    /// panic.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        threads: &Handle,
        mut call: BoxFuture<'static, T>,
    ) -> Result<T, String> {
        if !self.has_overstayed.load(Ordering::Relaxed) {
            // Enter the sandbox's runtime, so that the call's timers, sockets and tasks belong to it from the start.
            let _context = threads.enter();
            let began = processor_time();
            let ended = AssertUnwindSafe(&mut call).catch_unwind().now_or_never();
            if processor_time().saturating_sub(began) > BRIEF {
                self.has_overstayed.store(true, Ordering::Relaxed);
            }
            if let Some(ended) = ended {
                return ended.map_err(|_| "the call panicked".to_owned());
            }
        }
        AbortOnDropHandle::new(threads.spawn(call)).await.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn call_leaves_the_callers_thread_when_it_waits_or_after_a_slow_call() {
        let (launcher, threads, caller) =
            (Launcher::default(), Handle::current(), thread::current().id());
        let places = async |computes: Duration| {
            let call = async move {
                let (began, first) = (processor_time(), thread::current().id());
                while processor_time() - began < computes {}
                tokio::task::yield_now().await;
                [first, thread::current().id()].map(|it| it == caller)
            };
            launcher.run(&threads, call.boxed()).await.unwrap()
        };
        assert_eq!(places(Duration::ZERO).await, [true, false]);
        assert_eq!(places(2 * BRIEF).await, [true, false]);
        assert_eq!(places(Duration::ZERO).await, [false, false]);
    }

    #[tokio::test]
    async fn a_panic_does_not_reach_the_caller() {
        let call: BoxFuture<'static, ()> = async { panic!("on purpose") }.boxed();
        assert!(Launcher::default().run(&Handle::current(), call).await.is_err());
    }
}
