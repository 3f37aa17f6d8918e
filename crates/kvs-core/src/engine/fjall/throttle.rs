//! Write throttling.
//!
//! After a write, fjall stalls the writer while a keyspace has four sealed memtables or thirty level-0 runs. It doesn't
//! check for errors, so after a failed flush or compaction the writer would hang forever and the database could not be
//! reopened. A write that might be stalled therefore waits here first, where failures are detected.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Fjall;
use super::database::{Database, POLL, SEALED_MEMTABLES_MAX, write_error};
use crate::engine::{EngineResult, Wait, WriteSet};

/// Writes up to this fraction (1/n) of a write buffer are not counted: all threads together can't fill it with them.
const SMALL_PART: u64 = 1024;
/// A larger write waits while other large writes in progress exceed this fraction (1/n) of a write buffer.
const LARGE_PART: u64 = 4;

/// Counts a write's bytes as in progress until it is dropped.
pub(super) struct Permit<'a> {
    in_flight: &'a AtomicU64,
    bytes: u64,
}

impl<'a> Permit<'a> {
    /// Returns `None` if other writes in progress exceed `others_max` bytes.
    fn begin(in_flight: &'a AtomicU64, bytes: u64, others_max: u64) -> Option<Self> {
        let others = in_flight.fetch_add(bytes, Ordering::Relaxed);
        let permit = Self { in_flight, bytes };
        (bytes == 0 || others <= others_max).then_some(permit)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.in_flight.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Fjall {
    /// Waits until fjall would not stall `writes`.
    ///
    /// # Errors
    /// Fails without writing if fjall is poisoned.
    pub(super) fn throttle(
        &self,
        database: &Database,
        writes: &WriteSet,
        wait: Wait,
    ) -> EngineResult<Permit<'_>> {
        let pause = || -> EngineResult<()> {
            wait.may_block()?;
            database.check().map_err(write_error)?;
            std::thread::sleep(POLL);
            Ok(())
        };
        let (bytes, buffer_bytes) = (writes.bytes() as u64, self.tuning.write_buffer_bytes);
        let counted = if bytes > buffer_bytes / SMALL_PART { bytes } else { 0 };
        let permit = loop {
            match Permit::begin(&self.in_flight, counted, buffer_bytes / LARGE_PART) {
                Some(permit) => break permit,
                None => pause()?,
            }
        };
        // One write can seal two memtables: the full one before it, and its own.
        let fills_one = 2 * bytes > buffer_bytes;
        let is_stalled = &self.load.is_stalled;
        if !fills_one && !is_stalled.load(Ordering::Relaxed) {
            return Ok(permit);
        }
        while database.is_behind(writes, SEALED_MEMTABLES_MAX - usize::from(fills_one)) {
            pause()?;
            self.load.stalled_micros.fetch_add(POLL.as_micros() as u64, Ordering::Relaxed);
        }
        is_stalled.store(database.is_stalled(), Ordering::Relaxed);
        Ok(permit)
    }
}
