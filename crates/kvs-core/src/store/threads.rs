//! Limits the threads that wait for the engine, if the process has a memory budget.
//!
//! Allocators keep memory per thread, and a block that a thread reads into the cache stays in that thread's heap. With a
//! thread for each waiting client, those heaps outgrow the cache.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::env::blocking;
use crate::memory::MemoryBudget;

/// The memory budget allows one reader thread per this many bytes.
const BUDGET_BYTES_PER_READER: u64 = 16 << 20;
/// The same for writer threads. They only wait for a stall to end, so more of them would gain nothing.
const BUDGET_BYTES_PER_WRITER: u64 = 64 << 20;
/// The size of tokio's blocking pool.
const THREADS_MAX: u64 = 512;

/// A share of the blocking pool. Clones share the limit.
#[derive(Clone)]
pub(super) struct Threads(Option<Arc<Semaphore>>);

/// No limit besides that of the pool.
pub(super) static UNLIMITED: Threads = Threads(None);

/// Returns the number of reader threads that the memory budget allows, if there is one.
pub(super) fn readers_max() -> Option<usize> {
    limit(BUDGET_BYTES_PER_READER)
}

fn limit(budget_bytes_per_thread: u64) -> Option<usize> {
    let threads = MemoryBudget::current()?.bytes() / budget_bytes_per_thread;
    Some(threads.min(THREADS_MAX) as usize)
}

impl Threads {
    pub(super) fn readers() -> Self {
        Self::new(readers_max())
    }

    pub(super) fn writers() -> Self {
        Self::new(limit(BUDGET_BYTES_PER_WRITER))
    }

    fn new(limit: Option<usize>) -> Self {
        Self(limit.map(|threads| Arc::new(Semaphore::new(threads))))
    }

    /// Runs `job` on the blocking pool, once the limit allows it.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let permit = match &self.0 {
            Some(threads) => threads.clone().acquire_owned().await.ok(),
            None => None,
        };
        blocking(move || {
            let _permit = permit;
            job()
        })
        .await
    }
}
