//! Requests and replies between the members of a ring.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::{BoxStream, FuturesUnordered, StreamExt};
use kvs_rng::identity::NodeId;
use kvs_rng::log::{OwnerCallError, Owners, RegionHandler};
use kvs_rng::node::Node;

pub(super) type Reply = Result<Vec<u8>, OwnerCallError>;

/// A kind of request that nodes send to each other. Calling a node that has never served it fails with
/// [`OwnerCallError::NoRegion`].
#[derive(Clone, Copy)]
pub struct Service {
    /// The service's name on the wire.
    pub region: &'static str,
    /// How long another node may take to reply.
    pub timeout: Duration,
}

impl Service {
    /// Handles this node's requests with `handler`, which replaces any earlier one. `None` is sent as an empty reply.
    pub fn serve<H, F>(self, owners: &dyn Owners, handler: H)
    where
        H: Fn(NodeId, Vec<u8>) -> F + Send + Sync + 'static,
        F: Future<Output = Option<Vec<u8>>> + Send + 'static,
    {
        owners.on_call(self.region, Arc::new(Handler(handler)));
    }

    /// Like [`serve`](Self::serve), but all replies are empty once `state` is dropped. Use this if `state` holds the store:
    /// the node owns its handlers, so a strong reference would keep the store open forever.
    pub fn serve_weak<S, H, F>(self, owners: &dyn Owners, state: &Arc<S>, handler: H)
    where
        S: Send + Sync + 'static,
        H: Fn(Arc<S>, Vec<u8>) -> F + Send + Sync + 'static,
        F: Future<Output = Option<Vec<u8>>> + Send + 'static,
    {
        let state = Arc::downgrade(state);
        self.serve(owners, move |_, request| {
            let reply = state.upgrade().map(|state| handler(state, request));
            async move { reply?.await }
        });
    }

    /// Sends `request` to the node `to`, which may be this one.
    pub async fn call(self, owners: &dyn Owners, to: NodeId, request: Vec<u8>) -> Reply {
        owners.call(to, self.region, request, self.timeout).await
    }

    /// Sends `request` to all [`peers`] of `node`, if there is a node, and returns their replies as they arrive.
    pub fn call_all(
        self,
        node: Option<&Node>,
        request: &[u8],
    ) -> BoxStream<'static, (NodeId, Reply)> {
        let calls = FuturesUnordered::new();
        if let Some(node) = node {
            for peer in peers(node) {
                let (owners, request) = (node.owners(), request.to_vec());
                calls.push(async move { (peer, self.call(&*owners, peer, request).await) });
            }
        }
        calls.boxed()
    }
}

/// Returns the other members of the ring, in the order of their ids.
pub fn peers(node: &Node) -> Vec<NodeId> {
    let Some(layout) = node.layout() else { return Vec::new() };
    layout.members().keys().copied().filter(|id| *id != node.id()).collect()
}

struct Handler<H>(H);

#[async_trait]
impl<H, F> RegionHandler for Handler<H>
where
    H: Fn(NodeId, Vec<u8>) -> F + Send + Sync + 'static,
    F: Future<Output = Option<Vec<u8>>> + Send + 'static,
{
    async fn call(&self, from: NodeId, request: Vec<u8>) -> Vec<u8> {
        (self.0)(from, request).await.unwrap_or_default()
    }
}
