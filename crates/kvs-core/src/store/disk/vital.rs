//! A second copy of the rows that no other node can restore.
//!
//! The copy is kept in memory, and in a file outside the engine. A [vital](crate::Store::vital) write is acknowledged once both
//! the engine and the file have it. The file is used only if the engine may have lost something, and only if all of it is valid.
//!
//! ```text
//! file   = version 0x01, frame, frame, …
//! frame  = length of the body (u32, big endian), XXH3-64 of the body (big endian), body
//! body   = postcard list of: stored key, and the value or nothing for a deleted row
//!
//! Meta "store/vital"     → the number of vital writes (u64, big endian), and the first key of the last one
//! Meta "store/restoring" → nothing; exists while the engine may have vital rows that the copy lacks
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_core::future::BoxFuture;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use super::damage::{LOST_KEY, decode_lost, encode_lost};
use super::spans::{Spans, bounds};
use super::{Disk, Monitor};
use crate::binary;
use crate::codec::Bytes;
use crate::data_dir::repair;
use crate::data_dir::sync_position::Loss;
use crate::engine::{Engine, EngineError, EngineResult, Io, Visit, Wait, WriteSet};
use crate::env::uncancelled;
use crate::error::Result;
use crate::options::CallOptions;
use crate::scan::{Order, Range};
use crate::store::Store;

const OPERATION: &str = "copying the node's own state";
const COUNT_KEY: &[u8] = b"\x04store/vital";
pub(super) const RESTORING_KEY: &[u8] = b"\x04store/restoring";
const VERSION: u8 = 1;
/// The file is written from scratch once it is twice as large as its rows, plus this much.
const SLACK_BYTES: usize = 64 << 10;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;
type Body = Vec<(Bytes, Option<Bytes>)>;

/// The vital rows, as their file has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VitalCopy(Rows);

impl VitalCopy {
    /// Reads the copy in a data directory whose store is closed. Returns `None` if it is missing or damaged.
    pub fn read(dir: &Path) -> Option<Self> {
        Self::decode(&repair::read_vital(dir)?)
    }

    /// Returns an in-memory store with these rows.
    pub async fn to_store(&self) -> Result<Store> {
        let (store, mut writes) = (Store::memory(), WriteSet::default());
        self.0.iter().for_each(|(key, value)| writes.stored(key, Some(value)));
        store.raw().write(writes).await?;
        Ok(store)
    }

    /// Leaves out a row that isn't written through a vital handle, and so may be outdated.
    pub fn remove(&mut self, key: &[u8]) {
        self.0.remove(key);
    }

    /// Returns how many more vital writes the engine of `store` has than this copy, and the first key of the last one. Returns
    /// `None` if it has fewer or can't tell.
    pub async fn lag(&self, store: &Store) -> Option<(u64, Vec<u8>)> {
        let stored = store.raw().get(COUNT_KEY.to_vec()).await.ok()?;
        let lag = count(stored.as_ref()).checked_sub(count(self.0.get(COUNT_KEY)))?;
        Some((lag, stored.into_iter().flatten().skip(size_of::<u64>()).collect()))
    }

    fn decode(file: &[u8]) -> Option<Self> {
        let (mut frames, mut rows) = (file.strip_prefix(&[VERSION])?, Rows::new());
        loop {
            let (length, rest) = frames.split_first_chunk()?;
            let (checksum, rest) = rest.split_first_chunk()?;
            let (body, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            let body = (xxh3_64(body).to_be_bytes() == *checksum).then_some(body)?;
            for (Bytes(key), value) in binary::from_bytes::<Body>(body).ok()? {
                set(&mut rows, key, value.map(|Bytes(value)| value));
            }
            if rest.is_empty() {
                return Some(Self(rows));
            }
            frames = rest;
        }
    }
}

fn count(row: Option<&Vec<u8>>) -> u64 {
    row.and_then(|row| row.first_chunk()).map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

fn set(rows: &mut Rows, key: Vec<u8>, value: Option<Vec<u8>>) {
    match value {
        Some(value) => rows.insert(key, value),
        None => rows.remove(&key),
    };
}

/// Encodes the current values of `keys`.
fn frame<'a>(rows: &Rows, keys: impl Iterator<Item = &'a Vec<u8>>) -> EngineResult<Vec<u8>> {
    let body =
        Body::from_iter(keys.map(|key| (Bytes(key.clone()), rows.get(key).cloned().map(Bytes))));
    let body = binary::to_vec(&body).map_err(EngineError::write)?;
    let length = u32::try_from(body.len()).map_err(EngineError::write)?;
    Ok([&length.to_be_bytes()[..], &xxh3_64(&body).to_be_bytes(), &body].concat())
}

pub(super) fn read_rows(engine: &dyn Engine, spans: &Spans) -> EngineResult<Rows> {
    let mut rows = Rows::new();
    for range in spans.iter() {
        engine.scan(&range, Order::Ascending, Wait::Allowed, &mut |key, value| {
            rows.insert(key.to_vec(), value.to_vec());
            ControlFlow::Continue(())
        })?;
    }
    Ok(rows)
}

/// The copy of an open store.
#[derive(Default)]
pub(super) struct VitalRows {
    /// The keys of the vital rows. It is unset in a store that keeps no copy.
    spans: OnceLock<Spans>,
    /// The rows, and the keys that have changed since they were saved.
    rows: Mutex<(Rows, BTreeSet<Vec<u8>>)>,
    /// Held from a vital write until it is saved, so that the file lacks at most one.
    writing: tokio::sync::Mutex<()>,
    /// The size of the file, if it is known to be valid. The lock serializes writes to it.
    file_bytes: Mutex<Option<usize>>,
    /// Whether damage may have hidden rows from a restore, which should have deleted them. The copy then answers reads.
    pub(super) is_restoring: AtomicBool,
}

impl VitalRows {
    pub(super) fn spans(&self) -> Spans {
        self.spans.get().cloned().unwrap_or_default()
    }

