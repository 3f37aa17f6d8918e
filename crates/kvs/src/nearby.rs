//! Connects a node's router to the other replicas in its zone.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_consistency::NodeEntities;
use kvs_consistency::internal::NearbyReplicas;

use crate::cluster::Owners;
use crate::internal::Service;

/// After the timeout, the query goes to the owner.
const SERVICE: Service = Service { region: "entities/nearby", timeout: Duration::from_millis(500) };

/// Lets `router` send queries to nearby replicas, and serve those of other nodes.
pub(crate) fn connect(router: NodeEntities, owners: &Arc<dyn Owners>) -> Arc<NodeEntities> {
    let router = Arc::new(router.with_nearby(Sender(owners.clone())));
    SERVICE.serve_weak(&**owners, &router, |router, request| async move {
        router.serve_nearby(&request).await
    });
    router
}

struct Sender(Arc<dyn Owners>);

#[async_trait]
impl NearbyReplicas for Sender {
    async fn call(&self, name: &[u8], request: Vec<u8>) -> Option<Vec<u8>> {
        SERVICE.call(&*self.0, self.0.nearby_replica(name)?, request).await.ok()
    }
}
