//! The change logs of a node's buckets.

use std::num::NonZeroU64;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::Result;
use kvs_core::entity::capability::ChangeLogs;
use kvs_core::entity::changelog::{EmptyCache, SubscriberCache};
use kvs_core::internal::key_events::KeyEvents;

use super::Entities;
use crate::log::change_log_names::CacheSlots;

impl Entities {
    /// Returns the cache slots for the bucket of `name`, and the current term, which is an epoch of this node as its owner. A
    /// flush needs no new term, because it only removes rows.
    fn cache_slots(&self, name: &[u8]) -> Option<(&CacheSlots, Option<NonZeroU64>)> {
        let hashing = self.driver.layouts.current()?.hashing();
        let id = hashing.bucket(name);
        let epoch = self.driver.buckets.get(id).and_then(|bucket| bucket.now().serving());
        let term = epoch.and_then(|epoch| NonZeroU64::new(epoch.counter));
        Some((self.driver.change_logs.cache_slots(id, hashing)?, term))
    }
}

#[async_trait]
impl ChangeLogs for Entities {
    fn log_of(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.driver.change_logs.for_entity(name, self.driver.layouts.current()?.hashing())
    }

    fn logs(&self) -> Vec<Arc<[u8]>> {
        let layout = self.driver.layouts.current();
        layout
            .map(|layout| self.driver.change_logs.all(layout.hashing()).to_vec())
            .unwrap_or_default()
    }

    fn subscriber_cache(&self, name: &[u8]) -> Option<SubscriberCache<'_>> {
        self.cache_slots(name).map(|(slots, term)| EmptyCache::new(&slots.subscribers, term))
    }

    fn timer_cache(&self, name: &[u8]) -> Option<EmptyCache<'_>> {
        self.cache_slots(name).map(|(slots, term)| EmptyCache::new(&slots.timers, term))
    }

    fn local_logs(&self) -> Vec<(Arc<[u8]>, Option<u64>)> {
        let Some(layout) = self.driver.layouts.current() else { return Vec::new() };
        let logs = layout.buckets().zip(self.driver.change_logs.all(layout.hashing()));
        let version =
            |id| self.driver.buckets.get(id).map_or(0, |it| it.lock().last + it.now().applied);
        let local = logs.filter(|(id, _)| self.driver.is_responsible(*id, &layout));
        local.map(|(id, log)| (log.clone(), Some(version(id)))).collect()
    }

    async fn open_timers(&self, log: &[u8]) -> Result<bool> {
        self.driver.open_timers(log).await
    }

    fn key_events(&self) -> Option<&Arc<KeyEvents>> {
        Some(self.driver.notifier.key_events())
    }

    async fn wait_for_locks(&self) {
        self.driver.buckets.locks.settled().await;
    }
}
