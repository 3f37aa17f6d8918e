//! Finds the name of each bucket's change log (its *ledger*), an entity that must hash to that bucket.

use std::num::NonZeroU64;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use kvs_core::Result;
use kvs_core::entity::capability::ChangeLogs;
use kvs_core::entity::changelog::SubscriberCache;
use kvs_core::entity::ledger;
use kvs_core::internal::key_events::KeyEvents;

use super::Entities;
use crate::hash::{Bucket, Hashing};

#[async_trait]
impl ChangeLogs for Entities {
    fn log_of(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.change_logs.for_entity(name, self.driver.layouts.current()?.hashing())
    }

    fn logs(&self) -> Vec<Arc<[u8]>> {
        let layout = self.driver.layouts.current();
        layout.map(|layout| self.change_logs.all(layout.hashing()).to_vec()).unwrap_or_default()
    }

    /// A term is an epoch of this node as the bucket's owner. A flush needs no new one, because it only removes subscribers.
    fn subscriber_cache(&self, name: &[u8]) -> Option<SubscriberCache<'_>> {
        let hashing = self.driver.layouts.current()?.hashing();
        let id = hashing.bucket(name);
        let epoch = self.driver.buckets.get(id).and_then(|bucket| bucket.now().serving());
        let term = epoch.and_then(|epoch| NonZeroU64::new(epoch.counter));
        Some(SubscriberCache::new(self.change_logs.subscriber_slot(id, hashing)?, term))
    }

    fn local_logs(&self) -> Vec<(Arc<[u8]>, Option<u64>)> {
        let Some(layout) = self.driver.layouts.current() else { return Vec::new() };
        let logs = layout.buckets().zip(self.change_logs.all(layout.hashing()));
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

/// The change log of each bucket, set up on first use. The hashing never changes.
#[derive(Default)]
pub(super) struct ChangeLogNames {
    names: OnceLock<Vec<Arc<[u8]>>>,
    subscriber_slots: OnceLock<Vec<AtomicU64>>,
}

impl ChangeLogNames {
    /// Returns the names in bucket order.
    pub(super) fn all(&self, hashing: Hashing) -> &[Arc<[u8]>] {
        self.names.get_or_init(|| find_names(hashing))
    }

    /// Returns the slot of a bucket's [`SubscriberCache`].
    fn subscriber_slot(&self, bucket: Bucket, hashing: Hashing) -> Option<&AtomicU64> {
        let slots = || (0..hashing.buckets()).map(|_| AtomicU64::new(0)).collect();
        self.subscriber_slots.get_or_init(slots).get(usize::try_from(bucket.0).ok()?)
    }

    /// Returns the change log in the same bucket as `name`.
    pub(super) fn for_entity(&self, name: &[u8], hashing: Hashing) -> Option<Arc<[u8]>> {
        let bucket = usize::try_from(hashing.bucket(name).0).ok()?;
        self.all(hashing).get(bucket).cloned()
    }
}

/// Returns the first change log name that hashes to each bucket.
fn find_names(hashing: Hashing) -> Vec<Arc<[u8]>> {
    let mut found = vec![None; usize::try_from(hashing.buckets()).unwrap_or_default()];
    let mut missing = found.len();
    for name in (0..=u32::MAX).map(ledger::name) {
        if missing == 0 {
            break;
        }
        let bucket = usize::try_from(hashing.bucket(&name).0).ok();
        if let Some(slot @ None) = bucket.and_then(|bucket| found.get_mut(bucket)) {
            *slot = Some(name);
            missing -= 1;
        }
    }
    found.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bucket_has_a_stable_change_log_name() {
        for hashing in [Hashing::default(), Hashing::default().without_groups()] {
            let ledgers = ChangeLogNames::default();
            assert_eq!(ledgers.all(hashing).len(), 1_024);
            for (bucket, ledger) in (0..).zip(ledgers.all(hashing)) {
                assert_eq!(hashing.bucket(ledger), Bucket(bucket));
            }
            let name = ledgers.for_entity(b"user/42", hashing).unwrap();
            assert_eq!(hashing.bucket(&name), hashing.bucket(b"user/42"));
        }
        // All releases must find the change log under the same name.
        let first = ChangeLogNames::default().all(Hashing::default())[835].clone();
        assert_eq!(first.escape_ascii().to_string(), r"\x00ledger/\x00\x00\x01\x82");
    }
}
