//! Entity wrappers that each disable a rule.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::entity::capability::Snapshots;
use kvs_core::entity::{Begun, Turn};
use kvs_core::{Batch, CallOptions, Dba, EntityStore, Result};
use kvs_rng::hash::Bucket;
use kvs_rng::identity::NodeId;
use kvs_rng::log::{Owner, OwnerCallError, Owners, RegionHandler};
use tokio::sync::broadcast;

/// An entity store that ignores command ids, so a retried command runs again.
pub(crate) struct WithoutCommandIds(pub(crate) Arc<dyn EntityStore>);

#[async_trait]
impl EntityStore for WithoutCommandIds {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        let mut options = options.clone();
        options.command = None;
        self.0.begin(name, &options).await
    }

    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>> {
        self.0.submit(turn, writes, result)
    }

    fn confirms_reads(&self) -> bool {
        self.0.confirms_reads()
    }

    fn as_snapshots(&self) -> Option<&dyn Snapshots> {
        self.0.as_snapshots()
    }

    fn rows(&self) -> Arc<dyn Dba> {
        self.0.rows()
    }
}

/// An owner directory in which each node considers itself the owner and ignores redirects.
pub(crate) struct WithoutOwners(pub(crate) Arc<dyn Owners>);

#[async_trait]
impl Owners for WithoutOwners {
    fn owner(&self, _: &[u8]) -> Owner {
        Owner::Here
    }

    fn learn(&self, _: &[u8], _: Option<NodeId>) {}

    async fn call(
        &self,
        to: NodeId,
        region: &str,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, OwnerCallError> {
        self.0.call(to, region, body, deadline).await
    }

    fn on_call(&self, region: &str, handler: Arc<dyn RegionHandler>) {
        self.0.on_call(region, handler);
    }

    fn lost(&self) -> broadcast::Receiver<Bucket> {
        self.0.lost()
    }

    fn bucket_of(&self, name: &[u8]) -> Option<Bucket> {
        self.0.bucket_of(name)
    }
}
