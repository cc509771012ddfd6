//! The daemon's allocator, mimalloc, and the return of free memory to the system.

#![allow(clippy::disallowed_methods, reason = "it runs outside of any task")]
#![allow(unsafe_code, reason = "mimalloc has no safe calls for this")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::time::{Duration, Instant};

use libmimalloc_sys::{mi_malloc, mi_realloc};
use mimalloc::MiMalloc;

/// mimalloc, using its aligned calls only for alignments above a word. Those calls are slower, and allocate a larger
/// block whenever no suitable one is free.
pub struct Allocator;

/// The alignment that every mimalloc block has, in bytes.
const WORD: usize = align_of::<usize>();

// SAFETY: all blocks come from mimalloc, which can free and resize a block whichever of its functions allocated it. The
// unaligned functions are used only for alignments that every block has.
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

/// Returns this thread's free memory to the system, at most once per `EVERY`. Call it before a thread goes idle. Most
/// calls only read the clock.
///
/// By itself, mimalloc returns memory only during allocations, so an idle daemon would keep the memory that its last
/// large task freed.
pub(crate) fn release_free_memory() {
    thread_local!(static RELEASED: Cell<Option<Instant>> = const { Cell::new(None) });
    let now = Instant::now();
    if RELEASED.get().is_none_or(|released| now - released >= EVERY) {
        RELEASED.set(Some(now));
        // SAFETY: `mi_collect` takes no pointer, may be called from any thread at any time, and leaves allocated blocks
        // alone.
        unsafe { libmimalloc_sys::mi_collect(false) };
    }
}
