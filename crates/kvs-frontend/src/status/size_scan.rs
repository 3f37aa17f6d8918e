//! A scan that measures every key of a store, and keeps the biggest.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt;
use futures_util::future::try_join_all;
use kvs::internal::remaining_names;
use kvs::{CallOptions, Database, DbaError, EntityName, Files, Kvs, RecordPlace};
use kvs_macros::boxed;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::top::{BigKey, BigKeys, KEYS_MAX};

/// The number of rows of an entity that are read. Its size is estimated beyond that.
const EXACT_ROWS: u32 = 200;
/// The number of entities that are measured concurrently.
const CONCURRENCY: usize = 16;
/// A throttled scan first runs at full speed for this long, which is enough for a small store.
const BURST: Duration = Duration::from_millis(500);
/// After that, it alternates between this much work and a pause.
const WORK: Duration = Duration::from_millis(20);
/// The length of a pause, as a multiple of the work before it.
const PAUSE_FACTOR: u32 = 4;
/// The prefix of the records that hold file chunks and scripts.
const INTERNAL: &[u8] = b"\xffkvs/";

/// A measured key, ordered by size.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Measured {
    bytes: u64,
    database: Database,
    key: Vec<u8>,
    kind: String,
}

/// One scan. Its results can be read while it runs.
pub struct SizeScan {
    started: Instant,
    found: Mutex<Found>,
}

#[derive(Default)]
struct Found {
    biggest: BTreeSet<Measured>,
    keys: u64,
    error: Option<String>,
    is_finished: bool,
}

impl Default for SizeScan {
    fn default() -> Self {
        Self { started: Instant::now(), found: Mutex::default() }
    }
}

impl SizeScan {
    /// Measures the entities and records in all databases. A throttled scan works a fifth of the time.
    #[boxed]
    pub async fn run(&self, kvs: &Kvs, is_throttled: bool) {
        let mut throttle = Throttle { resumed: is_throttled.then(|| Instant::now() + BURST) };
        let entities = self.entities(kvs, &mut throttle).await;
        let records = self.records(&kvs.database(Database::ZERO), &mut throttle).await;
        let mut found = self.found.lock();
        found.error = entities.and(records).err().map(|error| error.to_string());
        found.is_finished = true;
    }

    /// Returns the `limit` biggest keys so far for which `is_visible` returns true.
    pub fn report(&self, limit: usize, is_visible: impl Fn(Database, &[u8]) -> bool) -> BigKeys {
        let found = self.found.lock();
        let visible = found.biggest.iter().rev().filter(|it| is_visible(it.database, &it.key));
        let keys = visible.map(|it| BigKey::new(it.database, &it.key, it.kind.clone(), it.bytes));
        BigKeys {
            keys: keys.take(limit).collect(),
            scanned_keys: Some(found.keys),
            complete: found.is_finished && found.error.is_none(),
            age_seconds: self.started.elapsed().as_secs(),
            error: found.error.clone(),
        }
    }

    async fn entities(&self, kvs: &Kvs, throttle: &mut Throttle) -> kvs::Result<()> {
        for database in Database::all() {
            let kvs = kvs.database(database);
            let mut batches = remaining_names(kvs.entities(), b"").try_ready_chunks(CONCURRENCY);
            while let Some(names) = batches.try_next().await.map_err(|failed| failed.1)? {
                let measuring = names.into_iter().map(|name| self.entity(&kvs, name));
                try_join_all(measuring.collect::<Vec<_>>()).await?;
                throttle.pause().await;
            }
        }
        Ok(())
    }

    async fn entity(&self, kvs: &Kvs, EntityName { name, kind }: EntityName) -> kvs::Result<()> {
        let options = CallOptions::default();
        let size = kvs.entities().stored_size(name.clone(), EXACT_ROWS, &options).await?;
        let Some(mut bytes) = size else { return Ok(()) };
        // The directory may have been deleted since it was measured.
        if kind == Files::TYPE
            && let Ok(mut files) = kvs.files(name.clone()).list("").await
        {
            while let Ok(Some(file)) = files.try_next().await {
                bytes = bytes.saturating_add(file.size);
            }
        }
        self.add(Measured { bytes, database: kvs.selected_database(), key: name, kind });
        Ok(())
    }

