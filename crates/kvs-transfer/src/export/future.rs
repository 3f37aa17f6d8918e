//! Refuses times in the future.
//!
//! The times of a feed, the ids of a stream, a timeline's read marker and the periods of a board never go back. So one
//! future time would misdate or hide all that is written until then.

use kvs::Kvs;
use kvs_frontend::parse::time::{self, SKEW_MS_MAX};

/// The latest time that an import accepts.
#[derive(Clone, Copy)]
pub(super) struct Horizon(u64);

impl Horizon {
    /// Reads the store's clock, unless future times are allowed.
    pub(super) fn new(kvs: &Kvs, allows_future: bool) -> Self {
        // A command id has the time of the servers, also on a client whose own clock is wrong.
        let now_ms = kvs.command_id().made_ms();
        Self(if allows_future { u64::MAX } else { now_ms.saturating_add(SKEW_MS_MAX) })
    }

    /// Checks a time. `harm` says what a future one would do.
    pub(super) fn check(self, ms: u64, harm: &str) -> Result<(), String> {
        if ms <= self.0 {
            return Ok(());
        }
        Err(format!(
            "{} is in the future, so {harm}; to accept that, pass --allow-future, or `allow_future` over HTTP",
            time::format(ms)
        ))
    }
}
