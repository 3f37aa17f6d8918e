//! A dedicated thread for large writes.
//!
//! On the caller's thread, a large write would delay other tasks. All large writes share one thread because allocators
//! cache freed memory per thread, so a pool would retain several write buffers.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::thread::Builder;

use tokio::sync::oneshot;

use crate::env::blocking;

/// The size above which a write goes to the dedicated thread.
pub(super) const LONG_BYTES: usize = 64 << 10;
/// The queue's capacity. Further writes run on the blocking pool.
const QUEUED_MAX: usize = 64;

type Write = Box<dyn FnOnce() + Send>;

/// The thread for large writes. It starts with the first one and exits when this is dropped.
#[derive(Default)]
pub(super) struct LongWrites(OnceLock<SyncSender<Write>>);

impl LongWrites {
    /// Runs `write` to completion, even if the future is dropped. A panic propagates to the caller.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        write: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (done, outcome) = oneshot::channel();
        let write = Box::new(move || {
            // The caller may have stopped waiting.
            let _ = done.send(catch_unwind(AssertUnwindSafe(write)));
        });
        // The queue is full, or the thread failed to start.
        if let Err(TrySendError::Full(write) | TrySendError::Disconnected(write)) =
            self.0.get_or_init(start).try_send(write)
        {
            blocking(write).await;
        }
        match outcome.await {
            Ok(Ok(done)) => done,
            Ok(Err(panic)) => resume_unwind(panic),
            // The runtime is shutting down and dropped the write, so the result will never be used.
            Err(_dropped) => std::future::pending().await,
        }
    }
}

fn start() -> SyncSender<Write> {
    let (queue, writes) = sync_channel::<Write>(QUEUED_MAX);
    let started = Builder::new().name("kvs-write".to_owned()).spawn(move || {
        writes.into_iter().for_each(|write| write());
    });
    if let Err(error) = started {
        tracing::warn!(%error, "can't start the thread for large writes; using the blocking pool");
    }
    queue
}

#[cfg(test)]
mod tests {
    use std::thread;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn long_writes_share_a_thread_and_none_is_lost() {
        let writes = LongWrites::default();
        let name = || thread::current().name().map(str::to_owned);
        assert_eq!(writes.run(name).await.as_deref(), Some("kvs-write"));
        let all = join_all((0..3 * QUEUED_MAX).map(|n| writes.run(move || n))).await;
        assert!(all.into_iter().eq(0..3 * QUEUED_MAX));
    }

    #[tokio::test]
    async fn a_panicking_write_only_affects_its_caller() {
        let writes = std::sync::Arc::new(LongWrites::default());
        let panics = crate::env::spawn({
            let writes = writes.clone();
            async move { writes.run(|| panic!("no luck")).await }
        });
        assert!(panics.await.unwrap_err().is_panic());
        assert_eq!(writes.run(|| 1).await, 1);
    }
}
