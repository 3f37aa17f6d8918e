//! Handles a disk that rejects writes, for example because even its [reserve](super::disk_space) is used up.
//!
//! Such a node can neither own a bucket nor count towards a majority. But gossip reports it as up, so other nodes would
//! keep routing commands to it. After each failed write it therefore briefly stops participating: it rejects log
//! messages, redirects commands, and notifies the replicas of the affected buckets. They treat it as unreachable and
//! continue without it. After the pause, the next write shows whether the disk has recovered.

use std::time::Duration;

use kvs_core::DbaError;
use tokio::time::Instant;

use crate::rare_cell::RareCell;

/// How long the node stops participating after a failed write.
const PAUSE: Duration = Duration::from_secs(1);

/// The error of the last log write, if it failed.
#[derive(Default)]
pub(crate) struct DiskFailure(RareCell<Option<Failed>>);

struct Failed {
    at: Instant,
    why: String,
}

impl DiskFailure {
    /// Returns the error if the last write failed less than [`PAUSE`] ago.
    pub(crate) fn why(&self) -> Option<String> {
        let last = self.0.lock_if_set()?;
        let failed = last.as_ref().filter(|failed| failed.at.elapsed() < PAUSE)?;
        Some(failed.why.clone())
    }

    /// Records a successful write.
    pub(crate) fn written(&self) {
        if self.0.lock_if_set().is_some_and(|mut last| last.take().is_some()) {
            tracing::info!("this node can write its logs again");
        }
    }

    /// Records a failed write.
    pub(crate) fn not_written(&self, error: &DbaError) {
        let failed = Failed { at: Instant::now(), why: error.to_string() };
        if self.0.lock().replace(failed).is_none() {
            tracing::error!(%error, "this node can't write its logs; other replicas will take over its buckets");
        }
    }
}
