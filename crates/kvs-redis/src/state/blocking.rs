//! Support for commands that wait for another client's write.
//!
//! A blocked command holds no lock, no admission budget and no forwarded call. While it waits, its connection keeps reading
//! the socket and reports here what it finds, so that a disconnect ends the wait immediately.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use super::subscription::Subscription;

const UNBLOCKED: &str = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
/// A client that half-closes its connection does so right after its last request. One that closes it after waiting this
/// long for a reply has timed out.
pub(crate) const PATIENCE_MIN: Duration = Duration::from_millis(500);

/// The input received from a client since its command blocked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Input {
    #[default]
    Nothing,
    /// The client has sent another request.
    Request,
    /// The client has closed at least its sending side. A server can't tell that from a full disconnect.
    Closed,
    /// The client has done so after it had waited for at least [`PATIENCE_MIN`].
    HungUp,
    /// It has hung up while no command was blocked, so it has timed out on a slow one and reads no more replies.
    GaveUp,
}

/// The state that a connection shares with its blocking commands and its pops.
#[derive(Default)]
pub(crate) struct Blocking {
    input: watch::Sender<Input>,
    waits: parking_lot::Mutex<Waits>,
    /// Ends the waits of the blocked commands, with their error if they must fail.
    unblock: watch::Sender<Option<&'static str>>,
    /// The names that the client has added with `ENTITY.WAIT`.
    pub(crate) subscription: Mutex<Option<Subscription>>,
}

#[derive(Default)]
struct Waits {
    /// The number of the connection's commands that are blocked. A pipeline can have several.
    count: usize,
    /// Since when `count` has been above 0.
    since: Option<Instant>,
    /// How long it was above 0 before that.
    earlier: Duration,
}

impl Waits {
    fn total(&self) -> Duration {
        self.earlier + self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Blocking {
    /// Records what the client has done. The end of its input is final.
    pub(crate) fn report(&self, input: Input) {
        let has_given_up = input == Input::HungUp && !self.is_blocked();
        let input = if has_given_up { Input::GaveUp } else { input };
        self.input.send_if_modified(|current| {
            let is_new = *current != input && *current < Input::Closed;
            if is_new {
                *current = input;
            }
            is_new
        });
    }

    /// Counts the client among the `blocked_clients` until the guard is dropped.
    pub(crate) fn begin_wait<'a>(&'a self, blocked_clients: &'a AtomicU64) -> Blocked<'a> {
        let mut waits = self.waits.lock();
        waits.count += 1;
        if waits.count == 1 {
            waits.since = Some(Instant::now());
            blocked_clients.fetch_add(1, Ordering::Relaxed);
        }
        Blocked(blocked_clients, self)
    }

    /// Returns a future that waits until the client is unblocked after this call. It yields the error, if there is one.
    pub(crate) fn unblocked(&self) -> impl Future<Output = Option<&'static str>> + use<> {
        let mut unblock = self.unblock.subscribe();
        async move { unblock.changed().await.ok().and_then(|()| *unblock.borrow()) }
    }

    /// Returns whether a command of the client is blocked.
    pub(crate) fn is_blocked(&self) -> bool {
        self.waits.lock().count > 0
    }

    /// Returns the total time in which a command of the client was blocked.
    pub(crate) fn blocked_time(&self) -> Duration {
        self.waits.lock().total()
    }

    /// Ends the waits of the client's commands, like a timeout or with an error. Returns whether there were any.
    pub(crate) fn unblock(&self, is_error: bool) -> bool {
        self.unblock.send(is_error.then_some(UNBLOCKED)).is_ok()
    }

    /// Ends the waits of the client's commands with `error`. A running pop isn't cancelled.
    pub(crate) fn interrupt(&self, error: &'static str) {
        self.unblock.send_replace(Some(error));
    }

    /// Returns whether the client has closed at least its sending side.
    pub(crate) fn is_closed(&self) -> bool {
        *self.input.borrow() >= Input::Closed
    }

    /// Returns whether the client has given up on a command that has run for `duration`, not counting blocked time.
    pub(crate) fn has_given_up(&self, duration: Duration) -> bool {
        let input = *self.input.borrow();
        input == Input::GaveUp || (input == Input::HungUp && duration >= PATIENCE_MIN)
    }

    /// Returns whether the client has given up even on the commands that haven't started.
    pub(crate) fn has_left(&self) -> bool {
        self.has_given_up(Duration::ZERO)
    }

    /// Waits until the client has done at least `input`.
    pub(crate) async fn until(&self, input: Input) {
        // The channel can't close, because `self` holds the sender.
        let _ = self.input.subscribe().wait_for(|current| *current >= input).await;
    }
}

/// Counts a client as blocked until it is dropped.
pub(crate) struct Blocked<'a>(&'a AtomicU64, &'a Blocking);

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        let Self(blocked_clients, client) = self;
        let mut waits = client.waits.lock();
        waits.count -= 1;
        if waits.count == 0 {
            (waits.earlier, waits.since) = (waits.total(), None);
            blocked_clients.fetch_sub(1, Ordering::Relaxed);
        }
    }
}
