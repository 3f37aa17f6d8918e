//! Buckets whose local copy is damaged.
//!
//! A node doesn't own a bucket that it can't read completely, so commands go to another replica. It still votes and accepts
//! entries if its log is readable. A log that has broken an invariant does neither.
//!
//! The repair is a *reset*: the node deletes its copy and puts the bucket [in doubt](super::data_loss), and the owner sends it
//! again. The node resets a bucket only after another replica has shown that it has an intact copy (`node/disk/repair.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use kvs_core::engine::WriteSet;
use kvs_core::internal::disk::Spans;
use kvs_core::{DbaError, Order, Range, Result, Store};

use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::bucket::{BucketLog, State};
use crate::log::disk::format::{self, Head};
use crate::log::disk::{EpochBounds, rows};
use crate::log::driver::Driver;
use crate::log::tails::Tail;
use crate::log::{Entry, Epoch, Logs, Position, Writes, error};
use crate::rare_cell::RareCell;

pub(crate) struct Quarantine {
    store: Store,
    /// The buckets that are out of service on this node, each with the reason.
    closed: RareCell<BTreeMap<Bucket, String>>,
    /// The damaged buckets that no other replica can serve. This node serves what it can read of them.
    without_substitute: RareCell<BTreeSet<Bucket>>,
}

impl Quarantine {
    pub(crate) fn new(store: &Store) -> Self {
        let (closed, without_substitute) = Default::default();
        Self { store: store.clone(), closed, without_substitute }
    }

    fn is_closed(&self, id: Bucket) -> bool {
        self.closed.lock_if_set().is_some_and(|closed| closed.contains_key(&id))
    }

    /// Fails if the bucket is out of service on this node.
    pub(crate) fn check(&self, id: Bucket) -> Result<()> {
        let why = self.closed.lock_if_set().and_then(|closed| closed.get(&id).cloned());
        why.map_or(Ok(()), |why| Err(error::unavailable(&format!("its log of bucket {id} {why}"))))
    }

    pub(crate) fn is_damaged(&self, id: Bucket) -> bool {
        self.is_closed(id) || self.store.disk().is_damaged_in(|| Logs::stored_ranges(id))
    }
}

impl Driver {
    /// Returns whether this node leaves a bucket to other replicas, because its own copy is damaged.
    pub(crate) fn declines(&self, id: Bucket) -> bool {
        self.quarantine.is_damaged(id)
            && !self.quarantine.without_substitute.lock().contains(&id)
            && self.layouts.current().is_some_and(|layout| layout.replicas(id).len() > 1)
    }

    /// Takes a bucket out of service on this node until it is reset, or the node restarts.
    ///
    /// # Panics
    /// In a debug build, so that no test overlooks a broken invariant.
    pub(crate) fn violated(&self, bucket: &Arc<BucketLog>, state: &mut State, what: &dyn Display) {
        tracing::error!(node = %self.id, bucket = %bucket.id, %what,
            "a log has broken an invariant, so this node no longer serves its bucket; please report this");
        self.quarantine.closed.lock().insert(bucket.id, format!("has broken an invariant: {what}"));
        self.discard_locked(bucket, state);
        debug_assert!(false, "the log of bucket {} has broken an invariant: {what}", bucket.id);
    }

    /// Takes a bucket out of service whose stored log is invalid, although the engine can read it.
    pub(crate) fn found_invalid(&self, id: Bucket, error: &dyn Display) {
        tracing::error!(node = %self.id, bucket = %id, %error, "a stored log is invalid");
        self.quarantine.closed.lock().insert(id, format!("is invalid: {error}"));
    }

    /// Takes a bucket out of service, and waits until its log is neither read nor written.
    async fn close_for_repair(self: &Arc<Self>, id: Bucket) {
        self.quarantine.closed.lock().entry(id).or_insert_with(|| "is being repaired".to_owned());
        // Wait for a task that is loading the log.
        let _ = self.buckets.slot(id).get_or_try_init(async || Err(())).await;
        self.close_log(id);
        self.written(id).await;
    }

    /// Returns the last position of a bucket's log, as far as it is undamaged. Returns `None` if a read fails for another reason,
    /// because the entries may then be intact.
    async fn readable_tail(&self, id: Bucket) -> Option<Position> {
        if let Some(bucket) = self.buckets.get(id) {
            return Some(bucket.lock().core.log().tail());
        }
        let is_transient = |it: &DbaError| matches!(it, DbaError::Engine { .. }) && !it.is_damage();
        let floor = match format::head(&self.rows, id).await {
            Err(error) if is_transient(&error) => return None,
            head => head.ok().flatten().unwrap_or_default().floor,
        };
        let (disk, entries) = (self.quarantine.store.disk(), format::entries_after(id, floor.seq));
        let last = match disk.remains(entries, Order::Descending, 1).await {
            Err(error) if is_transient(&error) => return None,
            rows => rows.ok().and_then(|mut rows| rows.pop()),
        };
        let last = last.and_then(|row| format::decode("entry of a log", &row.value).ok());
        Some(last.map_or(floor, |entry: Entry<Writes>| entry.position))
    }
}

impl Logs {
    /// Returns the stored keys of a bucket's rows, entries and head.
    pub(crate) fn stored_ranges(id: Bucket) -> [Range; 3] {
        let [entries, head] = format::ranges(id);
        [rows::all_generations(id), entries, head]
    }

    /// Returns the stored keys of the entries of all buckets.
    pub(crate) fn stored_entries() -> Range {
        format::all_entries()
    }

    /// Returns the stored keys of all heads.
    pub(crate) fn stored_heads() -> Range {
        format::all_heads()
    }

