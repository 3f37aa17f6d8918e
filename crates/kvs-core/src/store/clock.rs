//! A store's time, which never goes back.

use std::sync::Arc;

use super::Store;
use crate::data_dir::{self, clock_file::ClockFile};
use crate::engine::Engine;
use crate::env::{Env, SteadyClock};
use crate::error::Result;

/// A store's clock, and the file that it is saved in.
pub(super) struct SavedClock {
    clock: Arc<SteadyClock>,
    _file: Option<ClockFile>,
}

impl Store {
    /// Returns a handle that takes its time from `clock`. A store with a data directory raises the clock to the time of
    /// its previous run, and saves the time there until the last such handle is dropped.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use kvs_core::Store;
    /// use kvs_core::env::{Env, SteadyClock, TimeFloor};
    ///
    /// let clock = Arc::new(SteadyClock::new(Env::manual(1_000, 1).0.clock));
    /// let store = Store::memory().with_clock(clock.clone());
    /// clock.raise(TimeFloor { resets: 0, time_ms: 9_000 });
    /// assert_eq!(store.env().clock.now_ms(), 9_000);
    /// store.reset_clock();
    /// assert_eq!(store.env().clock.now_ms(), 1_000);
    /// ```
    #[must_use]
    pub fn with_clock(&self, clock: Arc<SteadyClock>) -> Self {
        let file = self.engine.folder().and_then(|dir| {
            let opened = ClockFile::open(dir, clock.clone()).inspect_err(|error| {
                tracing::warn!(%error, "can't write the CLOCK file; time may go back after a restart");
            });
            opened.ok()
        });
        let env = Env { clock: clock.clone(), ..self.env.clone() };
        Self { clock: Some(Arc::new(SavedClock { clock, _file: file })), env, ..self.clone() }
    }

    /// Lets the clock of [`with_clock`](Self::with_clock) go back to its source.
    pub fn reset_clock(&self) {
        if let Some(SavedClock { clock, .. }) = self.clock.as_deref() {
            clock.raise(clock.floor().reset());
        }
    }

    /// Deletes the time of the previous run. Call it before [`with_clock`](Self::with_clock).
    ///
    /// ```
    /// kvs_core::Store::memory().forget_time()?;
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn forget_time(&self) -> Result<()> {
        let Some(dir) = self.engine.folder() else { return Ok(()) };
        ClockFile::remove(dir)
            .map_err(|error| data_dir::problem(dir, "can't remove the CLOCK file", error))
    }
}
