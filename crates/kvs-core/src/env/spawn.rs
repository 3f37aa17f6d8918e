//! Task spawning.

use futures_core::future::BoxFuture;
use tokio::task::JoinHandle;

use super::Pause;

/// Spawns `future` on the current runtime.
///
/// # Panics
/// Panics if called outside a runtime.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    match Pause::current() {
        None => tokio::spawn(future),
        // Boxed, so that not every future is compiled twice.
        Some(pause) => tokio::spawn(pause.over(Box::pin(future) as BoxFuture<'static, _>)),
    }
}

/// A task that is aborted when its handle is dropped.
#[derive(Debug)]
pub struct Background(JoinHandle<()>);

impl Background {
    /// Runs `future` until it is done or the handle is dropped.
    pub fn run(future: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(spawn(future))
    }

    /// Returns whether the task has finished, or was dropped with its runtime.
    pub fn is_over(&self) -> bool {
        self.0.is_finished()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.0.abort();
    }
}
