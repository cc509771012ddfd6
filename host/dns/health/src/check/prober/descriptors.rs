//! How many file descriptors probes may use.
//!
//! Each probe of a silent server holds a descriptor for its whole timeout, so a large outage needs thousands at once.
//! Probes have a share of their own, and borrow more while the process has plenty.

use std::io::stderr;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};

/// How many descriptors probes have borrowed. Like the descriptors themselves, the count belongs to the process.
static BORROWED: AtomicUsize = AtomicUsize::new(0);

/// The file descriptors that a member's probes may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DescriptorShare {
    /// How many descriptors probes may always use.
    pub own: usize,
    /// Probes may use more while the whole process has fewer than this many open.
    pub borrowed_below: usize,
}

impl DescriptorShare {
    /// How many descriptors the probes of this process use beyond their own. The lender must do without them.
    pub fn borrowed() -> usize {
        BORROWED.load(Ordering::Relaxed)
    }
}

impl Default for DescriptorShare {
    fn default() -> Self {
        Self { own: Semaphore::MAX_PERMITS, borrowed_below: 0 }
    }
}

/// A probe's right to a descriptor: one of the probes' own, or else a borrowed one.
pub(super) struct DescriptorPermit<'a>(Option<SemaphorePermit<'a>>);

impl<'a> DescriptorPermit<'a> {
    fn new(own: Option<SemaphorePermit<'a>>) -> Self {
        if own.is_none() {
            BORROWED.fetch_add(1, Ordering::Relaxed);
        }
        Self(own)
    }
}

impl Drop for DescriptorPermit<'_> {
    fn drop(&mut self) {
        if self.0.is_none() {
            BORROWED.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

pub(super) struct Descriptors {
    share: DescriptorShare,
    own: Semaphore,
}

impl Descriptors {
    pub(super) fn new(share: DescriptorShare) -> Self {
        Self { share, own: Semaphore::new(share.own.clamp(1, Semaphore::MAX_PERMITS)) }
    }

    /// Waits until a probe may open a descriptor.
    pub(super) async fn take(&self) -> DescriptorPermit<'_> {
        DescriptorPermit::new(match self.own.try_acquire() {
            Ok(permit) => Some(permit),
            Err(_) if self.may_borrow() => None,
            Err(_) => self.own.acquire().await.ok(),
        })
    }

    /// Whether an optional probe leaves enough descriptors for the first probes of other targets.
    pub(super) fn are_plenty(&self) -> bool {
        self.own.available_permits() > self.share.own / 2 || self.may_borrow()
    }

    /// A new descriptor always gets the lowest free number. So borrowing stops before probes can raise the number of
    /// open ones beyond the limit.
    fn may_borrow(&self) -> bool {
        let lowest = stderr().as_fd().try_clone_to_owned().map(|it| it.as_raw_fd());
        lowest.is_ok_and(|it| usize::try_from(it).is_ok_and(|it| it < self.share.borrowed_below))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn probes_exceed_their_share_only_while_the_process_has_plenty() {
        for (borrowed_below, has_plenty) in [(3, false), (1 << 20, true)] {
            let descriptors = Descriptors::new(DescriptorShare { own: 2, borrowed_below });
            assert!(descriptors.are_plenty());
            let own = [descriptors.take().await, descriptors.take().await];
            assert_eq!(descriptors.are_plenty(), has_plenty);
            let third = descriptors.take().now_or_never();
            assert_eq!(third.is_some(), has_plenty);
            assert_eq!(DescriptorShare::borrowed(), usize::from(has_plenty));
            drop((own, third));
            let _own_again = descriptors.take().await;
            assert_eq!(DescriptorShare::borrowed(), 0);
        }
    }
}
