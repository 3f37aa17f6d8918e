//! The outcome that callers wait for after they have submitted an entry or a read.

use std::pin::pin;
use std::sync::OnceLock;

use kvs_core::Outcome;
use tokio::sync::Notify;

use crate::log::entry::Position;

/// The successful outcome of a ticket.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Completion {
    /// The entry is committed at this position.
    Done(Position),
    /// A majority has confirmed the read.
    Confirmed,
}

/// The outcome of one entry or read confirmation. All commands of a batch share it.
#[derive(Default)]
pub(crate) struct Ticket {
    /// The position of a batch's entry, once it is appended.
    pub(crate) entry: OnceLock<Position>,
    outcome: OnceLock<Result<Completion, Outcome>>,
    resolved: Notify,
}

impl Ticket {
    pub(super) fn resolve(&self, outcome: Result<Completion, Outcome>) {
        self.outcome.get_or_init(|| outcome);
        self.resolved.notify_waiters();
    }

    /// Returns the outcome if it is known.
    pub(crate) fn try_outcome(&self) -> Option<Result<Completion, Outcome>> {
        self.outcome.get().copied()
    }

    /// Waits for the outcome. There is none if the node shuts down, so the caller needs a timeout.
    pub(crate) async fn outcome(&self) -> Result<Completion, Outcome> {
        loop {
            let mut resolved = pin!(self.resolved.notified());
            resolved.as_mut().enable();
            if let Some(outcome) = self.try_outcome() {
                return outcome;
            }
            resolved.await;
        }
    }
}
