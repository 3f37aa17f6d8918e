//! What it is to hold data of buckets: records and entities have one life cycle at a node.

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

pub(crate) use freeze::WriteFreeze;
pub(crate) use removal::{Removal, delete_page};

/// All that a node holds, in the order in which it ends.
pub(crate) type BucketStores = Arc<[Box<dyn BucketStore>]>;

/// Why a holder can't do what it is asked.
pub(crate) type BucketStoreError = Box<dyn Error + Send + Sync>;

/// Holds the data of one kind at a node, records or entities: its part of each bucket that the layout gives to
/// the node.
#[async_trait]
pub(crate) trait BucketStore: Send + Sync {
    /// The methods that other nodes call of it.
    fn methods(&self) -> Range<u16>;

    /// Takes a request of another node, for one of its methods. Any bytes may come.
    async fn handle(
        &self,
        from: NodeId,
        method: u16,
        body: &[u8],
    ) -> Result<Vec<u8>, BucketStoreError>;

    /// Says that this node takes the place of one whose disk is lost, and has nothing of what that one
    /// acknowledged. Written and synced; to be said before anybody counts on this node.
    async fn begin_with_nothing(&self) -> Result<(), DbaError>;

    /// Gets back from other nodes what this one may lack, until the handle is dropped.
    fn recovering(&self) -> Background;

    /// Whether nothing is held at all; if so, nothing is written for `time`, or until
    /// [`release`](Self::release). For changes of the layout that data must not slip into.
    async fn freeze_if_empty(&self, time: Duration) -> Result<bool, BucketStoreError>;

    /// Lets writes go on.
    fn release(&self);

    /// Waits until all writes have ended that were begun at this node before.
    async fn writes_ended(&self);

    /// Whether it has all that it ever acknowledged, as far as it can tell.
    fn is_whole(&self) -> bool;

    /// The buckets of which anything is held.
    async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, BucketStoreError>;

    /// Removes some of what is held of a bucket; says whether nothing is left, and has synced that then. Nobody takes part
    /// in the bucket here meanwhile, as it has left this node, or that is about to enter `layout`, in which it comes back.
    async fn forget(&self, bucket: Bucket, layout: &Layout) -> Result<bool, BucketStoreError>;

    /// There is a new layout.
    fn layout_changed(&self) {}

    /// A node that was away is there again.
    fn seen_up(&self, node: NodeId);

    /// Whether the last write failed, as on a full disk.
    fn is_failing(&self) -> bool;

    /// Ends in good order: nothing is taken any more, and what was written stays.
    async fn close(&self) -> Result<(), BucketStoreError>;
}