    /// Applies a write that the engine has accepted. Its rows must be all vital, or none.
    pub(super) fn note(&self, writes: &WriteSet) {
        let Some(spans) = self.spans.get() else { return };
        if writes.iter().next().is_some_and(|(key, _)| spans.contains(key)) {
            let (rows, changed) = &mut *self.rows.lock();
            for (key, value) in writes.iter() {
                set(rows, key.to_vec(), value.map(<[u8]>::to_vec));
                changed.insert(key.to_vec());
            }
        }
    }

    /// Reads vital rows from the copy if the engine's can't be trusted, and returns whether it did.
    pub(super) fn scan_restored(
        &self,
        range: impl FnOnce() -> Range,
        order: Order,
        visit: Visit<'_>,
    ) -> bool {
        self.is_restoring.load(Ordering::Acquire) && self.scan((&range(), order), 0, visit)
    }

    /// Finishes a scan of vital rows that has failed after `visited` rows. Returns the `error` of any other scan.
    pub(super) fn resume_scan(
        &self,
        error: EngineError,
        scan: (&Range, Order),
        visited: usize,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        let has_failed = !matches!(error, EngineError::WouldBlock);
        if has_failed && self.scan(scan, visited, visit) { Ok(()) } else { Err(error) }
    }

    /// Visits the rows of `range` after the first `visited`. Returns `false` unless the whole range is vital.
    fn scan(&self, (range, order): (&Range, Order), visited: usize, visit: Visit<'_>) -> bool {
        let is_vital = |spans| Spans::from_iter([range.clone()]).without(spans).is_empty();
        if !self.spans.get().is_some_and(is_vital) {
            return false;
        }
        let ((start, end), (rows, _)) = (bounds(range), &*self.rows.lock());
        let mut found = Vec::from_iter(rows.range(start..).take_while(|(key, _)| **key < end));
        if order == Order::Descending {
            found.reverse();
        }
        let _ = found.into_iter().skip(visited).try_for_each(|(key, value)| visit(key, value));
        true
    }

    /// Returns the writes that make an engine's `stored` rows equal to this copy.
    pub(super) fn overwrite(&self, stored: &Rows) -> WriteSet {
        let ((rows, _), mut writes) = (&*self.rows.lock(), WriteSet::default());
        stored
            .keys()
            .filter(|key| !rows.contains_key(*key))
            .for_each(|key| writes.stored(key, None));
        rows.iter().for_each(|(key, value)| writes.stored(key, Some(value)));
        writes
    }

    /// Brings the file up to date.
    pub(super) fn save(&self, monitor: &Monitor) -> EngineResult<()> {
        let (Some(volume), Some(_)) = (&monitor.volume, self.spans.get()) else { return Ok(()) };
        let _running = monitor.activity.begin(Io::Sync);
        let mut file_bytes = self.file_bytes.lock();
        let (appended, limit) = {
            let (rows, changed) = &mut *self.rows.lock();
            if changed.is_empty() && file_bytes.is_some() {
                return Ok(());
            }
            let limit = 2 * rows.values().map(Vec::len).sum::<usize>() + SLACK_BYTES;
            (frame(rows, std::mem::take(changed).iter()), limit)
        };
        if let (Some(before), Ok(appended)) = (file_bytes.take(), appended)
            && before + appended.len() <= limit
            && volume.write_vital(&appended, true).is_ok()
        {
            *file_bytes = Some(before + appended.len());
            return Ok(());
        }
        let file = {
            let (rows, _) = &*self.rows.lock();
            [vec![VERSION], frame(rows, rows.keys())?].concat()
        };
        volume.write_vital(&file, false).map_err(EngineError::write)?;
        *file_bytes = Some(file.len());
        Ok(())
    }

