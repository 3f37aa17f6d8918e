//! The interface through which a node manages its two kinds of storage, records and entities.

mod dirty_records;
mod freeze;
mod removal;

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_core::env::Background;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;

pub(crate) use dirty_records::{COPY_BUCKETS_MAX, Cursor, DirtyRecords, RecordSink, RecordState};
pub(crate) use freeze::WriteFreeze;
pub(crate) use removal::{Removal, delete_page};

/// A node's bucket stores, in shutdown order.
pub(crate) type BucketStores = Arc<[Box<dyn BucketStore>]>;

/// An error from a [`BucketStore`].
pub(crate) type BucketStoreError = Box<dyn Error + Send + Sync>;

/// Stores one kind of data, records or entities, for the buckets that the layout assigns to this node.
#[async_trait]
pub(crate) trait BucketStore: Send + Sync {
    /// Returns the RPC methods that this store handles.
    fn methods(&self) -> Range<u16>;

    /// Handles a peer's request for one of those methods. `body` is untrusted.
    async fn handle(
        &self,
        from: NodeId,
        method: u16,
        body: &[u8],
    ) -> Result<Vec<u8>, BucketStoreError>;

    /// Durably records that this node replaces one whose disk was lost, and so lacks the writes that it acknowledged.
    /// Must be called before this node counts towards any quorum.
    async fn begin_with_nothing(&self) -> Result<(), DbaError>;

    /// Starts recovering missing data from other nodes, until the handle is dropped.
    fn recovering(&self) -> Background;

    /// Returns whether the store is empty. If so, blocks writes for `time` or until [`release`](Self::release), so that
    /// none slips in before a layout change that moves no data.
    async fn freeze_if_empty(&self, time: Duration) -> Result<bool, BucketStoreError>;

    /// Unblocks writes.
    fn release(&self);

    /// Waits for all writes that are in flight on this node.
    async fn writes_ended(&self);

    /// Returns whether the store, as far as it knows, still has every write that it acknowledged.
    fn is_whole(&self) -> bool;

    /// Returns the buckets that have any data here.
    async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, BucketStoreError>;

    /// Deletes part of a bucket's data. Returns `true` once all of it is deleted and synced.
    ///
    /// The bucket must be inactive here: either it has moved away, or it returns in `layout`, which the node is about
    /// to apply.
    async fn forget(&self, bucket: Bucket, layout: &Layout) -> Result<bool, BucketStoreError>;

    /// Called after the node has applied a new layout.
    fn layout_changed(&self) {}

    /// Called when a node that was down is up again.
    fn seen_up(&self, node: NodeId);

    /// Returns whether the last write failed, for example on a full disk.
    fn is_failing(&self) -> bool;

    /// Shuts down cleanly: rejects further requests and persists what was written.
    async fn close(&self) -> Result<(), BucketStoreError>;
}
