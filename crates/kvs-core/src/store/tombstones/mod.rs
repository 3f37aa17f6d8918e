//! Keeps deleted entity rows from slowing down scans.
//!
//! An LSM tree deletes a row by writing a tombstone, and every scan steps over the tombstone until a compaction removes
//! it. Reading a queue would thus get slower with each item that passes through it, and deleting a large entity in steps
//! would take quadratic time. So the store remembers *gaps*, key ranges without live rows (`gaps`), and later scans skip
//! them (`scan`). That works for all data types, keeps nothing on disk, and never changes what a reader sees.

mod gaps;
mod scan;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::engine::{Engine, EngineResult, Wait, WriteSet};
use crate::env::Clock;
use crate::scan::{Order, Range};
use gaps::Gaps;
use scan::Scanner;

/// Observes every write to an engine, and runs partition scans.
pub(super) struct Tombstones {
    engine: Arc<dyn Engine>,
    clock: Arc<dyn Clock>,
    /// `None` for engines without sorted tables, which have no tombstones.
    gaps: Option<Gaps>,
}

/// A scan within one partition.
pub(super) struct PartitionScan {
    /// The prefix of all stored keys of the partition.
    pub(super) partition: Vec<u8>,
    pub(super) range: Range,
    pub(super) order: Order,
}

impl Tombstones {
    pub(super) fn new(engine: Arc<dyn Engine>, clock: Arc<dyn Clock>) -> Self {
        let gaps = engine.stats().tables_bytes.map(|_| Gaps::default());
        Self { engine, clock, gaps }
    }

    /// Runs `write`, which must apply `writes` to the engine.
    pub(super) fn write(
        &self,
        writes: &WriteSet,
        write: impl FnOnce() -> EngineResult<()>,
    ) -> EngineResult<()> {
        match &self.gaps {
            Some(gaps) => gaps.write(writes, write),
            None => write(),
        }
    }

    /// Scans as [`Engine::scan`] does, into a collection made by `new`. A retry starts with a new collection.
    pub(super) fn scan<T>(
        &self,
        scan: &PartitionScan,
        wait: Wait,
        new: impl Fn() -> T,
        visit: impl Fn(&mut T, &[u8], &[u8]) -> ControlFlow<()>,
    ) -> EngineResult<T> {
        let scanner = Scanner { engine: &*self.engine, clock: &*self.clock, scan, wait };
        match &self.gaps {
            Some(gaps) if scan.can_have_gaps() => scanner.skipping(gaps, new, visit),
            _ => {
                let mut rows = new();
                scanner.plain(&mut |key, value| visit(&mut rows, key, value))?;
                Ok(rows)
            }
        }
    }
}
