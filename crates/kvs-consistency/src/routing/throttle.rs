//! A concurrency limit for the reads of waiting readers.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::DbaError;
use kvs_core::env::Background;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// How long a read keeps its permit. A slower one is probably waiting for a failed node, and must not delay the reads of other
/// entities.
const PERMIT_LEASE: Duration = Duration::from_millis(100);

/// Limits how many [waiters](crate::Waiter) read at once.
///
/// One commit or one failover can wake thousands of them. They queue here, instead of in front of other commands.
#[derive(Debug)]
pub struct ReadThrottle(Arc<Semaphore>);

impl ReadThrottle {
    /// Creates a throttle that runs `reads` at a time. Choose well below the transport's limit on concurrent requests.
    pub fn new(reads: u16) -> Self {
        Self(Arc::new(Semaphore::new(reads.max(1).into())))
    }

    /// Runs `read` once a permit is free. It runs in its own task, so that a stream that is no longer polled holds no permit. Dropping
    /// the future cancels it.
    pub(crate) async fn run<T, E>(
        &self,
        read: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbaError> + Send + 'static,
    {
        let (permits, (sender, result)) = (self.0.clone(), oneshot::channel());
        let _task = Background::run(async move {
            let permit = permits.acquire().await;
            let mut read = Box::pin(read);
            let fast = timeout(PERMIT_LEASE, &mut read).await;
            drop(permit);
            let _ = sender.send(match fast {
                Ok(result) => result,
                Err(_elapsed) => read.await,
            });
        });
        // The task ends without a result only if the runtime shuts down or the read panics.
        result.await.unwrap_or_else(|_| Err(DbaError::Deadline { operation: "read" }.into()))
    }
}