    async fn records(&self, kvs: &Kvs, throttle: &mut Throttle) -> kvs::Result<()> {
        let mut partition = None;
        let mut next = Some(RecordPlace::default());
        while let Some(place) = next.take() {
            match kvs.record_page(place, &CallOptions::default()).await {
                Ok(page) => {
                    for row in page.records {
                        self.add_row(&mut partition, &row.key, row.value.len());
                    }
                    next = page.next;
                }
                // An embedded store has no buckets.
                Err(DbaError::Unsupported { .. }) => {
                    let (records, mut keys) = (kvs.records(), kvs.keys(""));
                    while let Some(key) = keys.try_next().await? {
                        let length = records.get(&key).await?.map_or(0, |value| value.len());
                        self.add_row(&mut partition, &key, length);
                        throttle.pause().await;
                    }
                }
                Err(error) => return Err(error.into()),
            }
            throttle.pause().await;
        }
        partition.into_iter().for_each(|last| self.add(last));
        Ok(())
    }

    /// Adds a row to the current partition, or starts the next one. The rows of a partition arrive together.
    fn add_row(&self, partition: &mut Option<Measured>, row: &kvs::Key, value_bytes: usize) {
        let key = row.partition();
        if key.starts_with(INTERNAL) {
            return;
        }
        if let Some(finished) = partition.take_if(|current| current.key != key) {
            self.add(finished);
        }
        let current = partition.get_or_insert_with(|| Measured {
            bytes: key.len() as u64,
            database: Database::ZERO,
            key: key.to_vec(),
            kind: "record".to_owned(),
        });
        current.bytes += (row.clustering().len() + value_bytes) as u64;
    }

    fn add(&self, key: Measured) {
        let mut found = self.found.lock();
        found.keys += 1;
        found.biggest.insert(key);
        if found.biggest.len() > KEYS_MAX {
            found.biggest.pop_first();
        }
    }
}

struct Throttle {
    /// The end of the last pause, or of the [`BURST`]. `None` if the scan never pauses.
    resumed: Option<Instant>,
}

impl Throttle {
    /// Pauses if the scan has worked long enough.
    async fn pause(&mut self) {
        if let Some(worked) = self.resumed.map(|at| at.elapsed()).filter(|it| *it >= WORK) {
            sleep(worked * PAUSE_FACTOR).await;
            self.resumed = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs::Key;

    use super::*;

    #[tokio::test]
    async fn the_scan_finds_entities_files_and_records_in_all_databases() {
        let kvs = Kvs::memory();
        let text = |length| "x".repeat(length);
        kvs.files("photos").put_bytes("a", &[0; 40_000]).await.unwrap();
        let seventh = kvs.database(Database::new(7).unwrap());
        seventh.feed::<String>(&b"\xff"[..]).add(&text(30_000)).await.unwrap();
        for row in ["a", "b"] {
            kvs.put(Key::new("rows", row), &text(10_000)).await.unwrap();
        }
        for n in 0..KEYS_MAX {
            kvs.put(format!("small/{n}").as_str(), &text(1)).await.unwrap();
        }
        let scan = SizeScan::default();
        assert!(!scan.report(1, |_, _| true).complete);
        scan.run(&kvs, false).await;

        let report = scan.report(usize::MAX, |_, _| true);
        assert!(report.complete);
        assert_eq!((report.keys.len(), report.scanned_keys), (KEYS_MAX, Some(1_003)));
        let found =
            report.keys.iter().map(|it| (&*it.key, it.db, &*it.kind, it.size_bytes / 10_000));
        assert_eq!(
            found.take(3).collect::<Vec<_>>(),
            [("photos", 0, "directory", 4), (r"\xff", 7, "feed", 3), ("rows", 0, "record", 2)]
        );
        assert_eq!(scan.report(1, |_, key| key == b"rows").keys[0].key, "rows");
    }
}
