//! Tracks the buckets that are *in doubt*: those in which this node may have lost acknowledged entries.
//!
//! The state survives restarts. The node stores a loss counter, and each bucket's head stores the counter's value when
//! it was written. A head can be lost too, so a bucket without one is also in doubt after a loss, until the other replicas
//! have shown that it was never used.

use std::collections::BTreeMap;

use kvs_core::engine::WriteSet;
use kvs_core::internal::disk::Spans;
use kvs_core::internal::simulated::Safeguard;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Result, Store};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::log::Logs;
use crate::log::disk::format::{self, Head};
use crate::log::entry::Position;

const WHAT: &str = "data loss record";
const VERSION: u8 = 2;

/// The node's record of possible data loss. Version 2; version 1 had only the count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Losses {
    /// How often the node may have lost entries.
    pub(crate) count: u64,
    /// Whether the buckets without a head are still in doubt.
    pub(crate) includes_headless: bool,
}

impl Losses {
    /// Reads the stored record.
    pub(crate) async fn read(raw: &StoredRows) -> Result<Self> {
        let found = raw.get(format::losses_key()).await?;
        Ok(found.map(|bytes| Self::decode(&bytes)).transpose()?.unwrap_or_default())
    }

    /// Stores the record. `synced` must sync its writes.
    pub(crate) async fn write(&self, synced: &StoredRows) -> Result<()> {
        let mut writes = WriteSet::default();
        writes.stored(&format::losses_key(), Some(&self.encode()?));
        synced.write(writes).await
    }

    fn encode(&self) -> Result<Vec<u8>> {
        format::encode_as(VERSION, WHAT, self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        match bytes {
            [1, ..] => {
                Ok(Self { count: format::decode_as(1, WHAT, bytes)?, includes_headless: false })
            }
            _ => format::decode_as(VERSION, WHAT, bytes),
        }
    }
}

/// The set of buckets that are in doubt.
pub(crate) struct DoubtTracker {
    /// Writes through this handle are synced.
    synced: StoredRows,
    known: Mutex<Known>,
    /// Serializes writes of the loss record.
    writing: tokio::sync::Mutex<()>,
}

struct Known {
    losses: Losses,
    /// Whether each bucket is in doubt, for those that have a head, are open, or have been checked.
    buckets: BTreeMap<Bucket, bool>,
}

impl Known {
    fn is_in_doubt(&self, bucket: Bucket) -> bool {
        self.buckets.get(&bucket).copied().unwrap_or(self.losses.includes_headless)
    }
}

impl DoubtTracker {
    /// Loads the state of a store with these `heads`. If `may_have_lost`, first increments the stored loss counter.
    pub(crate) async fn open(
        store: &Store,
        heads: &[(Bucket, Head)],
        may_have_lost: bool,
    ) -> Result<Self> {
        let (rows, synced) = (store.raw(), store.vital().raw());
        let mut losses = Losses::read(&rows).await?;
        if may_have_lost {
            losses.count = losses.count.saturating_add(1);
            losses.includes_headless |= Safeguard::LostHeads.is_on();
            losses.write(&synced).await?;
        }
        Ok(Self::new(synced, losses, heads))
    }

    /// Derives the state from the stored heads.
    fn new(synced: StoredRows, losses: Losses, heads: &[(Bucket, Head)]) -> Self {
        let in_doubt = |head: &Head| head.doubt.is_some() || head.losses < losses.count;
        let buckets = heads.iter().map(|(bucket, head)| (*bucket, in_doubt(head))).collect();
        Self {
            synced,
            known: Mutex::new(Known { losses, buckets }),
            writing: tokio::sync::Mutex::default(),
        }
    }

    /// Registers a bucket that is being opened with this stored head. Returns the loss counter for its next head, and
    /// whether it is in doubt for a reason that the head doesn't record.
    pub(crate) fn opens(&self, bucket: Bucket, head: Option<&Head>) -> (u64, bool) {
        let mut known = self.known.lock();
        let is_new = match head {
            Some(head) => head.losses < known.losses.count,
            None => known.is_in_doubt(bucket),
        };
        let is_in_doubt = is_new || head.is_some_and(|head| head.doubt.is_some());
        known.buckets.insert(bucket, is_in_doubt);
        (known.losses.count, is_new)
    }

    /// Returns the loss counter for the head of an intact bucket.
    pub(crate) fn losses(&self) -> u64 {
        self.known.lock().losses.count
    }

    /// Records the doubt flag of an open bucket's newly stored head.
    pub(crate) fn note(&self, bucket: Bucket, is_in_doubt: bool) {
        self.known.lock().buckets.insert(bucket, is_in_doubt);
    }

    /// Marks a bucket as intact until the node stops, if it has no head and is not open. Returns whether it did.
    pub(crate) fn ends_without_head(&self, bucket: Bucket) -> bool {
        let mut known = self.known.lock();
        let is_without = !known.buckets.contains_key(&bucket);
        if is_without {
            known.buckets.insert(bucket, false);
        }
        is_without
    }

    /// Returns whether a bucket may have lost entries.
    pub(crate) fn is_in_doubt(&self, bucket: Bucket) -> bool {
        self.known.lock().is_in_doubt(bucket)
    }

