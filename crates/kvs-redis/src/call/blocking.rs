//! How a command waits for another client's write.
//!
//! A waiting command holds no lock, admission budget or forwarded call. Its connection keeps reading the socket, so a
//! disconnect ends the wait.

use std::time::Duration;

use kvs::{DbaError, Outcome};
use kvs_frontend::port::shutdown::stopped;
use tokio::time::{Instant, sleep};

use super::context::Call;
use crate::state::Input;
use crate::wire::ErrorReply;

impl Call {
    /// Returns whether the client has given up on work that began at `started`.
    pub(crate) fn is_abandoned(&self, started: Instant) -> bool {
        self.blocking.as_ref().is_some_and(|it| it.has_given_up(started.elapsed()))
    }

    /// Fails if it has, so that nothing is removed for a client that won't read it.
    pub(crate) fn check_not_abandoned(&self, started: Instant) -> Result<(), DbaError> {
        if !self.is_abandoned(started) {
            return Ok(());
        }
        let reason = "the client closed its connection while the command was delayed".to_owned();
        Err(DbaError::Ring {
            operation: "pop",
            reason,
            outcome: Outcome::NotApplied,
            is_retryable: true,
        })
    }

    /// Fails if `CLIENT UNBLOCK … ERROR`, an outage or a change to the user has interrupted the command's wait.
    pub(crate) fn check_uninterrupted(&self) -> Result<(), ErrorReply> {
        self.interruption.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Waits for `event`, and counts the client as blocked during that time. Drops `event` and returns `None` after `timeout`,
    /// when the client disconnects, is unblocked or loses its rights, and when the server stops. Inside a transaction
    /// it returns `None` immediately.
    pub(crate) async fn block<T>(
        &self,
        timeout: Duration,
        event: impl Future<Output = T>,
    ) -> Option<T> {
        let blocking = self.blocking.as_deref()?;
        let unblocked = blocking.unblocked();
        let _blocked = blocking.begin_wait(&self.server.connections.blocked);
        let mut stop = self.server.stop.subscribe();
        tokio::select! {
            biased;
            () = blocking.until(Input::Closed) => None,
            () = stopped(&mut stop) => None,
            error = unblocked => {
                if let Some(error) = error {
                    self.interruption.get_or_init(|| ErrorReply::new(error));
                }
                None
            }
            error = self.revoked() => {
                self.interruption.get_or_init(|| error);
                None
            }
            value = event => Some(value),
            () = sleep(timeout) => None,
        }
    }
}
