//! Versioning client writes, and storing versions from other replicas.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs_core::engine::WriteSet;
use kvs_core::env::uncancelled;
use kvs_core::internal::ESSENTIAL_PARTITION;
use kvs_core::limits::{self, BATCH_OPS_MAX, LimitError};
use kvs_core::{DbaError, Key, Order, Outcome, RowKind};
use tokio::time::Instant;

use super::buckets::Locked;
use super::dirty::Dirtied;
use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::item::{Item, Write};
use super::rows;
use crate::hash::Bucket;
use crate::version::{NODES_MAX, SIBLINGS_READ_MAX, Sibling, Versions, WriteError};

/// The name of a row that never exists.
const NOTHING: &[u8] = b"replica/nothing";

impl Replica {
    /// Versions writes to one partition and stores them atomically. Each write gets a dot and builds on the key's
    /// current state. Returns the new state of each key, in order of first write, for the other replicas to
    /// [store](Self::store). To send it before the local sync, use [`mint_unsynced`](Self::mint_unsynced).
    ///
    /// Several writes to one row apply in order. All writes share a timestamp, so the same one of two concurrent
    /// batches wins for every key. If one write is rejected, all are.
    ///
    /// Costs one read per key and one write, regardless of the bucket's size.
    pub async fn mint(
        &self,
        bucket: Bucket,
        partition: &[u8],
        writes: Vec<Write>,
    ) -> Result<Vec<Item>, ReplicaError> {
        let items = self.mint_unsynced(bucket, partition, writes).await?;
        self.synced().await?;
        Ok(items)
    }

    /// Like [`mint`](Self::mint), but doesn't wait for a sync. This replica counts towards the quorum only after
    /// [`synced`](Self::synced) returns, but the write may be replicated before that. If this node loses the write, its
    /// dot is still never reused, and the node [catches up](super::Condition::CatchingUp) before it assigns versions
    /// again.
    pub async fn mint_unsynced(
        &self,
        bucket: Bucket,
        partition: &[u8],
        writes: Vec<Write>,
    ) -> Result<Vec<Item>, ReplicaError> {
        let minted = self.mint_until(bucket, partition, writes, None).await?;
        Ok(minted.unwrap_or_default())
    }

    /// Like [`mint_unsynced`](Self::mint_unsynced), but returns `None` without writing if it can't start before
    /// `until`.
    pub(crate) async fn mint_until(
        &self,
        bucket: Bucket,
        partition: &[u8],
        writes: Vec<Write>,
        until: Option<Instant>,
    ) -> Result<Option<Vec<Item>>, ReplicaError> {
        limits::check_partition(partition)?;
        limits::at_most("operations in a batch", writes.len(), BATCH_OPS_MAX)?;
        for write in &writes {
            limits::check_clustering(&write.clustering)?;
        }
        if writes.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let partition = partition.to_vec();
        let inner = self.inner().clone();
        let locked = inner.buckets.lock(bucket).await;
        if until.is_some_and(|until| Instant::now() >= until) {
            return Ok(None);
        }
        uncancelled(async move { inner.mint(locked, &partition, writes).await.map(Some) }).await
    }

    /// Atomically merges another replica's versions into the local ones, and returns whether anything changed. Replicas
    /// must converge, so it rejects only states that couldn't be decoded again, which no correct history produces.
    ///
    /// Costs a read for each key, and one write if anything changed.
    pub async fn store(&self, bucket: Bucket, items: Vec<Item>) -> Result<bool, ReplicaError> {
        Ok(self.store_and_tell(bucket, items).await?.is_changed)
    }

    /// Like [`store`](Self::store), but also returns the keys for which this replica had additional versions.
    ///
    /// On return, the items have the configured durability. That includes items that were already present but not yet
    /// synced.
    pub async fn store_and_tell(
        &self,
        bucket: Bucket,
        items: Vec<Item>,
    ) -> Result<Stored, ReplicaError> {
        self.store_under((), bucket, items, Dirtied::All).await
    }

    /// Like [`store_and_tell`](Self::store_and_tell), and keeps the guard `held` until the write completes, even if the
    /// future is dropped.
    pub(crate) async fn store_under(
        &self,
        held: impl Send + 'static,
        bucket: Bucket,
        items: Vec<Item>,
        dirtied: Dirtied,
    ) -> Result<Stored, ReplicaError> {
        for item in &items {
            item.key.check()?;
        }
        let inner = self.inner().clone();
        let locked = inner.buckets.lock(bucket).await;
        uncancelled(async move {
            let _held = held;
            let stored = inner.clone().store(locked, items, dirtied).await?;
            inner.synced().await?;
            Ok(stored)
        })
        .await
    }
}