    /// Writes the file again if it is damaged.
    pub(super) fn verify(&self, monitor: &Monitor) -> EngineResult<()> {
        let Some(volume) = &monitor.volume else { return Ok(()) };
        let is_intact = |bytes: usize| {
            let file = volume.read_vital().filter(|file| file.len() == bytes);
            file.is_some_and(|file| VitalCopy::decode(&file).is_some())
        };
        if self.file_bytes.lock().take_if(|bytes| !is_intact(*bytes)).is_none() {
            return Ok(());
        }
        tracing::error!("the VITAL file is missing or damaged; writing it again");
        self.save(monitor)
    }
}

impl Disk<'_> {
    /// Returns what was found missing when the store was opened.
    pub fn loss(self) -> Loss {
        self.monitor.volume.as_ref().map_or(Loss::None, |volume| volume.loss())
    }

    /// Reads the second copy of the vital rows. Returns `None` if it is missing or damaged.
    pub fn vital_copy(self) -> Option<VitalCopy> {
        VitalCopy::decode(&self.monitor.volume.as_ref()?.read_vital()?)
    }

    /// Keeps a second copy of the rows in `spans` from now on, and loads the list of lost ranges, which is a row of the kind
    /// `Meta`. Nothing else may use the store during the call.
    ///
    /// With a `trusted` copy, its rows replace the engine's, and the ranges that are `outdated` by that are marked as lost.
    pub async fn keep_vital(
        self,
        spans: Spans,
        trusted: Option<VitalCopy>,
        outdated: Spans,
    ) -> Result<()> {
        let (mut lost, read) = (outdated, spans.clone());
        let stored = match self.run(OPERATION, move |monitor| read_rows(monitor, &read)).await {
            Err(error) if !error.is_damage() => return Err(error),
            stored => stored,
        };
        // An engine that has gone back in time has also undone the repairs since then.
        for rows in stored.iter().chain(trusted.iter().map(|copy| &copy.0)) {
            if let Some(row) = rows.get(LOST_KEY) {
                lost.extend(decode_lost(row)?.iter());
            }
        }
        // In a repeated call, the copy in memory may have answered for the engine.
        let is_partial = stored.is_err() || self.keeps_vital();
        let (rows, replaced) = match trusted {
            Some(VitalCopy(mut rows)) => {
                set(&mut rows, RESTORING_KEY.to_vec(), is_partial.then(Vec::new));
                (rows, Some(stored.unwrap_or_default()))
            }
            None => (stored?, None),
        };
        let vital = &self.monitor.vital;
        self.monitor.damages.update(|report| report.lost = lost.clone());
        if self.monitor.volume.is_none() {
            return Ok(());
        }
        *vital.rows.lock() = (rows, BTreeSet::new());
        *vital.file_bytes.lock() = None;
        vital.spans.get_or_init(|| spans);
        if let Some(replaced) = replaced {
            vital.is_restoring.store(is_partial, Ordering::Release);
            vital.note(&encode_lost(&lost)?);
            self.store.vital().raw().write(vital.overwrite(&replaced)).await?;
        }
        Ok(())
    }

    /// Returns whether the vital rows must be restored again, because damage may have kept the last restore from deleting some.
    pub async fn needs_restore(self) -> bool {
        !matches!(self.store.raw().get(RESTORING_KEY.to_vec()).await, Ok(None))
    }

    /// Returns whether the store [keeps a second copy](Self::keep_vital) of some rows.
    pub fn keeps_vital(self) -> bool {
        self.monitor.vital.spans.get().is_some()
    }

    /// Writes vital rows to the engine, and then to their file.
    pub(in crate::store) fn write_vital(
        self,
        mut writes: WriteSet,
    ) -> BoxFuture<'static, Result<()>> {
        let store = self.store.clone();
        Box::pin(uncancelled(async move {
            let vital = &store.engine.vital;
            let _writing = vital.writing.lock().await;
            let next = count(vital.rows.lock().0.get(COUNT_KEY)) + 1;
            let first = writes.iter().next().map(|(key, _)| key).unwrap_or_default();
            let row = [&next.to_be_bytes()[..], first].concat();
            writes.stored(COUNT_KEY, Some(&row));
            store.apply("write", writes, true, &CallOptions::default()).await?;
            store.disk().run(OPERATION, |monitor| monitor.vital.save(monitor)).await
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_any_flipped_bit_is_noticed() {
        let rows = Rows::from([(vec![4, 1], vec![7])]);
        let file = [vec![VERSION], frame(&rows, [vec![4, 1], vec![4, 2]].iter()).unwrap()].concat();
        let body = [2, 2, 4, 1, 1, 1, 7, 2, 4, 2, 0];
        assert_eq!(file, [&[1, 0, 0, 0, 11][..], &xxh3_64(&body).to_be_bytes(), &body].concat());
        assert_eq!(VitalCopy::decode(&file), Some(VitalCopy(rows)));
        for at in 0..file.len() {
            let mut flipped = file.clone();
            flipped[at] ^= 1;
            assert_eq!((VitalCopy::decode(&flipped), VitalCopy::decode(&file[..at])), (None, None));
        }
    }
}
