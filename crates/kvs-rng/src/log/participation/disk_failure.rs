//! A node whose disk takes no writes, as a full one.
//!
//! It can neither own a bucket nor be one of a majority. But it is up, and others would go on asking it
//! for what it owned. So for a moment after each write that failed it takes no part: it answers no
//! messages of logs, names other owners, and tells the replicas of what it could not write. They take it
//! for a node that is out of reach, and go on without it. After that moment the next write shows whether
//! it is over.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::DbaError;
use tokio::time::Instant;

/// How long after a failed write this node takes no part.
const PAUSE: Duration = Duration::from_secs(1);

/// What the last write of the logs ended with.
#[derive(Default)]
pub(crate) struct Failing(Mutex<Option<Failed>>);

struct Failed {
    at: Instant,
    why: String,
}

impl Failing {
    fn last(&self) -> MutexGuard<'_, Option<Failed>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What a write has failed with a moment ago, if none was done since.
    pub(crate) fn why(&self) -> Option<String> {
        let last = self.last();
        let failed = last.as_ref().filter(|failed| failed.at.elapsed() < PAUSE)?;
        Some(failed.why.clone())
    }

    /// A write of the logs was done.
    pub(crate) fn written(&self) {
        if self.last().take().is_some() {
            tracing::info!("the logs of this node are written again");
        }
    }

    /// A write of the logs was not.
    pub(crate) fn not_written(&self, error: &DbaError) {
        let failed = Failed { at: Instant::now(), why: error.to_string() };
        if self.last().replace(failed).is_none() {
            tracing::error!(%error, "the logs of this node can't be written; others own their buckets meanwhile");
        }
    }
}
