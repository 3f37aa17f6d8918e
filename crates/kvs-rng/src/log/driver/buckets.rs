//! The table of open bucket logs, and loading a log from disk.

use std::sync::Arc;

use kvs_core::entity::{Locks, RankCache, RowCache, RowKey};
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Order, Result};
use tokio::sync::OnceCell;

use crate::hash::Bucket;
use crate::identity::{Incarnation, NodeId};
use crate::layout::Layout;
use crate::log::bucket::{BucketLog, NodeUsage, Retained, Role, Spare, State};
use crate::log::bucket_map::BucketMap;
use crate::log::core::{Core, Limits, Voters};
use crate::log::disk::format::{self, Head};
use crate::log::disk::rows;
use crate::log::disk::writes::Writes;
use crate::log::entry::Entry;
use crate::log::participation::Leases;
use crate::log::recovery::DoubtTracker;

/// The page size for loading a log's entries.
const LOAD_BYTES: usize = 8 << 20;

/// Larger rows are not cached.
pub(crate) const CACHED_BYTES_MAX: usize = 4 << 10;

/// The bucket logs that have been used since the node started.
pub(crate) struct Buckets {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) limits: Limits,
    pub(crate) rows: StoredRows,
    pub(crate) doubts: DoubtTracker,
    /// Higher than the counter of any epoch whose promise was lost before this start.
    pub(crate) lost_promises: u64,
    pub(crate) leases: Leases,
    pub(crate) usage: NodeUsage,
    /// Applied rows. A single replica serves `GET` from this cache, which saves more than half of the CPU time of a
    /// pipelined `GET`.
    ///
    /// **Invariant:** no log entry overwrites a cached header. Appending such an entry first evicts the header. Other rows
    /// are cached for the owner's epoch, and read only through the overlay. All changes hold the bucket's lock.
    pub(crate) cache: RowCache,
    /// The rank counts of the buckets that this node owns.
    pub(crate) ranks: Arc<RankCache>,
    /// The locks of entities.
    pub(crate) locks: Arc<Locks>,
    pub(crate) open: BucketMap<Option<Slot>>,
}

/// The cell that the first task to open a bucket fills.
pub(crate) type Opening = Arc<OnceCell<Arc<BucketLog>>>;

#[derive(Default)]
pub(crate) struct Slot {
    opening: Opening,
    /// A copy of the cell's value, which saves every command one pointer dereference.
    log: Option<Arc<BucketLog>>,
}

impl Slot {
    fn log(&mut self) -> Option<&Arc<BucketLog>> {
        if self.log.is_none() {
            self.log = self.opening.get().cloned();
        }
        self.log.as_ref()
    }
}

impl Buckets {
    /// Returns a function that updates the cache after the owner of `bucket` has applied a write. It takes the entity, the
    /// clustering key and the value.
    pub(crate) fn cache_updater(&self, bucket: &BucketLog) -> impl Fn(&[u8], &[u8], Option<&[u8]>) {
        let role = bucket.now().role;
        move |name, clustering, value| {
            if let Role::Serving { epoch, .. } = role {
                self.cache.wrote_row(RowKey::new(epoch.counter, name, clustering), value);
            }
        }
    }

    /// Returns a bucket's log if it is open.
    pub(crate) fn get(&self, id: Bucket) -> Option<Arc<BucketLog>> {
        self.open.of(id)?.as_mut()?.log().cloned()
    }

    /// Returns all open logs, ordered by id.
    pub(crate) fn all(&self) -> Vec<Arc<BucketLog>> {
        self.open.each().filter_map(|mut slot| slot.as_mut()?.log().cloned()).collect()
    }

    /// Returns the cell for a bucket's log, creating it if necessary.
    pub(crate) fn slot(&self, id: Bucket) -> Opening {
        self.open
            .of(id)
            .map(|mut it| it.get_or_insert_default().opening.clone())
            .unwrap_or_default()
    }

    /// Removes the log from the table, so that its next user reloads it.
    pub(super) fn forget(&self, bucket: &Arc<BucketLog>) {
        let Some(mut slot) = self.open.of(bucket.id) else { return };
        let log = slot.as_mut().and_then(Slot::log);
        if log.is_some_and(|log| Arc::ptr_eq(log, bucket)) {
            *slot = None;
        }
    }

    /// Loads a bucket's log from disk. Also returns whether it may have lost entries in a way that its core doesn't
    /// know of yet.
    pub(super) async fn read(&self, id: Bucket, layout: &Layout) -> Result<(BucketLog, bool)> {
        let head = format::head(&self.rows, id).await?;
        let (losses, is_in_doubt) = self.doubts.opens(id, head.as_ref());
        let mut head = head.unwrap_or_default();
        head.losses = losses;
        if is_in_doubt {
            head.promised.counter = head.promised.counter.max(self.lost_promises);
        }
        let log = head.durable(self.entries(id, &head).await?);
        log.check()
            .map_err(|it| DbaError::decode("log of a bucket", format!("it is false that {it}")))?;
        let oldest = format::entries(&self.rows, id, (0, head.floor.seq), 1).await?.pop();
        let retained_after = oldest.map_or(head.floor.seq, |entry| entry.prev.seq);
        // The remains of an unfinished snapshot, or of the rows that a snapshot replaced.
        let spare = rows::bucket_range(id, head.spare_generation(), None);
        let has_garbage = match self.rows.scan(spare, Order::Ascending, 1, 1).await {
            // A replica with damaged rows still votes.
            Err(error) if error.is_damage() => true,
            rows => !rows?.is_empty(),
        };

        let voters = voters(layout, id);
        let core = Core::new(self.node, self.incarnation, log, voters.clone())
            .with_limits(self.limits)
            .bound_until(self.leases.bound());
        let bucket = BucketLog::new(id, core, voters, head);
        {
            let mut state = bucket.lock();
            state.is_in_doubt |= is_in_doubt;
            state.retained = Retained::found(retained_after, head.floor.seq);
            if has_garbage {
                state.spare = Spare::Garbage;
            }
            let State { core, usage, .. } = &mut *state;
            core.log().entries.iter().for_each(|entry| usage.add(&self.usage, entry));
        }
        Ok((bucket, is_in_doubt))
    }

    /// Loads the entries of the log with this head.
    async fn entries(&self, id: Bucket, head: &Head) -> Result<Vec<Entry<Writes>>> {
        let mut entries: Vec<Entry<Writes>> = Vec::new();
        let mut after = head.floor.seq;
        loop {
            let found = format::entries(&self.rows, id, (after, u64::MAX), LOAD_BYTES).await?;
            if found.is_empty() {
                break;
            }
            for entry in found {
                if Some(entry.position.seq) != after.checked_add(1) {
                    let problem = format!("entry {} comes after {after}", entry.position.seq);
                    return Err(DbaError::decode("log of a bucket", problem));
                }
                after = entry.position.seq;
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}

/// Returns a bucket's voters under `layout`.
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
