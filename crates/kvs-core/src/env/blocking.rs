//! Helpers for blocking work and for futures that must not be cancelled.

use std::any::Any;
use std::task::Poll;

use tokio::runtime::Handle;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::task::JoinHandle;

use super::Pause;
use super::spawn::spawn_boxed;

/// The result of blocking work, of any type.
type Erased = Box<dyn Any + Send>;

/// Runs `work` on the runtime's blocking pool. It runs inline if there is no runtime, and in a [simulated process](Pause),
/// where a second thread would make the order of events unpredictable.
///
/// The work runs to completion even if the future is dropped. A panic in `work` propagates to the caller.
pub async fn blocking<T, F>(work: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let runtime = Handle::try_current().ok();
    let Some(runtime) = runtime.filter(|_| Pause::current().is_none()) else { return work() };
    let result = joined(start(&runtime, Box::new(move || Box::new(work())))).await;
    *result.downcast().unwrap_or_else(|_| unreachable!("the work returns a `T`"))
}

/// Has no type parameters, so that tokio's task code is compiled once for all blocking work.
#[inline(never)]
fn start(runtime: &Handle, work: Box<dyn FnOnce() -> Erased + Send>) -> JoinHandle<Erased> {
    runtime.spawn_blocking(work)
}

/// Runs `work` that takes at most a few milliseconds: inline if the runtime has other worker threads, and like
/// [`blocking`] otherwise. Switching threads often costs more than such work.
pub async fn quick<T, F>(work: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let threads = Handle::try_current().map(|it| it.metrics().num_workers());
    if threads.is_ok_and(|threads| threads > 1) { work() } else { blocking(work).await }
}

/// Starts `work` on the blocking pool without waiting for it, or runs it inline if there is no runtime. A runtime that
/// shuts down may drop it before it starts.
pub fn in_background(work: impl FnOnce() + Send + 'static) {
    match Handle::try_current() {
        Ok(runtime) => drop(start(
            &runtime,
            Box::new(move || {
                work();
                Box::new(())
            }),
        )),
        Err(_) => work(),
    }
}

/// Awaits `future`, which runs to completion even if the caller is cancelled.
///
/// Spawns a task only if the future is not ready on its first poll.
pub fn uncancelled<T, F>(future: F) -> impl Future<Output = T> + Send
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    // Box before the first poll, to keep the returned future small.
    let mut future = Box::pin(future);
    async move {
        let first = std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await;
        if let Poll::Ready(done) = first {
            return done;
        }
        if Handle::try_current().is_err() {
            return future.await;
        }
        joined(spawn_boxed(future)).await
    }
}

/// Waits for another thread's reply, and returns `None` if it sends none. A simulated process doesn't yield, because the
/// simulation would continue for as long as that thread happens to take.
pub(crate) async fn from_thread<T>(mut reply: oneshot::Receiver<T>) -> Option<T> {
    if Pause::current().is_none() {
        return reply.await.ok();
    }
    loop {
        match reply.try_recv() {
            Err(TryRecvError::Empty) => std::thread::yield_now(),
            received => return received.ok(),
        }
    }
}

async fn joined<T>(task: JoinHandle<T>) -> T {
    match task.await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, so the result will never be used.
            Err(_) => std::future::pending().await,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[tokio::test]
    async fn a_simulated_process_uses_no_other_thread() {
        let (here, work) = (thread::current().id(), || thread::current().id());
        assert_eq!(Pause::default().over(blocking(work)).await, here);
        assert_ne!(blocking(work).await, here);
    }

    #[test]
    fn a_simulated_process_waits_for_a_thread_without_yielding() {
        let (sender, reply) = oneshot::channel();
        thread::spawn(move || sender.send(7));
        let waiting = Pause::default().over(from_thread(reply));
        assert_eq!(futures_util::FutureExt::now_or_never(waiting), Some(Some(7)));
    }

    #[test]
    fn quick_work_runs_inline_if_there_are_other_threads() {
        let here = thread::current().id();
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        for (threads, is_here) in [(2, true), (1, false)] {
            let runtime = runtime.worker_threads(threads).build().unwrap();
            let ran = runtime.block_on(quick(|| thread::current().id()));
            assert_eq!(ran == here, is_here, "{threads} threads");
        }
    }
}
