//! Between the buckets and the writer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::spawn;
use tokio::task::yield_now;

use super::Driver;
use crate::identity::NodeId;
use crate::log::FAILS;
use crate::log::bucket::{BucketLog, Checkpoint, Role, State};
use crate::log::core::Event;
use crate::log::disk::format::Head;
use crate::log::disk::{Changes, Work, WrittenBucket};

/// How long it may take to tell a replica that this node can't write.
const TELL_TIMEOUT: Duration = Duration::from_millis(500);

impl Driver {
    /// Hands work to the writer, which does it soon.
    pub(crate) fn write(self: &Arc<Self>, work: Work) {
        self.writer.push(work);
        if !self.batching.is_under_way() {
            self.start_writing();
        }
    }

    /// Hands changes of a bucket to the writer, unless others are to be written with them.
    pub(super) fn write_changes(self: &Arc<Self>, state: &mut State, changes: Changes) {
        match &mut state.aside {
            Some(aside) => aside.push(changes),
            None => self.write(Work::Changes(vec![changes])),
        }
    }

    /// Has written what waits.
    pub(super) fn start_writing(self: &Arc<Self>) {
        if self.writer.begin() {
            let driver = self.clone();
            spawn(async move { driver.write_on().await });
        }
    }

    /// Writes until nothing waits.
    async fn write_on(self: Arc<Self>) {
        loop {
            // Who is about to add something does so first: that costs less than a write of its own.
            yield_now().await;
            let Some(mut done) = self.writer.next().await else { return };
            let buckets = std::mem::take(&mut done.buckets);
            for bucket in std::mem::take(&mut done.abandoned) {
                self.give_up(&bucket);
            }
            match &done.result {
                Ok(()) => {
                    self.participation.failing.written();
                    self.batch(|| self.all_persisted(buckets));
                    self.writer.remove_replaced(done).await;
                }
                Err(error) => {
                    self.participation.failing.not_written(error);
                    self.tell_failing(&buckets);
                    for WrittenBucket { bucket, .. } in buckets {
                        tracing::debug!(node = %self.id, bucket = %bucket.id, "it is to be opened again");
                        self.give_up(&bucket);
                    }
                }
            }
        }
    }

    fn all_persisted(self: &Arc<Self>, buckets: Vec<WrittenBucket>) {
        let (shared, own): (Vec<_>, Vec<_>) = buckets.into_iter().partition(|it| it.is_shared);
        for written in own {
            self.persisted(&written, &mut written.bucket.lock());
        }
        // Nobody gets in between. As everywhere, buckets are locked in the order of their numbers.
        let mut states: Vec<_> = shared.iter().map(|it| (it, it.bucket.lock())).collect();
        for (written, state) in &mut states {
            self.persisted(written, state);
        }
    }

    /// Changes of a bucket are on disk. What is among the rows by now need not lie over them any more.
    fn persisted(self: &Arc<Self>, written: &WrittenBucket, state: &mut State) {
        let WrittenBucket { bucket, number: upto, head, .. } = written;
        if let Some(head) = head {
            if let Err(error) = state.overlay.drop_to(head.commit, &self.buckets.headers) {
                tracing::error!(node = %self.id, bucket = %bucket.id, %error, "a log is unreadable");
            }
            if head.generation != bucket.now().generation {
                self.buckets.headers.forget_all();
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

    /// All entries up to `upto` are committed.
    pub(super) fn commit(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State, upto: u64) {
        // Only the owner notifies. A woken reader needs the bucket's lock, so it sees the commit.
        if !matches!(bucket.now().role, Role::Replica { .. }) {
            let entries = state.pending.iter().take_while(|(seq, _)| *seq <= upto);
            self.notifier.committed_entries(bucket.id, entries.filter_map(|(_, it)| it.as_ref()));
        }
        let commands = state.commit(upto);
        if matches!(bucket.now().role, Role::Serving { .. }) {
            self.counters.committed(commands);
        }
        if state.needs_checkpoint() {
            self.checkpoint(bucket, state);
        }
    }

    /// Has all that is committed put among the rows.
    pub(crate) fn checkpoint(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        if state.wants_checkpoint() {
            let apply = state.take_checkpoint();
            let committed = state.core.log().committed();
            let trim = if state.core.is_alone() { state.trim(committed) } else { None };
            let changes = Changes { apply, trim, ..Changes::new(bucket, state.head) };
            self.write_changes(state, changes);
        }
    }

    /// Tells the other replicas of these buckets that this node can't write. Who doesn't hear it finds out.
    fn tell_failing(self: &Arc<Self>, buckets: &[WrittenBucket]) {
        let replicas = buckets.iter().flat_map(|it| it.bucket.lock().voters.replicas());
        let others: BTreeSet<NodeId> = replicas.filter(|to| *to != self.id).collect();
        for to in others {
            let peers = self.peers.clone();
            spawn(async move {
                let _ = peers.call_patiently(to, FAILS, Vec::new(), TELL_TIMEOUT).await;
            });
        }
    }

    /// Forgets what is in memory of a bucket, as a crash would.
    pub(crate) fn give_up(&self, bucket: &Arc<BucketLog>) {
        self.give_up_locked(bucket, &mut bucket.lock());
    }

    pub(crate) fn give_up_locked(&self, bucket: &Arc<BucketLog>, state: &mut State) {
        self.buckets.leases.forgot();
        self.buckets.headers.forget_all();
        self.buckets.forget(bucket);
        bucket.set_role(Role::Dead);
        state.lose_all();
        state.checkpoint = Checkpoint::default();
        state.held.trim(&self.buckets.held, u64::MAX);
        self.ownership.lost.send(bucket.id);
    }
}
