//! The ledgers of buckets: names that lie there.

use std::sync::{Arc, OnceLock};

use kvs_core::entity::ledger;

use crate::hash::Hashing;

/// A ledger for each bucket, found when it is first asked for. How names map to buckets never changes.
#[derive(Default)]
pub(super) struct Ledgers(OnceLock<Vec<Arc<[u8]>>>);

impl Ledgers {
    /// The ledgers in the order of their buckets.
    pub(super) fn all(&self, hashing: Hashing) -> &[Arc<[u8]>] {
        self.0.get_or_init(|| found(hashing))
    }

    /// The ledger of the bucket that `name` is in.
    pub(super) fn beside(&self, name: &[u8], hashing: Hashing) -> Option<Arc<[u8]>> {
        let bucket = usize::try_from(hashing.bucket(name).0).ok()?;
        self.all(hashing).get(bucket).cloned()
    }
}

/// For each bucket the first ledger that lies there.
fn found(hashing: Hashing) -> Vec<Arc<[u8]>> {
    let mut found = vec![None; usize::try_from(hashing.buckets()).unwrap_or_default()];
    let mut missing = found.len();
    for name in (0..=u32::MAX).map(ledger::name) {
        if missing == 0 {
            break;
        }
        let bucket = usize::try_from(hashing.bucket(&name).0).ok();
        if let Some(place @ None) = bucket.and_then(|bucket| found.get_mut(bucket)) {
            *place = Some(name);
            missing -= 1;
        }
    }
    found.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::Bucket;

    #[test]
    fn each_bucket_has_a_ledger_that_stays() {
        for hashing in [Hashing::default(), Hashing::default().without_groups()] {
            let ledgers = Ledgers::default();
            assert_eq!(ledgers.all(hashing).len(), 1_024);
            for (bucket, ledger) in (0..).zip(ledgers.all(hashing)) {
                assert_eq!(hashing.bucket(ledger), Bucket(bucket));
            }
            let beside = ledgers.beside(b"user/42", hashing).unwrap();
            assert_eq!(hashing.bucket(&beside), hashing.bucket(b"user/42"));
        }
        // What is written there is looked for under the same name by all releases.
        let first = Ledgers::default().all(Hashing::default())[835].clone();
        assert_eq!(first.escape_ascii().to_string(), r"\x00ledger/\x00\x00\x01\x82");
    }
}
