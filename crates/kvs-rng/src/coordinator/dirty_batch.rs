//! Quorum reads of the dirty records of many buckets, with requests that all those buckets share.
//!
//! The replicas first list their dirty keys. Each is then asked for the versions of all keys that any has listed. The merged
//! versions therefore include every change that a listed row stands for, and every write that was acknowledged before.
//!
//! A replica that is much slower than enough others is left out of the batch. It keeps its dirty keys for a later one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use kvs_core::Key;
use kvs_core::limits::VALUE_BYTES_MAX;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::Ring;
use super::dirty_keys::{KEYS_MAX, ManyVersions};
use super::error::Failure;
use super::message::{Flagged, KeyMessage};
use crate::bucket_store::{Cursor, DirtyRecords, RecordSink, RecordState};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{Condition, DirtyPage};
use crate::version::{LastWriteWins, Resolver, Versions};

/// The size of the versions that one step reads from all nodes together. Each node returns at least one key.
const STEP_BYTES: usize = 12 << 20;
/// Once enough replicas have answered, the others get as long again, plus this.
const GRACE: Duration = Duration::from_millis(200);

#[async_trait]
impl DirtyRecords for Ring {
    async fn copy(
        &self,
        layout: Arc<Layout>,
        buckets: &[Bucket],
        sink: &dyn RecordSink,
    ) -> BTreeMap<NodeId, Vec<Cursor>> {
        let mut batch = DirtyBatch::new(self, layout.clone(), Some(GRACE));
        batch.copy(buckets, sink).await;
        // The replicas that were faster may be recovering, and so don't count.
        if batch.has_left_out && !batch.without_quorum.is_empty() {
            let buckets = Vec::from_iter(batch.without_quorum.iter().copied());
            let mut patient = DirtyBatch::new(self, layout, None);
            patient.copy(&buckets, sink).await;
            batch.sources.append(&mut patient.sources);
        }
        batch.into_cursors()
    }

    async fn until_needed(&self) {
        self.coordinator().replica().dirty_keys().until_needed().await;
    }

    async fn clear(&self, cursors: &[Cursor]) {
        self.coordinator().replica().dirty_keys().clear(cursors).await;
    }

    fn cleared(&self) -> &Notify {
        &self.coordinator().replica().dirty_keys().cleared
    }

    fn older_than(&self, time: Instant) -> BTreeMap<Bucket, Option<Instant>> {
        self.coordinator().replica().dirty_keys().older_than(time)
    }

    fn is_complete(&self, chain: u64) -> Option<bool> {
        // The keys of a stale directory are never copied, so they must not end the chain.
        let replica = self.coordinator().replica();
        replica
            .dirty_keys()
            .is_complete(chain)
            .filter(|_| replica.condition() != Condition::OldFolder)
    }

    fn given_up_at(&self) -> Option<Instant> {
        self.coordinator().replica().dirty_keys().given_up_at()
    }

    async fn resume(&self, given_up_at: Instant) -> kvs_core::Result<()> {
        self.coordinator().replica().dirty_keys().resume(given_up_at).await
    }

    fn is_intact(&self, layout: &Layout, bucket: Bucket) -> bool {
        let replica = self.coordinator().replica();
        // The old replicas cover whatever a new one still lacks.
        layout.replicas(bucket).contains(&replica.node())
            && (replica.is_whole(bucket) || layout.is_joiner(bucket, replica.node()))
            && !replica.dirty_keys().is_damaged(bucket)
    }
}

/// For each bucket, the replicas that have answered all requests so far, with the end of the keys that each has listed.
type Sources = BTreeMap<Bucket, BTreeMap<NodeId, Cursor>>;

/// The oldest dirty records of some buckets.
struct DirtyBatch {
    ring: Ring,
    layout: Arc<Layout>,
    sources: Sources,
    /// The keys that are not read yet.
    keys: VecDeque<(Bucket, Key)>,
    /// `None` waits for all replicas.
    grace: Option<Duration>,
    /// Whether a replica has missed the grace period.
    has_left_out: bool,
    /// The buckets that were abandoned because too few replicas counted.
    without_quorum: BTreeSet<Bucket>,
}

