//! The global allocator: mimalloc, tuned to stay within the [memory budget](kvs::memory).
//!
//! It also serves RocksDB. A put on a cluster costs about 25% less than with the system allocator.
//!
//! mimalloc holds on to freed memory in two ways. A block that another thread has freed is reused only after its own thread
//! has made a hundred more slow allocations, which is 100 MiB per thread with values of 1 MiB. And free pages return to the
//! system after up to 100 ms, in which a busy node frees about as much again.
#![expect(unsafe_code, reason = "an allocator can't be written or configured without it")]

mod thread_cache;

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

use mimalloc::MiMalloc;

use thread_cache::Class;

/// Smaller blocks don't count towards a collection. A hundred of them are negligible.
const LARGE_BYTES: usize = 8 << 10;

/// A thread collects its heap each time it has allocated this much in large blocks.
static COLLECT_BYTES: AtomicUsize = AtomicUsize::new(usize::MAX);

thread_local! {
    /// What this thread has allocated in large blocks since its last collection.
    static ALLOCATED_BYTES: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: these are the signatures in `mimalloc.h`. Both functions accept any arguments, on any thread.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    safe fn mi_option_set(option: std::ffi::c_int, value: std::ffi::c_long);
}

/// Limits the freed memory that the allocator keeps to a small part of `budget`.
pub(crate) fn fit_into(budget: kvs::memory::MemoryBudget) {
    /// `mi_option_purge_delay`.
    const PURGE_DELAY: std::ffi::c_int = 15;
    /// Below this budget, pages are returned at once. That halves the throughput of values of 1 MiB.
    const EAGER_PURGE_BELOW: u64 = 1 << 30;

    let bytes = usize::try_from(budget.bytes() / 256).unwrap_or(usize::MAX);
    COLLECT_BYTES.store(bytes, Ordering::Relaxed);
    if budget.bytes() < EAGER_PURGE_BELOW {
        mi_option_set(PURGE_DELAY, 0);
    }
}

/// mimalloc behind a [cache of small blocks](thread_cache), with a collection after a certain amount of large allocations.
pub(crate) struct Allocator;

#[inline]
fn before_allocating(bytes: usize) {
    if bytes > LARGE_BYTES {
        let allocated = ALLOCATED_BYTES.get().saturating_add(bytes);
        let is_due = allocated > COLLECT_BYTES.load(Ordering::Relaxed);
        ALLOCATED_BYTES.set(if is_due { 0 } else { allocated });
        if is_due {
            mi_collect(false);
        }
    }
}

/// Returns the layout that mimalloc gets for `layout`.
#[inline]
fn padded(layout: Layout) -> Layout {
    Class::of(layout).map_or(layout, Class::layout)
}

// SAFETY: every block comes from `MiMalloc` with its padded layout, and the cache hands it out only for layouts that are
// padded to the same one. Neither the cache nor `before_allocating` allocates or unwinds.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if let Some(block) = Class::of(layout).and_then(Class::take) {
            return block.as_ptr();
        }
        before_allocating(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { MiMalloc.alloc(padded(layout)) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        before_allocating(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { MiMalloc.alloc_zeroed(padded(layout)) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that this layout is valid.
        let new = unsafe { Layout::from_size_align_unchecked(size, layout.align()) };
        if Class::of(layout).or(Class::of(new)).is_none() {
            before_allocating(size);
            // SAFETY: the caller upholds the same contract, and neither layout is padded.
            return unsafe { MiMalloc.realloc(block, layout, size) };
        }
        if padded(layout) == padded(new) {
            return block;
        }
        // SAFETY: the caller owns `block`. The new block is another one, and both have at least the size that is copied.
        unsafe {
            let moved = self.alloc(new);
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, layout.size().min(size));
                self.dealloc(block, layout);
            }
            moved
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller no longer uses the block, which has the padded layout.
        unsafe {
            if !Class::of(layout).is_some_and(|class| class.keep(block)) {
                MiMalloc.dealloc(block, padded(layout));
            }
        }
    }
}
