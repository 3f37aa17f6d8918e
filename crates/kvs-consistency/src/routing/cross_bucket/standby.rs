//! Keeps a transaction on a standby from reading a part of the primary's writes.
//!
//! A standby applies those writes in *rounds*, and each bucket applies its share separately. So a transaction begins between two
//! rounds, and commits only if no other has begun since. It holds no lock while it asks, because a round needs the same locks.

use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::{CallOptions, Result};
use tokio::time::{Instant, sleep};

use super::CrossBucket;
use super::coordinator::not_applied;
use crate::protocol::branch::Request;
use crate::transaction::retryable;

/// How long a transaction waits for the end of a round, and the pause between two questions.
const WAIT_MAX: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(10);

/// A round that all buckets of a standby have applied.
pub(super) struct AppliedRound {
    /// The change log that has the standby's checkpoint.
    log: Bytes,
    id: (u64, u64),
}

impl CrossBucket {
    /// Waits until a standby is between two rounds. Returns `None` on any other ring.
    pub(super) async fn await_round(&self, options: &CallOptions) -> Result<Option<AppliedRound>> {
        let Some(log) = self.branches.two_phase()?.checkpoint_log() else { return Ok(None) };
        let (log, until) = (Bytes(log.to_vec()), Instant::now() + self.region.stretch(WAIT_MAX));
        loop {
            if let Some(id) = self.ask_round(&log, options).await? {
                return Ok(Some(AppliedRound { log, id }));
            }
            if Instant::now() >= until {
                return Err(retryable(
                    "this standby has applied only a part of the primary's latest writes; retry, or read from the primary",
                ));
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns whether the standby has applied nothing after `round`.
    pub(super) async fn is_at(&self, round: &AppliedRound, options: &CallOptions) -> Result<bool> {
        Ok(self.ask_round(&round.log, options).await? == Some(round.id))
    }

    async fn ask_round(&self, log: &Bytes, options: &CallOptions) -> Result<Option<(u64, u64)>> {
        Box::pin(self.ask(log, Request::Round, options)).await.map_err(not_applied)
    }

    /// Serves [`Request::Round`].
    pub(super) async fn serve_round(&self, options: &CallOptions) -> Result<Option<(u64, u64)>> {
        self.branches.two_phase()?.applied_round(options).await
    }
}
