//! The change logs that search indexes follow.

use std::sync::Arc;

use async_trait::async_trait;

use crate::entity::changelog::SubscriberCache;

/// Names the [change log](crate::entity::changelog) of each part of the store. Without it, no change is recorded.
#[async_trait]
pub trait ChangeLogs: Send + Sync {
    /// Returns the change log of the part that contains the entity `name`, or `None` if that isn't known yet.
    fn log_of(&self, name: &[u8]) -> Option<Arc<[u8]>>;

    /// Returns the change logs of all parts.
    fn logs(&self) -> Vec<Arc<[u8]>>;

    /// Returns the cache for the change log of the part that contains `name`. Without one, which is the default, every logged
    /// write reads the subscribers.
    fn subscriber_cache(&self, _name: &[u8]) -> Option<SubscriberCache<'_>> {
        None
    }

    /// Waits until every entity lock that is currently held has been released.
    async fn wait_for_locks(&self);
}
