//! Remembers the types of the feeds that have readers, so that a busy feed doesn't need a request for each event.

use std::collections::HashMap;
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, FeedChange, FeedEvent, Raw};
use kvs_frontend::types::feed::FeedHandle;
use kvs_frontend::types::feed::reply::Renderer;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// How long a feed's type is remembered. A feed that is emptied may take another one.
const TTL: Duration = Duration::from_secs(1);
/// The maximum number of feeds that are remembered at once.
const FEEDS_MAX: usize = 4_096;

/// The renderers of the feeds that have changed recently.
pub(super) struct Renderers {
    entities: Executor,
    cache: Mutex<Cache>,
}

struct Cache {
    /// When all renderers expire.
    until: Instant,
    by_feed: HashMap<Vec<u8>, Renderer>,
}

impl Renderers {
    pub(super) fn new(entities: Executor) -> Self {
        Self {
            entities,
            cache: Mutex::new(Cache { until: Instant::now(), by_feed: HashMap::new() }),
        }
    }

    /// Returns the renderer for these changes of `feed`.
    pub(super) async fn get(
        &self,
        feed: &[u8],
        changes: &[FeedChange<Raw>],
    ) -> Result<Renderer, DbaError> {
        let mut renderer = self.cache().by_feed.get(feed).cloned().unwrap_or_default();
        let mut is_fresh = false;
        for change in changes {
            match &change.event {
                FeedEvent::Reset(_) if !is_fresh => renderer = Renderer::default(),
                FeedEvent::Added(item) | FeedEvent::Edited(item)
                    if !is_fresh && !renderer.knows(&item.value) =>
                {
                    let handle = FeedHandle::new(&self.entities, feed, CallOptions::default());
                    (renderer, is_fresh) = (handle.renderer().await?, true);
                }
                _ => {}
            }
        }
        let mut cache = self.cache();
        if cache.by_feed.len() >= FEEDS_MAX {
            cache.by_feed.clear();
        }
        cache.by_feed.insert(feed.to_vec(), renderer.clone());
        Ok(renderer)
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        let (mut cache, now) = (self.cache.lock(), Instant::now());
        if cache.until <= now {
            *cache = Cache { until: now + TTL, by_feed: HashMap::new() };
        }
        cache
    }
}