/// The result of [`Replica::store_and_tell`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// Whether anything changed.
    pub is_changed: bool,
    /// The full state of each key for which this replica had additional versions.
    pub more: Vec<Item>,
}

/// The pending changes of one write batch.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) changes: Vec<Change>,
    /// The index of each stored key's change. Empty as long as keys arrive in ascending order.
    indices: BTreeMap<Vec<u8>, usize>,
    /// Whether none of the keys exists yet.
    are_new: bool,
}

/// The pending change of one key.
pub(super) struct Change {
    stored: Vec<u8>,
    /// The digest of the stored row.
    before: u64,
    pub(super) item: Item,
    pub(super) is_changed: bool,
    /// Whether this replica had versions that the sender lacked.
    has_more: bool,
    /// Whether the sender had only tombstones. A local sibling that it missed may remain.
    is_delete: bool,
}

impl Change {
    /// Returns the size of the resulting row, in bytes.
    pub(super) fn stored_len(&self) -> usize {
        self.stored.len() + self.item.versions.encoded_len()
    }
}

impl Changes {
    /// Returns whether all keys are new and in ascending order.
    pub(super) fn are_new_in_order(&self) -> bool {
        self.are_new && self.indices.is_empty()
    }

    /// Reads the state of `key` unless it is already loaded, and returns the index of its change.
    pub(super) async fn read(
        &mut self,
        inner: &Inner,
        bucket: Bucket,
        key: Key,
    ) -> Result<usize, ReplicaError> {
        let stored = rows::key(bucket, &key);
        let next = self.changes.len();
        let is_greatest = self.changes.last().is_none_or(|last| last.stored < stored);
        if !is_greatest && self.indices.is_empty() {
            let indices = self.changes.iter().enumerate();
            self.indices = indices.map(|(index, change)| (change.stored.clone(), index)).collect();
        }
        if !self.indices.is_empty() {
            if let Some(index) = self.indices.get(&stored) {
                return Ok(*index);
            }
            self.indices.insert(stored.clone(), next);
        }
        let mut versions = match self.are_new {
            true => Versions::default(),
            false => inner.stored(stored.clone()).await?,
        };
        let before = versions.digest(rows::inner(&stored));
        if inner.collected.covers(bucket, &versions) {
            versions = Versions::default();
        }
        let item = Item { key, versions };
        self.changes.push(Change {
            stored,
            before,
            item,
            is_changed: false,
            has_more: false,
            is_delete: false,
        });
        Ok(next)
    }
}

impl Inner {
    async fn mint(
        self: Arc<Self>,
        locked: Locked,
        partition: &[u8],
        writes: Vec<Write>,
    ) -> Result<Vec<Item>, ReplicaError> {
        let bucket = locked.bucket();
        self.check_mint(bucket)?;
        if self.freeze.is_on() {
            return Err(ReplicaError::Held);
        }
        let mut changes = Changes::default();
        let mut indices = Vec::with_capacity(writes.len());
        for write in &writes {
            let key = Key::new(partition, write.clustering.as_slice());
            indices.push(changes.read(&self, bucket, key).await?);
        }
        let mut changes = changes.changes;
        changes.iter().for_each(|change| self.observe(&change.item.versions));
        let timestamp = self.clock.now();
        self.clock.check(timestamp)?;
        let dots = self.dots.take(writes.len()).await.map_err(ReplicaError::NotBegun)?;
        for ((write, index), dot) in writes.into_iter().zip(indices).zip(dots) {
            let Some(change) = changes.get_mut(index) else { continue };
            let timestamp = write.timestamp.unwrap_or(timestamp);
            let Write { value, expires_at_ms, mut seen, is_last_write_wins, .. } = write;
            if is_last_write_wins && let Some(seen) = seen.take() {
                let is_later = |it: &Sibling| !seen.covers(it.dot) && it.timestamp > timestamp;
                if change.item.versions.siblings().iter().any(is_later) {
                    continue;
                }
            }
            let sibling = Sibling { dot, timestamp, expires_at_ms, value };
            match change.item.versions.write(sibling, seen.as_ref()) {
                Ok(()) => change.is_changed = true,
                Err(WriteError::Limit(error)) => return Err(error.into()),
                Err(WriteError::DotUsed { dot }) => {
                    let known = change.item.versions.context().counter(dot.node);
                    self.start.found_stray(known).await.map_err(ReplicaError::NotBegun)?;
                    return Err(ReplicaError::OldFolder { node: dot.node });
                }
            }
        }
        self.commit(locked, &changes, Dirtied::Changed).await?;
        Ok(changes.into_iter().map(|change| change.item).collect())
    }