    /// Returns whether this node's copy of a bucket is known to be damaged.
    pub(crate) fn is_damaged(&self, id: Bucket) -> bool {
        self.driver.quarantine.is_damaged(id)
    }

    /// Fails if a bucket is out of service on this node. Its rows may be readable, but wrong.
    pub(crate) fn check_in_service(&self, id: Bucket) -> Result<()> {
        self.driver.quarantine.check(id)
    }

    /// Returns whether damage keeps this node from opening a bucket's log, which it needs to vote and to accept entries.
    pub(crate) async fn is_too_damaged_to_open(&self, id: Bucket) -> bool {
        self.check_in_service(id).is_err()
            || self.driver.bucket(id).await.is_err_and(|error| error.is_damage())
    }

    /// Describes a log that is out of service on this node, if there is one.
    pub(crate) fn closed_log(&self) -> Option<String> {
        let closed = self.driver.quarantine.closed.lock_if_set()?;
        closed.first_key_value().map(|(id, why)| format!("the log of bucket {id} {why}"))
    }

    /// Returns whether this node is a bucket's owner, as far as it knows.
    pub(crate) fn is_owner(&self, id: Bucket) -> bool {
        self.driver.buckets.get(id).is_some_and(|bucket| bucket.now().serving().is_some())
    }

    /// Returns the end of a bucket's log, if it is known. It may be too low if the bucket is damaged.
    pub(crate) async fn readable_tail(&self, id: Bucket) -> Option<Tail> {
        let is_in_doubt = self.may_have_lost(id);
        Some(Tail { position: self.driver.readable_tail(id).await?, is_in_doubt })
    }

    /// Sets the damaged buckets that this node may own, because no other replica can.
    pub(crate) fn serve_despite_damage(&self, buckets: BTreeSet<Bucket>) {
        *self.driver.quarantine.without_substitute.lock() = buckets;
    }

    /// Deletes this node's copy of these buckets, and puts them in doubt. After a failure they stay damaged.
    pub(crate) async fn reset(&self, buckets: &BTreeSet<Bucket>) -> Result<()> {
        let (driver, disk) = (&self.driver, self.driver.quarantine.store.disk());
        for id in buckets {
            driver.close_for_repair(*id).await;
        }
        let (contents, epochs) = (contents(buckets.iter().copied()), &driver.writer.epochs);
        disk.mark_lost(&contents).await?;
        disk.erase(&contents).await?;
        let mut heads = WriteSet::default();
        for id in buckets {
            let old = match format::head(&driver.rows, *id).await {
                Err(DbaError::Decode { .. }) => epochs.lose_promises().await.map(|()| None),
                read => read,
            };
            let (old, lost) = (old?.unwrap_or_default(), epochs.lost().await?);
            let counter = old.promised.counter.max(lost).saturating_add(1);
            let promised =
                Epoch { counter, node: driver.id, incarnation: driver.buckets.incarnation };
            let losses = driver.buckets.doubts.losses();
            let head = Head {
                promised,
                layout: old.layout,
                doubt: Some(promised),
                losses,
                ..Head::default()
            };
            epochs.reserve(counter).await?;
            heads.stored(&format::head_key(*id), Some(&format::encode("head of a log", &head)?));
            driver.buckets.doubts.note(*id, true);
            driver.lag.note(*id, false);
        }
        let paused = driver.writer.purger.pause().await;
        driver.writer.write_synced(heads).await?;
        drop(paused);
        disk.unmark_lost(&contents).await?;
        driver.quarantine.closed.lock().retain(|id, _| !buckets.contains(id));
        Ok(())
    }

    /// Deletes the entities of a bucket that have lost any rows, and keeps the others. Only for a bucket's only replica.
    pub(crate) async fn delete_incomplete(&self, id: Bucket) -> Result<()> {
        let disk = self.driver.quarantine.store.disk();
        let lost = disk.damage().lost.within(&rows::all_generations(id));
        let entities = Spans::from_iter(lost.iter().map(|range| rows::whole_entities(&range)));
        self.driver.close_for_repair(id).await;
        disk.erase(&entities).await?;
        disk.unmark_lost(&entities).await?;
        self.driver.quarantine.closed.lock().remove(&id);
        Ok(())
    }

    /// Returns the names of the first and the last entity that a range of rows may hold. `None` stands for the start or the end
    /// of a bucket.
    pub(crate) fn names_at(range: &Range) -> [Option<Vec<u8>>; 2] {
        rows::names_at(range)
    }

    /// Records that any promise of this node may be lost. Call it before the logs are opened.
    pub(crate) async fn lose_promises(store: &Store) -> Result<()> {
        EpochBounds::new(store).lose_promises().await
    }

    /// Turns the loss of a head into the loss of its whole bucket, so that the other heads can be listed. `logs` are the store's
    /// logs, if they are open.
    pub(crate) async fn widen_lost_heads(
        store: &Store,
        logs: Option<&Self>,
        layout: &Layout,
    ) -> Result<()> {
        let (disk, closed) = (store.disk(), EpochBounds::new(store));
        let heads = disk.damage().lost.within(&format::all_heads());
        if heads.is_empty() {
            return Ok(());
        }
        logs.map_or(&closed, |logs| &logs.driver.writer.epochs).lose_promises().await?;
        let has_lost_head =
            |id: &Bucket| matches!(format::ranges(*id), [_, head] if heads.overlaps(&head));
        disk.mark_lost(&contents(layout.buckets().filter(has_lost_head))).await?;
        disk.unmark_lost(&heads).await
    }
}

/// Returns the stored keys of the rows and entries of these buckets.
fn contents(buckets: impl Iterator<Item = Bucket>) -> Spans {
    buckets.map(Logs::stored_ranges).flat_map(|[rows, entries, _]| [rows, entries]).collect()
}
