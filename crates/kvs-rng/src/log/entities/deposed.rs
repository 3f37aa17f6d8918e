//! Finds the outcome of a write that was in flight when another node took the bucket over.
//!
//! The deposed owner is still a replica, so it soon learns whether its successor has kept the entry.

use std::time::Duration;

use kvs_core::Outcome;
use tokio::time::{Instant, sleep};

use crate::log::bucket::{BucketLog, Role};
use crate::log::entry::Position;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until the local log shows whether `entry` is committed. Fails with the write's outcome if it isn't.
pub(super) async fn await_commit(
    bucket: &BucketLog,
    entry: Position,
    until: Instant,
) -> Result<(), Outcome> {
    // Without a successor, there is nothing to wait for.
    while !matches!(bucket.now().role, Role::Dead | Role::Replica { refused_by: None }) {
        let committed = {
            let state = bucket.lock();
            let log = state.core.log();
            log.position(entry.seq.min(log.commit)).unwrap_or(log.floor)
        };
        if let Some(outcome) = outcome(entry, committed) {
            return outcome;
        }
        if Instant::now() + POLL_INTERVAL >= until {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Outcome::Unknown)
}

/// Returns the outcome of `entry`, given the nearest known `committed` position, or `None` if it is still open.
fn outcome(entry: Position, committed: Position) -> Option<Result<(), Outcome>> {
    if committed.epoch == entry.epoch {
        (committed.seq >= entry.seq).then_some(Ok(()))
    } else if committed.seq > entry.seq {
        // The entry at that index is trimmed.
        Some(Err(Outcome::Unknown))
    } else {
        // Epochs never decrease along a log.
        (committed.epoch > entry.epoch).then_some(Err(Outcome::NotApplied))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::entry::Epoch;

    #[test]
    fn a_committed_position_decides_only_what_it_proves() {
        let at = |counter, seq| Position { epoch: Epoch { counter, ..Epoch::none() }, seq };
        for (committed, expected) in [
            (at(1, 3), None),
            (at(2, 4), None),
            (at(2, 5), Some(Ok(()))),
            (at(2, 6), Some(Ok(()))),
            (at(3, 4), Some(Err(Outcome::NotApplied))),
            (at(3, 5), Some(Err(Outcome::NotApplied))),
            (at(3, 6), Some(Err(Outcome::Unknown))),
        ] {
            assert_eq!(outcome(at(2, 5), committed), expected, "{committed:?}");
        }
    }
}
