//! The interface through which the logs copy changed records for a continuous backup.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{Key, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;

/// The maximum number of buckets in one [copy](DirtyRecords::copy).
pub(crate) const COPY_BUCKETS_MAX: usize = 512;

/// A position in one replica's queue of a bucket's dirty keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub(crate) bucket: Bucket,
    /// The replica's run. After a restart, the numbers of cleared keys may be used again.
    pub(crate) run: u64,
    /// The number after the last key that was read.
    pub(crate) end: u64,
    /// Whether more keys followed.
    pub(crate) has_more: bool,
}

/// What a read of a record would return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordState {
    pub(crate) key: Key,
    /// `None` if the record is deleted or has expired.
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) expires_at_ms: Option<u64>,
}

/// The records of a ring, as one node sees them. A key is *dirty* on a replica from its change until that has a copy in a log.
#[async_trait]
pub(crate) trait DirtyRecords: Send + Sync {
    /// Reads the oldest dirty records of `buckets` at quorum, and passes them to `sink`. Returns the keys that each replica may
    /// clear. A bucket that lacks a quorum, or that `sink` refuses, has none.
    async fn copy(
        &self,
        layout: Arc<Layout>,
        buckets: &[Bucket],
        sink: &dyn RecordSink,
    ) -> BTreeMap<NodeId, Vec<Cursor>>;

    /// Waits while the ring ships no records. It may return earlier.
    async fn until_needed(&self);

    /// Clears this replica's keys before each cursor.
    async fn clear(&self, cursors: &[Cursor]);

    /// Returns what is notified when this replica has cleared keys.
    fn cleared(&self) -> &Notify;

    /// Returns the buckets in which this replica may have had a key dirty since `time` or earlier. Each comes with the time from
    /// which on its keys became dirty, if that is known.
    fn older_than(&self, time: Instant) -> BTreeMap<Bucket, Option<Instant>>;

    /// Returns `false` if this replica has given up dirty keys of `chain`, and `None` if it doesn't track that chain.
    fn is_complete(&self, chain: u64) -> Option<bool>;

    /// Returns when this replica last gave up dirty keys of the current chain, unless it has resumed since.
    fn given_up_at(&self) -> Option<Instant>;

    /// Makes this replica complete again, because the keys that it gave up at that time have copies.
    async fn resume(&self, given_up_at: Instant) -> Result<()>;

    /// Returns whether this node is a replica of `bucket` that has lost none of its dirty keys.
    fn is_intact(&self, layout: &Layout, bucket: Bucket) -> bool;
}

/// Takes the copies of records.
#[async_trait]
pub(crate) trait RecordSink: Sync {
    /// Commits the states of some records of `bucket`, and returns whether that has succeeded.
    async fn commit(&self, bucket: Bucket, states: Vec<RecordState>) -> bool;
}