impl DirtyBatch {
    fn new(ring: &Ring, layout: Arc<Layout>, grace: Option<Duration>) -> Self {
        let (sources, keys, has_left_out, without_quorum) = Default::default();
        Self { ring: ring.clone(), layout, sources, keys, grace, has_left_out, without_quorum }
    }

    /// Passes the oldest dirty records of `buckets` to `sink`.
    async fn copy(&mut self, buckets: &[Bucket], sink: &dyn RecordSink) {
        self.list(buckets).await;
        while !self.keys.is_empty() {
            let replies = self.ask_sources().await;
            let (mut buckets, mut commits) = (Vec::new(), Vec::new());
            for (bucket, states) in self.merge(replies) {
                buckets.push(bucket);
                commits.push(sink.commit(bucket, states));
            }
            let results = join_all(commits).await;
            let failed = buckets.into_iter().zip(results).filter(|(_, is_done)| !is_done);
            self.abandon(&BTreeSet::from_iter(failed.map(|(bucket, _)| bucket)));
        }
    }

    /// Lists the dirty keys of `buckets` on their live replicas.
    async fn list(&mut self, buckets: &[Bucket]) {
        let (ring, layout) = (self.ring.clone(), self.layout.clone());
        let (coordinator, layout) = (ring.coordinator(), &*layout);
        let mut requests = BTreeMap::<NodeId, Vec<_>>::new();
        for &bucket in buckets {
            for &node in layout.replicas(bucket) {
                requests.entry(node).or_default().push((bucket, 0));
            }
        }
        requests.retain(|node, _| coordinator.is_up(*node));
        let calls = FuturesUnordered::new();
        for (node, buckets) in requests {
            calls.push(async move { (node, coordinator.dirty_at(node, layout, buckets).await) });
        }
        let mut all_keys = BTreeSet::new();
        for (node, pages) in self.gather(buckets, calls).await {
            for DirtyPage { keys, cursor, .. } in pages.into_iter().flatten() {
                self.sources.entry(cursor.bucket).or_default().insert(node, cursor);
                all_keys.extend(keys.into_iter().map(|key| (cursor.bucket, key)));
            }
        }
        self.keys = all_keys.into_iter().collect();
    }

    /// Asks the sources for the versions of the next keys. A node that fails or is too slow is no longer a source.
    async fn ask_sources(&mut self) -> BTreeMap<NodeId, ManyVersions> {
        let (mut requests, mut buckets) = (BTreeMap::<NodeId, Vec<KeyMessage>>::new(), Vec::new());
        for (bucket, key) in self.keys.iter().take(KEYS_MAX) {
            buckets.push(*bucket);
            for node in nodes_of(&self.sources, *bucket) {
                requests.entry(node).or_default().push(key.into());
            }
        }
        buckets.dedup();
        let (ring, layout) = (self.ring.clone(), self.layout.clone());
        let (coordinator, layout) = (ring.coordinator(), &*layout);
        let (asked, bytes) =
            (Vec::from_iter(requests.keys().copied()), STEP_BYTES / requests.len().max(1));
        let calls = FuturesUnordered::new();
        for (node, keys) in requests {
            let call = coordinator.read_many_at(node, layout, keys, bytes);
            calls.push(async move { (node, call.await) });
        }
        let replies = self.gather(&buckets, calls).await;
        for node in asked.iter().filter(|node| !replies.contains_key(node)) {
            self.sources.values_mut().for_each(|nodes| _ = nodes.remove(node));
        }
        replies
    }

