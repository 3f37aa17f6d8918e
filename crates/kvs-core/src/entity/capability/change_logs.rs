//! The change logs that search indexes follow.

use std::sync::Arc;

use async_trait::async_trait;

use crate::entity::changelog::{EmptyCache, SubscriberCache};
use crate::error::Result;
use crate::key_events::KeyEvents;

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

    /// Like [`subscriber_cache`](Self::subscriber_cache), but for the log's timers. Without one, every write that changes a TTL
    /// looks for its timer. [`EmptyCache`] has an example.
    fn timer_cache(&self, _name: &[u8]) -> Option<EmptyCache<'_>> {
        None
    }

    /// Returns the change logs whose timers this store runs. Each may have a version, which changes after its rows do.
    fn local_logs(&self) -> Vec<(Arc<[u8]>, Option<u64>)> {
        self.logs().into_iter().map(|log| (log, None)).collect()
    }

    /// Prepares the store's rows for reading the timers of `log`. Returns `false` if it is known to have none.
    async fn open_timers(&self, _log: &[u8]) -> Result<bool> {
        Ok(true)
    }

    /// Returns the store's events, which decide whether it keeps expiry timers.
    #[doc(hidden)]
    fn key_events(&self) -> Option<&Arc<KeyEvents>> {
        None
    }

    /// Waits until every entity lock that is currently held has been released.
    async fn wait_for_locks(&self);
}
