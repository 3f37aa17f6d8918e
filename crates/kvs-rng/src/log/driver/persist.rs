//! Passes changes to the writer, and reports the results to the buckets.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::spawn;
use tokio::sync::oneshot;

use super::Driver;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::FAILS;
use crate::log::bucket::{BucketLog, Checkpoint, Role, State};
use crate::log::core::Event;
use crate::log::disk::format::Head;
use crate::log::disk::{Changes, Work, WriteDone, WrittenBucket, rows};

/// The timeout for telling a replica that this node can't write.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

impl Driver {
    /// Queues work for the writer, and starts it unless a batch is in progress.
    pub(crate) fn write(self: &Arc<Self>, work: Work) {
        self.dispatch(self.writer.queue.push(work));
    }

    /// Waits until the queued work of a bucket is written.
    pub(crate) async fn written(self: &Arc<Self>, bucket: Bucket) {
        let (then, written) = oneshot::channel();
        self.write(Work::Then(
            bucket,
            Box::new(move || {
                // The caller may have been cancelled.
                let _ = then.send(());
            }),
        ));
        // The sender is dropped on shutdown.
        let _ = written.await;
    }

    /// Queues a bucket's changes, or collects them if a cross-bucket transaction is in progress.
    pub(super) fn write_changes(self: &Arc<Self>, state: &mut State, changes: Changes) {
        match &mut state.deferred {
            Some(deferred) => deferred.push(changes),
            None => self.write(Work::Changes(vec![changes])),
        }
    }

    /// Performs a lane's next write, unless another task is writing.
    pub(super) async fn write_next(self: &Arc<Self>, lane: usize) {
        if !self.writer.queue.begin(lane) {
            return;
        }
        let done = self.writer.next(lane).await;
        // The end of the batch starts the next write.
        self.batch(|| {
            if let Some(done) = done {
                self.report_write(done);
                self.writer.queue.end(lane);
            }
        });
    }

    fn report_write(self: &Arc<Self>, WriteDone { result, buckets, abandoned }: WriteDone) {
        abandoned.iter().for_each(|bucket| self.discard(bucket));
        match &result {
            Ok(()) => {
                if !self.space.is_full() {
                    self.participation.failing.written();
                }
                self.all_persisted(&buckets);
            }
            Err(error) => {
                self.participation.failing.not_written(error);
                self.report_disk_failure(buckets.iter().map(|it| &*it.bucket));
                for WrittenBucket { bucket, .. } in buckets {
                    tracing::debug!(node = %self.id, bucket = %bucket.id, "the log will be reloaded");
                    self.discard(&bucket);
                }
            }
        }
    }

    fn all_persisted(self: &Arc<Self>, buckets: &[WrittenBucket]) {
        for written in buckets.iter().filter(|it| !it.is_shared) {
            self.persisted(written, &mut written.bucket.lock());
        }
        // Lock all buckets of a transaction, so that it becomes visible atomically. Buckets are always locked in id
        // order.
        let shared = buckets.iter().filter(|it| it.is_shared);
        let mut states: Vec<_> = shared.map(|it| (it, it.bucket.lock())).collect();
        for (written, state) in &mut states {
            self.persisted(written, state);
        }
    }

    /// Handles a completed write, and drops the applied entries from the overlay.
    fn persisted(self: &Arc<Self>, written: &WrittenBucket, state: &mut State) {
        let WrittenBucket { bucket, number: upto, head, .. } = written;
        if let Some(head) = head {
            if let Err(error) =
                state.overlay.drop_to(head.commit, self.buckets.cache_updater(bucket))
            {
                return self.violated(bucket, state, &error);
            }
            state.mirror.take_if(|it| it.overlay.drop_to(head.commit, |_, _, _| {}).is_err());
            if head.generation != bucket.now().generation {
                self.buckets.cache.forget_all();
                self.purge();
            }
            let is_in_doubt = head.doubt.is_some();
            if std::mem::replace(&mut state.is_in_doubt, is_in_doubt) != is_in_doubt {
                self.buckets.doubts.note(bucket.id, is_in_doubt);
            }
        }
        bucket.progress.update(|progress| {
            progress.persisted = progress.persisted.max(*upto);
            if let Some(Head { commit, generation, .. }) = head {
                progress.applied = *commit;
                progress.generation = *generation;
            }
        });
        self.step_locked(bucket, state, Event::Persisted { upto: *upto }, Vec::new());
    }

    /// Advances the commit index to `upto`.
    pub(super) fn commit(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State, upto: u64) {
        // Only the owner notifies. A woken reader needs the bucket's lock, so it sees the commit.
        if !matches!(bucket.now().role, Role::Replica { .. }) {
            let entries = state.pending.iter().take_while(|(seq, _)| *seq <= upto);
            self.notifier.committed_entries(bucket.id, entries.filter_map(|(_, it)| it.as_ref()));
        }
        state.update_mirror(upto, &|name, clustering| {
            rows::try_get(&self.rows, bucket.id, bucket.now().generation, name, clustering)?.ok()
        });
        state.commit(upto);
        if matches!(bucket.now().role, Role::Serving { .. }) {
            self.counters.finished_round();
        }
        if state.needs_checkpoint() {
            self.checkpoint(bucket, state);
        }
    }

    /// Queues a write that applies all committed entries to the rows.
    pub(crate) fn checkpoint(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        if state.wants_checkpoint() {
            let apply = state.take_checkpoint();
            let committed = state.core.log().committed();
            let trim = if state.may_skip_log() { state.trim(committed, 0) } else { None };
            let changes = Changes { apply, trim, ..Changes::new(bucket, state.head) };
            self.write_changes(state, changes);
        }
    }

    /// Tells the other replicas of these buckets that this node can't write. This is best effort: their next request
    /// would fail too.
    pub(crate) fn report_disk_failure<'a>(&self, buckets: impl IntoIterator<Item = &'a BucketLog>) {
        let replicas = buckets.into_iter().flat_map(|it| it.lock().voters.replicas());
        let others: BTreeSet<NodeId> = replicas.filter(|to| *to != self.id).collect();
        for to in others {
            let peers = self.peers.clone();
            spawn(async move {
                let _ = peers.call_untracked(to, FAILS, Vec::new(), REPORT_TIMEOUT).await;
            });
        }
    }

    /// Discards a bucket's in-memory state, as a crash would.
    pub(crate) fn discard(&self, bucket: &Arc<BucketLog>) {
        self.discard_locked(bucket, &mut bucket.lock());
    }

    pub(crate) fn discard_locked(&self, bucket: &Arc<BucketLog>, state: &mut State) {
        self.buckets.leases.forgot();
        self.buckets.cache.forget_all();
        self.buckets.forget(bucket);
        bucket.set_role(Role::Dead);
        state.lose_all();
        state.checkpoint = Checkpoint::default();
        state.usage.trim(&self.buckets.usage, u64::MAX);
        self.ownership.lost.send(bucket.id);
    }
}