    /// Returns the replies to `calls`. Once those overlap every write quorum of `buckets`, the others get only a grace period.
    async fn gather<T>(
        &mut self,
        buckets: &[Bucket],
        mut calls: FuturesUnordered<impl Future<Output = (NodeId, Result<T, Failure>)>>,
    ) -> BTreeMap<NodeId, T> {
        let (began, mut replies, mut until) = (Instant::now(), BTreeMap::new(), None);
        loop {
            let next = match until {
                Some(until) => timeout_at(until, calls.next()).await.ok().flatten(),
                None => calls.next().await,
            };
            let Some((node, reply)) = next else { break };
            replies.extend(reply.ok().map(|reply| (node, reply)));
            let is_covered = |bucket: &Bucket| {
                self.layout.needed_to_find_writes(*bucket).are_met(|it| replies.contains_key(&it))
            };
            if until.is_none() && buckets.iter().all(is_covered) {
                until = self.grace.map(|grace| Instant::now() + began.elapsed() + grace);
            }
        }
        self.has_left_out |= !calls.is_empty();
        replies
    }

    /// Resolves the next keys, up to the first one that a source's reply lacks. A bucket without a quorum is abandoned.
    fn merge(
        &mut self,
        mut replies: BTreeMap<NodeId, ManyVersions>,
    ) -> BTreeMap<Bucket, Vec<RecordState>> {
        let mut states = BTreeMap::<Bucket, Vec<RecordState>>::new();
        let (mut unread, mut failed) = (BTreeSet::new(), BTreeSet::new());
        while let Some((bucket, key)) = self.keys.pop_front() {
            let has_reply = |node: NodeId| replies.get(&node).is_some_and(|it| !it.is_empty());
            if !nodes_of(&self.sources, bucket).all(has_reply) {
                self.keys.push_front((bucket, key));
                break;
            }
            let (mut merged, mut counted) = (Versions::default(), Vec::new());
            for node in nodes_of(&self.sources, bucket) {
                let reply = replies.get_mut(&node).and_then(VecDeque::pop_front).flatten();
                let Some(Flagged { held, is_whole }) = reply else {
                    unread.insert((bucket, node));
                    continue;
                };
                merged.join(held);
                // The old replicas cover whatever a new one still lacks.
                counted.extend((is_whole || self.layout.is_joiner(bucket, node)).then_some(node));
            }
            let counts = |node: NodeId| counted.contains(&node);
            if self.layout.needed_to_read(bucket).are_met(counts)
                || self.layout.needed_to_find_writes(bucket).are_met(counts)
            {
                states.entry(bucket).or_default().push(self.resolve(key, &merged));
            } else {
                failed.insert(bucket);
            }
        }
        for (bucket, node) in unread {
            self.sources.entry(bucket).or_default().remove(&node);
        }
        states.retain(|bucket, _| !failed.contains(bucket));
        self.abandon(&failed);
        self.without_quorum.extend(failed);
        states
    }

    fn resolve(&self, key: Key, versions: &Versions) -> RecordState {
        let (siblings, now_ms) =
            (versions.siblings(), self.ring.coordinator().inner.env.clock.agreed_ms());
        let mut resolved = self.ring.resolver.resolve(&key, siblings, now_ms);
        if resolved.value().is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
            tracing::warn!(%key, "the merged siblings of a record are too large for a backup, which gets the latest one");
            resolved = LastWriteWins.resolve(&key, siblings, now_ms);
        }
        RecordState { expires_at_ms: resolved.expires_at_ms(), value: resolved.into_value(), key }
    }

    /// Leaves the keys of these buckets dirty, and reads no more of them.
    fn abandon(&mut self, buckets: &BTreeSet<Bucket>) {
        if !buckets.is_empty() {
            self.sources.retain(|bucket, _| !buckets.contains(bucket));
            self.keys.retain(|(bucket, _)| !buckets.contains(bucket));
        }
    }

    /// Returns what each replica may clear, once all records are read and their copies are committed.
    fn into_cursors(self) -> BTreeMap<NodeId, Vec<Cursor>> {
        let mut cursors = BTreeMap::<NodeId, Vec<Cursor>>::new();
        for (node, cursor) in self.sources.into_values().flatten() {
            cursors.entry(node).or_default().push(cursor);
        }
        cursors
    }
}

fn nodes_of(sources: &Sources, bucket: Bucket) -> impl Iterator<Item = NodeId> {
    sources.get(&bucket).into_iter().flat_map(BTreeMap::keys).copied()
}
