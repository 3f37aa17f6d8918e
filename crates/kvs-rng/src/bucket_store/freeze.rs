//! Holding writes back for a moment, while the layout changes.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Until when nothing is written.
#[derive(Default)]
pub(crate) struct WriteFreeze(Mutex<Option<Instant>>);

impl WriteFreeze {
    fn set(&self, until: Option<Instant>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = until;
    }

    /// Holds writes back for `time`, or until it is [ended](Self::end), if nothing was written before, as
    /// `is_empty` finds out; says whether that is so.
    pub(crate) async fn begin_if<E>(
        &self,
        time: Duration,
        is_empty: impl Future<Output = Result<bool, E>>,
    ) -> Result<bool, E> {
        self.set(Some(Instant::now() + time));
        // What began before is seen here; what begins after is refused.
        let is_empty = is_empty.await;
        if !matches!(is_empty, Ok(true)) {
            self.end();
        }
        is_empty
    }

    /// Holds writes back for `time`, or until it is [ended](Self::end).
    pub(crate) fn begin(&self, time: Duration) {
        self.set(Some(Instant::now() + time));
    }

    pub(crate) fn end(&self) {
        self.set(None);
    }

    /// Whether writes are held back at present.
    pub(crate) fn is_on(&self) -> bool {
        let until = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        until.is_some_and(|until| Instant::now() < until)
    }
}
