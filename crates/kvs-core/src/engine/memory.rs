//! An in-memory ordered map, for tests and caches.
//!
//! Nothing is persisted. A range scan blocks writers while it runs, so it sees a consistent snapshot. A full scan may
//! wait on its consumer, so it doesn't block writers: the first concurrent write copies the map.

use std::collections::BTreeMap;
use std::ops::Bound::Excluded;
use std::ops::ControlFlow;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use super::{Engine, EngineResult, ExpiryHorizon, SnapshotScan, Visit, Wait, WriteSet, expiry};
use crate::scan::{Order, Range, is_empty};

/// The memory engine.
#[derive(Debug, Default)]
pub struct Memory {
    rows: RwLock<Arc<Rows>>,
    /// The approximate memory of the rows. It changes only under their lock.
    bytes: AtomicU64,
    bytes_max: Option<u64>,
    /// The last key that was checked for expiry, if writers sweep.
    swept: Option<Mutex<Vec<u8>>>,
    horizon: ExpiryHorizon,
}

// A writer that panics leaves the rows and the horizon consistent.
impl UnwindSafe for Memory {}
impl RefUnwindSafe for Memory {}

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Rows checked for expiry per row written. More than one, so that the sweep outpaces inserts.
const SWEPT_PER_WRITE: usize = 2;
/// Rows checked for expiry when a write is refused because the engine is full.
const SWEPT_WHEN_FULL: usize = 10_000;
/// The memory of a row besides its key and value: two vectors in a half-full tree node.
const ROW_OVERHEAD_BYTES: usize = 112;

impl Memory {
    /// Creates an engine that drops expired rows as other rows are written. By default they stay until
    /// [compaction](Engine::compact).
    pub fn sweeping() -> Self {
        Self { swept: Some(Mutex::default()), ..Self::default() }
    }

    /// Limits the memory of the rows. At the limit, a store refuses all writes but deletes with
    /// [`MemoryFull`](crate::DbaError::MemoryFull).
    ///
    /// ```
    /// use kvs_core::engine::Engine;
    /// use kvs_core::engine::memory::Memory;
    ///
    /// assert_eq!(Memory::sweeping().limited_to(1 << 20).memory_use(), Some((0, 1 << 20)));
    /// ```
    #[must_use]
    pub fn limited_to(self, bytes: u64) -> Self {
        Self { bytes_max: Some(bytes), ..self }
    }

    /// Sets or removes a row.
    fn set(&self, rows: &mut Rows, key: &[u8], value: Option<&[u8]>) {
        let old = match value {
            Some(value) => {
                self.bytes.fetch_add(row_bytes(key, value), Ordering::Relaxed);
                rows.insert(key.to_vec(), value.to_vec())
            }
            None => rows.remove(key),
        };
        if let Some(old) = old {
            self.bytes.fetch_sub(row_bytes(key, &old), Ordering::Relaxed);
        }
    }

    /// Checks the next `count` rows and drops those that have expired.
    fn sweep(&self, rows: &mut Rows, count: usize) {
        let Some(swept) = &self.swept else { return };
        let mut last = swept.lock();
        let next = rows.range::<[u8], _>((Excluded(last.as_slice()), Excluded(expiry::END)));
        let next: Vec<_> = next.take(count).collect();
        let end = next.last().filter(|_| next.len() == count).map(|(key, _)| key.to_vec());
        let gone = next.into_iter().filter(|(key, value)| self.horizon.may_drop(key, value));
        let gone: Vec<_> = gone.map(|(key, _)| key.clone()).collect();
        gone.iter().for_each(|key| self.set(rows, key, None));
        // Wrap around after the last row.
        *last = end.unwrap_or_default();
    }
}

/// Estimates the memory of a row. Allocators round sizes up by an eighth on average.
fn row_bytes(key: &[u8], value: &[u8]) -> u64 {
    let bytes = key.len() + value.len();
    (bytes + bytes / 8 + ROW_OVERHEAD_BYTES) as u64
}

fn scan(rows: &Rows, range: &Range, order: Order, visit: Visit<'_>) {
    if is_empty(range) {
        return;
    }
    let found = rows.range(range.clone());
    match order {
        Order::Ascending => walk(found, visit),
        Order::Descending => walk(found.rev(), visit),
    }
}

/// Visits rows until `visit` breaks.
fn walk<'a>(mut rows: impl Iterator<Item = (&'a Vec<u8>, &'a Vec<u8>)>, visit: Visit<'_>) {
    let _: ControlFlow<()> = rows.try_for_each(|(key, value)| visit(key, value));
}

impl Engine for Memory {
    fn name(&self) -> &'static str {
        "memory"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], _: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let rows = self.rows.read();
        if let Some(value) = rows.get(key) {
            found(value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, _: bool, _: Wait) -> EngineResult<()> {
        let mut rows = self.rows.write();
        let rows = Arc::make_mut(&mut rows);
        for (key, value) in writes.iter() {
            self.set(rows, key, value);
        }
        self.sweep(rows, SWEPT_PER_WRITE * writes.len());
        Ok(())
    }

    fn scan(&self, range: &Range, order: Order, _: Wait, visit: Visit<'_>) -> EngineResult<()> {
        scan(&self.rows.read(), range, order, visit);
        Ok(())
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        let rows = self.rows.read().clone();
        read(&|range, order, visit| {
            scan(&rows, range, order, visit);
            Ok(())
        });
        Ok(())
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        let rows = self.rows.read().clone();
        walk(rows.iter(), visit);
        Ok(())
    }

    fn sync(&self, _: Wait) -> EngineResult<()> {
        Ok(())
    }

    fn memory_use(&self) -> Option<(u64, u64)> {
        self.bytes_max.map(|limit| (self.bytes.load(Ordering::Relaxed), limit))
    }

    fn make_room(&self, _missing: u64) {
        let mut rows = self.rows.write();
        // While a snapshot shares the rows, changing them would copy them all.
        if let Some(rows) = Arc::get_mut(&mut rows) {
            self.sweep(rows, SWEPT_WHEN_FULL);
        }
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn compact(&self) -> EngineResult<()> {
        let mut rows = self.rows.write();
        Arc::make_mut(&mut rows).retain(|key, value| {
            let is_expired = self.horizon.may_drop(key, value);
            if is_expired {
                self.bytes.fetch_sub(row_bytes(key, value), Ordering::Relaxed);
            }
            !is_expired
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{all, put};
    use crate::format::envelope::Envelope;

    #[test]
    fn writes_sweep_expired_rows() {
        let memory = Memory::sweeping();
        let lasting = Envelope::new(b"v").encode();
        let over = Envelope { expires_at_ms: Some(1), payload: b"v" }.encode();
        for n in 0..1_000_u32 {
            // Rows of kind 3 never expire.
            for (kind, value) in [(1_u8, &over), (2, &over), (1, &lasting), (3, &over)] {
                let key = [&[kind][..], &n.to_be_bytes(), &[u8::from(value == &lasting)]].concat();
                put(&memory, &key, value).unwrap();
            }
        }
        let left = all(&memory).unwrap();
        let expired =
            left.iter().filter(|(key, value)| memory.horizon.may_drop(key, value)).count();
        assert!(expired < 1_000, "{expired} are left");
        assert_eq!(left.len() - expired, 2_000);
        let bytes: u64 = left.iter().map(|(key, value)| row_bytes(key, value)).sum();
        assert_eq!(memory.bytes.load(Ordering::Relaxed), bytes);
    }
}
