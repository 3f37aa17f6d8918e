//! Brings a lagging replica up to date from the [retained](super::retention) entries on disk.

use std::sync::Arc;

use kvs_core::env::spawn;
use tokio::time::timeout;

use super::Driver;
use crate::identity::NodeId;
use crate::log::bucket::{BucketLog, Role, State};
use crate::log::core::Event;
use crate::log::disk::format;
use crate::log::entry::Entry;
use crate::log::network::CALL_TIMEOUT;

/// A replayed message is this many times as large as a regular one, so that the replica gains on a busy log.
const SIZE_FACTOR: usize = 4;

/// The retained entries that a replica gets next.
#[derive(Clone, Copy)]
struct Replay {
    after: u64,
    /// Whether to send one entry only, because the replica may not accept it.
    is_probe: bool,
}

impl State {
    /// Returns what to send to a replica that needs trimmed entries, or `None` if that has to be a snapshot.
    fn replay_for(&self, to: NodeId) -> Option<Replay> {
        let (needed, is_silent) = self.core.missed_after(to)?;
        let after = needed.max(self.retained.released());
        // After a mismatch the core falls back to the replica's commit index, which may be far behind its log.
        let is_guess = after > needed;
        let is_possible = after < self.head.floor.seq && (!is_guess || self.retained.may_match(to));
        is_possible.then_some(Replay { after, is_probe: is_guess || is_silent })
    }
}

impl Driver {
    /// Starts sending `to` the retained entries that it needs. Returns `false` if it needs a snapshot.
    pub(super) fn start_replay(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &State,
        to: NodeId,
    ) -> bool {
        let needed = state.core.missed_after(to);
        if needed.and_then(|(after, _)| state.core.log().position(after)).is_some() {
            // A late reply has shown that the entries in memory are enough.
            let (driver, bucket) = (self.clone(), bucket.clone());
            spawn(async move { driver.step(&bucket, Event::GivenUp { to }) });
            return true;
        }
        let Some(replay) = state.replay_for(to) else { return false };
        let (driver, bucket) = (Arc::downgrade(self), bucket.clone());
        let (floor, issued) = (state.head.floor.seq, state.issued);
        spawn(async move {
            // Until then, the disk may hold uncommitted entries with the same seqs.
            let written =
                bucket.progress.until(|it| it.persisted >= issued || it.role == Role::Dead);
            if timeout(CALL_TIMEOUT, written).await.is_ok()
                && let Some(driver) = driver.upgrade()
            {
                driver.replay(&bucket, to, replay, floor).await;
            }
        });
        true
    }

    async fn replay(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        to: NodeId,
        Replay { after, is_probe }: Replay,
        floor: u64,
    ) {
        let usual = self.buckets.limits.message_bytes.saturating_mul(SIZE_FACTOR);
        let bytes = if is_probe { 1 } else { usual };
        let read = format::entries(&self.rows, bucket.id, (after, floor), bytes).await;
        let mut entries = read.unwrap_or_else(|error| {
            tracing::warn!(node = %self.id, bucket = %bucket.id, %error, "could not read retained log entries");
            Vec::new()
        });
        let mut state = bucket.lock();
        if bucket.is_dead() || state.replay_for(to).is_none_or(|now| now.after != after) {
            // A later request has replaced this one, or the reply timeout will start one.
            return;
        }
        if entries.first().is_some_and(|first| first.prev.seq != after) {
            entries.clear();
        }
        let bytes = entries.iter().map(Entry::size).sum();
        if let Some(send) = state.core.replay(to, entries) {
            if !is_probe {
                self.counters.replayed(bytes);
            }
            self.execute(bucket, &mut state, send, &mut Vec::new());
        } else {
            // Entries are missing, so the next attempt has to be a snapshot.
            state.retained.release(floor);
            self.step_locked(bucket, &mut state, Event::GivenUp { to }, Vec::new());
        }
    }
}
