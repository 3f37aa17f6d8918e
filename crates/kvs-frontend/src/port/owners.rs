//! Forwards a whole transaction to the node that owns its keys, so that it takes one round trip.
//!
//! Each port joins its own sharding region. An owner may lack that port, for example because it is embedded in an application.
//! The transaction then runs on the node that received it, with one round trip per command.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs::cluster::sharding::{Cause, Failure, Region, SendError};
use kvs::{CallOptions, DbaError, Outcome, Value};
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long to remember that a node lacks the port. Finding that out takes a second.
const NO_PORT_TTL: Duration = Duration::from_secs(60);

/// Routes transactions to the same port on other nodes. `M` is a transaction, and `R` its result.
pub struct Owners<M, R> {
    pub region: Region<M, R>,
    /// The nodes without the port, by id, with the time at which to try them again.
    without_port: Mutex<BTreeMap<[u8; 16], Instant>>,
}

impl<M: Value, R: Value> Owners<M, R> {
    pub fn new(region: Region<M, R>) -> Self {
        Self { region, without_port: Mutex::default() }
    }

    /// Sends a transaction to the owner of the stored name `key`. Returns `None` if that node lacks the port.
    pub async fn forward(
        &self,
        key: &[u8],
        transaction: M,
        options: &CallOptions,
    ) -> Result<Option<R>, SendError> {
        let owner = self.region.other_owner(key);
        let retry_at = owner.and_then(|node| self.without_port.lock().get(&node).copied());
        if retry_at.is_some_and(|time| time > Instant::now()) {
            return Ok(None);
        }
        match self.region.send_with(key, transaction, options).await {
            Err(SendError { cause: Cause::UnknownRegion { .. }, .. }) => {
                if let Some(owner) = owner {
                    self.without_port.lock().insert(owner, Instant::now() + NO_PORT_TTL);
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Returns whether an owner was recently found to lack the port.
    pub fn has_embedded(&self) -> bool {
        self.without_port.lock().values().any(|until| *until > Instant::now())
    }
}

/// Returns whether a transaction that has failed with `error` should run again.
pub fn may_retry(error: &DbaError) -> bool {
    error.outcome() == Outcome::NotApplied
        && error.is_retryable()
        && !matches!(error, DbaError::WritesBlocked { .. } | DbaError::Restoring { .. })
}

/// Returns whether `error` has changed nothing, and may be due to a change of the owner. A conflict is, because only a
/// transaction that runs away from the owner has one.
pub fn should_reroute(error: &DbaError) -> bool {
    let is_elsewhere = matches!(
        error,
        DbaError::NotOwner { .. }
            | DbaError::Ring { .. }
            | DbaError::Changed { .. }
            | DbaError::Fenced
    );
    may_retry(error) && (is_elsewhere || error.is_damage())
}

/// Converts an error that [calls for rerouting](should_reroute) into the reply that makes the sender try again.
pub fn reroute(error: DbaError) -> Failure {
    match error {
        DbaError::Fenced => Failure::Fenced,
        error => Failure::NotApplied { reason: error.to_string() },
    }
}
