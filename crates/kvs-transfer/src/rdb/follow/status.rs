//! What an import tells its user while it runs.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;

use crate::progress::{Progress, Update};

/// How long either side may be unavailable before the import exits.
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(15 * 60);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Waiting for the source's snapshot, or for an earlier importer's lease.
    #[default]
    Starting,
    Checking,
    Loading,
    Following,
    /// Restoring the TTLs.
    Finishing,
    Verifying,
}

#[derive(Clone, Debug, Default)]
pub struct Status {
    pub phase: Phase,
    /// Whether the source is sending its stream. If not, the lag is unknown.
    pub is_connected: bool,
    /// The bytes of the snapshot that have arrived, and those that the current phase has read.
    pub snapshot_bytes: u64,
    pub snapshot_position: u64,
    /// Replication offsets.
    pub received: u64,
    pub applied: u64,
    /// The numbers of writes since this process started.
    pub writes: u64,
    pub skipped: u64,
    /// When the oldest write that isn't applied has arrived.
    pub(super) waiting_since: Option<Instant>,
}

impl Status {
    /// Returns how long the oldest write has been waiting, if that is known.
    pub fn lag(&self) -> Option<Duration> {
        let lag = self.waiting_since.map(|since| since.elapsed()).unwrap_or_default();
        (self.is_connected && self.phase == Phase::Following).then_some(lag)
    }
}

/// The status of an import, and the receiver of its notes. Clones share both.
#[derive(Clone)]
pub struct Monitor {
    status: Arc<Mutex<Status>>,
    note: Arc<dyn Fn(&str) + Send + Sync>,
}

impl Monitor {
    pub fn new(note: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { status: Arc::default(), note: Arc::new(note) }
    }

    pub fn status(&self) -> Status {
        self.status.lock().clone()
    }

    pub fn note(&self, text: &str) {
        (self.note)(text);
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Status)) {
        change(&mut self.status.lock());
    }

    /// Starts a phase that reads the snapshot, and returns the callback for its progress.
    pub(super) fn pass(&self, phase: Phase) -> Progress {
        self.update(|status| (status.phase, status.snapshot_position) = (phase, 0));
        let this = self.clone();
        Progress::new(move |update| {
            if let Update::Position(position) = update {
                this.update(|status| status.snapshot_position = position);
            }
        })
    }
}
