//! Limits the threads that wait for the engine, if the process has a memory budget.
//!
//! Allocators keep memory per thread, and a block that a thread reads into the cache stays in that thread's heap. With a
//! thread for each waiting client, those heaps outgrow the cache.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::env::blocking;
use crate::memory::MemoryBudget;

/// The memory budget allows one thread per this many bytes.
const BUDGET_BYTES_PER_THREAD: u64 = 16 << 20;
/// The size of tokio's blocking pool.
const THREADS_MAX: u64 = 512;

/// A share of the blocking pool. Clones share the limit.
#[derive(Clone)]
pub(super) struct Threads(Option<Arc<Semaphore>>);

/// No limit besides that of the pool.
pub(super) static UNLIMITED: Threads = Threads(None);

/// Returns the number of threads that the memory budget allows, if there is one.
pub(super) fn limit() -> Option<usize> {
    let threads = MemoryBudget::current()?.bytes() / BUDGET_BYTES_PER_THREAD;
    Some(threads.min(THREADS_MAX) as usize)
}

impl Threads {
    pub(super) fn within_budget() -> Self {
        Self(limit().map(|threads| Arc::new(Semaphore::new(threads))))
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
