//! Defences against a disk that hangs, fails reads, or corrupts data.
//!
//! Every call to the engine passes through a [`Monitor`]. It knows how long the oldest call has been running (`activity`), and
//! which key ranges can't be read (`damage`). A scrub looks for such ranges before a client does (`scrub`).
//!
//! An LSM tree can't be repaired in place, because every compaction of a damaged table fails. So a node of a ring *rebuilds* its
//! store while it serves: it copies all readable rows into a spare engine, and switches to that (`rebuild`). The ranges that it
//! couldn't copy are then *lost*. Reads of a lost range keep failing, also after a restart, until the node has arranged to
//! fetch it from other replicas. A missing row is therefore never mistaken for a deleted one.
//!
//! No replica has a node's identity and votes, so these *vital* rows have a second copy outside the engine (`vital`). This
//! follows Alagappan et al., *Protocol-Aware Recovery for Consensus-Based Storage*, FAST 2018.

mod activity;
mod damage;
mod monitor;
mod probe;
mod rebuild;
mod scrub;
mod spans;
mod vital;
mod walk;

pub use activity::{DiskActivity, STALLED_AFTER, Stall};
pub use damage::DamageReport;
pub(super) use monitor::Monitor;
pub use rebuild::Rebuild;
pub use scrub::Scrub;
pub use spans::Spans;
pub use vital::VitalCopy;

use std::sync::Arc;

use super::Store;
use crate::engine::{Engine, EngineResult};
use crate::env::blocking;
use crate::error::Result;

/// The interface through which a node watches and repairs its store.
#[derive(Clone, Copy)]
pub struct Disk<'a> {
    store: &'a Store,
    monitor: &'a Arc<Monitor>,
}

impl Store {
    /// Returns the interface for watching and repairing this store.
    #[doc(hidden)]
    pub fn disk(&self) -> Disk<'_> {
        Disk { store: self, monitor: &self.engine }
    }
}

impl Disk<'_> {
    /// Runs `work` on a thread that may block.
    async fn run<T: Send + 'static>(
        self,
        operation: &'static str,
        work: impl FnOnce(&Monitor) -> EngineResult<T> + Send + 'static,
    ) -> Result<T> {
        let monitor = self.monitor.clone();
        let done = blocking(move || work(&monitor)).await;
        done.map_err(|error| super::engine_error(operation, self.monitor.name(), error))
    }
}