    /// Returns whether no bucket is in doubt.
    pub(crate) fn are_none(&self) -> bool {
        let known = self.known.lock();
        !known.losses.includes_headless && !known.buckets.values().any(|is_in_doubt| *is_in_doubt)
    }

    /// Puts all buckets in doubt. Returns `false` if that was already recorded.
    async fn begin_with_nothing(&self) -> Result<bool> {
        let _guard = self.writing.lock().await;
        let before = self.known.lock().losses;
        if before.includes_headless {
            return Ok(false);
        }
        let losses = Losses { count: before.count.saturating_add(1), includes_headless: true };
        losses.write(&self.synced).await?;
        let mut known = self.known.lock();
        known.losses = losses;
        known.buckets.values_mut().for_each(|is_in_doubt| *is_in_doubt = true);
        Ok(true)
    }

    /// Records that no bucket of this node is in doubt any more, including those without a head.
    pub(crate) async fn end(&self) -> Result<()> {
        let _guard = self.writing.lock().await;
        let before = self.known.lock().losses;
        if before.includes_headless {
            let losses = Losses { includes_headless: false, ..before };
            losses.write(&self.synced).await?;
            self.known.lock().losses = losses;
        }
        Ok(())
    }
}

impl Logs {
    /// Empties the bucket logs of a store that [has a gap](Store::has_gap), before they are opened.
    ///
    /// In such a store, a log may claim that rows were applied which are lost, and no replica would notice. With empty logs,
    /// each bucket is in doubt, and its owner sends all entries or a snapshot. The rows stay until then, in case no other
    /// replica has survived. The next synced write makes the change durable.
    pub(crate) async fn discard_entries(store: &Store) -> Result<()> {
        let rows = store.admitted().raw();
        let count = Losses::read(&rows).await?.count.saturating_add(1);
        // A bucket's head may have been lost too.
        Losses { count, includes_headless: true }.write(&store.vital().raw()).await?;
        let mut writes = WriteSet::default();
        for (bucket, head) in format::heads(&rows).await? {
            let head = Head { floor: Position::start(), commit: 0, losses: 0, ..head };
            writes
                .stored(&format::head_key(bucket), Some(&format::encode("head of a log", &head)?));
        }
        rows.write(writes).await?;
        store.disk().erase(&Spans::from_iter([format::all_entries()])).await
    }

    /// Durably records that this node replaces one with a lost disk, and lacks its entries and promises. Every bucket
    /// is then in doubt until it has [caught up](Self::catch_up), however late it is first used.
    ///
    /// Must be called before this node counts towards any majority. It is idempotent.
    pub async fn begin_with_nothing(&self) -> Result<(), DbaError> {
        let driver = &self.driver;
        if driver.buckets.doubts.begin_with_nothing().await? {
            for bucket in driver.buckets.all() {
                driver.discard(&bucket);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_strict() {
        let losses = Losses { count: 300, includes_headless: true };
        let bytes = [2, 0xAC, 2, 1];
        assert_eq!(losses.encode().unwrap(), bytes);
        assert_eq!(Losses::decode(&bytes).unwrap(), losses);
        // The frozen encoding of version 1.
        let losses = Losses { count: 300, includes_headless: false };
        assert_eq!(Losses::decode(&[1, 0xAC, 2]).unwrap(), losses);
        for wrong in [&[][..], &[1], &[1, 0xAC, 2, 0], &[2, 0xAC, 2], &[2, 1, 2], &[2, 1, 0, 0]] {
            assert!(Losses::decode(wrong).is_err(), "{wrong:?}");
        }
        assert!(Losses::decode(&[3, 1, 0]).unwrap_err().to_string().contains("version 3"));
    }

    #[test]
    fn a_bucket_without_a_head_is_in_doubt_until_the_recovery_ends() {
        let head = |losses, doubt: bool| Head {
            losses,
            doubt: doubt.then(crate::log::Epoch::none),
            ..Head::default()
        };
        let heads = vec![
            (Bucket(0), head(2, false)),
            (Bucket(1), head(1, false)),
            (Bucket(2), head(2, true)),
        ];
        for includes_headless in [false, true] {
            let doubts = DoubtTracker::new(
                Store::memory().raw(),
                Losses { count: 2, includes_headless },
                &heads,
            );
            let in_doubt = [0, 1, 2, 3].map(|bucket| doubts.is_in_doubt(Bucket(bucket)));
            assert_eq!(in_doubt, [false, true, true, includes_headless]);
            assert!(!doubts.are_none());
            assert_eq!(doubts.opens(Bucket(3), None), (2, includes_headless));
            assert_eq!(doubts.opens(Bucket(1), Some(&heads[1].1)), (2, true));
            assert_eq!(doubts.opens(Bucket(2), Some(&heads[2].1)), (2, false));
            assert!(!doubts.ends_without_head(Bucket(3)), "it is open");
            assert!(doubts.ends_without_head(Bucket(4)));
            assert!(!doubts.is_in_doubt(Bucket(4)));
            for bucket in 1..=3 {
                doubts.note(Bucket(bucket), false);
            }
            assert_eq!(doubts.are_none(), !includes_headless);
        }
    }
}
