//! The `BucketStore` implementation for records.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_core::env::Background;

use super::{Coordinator, message};
use crate::bucket_store::{BucketStore, BucketStoreError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::Condition;

#[async_trait]
impl BucketStore for Coordinator {
    fn methods(&self) -> Range<u16> {
        message::WRITE..0x0300
    }

    async fn handle(
        &self,
        from: NodeId,
        method: u16,
        body: &[u8],
    ) -> Result<Vec<u8>, BucketStoreError> {
        Ok(self.handle(from, method, body).await?)
    }

    async fn begin_with_nothing(&self) -> Result<(), DbaError> {
        self.replica().begin_with_nothing().await
    }

    fn recovering(&self) -> Background {
        self.recovering()
    }

    async fn freeze_if_empty(&self, time: Duration) -> Result<bool, BucketStoreError> {
        Ok(self.replica().hold_if_empty(time).await?)
    }

    fn release(&self) {
        self.replica().release();
    }

    async fn writes_ended(&self) {
        self.writes_ended().await;
    }

    fn is_whole(&self) -> bool {
        self.replica().condition() == Condition::Clean
    }

    async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, BucketStoreError> {
        Ok(self.replica().buckets_held().await?)
    }

    async fn forget(&self, bucket: Bucket, _layout: &Layout) -> Result<bool, BucketStoreError> {
        Ok(self.replica().forget(bucket).await?)
    }

    fn layout_changed(&self) {
        self.inner.layout_changed.notify_waiters();
    }

    fn seen_up(&self, node: NodeId) {
        self.seen_up(node);
    }

    fn is_failing(&self) -> bool {
        self.replica().is_failing()
    }

    async fn close(&self) -> Result<(), BucketStoreError> {
        Ok(self.replica().close().await?)
    }
}
