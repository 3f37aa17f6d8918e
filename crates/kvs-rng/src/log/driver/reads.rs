//! Chooses the replicas that confirm a read.
//!
//! A read needs a majority, so the owner asks only that many replicas, and takes those that reply fastest. It asks the
//! others once a request fails, or a reply is late. The late replica then ranks lower, so a frozen node delays only the
//! reads that are already waiting for it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Driver;
use crate::log::bucket::{BucketLog, State, Ticket};
use crate::log::core::Core;

/// A reply is late after this many times the usual round trip, within the limits below.
const LATE_TIMES: u32 = 3;
const LATE_MIN: Duration = Duration::from_millis(5);
const LATE_MAX: Duration = Duration::from_millis(200);

impl State {
    /// Returns how long a read waits for the fastest replicas.
    pub(crate) fn read_patience(&self) -> Duration {
        (self.round_trip * LATE_TIMES).clamp(LATE_MIN, LATE_MAX)
    }
}

impl Driver {
    /// Has the fastest replicas confirm the reads of `ticket`. Their callers [watch](Self::watch_read) them.
    pub(super) fn confirm_reads(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        ticket: u64,
    ) {
        let (upto, now, mut slowest) = (state.last, Instant::now(), None);
        let round_trip = |node| self.outbox.round_trip(bucket.id, node, now);
        self.call_core(bucket, state, |core, actions| {
            slowest = core.confirm_with_fastest(ticket, upto, round_trip, actions);
        });
        state.round_trip = slowest.unwrap_or(state.round_trip);
    }

    /// Asks the other replicas whenever a read has waited for `patience`, which doubles each time. Returns once the
    /// ticket has its outcome, or shortly before `until`.
    pub(crate) async fn watch_read(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        ticket: &Ticket,
        mut patience: Duration,
        until: Instant,
    ) {
        while Instant::now() + patience < until
            && timeout(patience, ticket.outcome()).await.is_err()
        {
            let mut state = bucket.lock();
            for (node, asked) in &state.asked {
                self.outbox.note_unanswered(bucket.id, *node, *asked);
            }
            self.ask_all_replicas(bucket, &mut state);
            patience *= 2;
        }
    }

    /// Asks the other replicas to confirm a late read, in case its caller is no longer watching it.
    pub(super) fn check_late_reads(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        if state.longest_wait() > LATE_MAX {
            self.ask_all_replicas(bucket, state);
        }
    }

    /// Sends the current round to all replicas, if a read is waiting.
    pub(super) fn ask_all_replicas(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        self.call_core(bucket, state, Core::ask_all_replicas);
    }
}
