//! Blocks writes briefly while the layout changes.

use std::time::Duration;

use tokio::time::Instant;

use crate::rare_cell::RareCell;

/// The deadline until which writes are rejected.
#[derive(Default)]
pub(crate) struct WriteFreeze(RareCell<Option<Instant>>);

impl WriteFreeze {
    fn set(&self, until: Option<Instant>) {
        *self.0.lock() = until;
    }

    /// Blocks writes for `time`, or until [`end`](Self::end), if `is_empty` resolves to `true`. Returns the result of
    /// `is_empty`.
    pub(crate) async fn begin_if<E>(
        &self,
        time: Duration,
        is_empty: impl Future<Output = Result<bool, E>>,
    ) -> Result<bool, E> {
        self.set(Some(Instant::now() + time));
        // The check sees writes that started earlier; later ones are rejected.
        let is_empty = is_empty.await;
        if !matches!(is_empty, Ok(true)) {
            self.end();
        }
        is_empty
    }

    /// Blocks writes for `time`, or until [`end`](Self::end).
    pub(crate) fn begin(&self, time: Duration) {
        self.set(Some(Instant::now() + time));
    }

    pub(crate) fn end(&self) {
        self.set(None);
    }

    /// Returns whether writes are currently blocked.
    pub(crate) fn is_on(&self) -> bool {
        let until = self.0.lock_if_set().and_then(|until| *until);
        until.is_some_and(|until| Instant::now() < until)
    }
}
