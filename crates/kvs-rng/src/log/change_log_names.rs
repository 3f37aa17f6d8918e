//! Finds the name of each bucket's change log, a partition that must hash to that bucket.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use kvs_core::entity::changelog;

use crate::hash::{Bucket, Hashing};

/// The change log of each bucket, set up on first use. The hashing never changes.
#[derive(Default)]
pub(crate) struct ChangeLogNames {
    names: OnceLock<Vec<Arc<[u8]>>>,
    cache_slots: OnceLock<Vec<CacheSlots>>,
}

/// The slots of a change log's [`EmptyCache`](changelog::EmptyCache)s.
#[derive(Default)]
pub(crate) struct CacheSlots {
    pub(crate) subscribers: AtomicU64,
    pub(crate) timers: AtomicU64,
}

impl ChangeLogNames {
    /// Returns the names in bucket order.
    pub(crate) fn all(&self, hashing: Hashing) -> &[Arc<[u8]>] {
        self.names.get_or_init(|| find_names(hashing))
    }

    pub(crate) fn cache_slots(&self, bucket: Bucket, hashing: Hashing) -> Option<&CacheSlots> {
        let slots = || (0..hashing.buckets()).map(|_| CacheSlots::default()).collect();
        self.cache_slots.get_or_init(slots).get(usize::try_from(bucket.0).ok()?)
    }

    /// Returns the change log in the same bucket as `name`.
    pub(crate) fn for_entity(&self, name: &[u8], hashing: Hashing) -> Option<Arc<[u8]>> {
        let bucket = usize::try_from(hashing.bucket(name).0).ok()?;
        self.all(hashing).get(bucket).cloned()
    }
}

/// Returns the first change log name that hashes to each bucket.
fn find_names(hashing: Hashing) -> Vec<Arc<[u8]>> {
    let mut found = vec![None; usize::try_from(hashing.buckets()).unwrap_or_default()];
    let mut missing = found.len();
    for name in (0..=u32::MAX).map(changelog::name) {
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
            let logs = ChangeLogNames::default();
            assert_eq!(logs.all(hashing).len(), 1_024);
            for (bucket, log) in (0..).zip(logs.all(hashing)) {
                assert_eq!(hashing.bucket(log), Bucket(bucket));
            }
            let name = logs.for_entity(b"user/42", hashing).unwrap();
            assert_eq!(hashing.bucket(&name), hashing.bucket(b"user/42"));
        }
        // All releases must find the change log under the same name.
        let first = ChangeLogNames::default().all(Hashing::default())[835].clone();
        assert_eq!(first.escape_ascii().to_string(), r"\x00ledger/\x00\x00\x01\x82");
    }
}