    async fn store(
        self: Arc<Self>,
        locked: Locked,
        items: Vec<Item>,
        dirtied: Dirtied,
    ) -> Result<Stored, ReplicaError> {
        self.start.check_open()?;
        let bucket = locked.bucket();
        let are_new = self.are_new(bucket, &items).await?;
        let mut changes = Changes { are_new, ..Changes::default() };
        for Item { key, versions } in items {
            self.observe(&versions);
            let known = versions.context().counter(self.node);
            let is_stray = known > self.dots.given();
            if is_stray {
                // The peer's versions are stored regardless.
                self.start.found_stray(known).await.map_err(ReplicaError::NotBegun)?;
            }
            self.last_writes.note(self.node, bucket, &key, &versions);
            let index = changes.read(&self, bucket, key).await?;
            if let Some(change) = changes.changes.get_mut(index) {
                change.has_more |= !versions.descends(&change.item.versions);
                change.is_delete =
                    versions.is_deleted() && (change.is_delete || !change.is_changed);
                let held = change.item.versions.context().counter(self.node);
                if !is_stray && known > held && !self.joining.may_lack(known) {
                    self.start.found_loss(bucket).await?;
                }
                change.is_changed |= change.item.versions.join(versions);
                check_readable(&change.item.versions)?;
            }
        }
        let is_changed = changes.changes.iter().any(|change| change.is_changed);
        let dirtied = if self.dirty.is_on() { dirtied } else { Dirtied::Nothing };
        if is_changed && dirtied == Dirtied::Nothing && self.is_bulk(&changes) {
            self.load(locked, &changes).await?;
        } else if is_changed || dirtied == Dirtied::All {
            self.commit(locked, &changes.changes, dirtied).await?;
        }
        let more = changes.changes.into_iter().filter(|change| change.has_more);
        Ok(Stored { is_changed, more: more.map(|change| change.item).collect() })
    }

    /// Returns whether the range spanned by the items' keys is empty. Only an incoming bucket is checked, where one
    /// scan is likely to save a read per key.
    async fn are_new(&self, bucket: Bucket, items: &[Item]) -> Result<bool, ReplicaError> {
        let keys = || items.iter().map(|item| &item.key);
        let (Some(first), Some(last)) = (keys().min(), keys().max()) else { return Ok(false) };
        if first == last || !self.joining.is_on(bucket) {
            return Ok(false);
        }
        let range = [first, last].map(|key| Bound::Included(rows::key(bucket, key)));
        Ok(self.raw.scan(range.into(), Order::Ascending, 1, 1).await?.is_empty())
    }

    /// Advances the clock past the timestamps in `versions`.
    pub(super) fn observe(&self, versions: &Versions) {
        for sibling in versions.siblings() {
            if let Err(ahead) = self.clock.observe(sibling.timestamp) {
                self.clock_warnings.about(self.node, sibling.dot.node, &ahead);
            }
        }
    }

    /// Logs when writes start failing, for example on a full disk, and when they succeed again.
    pub(super) fn log_write_result(&self, written: &Result<(), DbaError>) {
        let failed_before = self.failing.swap(written.is_err(), Ordering::Relaxed);
        match written {
            Err(error) if !failed_before => {
                tracing::error!(node = %self.node, %error, "this replica can't write to its store");
            }
            Ok(()) if failed_before => {
                tracing::info!(node = %self.node, "this replica can write again");
            }
            _ => {}
        }
    }

    /// Makes a no-op write to probe the store.
    pub(super) async fn try_writing(&self) -> Result<(), DbaError> {
        let mut writes = WriteSet::default();
        writes.stored(&[&[RowKind::Meta as u8], NOTHING].concat(), None);
        let written = self.raw.write_unsynced(writes).await;
        self.log_write_result(&written);
        written
    }

