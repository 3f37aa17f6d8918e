//! The errors that commands return.

use std::time::Duration;

use kvs_core::{DbaError, Outcome};

use crate::hash::Bucket;
use crate::identity::NodeId;

const COMMAND: &str = "command";

/// This node can't serve the request, but another node may.
pub(super) fn unavailable(reason: &str) -> DbaError {
    ring(format!("this node can't serve the request: {reason}"), Outcome::NotApplied)
}

/// The bucket's owner is overloaded.
pub(super) fn busy(what: &str) -> DbaError {
    ring(format!("the owner of the bucket is busy: {what}"), Outcome::NotApplied)
}

/// An intent has locked the entity `name` for `time`, for the transaction `id`, whose decision is in the bucket `home`.
pub(super) fn prepared(name: &[u8], id: u64, home: Bucket, time: Duration) -> DbaError {
    let (name, seconds) = (name.escape_ascii(), time.as_secs());
    let reason = format!(
        "\"{name}\" is locked by transaction {id:016x}, which is still unfinished after {seconds} s; its decision is in \
         bucket {home}, which needs a majority of its replicas; if this lasts, run `kvs ring transactions`"
    );
    ring(reason, Outcome::NotApplied)
}

/// A standby has an intent on the entity `name`, whose transaction may have committed in other buckets.
pub(super) fn unfinished_on_standby(name: &[u8]) -> DbaError {
    let reason = format!(
        "this standby has only a part of a transaction on \"{}\"; retry, or read from the primary",
        name.escape_ascii()
    );
    ring(reason, Outcome::NotApplied)
}

/// Another node owns the bucket.
pub(super) fn not_owner(name: &[u8], owner: Option<NodeId>) -> DbaError {
    DbaError::NotOwner {
        name: name.escape_ascii().to_string(),
        owner: owner.map(|owner| owner.to_string()),
    }
}

/// No majority answered in time.
pub(super) fn no_majority(voters: usize, what: &'static str, outcome: Outcome) -> DbaError {
    DbaError::Quorum {
        operation: what,
        needed: voters / 2 + 1,
        answered: Vec::new(),
        failed: vec![format!("too few of the {voters} replicas answered in time")],
        outcome,
    }
}

/// A take-over got too few promises. A replica that may have lost entries doesn't count, so it may need the nodes that are `down`
/// although a majority is up.
pub(super) fn no_take_over<'a>(voters: usize, down: impl Iterator<Item = &'a str>) -> DbaError {
    let mut error = no_majority(voters, "take-over", Outcome::NotApplied);
    if let DbaError::Quorum { failed, .. } = &mut error {
        failed
            .extend(down.map(|name| format!("waiting for {name} (it may have the latest writes)")));
    }
    error
}

/// The owner lost the bucket while the command was in flight.
pub(super) fn lost(outcome: Outcome) -> DbaError {
    ring("the owner of the bucket changed".to_owned(), outcome)
}

/// The owner gave up the bucket while the command was in flight, because its store rejects writes.
pub(super) fn not_stored(why: &str, outcome: Outcome) -> DbaError {
    ring(format!("the owner of the bucket can't write: {why}"), outcome)
}

fn ring(reason: String, outcome: Outcome) -> DbaError {
    DbaError::Ring { operation: COMMAND, reason, outcome, is_retryable: true }
}
