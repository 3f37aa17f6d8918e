//! The `openraft` runtime, built on the seams that simulation replaces.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{self, Random, SystemRandom};
use openraft::async_runtime::AsyncOneshotSendExt;
use openraft::{AsyncRuntime, OptionalSend, TokioInstant};
use rand_core::{Error, RngCore};
use tokio::sync::oneshot;

/// How long Raft waits for the response to a request.
///
/// `openraft` would wait for only one heartbeat interval, and then send the same entries again. Each entry holds a whole layout, so
/// a node that is slow to store them would never catch up. A dead node needs no short timeout: the transport closes its connection,
/// and elections have their own timer.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Tokio, with tasks and random numbers from `kvs_core::env`. Timers are tokio's own, which a
/// simulation pauses.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SeamRuntime;

thread_local! {
    static RANDOM: RefCell<Option<Arc<dyn Random>>> = const { RefCell::new(None) };
}

impl SeamRuntime {
    /// Sets the random source for the next Raft instance that starts on this thread.
    ///
    /// `openraft` gets random numbers from a function without arguments. It calls it once, for the election timeout,
    /// before its startup future first yields. Calling this right before polling that future therefore gives each node
    /// its own source.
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
    type OneshotSender<T: OptionalSend> = SeamSender<T>;
    type OneshotReceiver<T: OptionalSend> = oneshot::Receiver<T>;
    type OneshotReceiverError = oneshot::error::RecvError;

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
        tokio::time::sleep_until(deadline)
    }

    /// `openraft` has no separate setting for the timeouts of its requests, so this lengthens them.
    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        tokio::time::timeout(duration.max(RESPONSE_TIMEOUT), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        tokio::time::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> SeamRng {
        SeamRng(
            RANDOM.with_borrow(|random| random.clone()).unwrap_or_else(|| Arc::new(SystemRandom)),
        )
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        let (sender, receiver) = oneshot::channel();
        (SeamSender(sender), receiver)
    }
}

/// Adapts a `kvs_core` random source for `openraft`.
pub(crate) struct SeamRng(Arc<dyn Random>);

impl RngCore for SeamRng {
    #[expect(clippy::cast_possible_truncation, reason = "any 32 of the random bits will do")]
    fn next_u32(&mut self) -> u32 {
        self.0.next_u64() as u32
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.0.fill(bytes);
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        self.0.fill(bytes);
        Ok(())
    }
}

/// The sending half of a oneshot channel.
pub(crate) struct SeamSender<T>(oneshot::Sender<T>);

impl<T: OptionalSend> AsyncOneshotSendExt<T> for SeamSender<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.0.send(value)
    }
}

impl<T> fmt::Debug for SeamSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SeamSender")
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::SeededRandom;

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
