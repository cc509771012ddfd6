//! The daemon's allocator, mimalloc, and the return of free memory to the system.

#![allow(clippy::disallowed_methods, reason = "it runs outside of any task")]
#![allow(unsafe_code, reason = "mimalloc has no safe calls for this")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::time::{Duration, Instant};

use libmimalloc_sys::{mi_malloc, mi_realloc};
use mimalloc::MiMalloc;

/// mimalloc, asked for an alignment only if its blocks may lack it. Its aligned calls are slower, and take a larger block
/// whenever they find no free one at once.
pub struct Allocator;

/// Every block is aligned to so many bytes.
const WORD: usize = align_of::<usize>();

// SAFETY: all blocks are mimalloc's, which frees and resizes them whichever of its calls has made them. The calls without
// an alignment are used only for those that every block has.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.align() {
            ..=WORD => unsafe { mi_malloc(layout.size()).cast() },
            _ => unsafe { MiMalloc.alloc(layout) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match layout.align() {
            ..=WORD => unsafe { mi_realloc(block.cast(), size).cast() },
            _ => unsafe { MiMalloc.realloc(block, layout, size) },
        }
    }
}

const EVERY: Duration = Duration::from_secs(2);

/// For a thread that is about to wait. Most calls only read the clock.
///
/// mimalloc returns memory only while it allocates. A daemon that has become idle would keep what its last large piece
/// of work has freed.
pub(crate) fn release_free_memory() {
    thread_local!(static RELEASED: Cell<Option<Instant>> = const { Cell::new(None) });
    let now = Instant::now();
    if RELEASED.get().is_none_or(|released| now - released >= EVERY) {
        RELEASED.set(Some(now));
        // SAFETY: it takes no pointer, any thread may call it at any time, and it leaves allocated blocks alone.
        unsafe { libmimalloc_sys::mi_collect(false) };
    }
}
