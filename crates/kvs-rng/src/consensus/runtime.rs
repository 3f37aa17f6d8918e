//! The `openraft` runtime, built on the seams that simulation replaces.

use std::cell::RefCell;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{self, Random, SystemRandom};
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime};
use rand::TryRng;

use super::fifo_watch::FifoWatch;

/// Tokio, with tasks and random numbers from `kvs_core::env`. Timers are tokio's own, which a
/// simulation pauses.
#[derive(Debug)]
pub(crate) struct SeamRuntime(TokioRuntime);

thread_local! {
    static RANDOM: RefCell<Option<Arc<dyn Random>>> = const { RefCell::new(None) };
}

impl SeamRuntime {
    /// Sets the random source for the election timeouts that are drawn on this thread.
    ///
    /// `openraft` gets random numbers from a function without arguments. A simulation has one thread, so its nodes share the seeded
    /// source of the last one that started.
    pub(crate) fn draw_from(random: Arc<dyn Random>) {
        RANDOM.set(Some(random));
    }
}

impl AsyncRuntime for SeamRuntime {
    type JoinError = tokio::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = tokio::task::JoinHandle<T>;
    type Sleep = tokio::time::Sleep;
    type Instant = TokioInstant;
    type TimeoutError = tokio::time::error::Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = tokio::time::Timeout<T>;
    type ThreadLocalRng = SeamRng;
    type Mpsc = TokioMpsc;
    type Watch = FifoWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        env::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        tokio::time::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        tokio::time::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> SeamRng {
        SeamRng(
            RANDOM.with_borrow(|random| random.clone()).unwrap_or_else(|| Arc::new(SystemRandom)),
        )
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

/// Adapts a `kvs_core` random source for `openraft`.
pub(crate) struct SeamRng(Arc<dyn Random>);

impl TryRng for SeamRng {
    type Error = Infallible;

    #[expect(clippy::cast_possible_truncation, reason = "any 32 of the random bits will do")]
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(self.0.next_u64() as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill(bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::SeededRandom;
    use rand::Rng;

    use super::*;

    #[test]
    fn the_same_seed_gives_the_same_numbers() {
        let draw = || {
            SeamRuntime::draw_from(Arc::new(SeededRandom::new(7)));
            let mut rng = SeamRuntime::thread_rng();
            (rng.next_u64(), rng.next_u32())
        };
        assert_eq!(draw(), draw());
    }
}