    /// Waits until earlier writes have the configured durability.
    pub(super) async fn synced(&self) -> Result<(), ReplicaError> {
        let synced = self.raw.synced().await;
        if synced.is_err() {
            self.log_write_result(&synced);
        }
        Ok(synced?)
    }

    /// Writes the changed rows with their leaves and dirty keys. It doesn't sync, so that the bucket's lock isn't held
    /// while waiting for the disk.
    pub(super) async fn commit(
        &self,
        mut locked: Locked,
        changes: &[Change],
        dirtied: Dirtied,
    ) -> Result<(), ReplicaError> {
        let bucket = locked.bucket();
        let mut leaves = locked.take_leaves(&self.raw).await?;
        let (mut writes, sums) = {
            let changes = changes.iter().filter(|change| change.is_changed);
            let sums = new_sums(|leaf| leaves.sum(leaf), changes.clone());
            (write_set(bucket, changes, &sums), sums)
        };
        let dirty_end = {
            let dirty = changes.iter().filter(|change| dirtied.includes(change.is_changed));
            self.dirty.stage(bucket, dirty.map(|change| &change.item.key), &mut writes)
        };
        let written = self.raw.write_unsynced(writes).await;
        self.log_write_result(&written);
        if let Some(end) = dirty_end
            && !written.as_ref().is_err_and(|error| error.outcome() == Outcome::NotApplied)
        {
            self.dirty.publish(bucket, end, Some(Instant::now()));
        }
        match &written {
            Ok(()) => sums.iter().for_each(|(leaf, sum)| leaves.set(*leaf, *sum)),
            Err(error) if error.outcome() == Outcome::NotApplied => {}
            // The outcome is unknown, so the leaves must be reread from the store.
            Err(_) => return Ok(written?),
        }
        locked.put_back(leaves);
        Ok(written?)
    }
}

/// Rejects versions that could be written but not decoded.
pub(super) fn check_readable(versions: &Versions) -> Result<(), LimitError> {
    let (nodes, siblings) = (versions.context().len(), versions.siblings().len());
    limits::at_most("number of nodes that have written one key", nodes, NODES_MAX)?;
    limits::at_most("number of siblings of one key", siblings, SIBLINGS_READ_MAX)
}

/// Returns the new sums of the leaves that change.
pub(super) fn new_sums<'a>(
    old: impl Fn(u8) -> u64,
    changes: impl Iterator<Item = &'a Change>,
) -> BTreeMap<u8, u64> {
    let mut sums = BTreeMap::new();
    for change in changes {
        let inner = rows::inner(&change.stored);
        let leaf = rows::leaf(inner);
        let sum = sums.entry(leaf).or_insert_with(|| old(leaf));
        let after = change.item.versions.digest(inner);
        *sum = sum.wrapping_sub(change.before).wrapping_add(after);
    }
    sums
}

/// Builds the writes for the changed rows and leaves.
pub(super) fn write_set<'a>(
    bucket: Bucket,
    changes: impl Iterator<Item = &'a Change> + Clone,
    sums: &BTreeMap<u8, u64>,
) -> WriteSet {
    let leaf_bytes = rows::leaf_key(bucket, 0).len() + rows::number(0).len();
    let (count, bytes) = changes
        .clone()
        .fold((0, 0), |(count, bytes), change| (count + 1, bytes + change.stored_len()));
    let is_gone = |versions: &Versions| versions.is_empty() || versions.is_deleted();
    let may_use_reserve = changes.clone().all(|Change { item, is_delete, .. }| {
        *is_delete || is_gone(&item.versions) || item.key.partition() == ESSENTIAL_PARTITION
    });
    let mut writes = WriteSet::with_capacity(count + sums.len(), bytes + sums.len() * leaf_bytes);
    let mut value = Vec::new();
    for change in changes {
        if change.item.versions.is_empty() {
            writes.stored(&change.stored, None);
            continue;
        }
        value.clear();
        change.item.versions.encode_into(&mut value);
        writes.stored(&change.stored, Some(&value));
    }
    for (leaf, sum) in sums {
        writes.stored(&rows::leaf_key(bucket, *leaf), Some(&rows::number(*sum)));
    }
    if may_use_reserve { writes.making_room() } else { writes }
}
