//! Returns free memory to the system.
//!
//! mimalloc does that only while it allocates. A daemon that has become idle would keep what its last large piece of
//! work has freed.

#![allow(unsafe_code, reason = "mimalloc has no safe call for this")]

use std::cell::Cell;
use std::time::{Duration, Instant};

const EVERY: Duration = Duration::from_secs(2);

/// For a thread that is about to wait. Most calls only read the clock.
pub(crate) fn release_free_memory() {
    thread_local!(static RELEASED: Cell<Option<Instant>> = const { Cell::new(None) });
    let now = Instant::now();
    if RELEASED
        .get()
        .is_none_or(|released| now - released >= EVERY)
    {
        RELEASED.set(Some(now));
        // SAFETY: it takes no pointer, any thread may call it at any time, and it leaves allocated blocks alone.
        unsafe { libmimalloc_sys::mi_collect(false) };
    }
}
