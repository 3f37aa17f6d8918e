//! Task spawning.

use futures_core::future::BoxFuture;
use tokio::task::JoinHandle;

use super::Pause;

/// Spawns `future` on the current runtime.
///
/// # Panics
/// Panics if called outside a runtime.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    spawn_boxed(Box::pin(future))
}

/// Takes a boxed future, so that tokio's task code is compiled once per output type, and not once per future.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub(super) fn spawn_boxed<T: Send + 'static>(future: BoxFuture<'static, T>) -> JoinHandle<T> {
    tokio::spawn(match Pause::current() {
        None => future,
        Some(pause) => Box::pin(pause.over(future)),
    })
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
