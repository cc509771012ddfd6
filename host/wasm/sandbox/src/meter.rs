//! Measures a call, and ends it when it exceeds a limit.

use std::{future::poll_fn, pin::pin, task::Poll, time::Duration};

use portolan_types::ToMessage;
use rustix::time::{ClockId, clock_gettime};
use wasmtime::{CallHook, ResourceLimiter};

use crate::Limits;

/// The CPU time that the current thread has used.
pub(crate) fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Runs `work` and adds its CPU time to `used`. Returns `None` if that exceeds `limit` before the work is done.
///
/// A plugin yields at every epoch tick of the engine, so the limit is checked regularly. Only CPU time counts, so a
/// busy machine does not make calls fail.
pub(crate) async fn metered<T>(
    work: impl Future<Output = T>,
    limit: Duration,
    used: &mut Duration,
) -> Option<T> {
    let mut work = pin!(work);
    poll_fn(|context| {
        let before = processor_time();
        let polled = work.as_mut().poll(context);
        *used += processor_time().saturating_sub(before);
        match polled {
            Poll::Pending if *used > limit => Poll::Ready(None),
            polled => polled.map(Some),
        }
    })
    .await
}

/// Which resource limit a plugin call exceeded, so that the sandbox ended it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub(crate) enum Interruption {
    #[error("used too much memory")]
    Memory,
    #[error("called the host too often")]
    HostCalls,
}

/// Counts the memory use and the host function calls of one WebAssembly plugin instance.
pub(crate) struct Meter {
    memory_bytes: usize,
    host_calls: u64,
    memory_used: usize,
    host_called: u64,
    pub(crate) ended: Option<Interruption>,
}

impl Meter {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            memory_bytes: limits.memory_bytes,
            host_calls: limits.host_calls,
            memory_used: 0,
            host_called: 0,
            ended: None,
        }
    }

    fn end(&mut self, why: Interruption) -> wasmtime::Error {
        // Keep the first reason for interrupting the plugin call, because later ones are its consequences.
        self.ended.get_or_insert(why);
        why.into()
    }

    /// Runs whenever control passes between plugin code and host code.
    pub(crate) fn hook(&mut self, hook: CallHook) -> wasmtime::Result<()> {
        if matches!(hook, CallHook::CallingHost) {
            self.host_called += 1;
            if self.host_called > self.host_calls {
                return Err(self.end(Interruption::HostCalls));
            }
        }
        Ok(())
    }

    fn grow(&mut self, current: usize, desired: usize) -> wasmtime::Result<bool> {
        let used = self.memory_used.saturating_add(desired.saturating_sub(current));
        if used > self.memory_bytes {
            return Err(self.end(Interruption::Memory));
        }
        self.memory_used = used;
        Ok(true)
    }
}

/// Limits all memories and tables of an instance together; wasmtime's own limits apply to each one.
impl ResourceLimiter for Meter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.grow(current, desired)
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let element = size_of::<usize>();
        self.grow(current.saturating_mul(element), desired.saturating_mul(element))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sleeping_does_not_count_as_cpu_time() {
        let (limit, mut used) = (Duration::from_millis(100), Duration::ZERO);
        let stalled = async {
            std::thread::sleep(2 * limit);
            tokio::task::yield_now().await;
        };
        assert_eq!(metered(stalled, limit, &mut used).await, Some(()));
    }
}
