//! What the shipper and the standby's follower add to the job runner.

use std::io::ErrorKind;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use kvs_rng::layout::Layout;
use kvs_rng::node::Node;

use super::error::{Result, ShippingError, refused};
use crate::jobs::singleton::{AttemptError, Singleton, Status};

impl AttemptError for ShippingError {
    fn hands_over(&self) -> bool {
        matches!(self, Self::Storage { cause, .. } if cause.kind() == ErrorKind::TimedOut)
            || matches!(self, Self::NotShared(_))
    }
}

impl<S: Status<Error = ShippingError>> Singleton<S> {
    /// Returns this node and its layout.
    pub(super) fn ring(&self) -> Result<(&Node, Arc<Layout>)> {
        let ring = self.kvs.node().and_then(|node| Some((node, node.layout()?)));
        ring.ok_or_else(|| refused("log shipping needs a cluster node, not an embedded store"))
    }

    /// Repeats `attempt` whenever this node is the active one. Returns only in an embedded store.
    pub(super) async fn run<'a>(&self, attempt: impl Fn() -> BoxFuture<'a, Result<()>> + Sync) {
        self.run_while(|| self.ring().is_ok(), attempt).await;
    }
}
