//! Counts allocations, for the tests that pin how many a request makes.
//!
//! Such a test is a binary of its own, because it installs [`Counting`] as the global allocator. Its runtime has one thread, so
//! that the client and the server share a count.
#![expect(unsafe_code, reason = "an allocator can't be written without it")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// How often [`median`] sends a request.
pub const ROUNDS: usize = 101;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// The system's allocator, with a count for each thread. Growing a block counts as an allocation.
pub struct Counting;

// SAFETY: every call is passed on to `System` unchanged. Counting neither allocates nor unwinds.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get().wrapping_add(1));
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(block, layout) }
    }
}

/// Returns the number of allocations that this thread makes until `work` is done.
pub async fn count(work: impl Future<Output = ()>) -> u64 {
    let before = ALLOCATIONS.get();
    work.await;
    ALLOCATIONS.get() - before
}

/// Calls `send` with the number of each round, and returns the median of its counts. That leaves out background tasks and
/// cold caches.
pub async fn median(mut send: impl AsyncFnMut(usize) -> u64) -> u64 {
    let mut counts = Vec::new();
    for round in 0..ROUNDS {
        counts.push(send(round).await);
    }
    counts.sort_unstable();
    counts.swap_remove(ROUNDS / 2)
}

/// Asserts that the count of each request is within its limit. A failure shows all of them.
#[track_caller]
pub fn assert_within<'a>(limits: impl IntoIterator<Item = (&'a str, u64)>, counts: &[u64]) {
    let (mut table, mut is_within) = (String::new(), true);
    for ((request, limit), &count) in limits.into_iter().zip(counts) {
        table += &format!("{count:>4} of {limit:>4}  {request}\n");
        is_within &= (1..=limit).contains(&count);
    }
    assert!(is_within, "a request makes too many allocations, or none were counted:\n{table}");
}
