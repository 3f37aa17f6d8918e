//! Lets a long job outlast a failover.

use std::time::Duration;

use kvs_core::DbaError;
use kvs_core::env::Backoff;
use tokio::time::Instant;

/// How long a step is retried. A build is abandoned after four times that.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// The retries of one step that is safe to repeat.
pub(super) struct OutageRetry {
    first_failure: Option<Instant>,
    backoff: Backoff,
}

impl OutageRetry {
    pub(super) fn new() -> Self {
        Self { first_failure: None, backoff: Backoff::from_millis(10, 500) }
    }

    /// Pauses and returns `true` if `error` may be due to a short outage of the key's bucket.
    pub(super) async fn pause(&mut self, error: &DbaError) -> bool {
        let is_outage = error.is_retryable()
            && (error.is_damage()
                || matches!(
                    error,
                    DbaError::Engine { .. }
                        | DbaError::Ring { .. }
                        | DbaError::Quorum { .. }
                        | DbaError::NotOwner { .. }
                        | DbaError::Deadline { .. }
                        | DbaError::Fenced
                ));
        if !is_outage {
            return false;
        }
        let start = *self.first_failure.get_or_insert_with(Instant::now);
        self.backoff.wait_within(start, OUTAGE_MAX).await
    }
}
