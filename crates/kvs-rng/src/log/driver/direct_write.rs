//! The fast path for buckets with a single replica.
//!
//! Such a bucket replicates nothing, and whatever is on its disk is committed. So its batch is written directly to the rows
//! without a log entry, together with those of other buckets. This needs a bucket with no other write in flight, and a store
//! that neither syncs nor blocks. Otherwise the batch goes through the log, where a `SET` takes twice the CPU time.

use std::sync::Arc;

use kvs_core::engine::WriteSet;
use kvs_core::store::Priority;

use super::Driver;
use crate::log::bucket::{BucketLog, Completion, OpenBatch, State};
use crate::log::disk::rows;

/// Larger batches use the log, because they would block the thread and the other buckets.
const BYTES_MAX: usize = 64 << 10;

impl Driver {
    /// Returns whether the open batch has a few writes, no other write is in flight, and this node is the only replica.
    pub(super) fn can_write_directly(&self, bucket: &BucketLog, state: &State) -> bool {
        !self.syncs
            && !self.is_following()
            && state.may_skip_log()
            && state.core.commits_by_writing()
            && state
                .batch
                .as_ref()
                .is_some_and(|it| (1..=BYTES_MAX).contains(&it.bytes) && !it.needs_sync)
            && [bucket.now().applied, state.head.commit] == [state.core.log().commit; 2]
    }

    /// Atomically writes the batches that can bypass the log, and returns the other buckets. If the write fails, that is all of
    /// them, whether or not their rows have reached the store.
    pub(super) fn write_directly<'a>(
        &self,
        sorted: &'a [Arc<BucketLog>],
    ) -> Vec<&'a Arc<BucketLog>> {
        let (mut direct, mut rest) = (Vec::new(), Vec::new());
        for bucket in sorted {
            let state = bucket.lock();
            // A copy-on-write snapshot needs the writer to save overwritten rows.
            if self.can_write_directly(bucket, &state)
                && !self.writer.snapshots.is_running(bucket.id)
            {
                direct.push((&**bucket, state));
            } else {
                rest.push(bucket);
            }
        }
        if direct.is_empty() {
            return rest;
        }
        let batches = direct.iter().filter_map(|(it, state)| Some((*it, state.batch.as_ref()?)));
        if self.participation.is_closed() || !self.rows.try_write(&write_set(batches)) {
            return sorted.iter().collect();
        }
        self.counters.finished_round();
        self.writer.count_direct_write();
        self.participation.failing.written();
        for (bucket, mut state) in direct {
            self.wrote(bucket, &mut state);
        }
        rest
    }

    /// Updates the bucket's state after the direct write of its batch, and completes the commands.
    fn wrote(&self, bucket: &BucketLog, state: &mut State) {
        let Some(OpenBatch { number, rows, .. }) = state.batch.take() else { return };
        // The cache is read without the lock, so the headers of a transaction must not change one by one.
        rows.keys().skip(1).for_each(|name| self.buckets.cache.forget(name));
        let update_cache = self.buckets.cache_updater(bucket);
        for (name, written) in &rows {
            // The writes to each entity count as one entry.
            state.head.floor = state.core.wrote();
            state.unlogged.add(state.head.floor.seq, name);
            written.iter().for_each(|(row, value)| update_cache(name, row, value.as_deref()));
            self.notifier.committed(name);
        }
        let position = state.head.floor;
        (state.head.commit, state.last) = (position.seq, position.seq);
        state.usage.trim(&self.buckets.usage, position.seq);
        bucket.progress.update(|progress| progress.applied = position.seq);
        self.counters.committed(state.answer(number, Ok(Completion::Done(position))));
    }
}

/// Combines the batches into one write.
fn write_set<'a>(
    mut batches: impl Iterator<Item = (&'a BucketLog, &'a OpenBatch)> + Clone,
) -> WriteSet {
    let entities = batches.clone().flat_map(|(_, batch)| batch.rows.values());
    let bytes = batches.clone().map(|(_, batch)| batch.bytes).sum();
    let mut all = WriteSet::with_capacity(entities.map(|rows| rows.len()).sum(), bytes);
    for (bucket, batch) in batches.clone() {
        let generation = bucket.now().generation;
        for (name, written) in &batch.rows {
            for (clustering, value) in written {
                rows::write(&mut all, bucket.id, generation, name, clustering, value.as_deref());
            }
        }
    }
    if batches.all(|(_, batch)| batch.priority > Priority::Data) { all.making_room() } else { all }
}
