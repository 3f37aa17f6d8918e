//! The buckets that are open, and how one is opened.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::entity::HeaderCache;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Order, Result};
use tokio::sync::OnceCell;

use crate::hash::Bucket;
use crate::identity::{Incarnation, NodeId};
use crate::layout::Layout;
use crate::log::bucket::{BucketLog, HeldByAll, State};
use crate::log::core::{Core, Limits, Voters};
use crate::log::disk::format::{self, Head};
use crate::log::disk::rows;
use crate::log::disk::writes::Writes;
use crate::log::entry::Entry;
use crate::log::participation::Leases;
use crate::log::recovery::Doubts;

/// Entries that are read at a time when a bucket is opened.
const LOAD_ROWS: usize = 1_000;
const LOAD_BYTES: usize = 8 << 20;

/// Bytes of headers that a node keeps, with their names.
pub(crate) const HEADERS_BYTES_MAX: u64 = 32 << 20;
/// Longer headers are not kept.
pub(crate) const HEADER_BYTES_MAX: usize = 4 << 10;

/// The logs of buckets that were used since the node started.
pub(crate) struct Buckets {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) limits: Limits,
    pub(crate) rows: StoredRows,
    pub(crate) doubts: Doubts,
    pub(crate) leases: Leases,
    pub(crate) held: HeldByAll,
    /// Committed headers. Nothing in a log writes to an entity after what is kept of it: whoever appends such an entry
    /// has the header forgotten first, under the lock of the bucket, and it is only kept under that lock.
    pub(crate) headers: HeaderCache,
    /// By the number of the bucket.
    pub(crate) open: Mutex<Vec<Slot>>,
}

/// Where the log of a bucket is put by the first who opens it.
pub(crate) type Opening = Arc<OnceCell<Arc<BucketLog>>>;

#[derive(Default)]
pub(crate) struct Slot {
    opening: Option<Opening>,
    /// What was found there: each command looks, and so waits for memory once less.
    log: Option<Arc<BucketLog>>,
}

impl Slot {
    fn log(&mut self) -> Option<&Arc<BucketLog>> {
        if self.log.is_none() {
            self.log = self.opening.as_ref()?.get().cloned();
        }
        self.log.as_ref()
    }
}

impl Buckets {
    fn open(&self) -> MutexGuard<'_, Vec<Slot>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The log of a bucket, if it is open.
    pub(crate) fn get(&self, id: Bucket) -> Option<Arc<BucketLog>> {
        self.open().get_mut(place(id))?.log().cloned()
    }

    /// All that are open.
    pub(crate) fn all(&self) -> Vec<Arc<BucketLog>> {
        self.open().iter_mut().filter_map(|slot| slot.log().cloned()).collect()
    }

    /// Where the log of a bucket is, or is to be put.
    pub(super) fn slot(&self, id: Bucket) -> Opening {
        let (mut open, place) = (self.open(), place(id));
        if open.len() <= place {
            open.resize_with(place + 1, Slot::default);
        }
        open.get_mut(place)
            .map(|slot| slot.opening.get_or_insert_default().clone())
            .unwrap_or_default()
    }

    /// The next who wants the bucket opens it again.
    pub(super) fn forget(&self, bucket: &Arc<BucketLog>) {
        let mut open = self.open();
        let Some(slot) = open.get_mut(place(bucket.id)) else { return };
        if slot.log().is_some_and(|held| Arc::ptr_eq(held, bucket)) {
            *slot = Slot::default();
        }
    }

    /// Reads what is on disk of a bucket. Says as well whether it may have lost something that its core has yet
    /// to hear of.
    pub(super) async fn read(&self, id: Bucket, layout: &Layout) -> Result<(BucketLog, bool)> {
        let head = self.rows.get(format::head_key(id)).await?;
        let head: Option<Head> =
            head.map(|bytes| format::decode("head of a log", &bytes)).transpose()?;
        let (losses, is_in_doubt) = self.doubts.opens(id, head.as_ref());
        let mut head = head.unwrap_or_default();
        head.losses = losses;
        let entries = self.entries(id, &head).await?;
        // What is left of a snapshot that was not finished, or of the rows before one.
        let other = head.spare_generation();
        self.rows.delete_range(rows::bucket_range(id, other, None)).await?;

        let voters = voters(layout, id);
        let core = Core::new(self.node, self.incarnation, head.durable(entries), voters.clone())
            .with_limits(self.limits)
            .bound_until(self.leases.bound());
        let bucket = BucketLog::new(id, core, voters, head);
        {
            let mut state = bucket.lock();
            state.is_in_doubt |= is_in_doubt;
            let State { core, held, .. } = &mut *state;
            core.log().entries.iter().for_each(|entry| held.add(&self.held, entry));
        }
        Ok((bucket, is_in_doubt))
    }

    /// The entries of a bucket that has this head.
    async fn entries(&self, id: Bucket, head: &Head) -> Result<Vec<Entry<Writes>>> {
        let mut entries: Vec<Entry<Writes>> = Vec::new();
        let mut after = head.floor.seq;
        loop {
            let range = format::entries_after(id, after);
            let found = self.rows.scan(range, Order::Ascending, LOAD_ROWS, LOAD_BYTES).await?;
            for row in &found {
                let entry: Entry<Writes> = format::decode("entry of a log", &row.value)?;
                if Some(entry.position.seq) != after.checked_add(1) {
                    let problem = format!("entry {} comes after {after}", entry.position.seq);
                    return Err(DbaError::decode("log of a bucket", problem));
                }
                after = entry.position.seq;
                entries.push(entry);
            }
            if found.is_empty() {
                break;
            }
        }
        if after < head.commit {
            let problem = format!("{after} entries are there, {} were committed", head.commit);
            return Err(DbaError::decode("log of a bucket", problem));
        }
        Ok(entries)
    }
}

fn place(bucket: Bucket) -> usize {
    usize::try_from(bucket.0).unwrap_or(usize::MAX)
}

/// Who votes on a bucket.
pub(super) fn voters(layout: &Layout, bucket: Bucket) -> Voters {
    let (old, new) = layout.replica_sets(bucket);
    let learners = if new.is_some() { Vec::new() } else { layout.joiners(bucket).collect() };
    Voters {
        layout: layout.since(bucket),
        old: old.nodes.to_vec(),
        new: new.map(|new| new.nodes.to_vec()),
        learners,
    }
}
