//! Implements [`BucketStore`] for entities.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_core::env::Background;

use super::{Logs, REQUEST};
use crate::bucket_store::{BucketStore, BucketStoreError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;

#[async_trait]
impl BucketStore for Logs {
    fn methods(&self) -> Range<u16> {
        REQUEST..0x0400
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
        self.begin_with_nothing().await
    }

    fn recovering(&self) -> Background {
        self.catch_up()
    }

    async fn freeze_if_empty(&self, time: Duration) -> Result<bool, BucketStoreError> {
        Ok(self.hold_if_empty(time).await?)
    }

    fn release(&self) {
        self.release();
    }

    async fn writes_ended(&self) {
        self.outcomes_known().await;
    }

    fn is_whole(&self) -> bool {
        self.take_part() && self.buckets_in_doubt() == 0
    }

    async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, BucketStoreError> {
        Ok(self.driver.buckets_held().await?)
    }

    async fn forget(&self, bucket: Bucket, layout: &Layout) -> Result<bool, BucketStoreError> {
        Ok(self.driver.forget(bucket, layout).await?)
    }

    fn layout_changed(&self) {
        self.layout_changed();
    }

    fn seen_up(&self, node: NodeId) {
        self.seen_up(node);
    }

    fn is_failing(&self) -> bool {
        self.is_failing()
    }

    async fn close(&self) -> Result<(), BucketStoreError> {
        self.close();
        Ok(())
    }
}
