//! Connects a node's router to the other replicas in its zone.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs_consistency::{NearbyReplicas, NodeEntities};

use crate::cluster::{NodeId, Owners, RegionHandler};

const REGION: &str = "entities/nearby";
/// After this time, the query goes to the owner.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Lets `router` send queries to nearby replicas, and serve those of other nodes.
pub(crate) fn connect(router: NodeEntities, owners: &Arc<dyn Owners>) -> Arc<NodeEntities> {
    let router = Arc::new(router.with_nearby(Sender(owners.clone())));
    owners.on_call(REGION, Arc::new(Receiver(Arc::downgrade(&router))));
    router
}

struct Sender(Arc<dyn Owners>);

#[async_trait]
impl NearbyReplicas for Sender {
    async fn call(&self, name: &[u8], request: Vec<u8>) -> Option<Vec<u8>> {
        self.0.call(self.0.nearby_replica(name)?, REGION, request, TIMEOUT).await.ok()
    }
}

struct Receiver(Weak<NodeEntities>);

#[async_trait]
impl RegionHandler for Receiver {
    async fn call(&self, _: NodeId, request: Vec<u8>) -> Vec<u8> {
        let Some(router) = self.0.upgrade() else { return Vec::new() };
        router.serve_nearby(&request).await.unwrap_or_default()
    }
}
