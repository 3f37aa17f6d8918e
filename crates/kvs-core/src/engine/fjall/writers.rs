//! Writers that wait for flushes and merges.
//!
//! fjall has a writer wait, behind its write, while four memtables of a keyspace are sealed, or while there are thirty
//! runs of tables on its first level. It doesn't look whether anything can still become of them: after a flush or a
//! merge that has failed it would wait for ever, and the database could not be opened again. So a write that might get
//! there waits here before it begins, where the failure is seen.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Fjall;
use super::database::{Database, POLL, SEALED_MEMTABLES_MAX, write_error};
use crate::engine::{EngineError, EngineResult, Wait, WriteSet};

/// Writes of up to this part of a write buffer don't count: those of all threads together don't fill it.
const SMALL_PART: u64 = 1024;
/// While larger ones that have more than this part of it are under way, others of them wait.
const LARGE_PART: u64 = 4;

/// Bytes of the larger writes that are under way.
pub(super) type Turns = AtomicU64;

/// Counts a write for as long as it is under way.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    bytes: u64,
}

impl<'a> Turn<'a> {
    /// `None` if others that are under way have more than `others_max` bytes.
    fn begin(turns: &'a Turns, bytes: u64, others_max: u64) -> Option<Self> {
        let others = turns.fetch_add(bytes, Ordering::Relaxed);
        let turn = Self { turns, bytes };
        (bytes == 0 || others <= others_max).then_some(turn)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.turns.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Fjall {
    /// Waits until fjall won't have these writes wait.
    ///
    /// # Errors
    /// fjall takes no writes any more. Nothing was done.
    pub(super) fn turn(
        &self,
        database: &Database,
        writes: &WriteSet,
        wait: Wait,
    ) -> EngineResult<Turn<'_>> {
        let pause = || {
            if wait == Wait::Never {
                return Err(EngineError::WouldBlock);
            }
            database.check().map_err(write_error)?;
            std::thread::sleep(POLL);
            Ok(())
        };
        let (bytes, buffer_bytes) = (writes.bytes() as u64, self.tuning.write_buffer_bytes);
        let counted = if bytes > buffer_bytes / SMALL_PART { bytes } else { 0 };
        let turn = loop {
            match Turn::begin(&self.turns, counted, buffer_bytes / LARGE_PART) {
                Some(turn) => break turn,
                None => pause()?,
            }
        };
        // Two may be sealed by one write: the memtable before it, which is full, and its own.
        let fills_one = 2 * bytes > buffer_bytes;
        let holds_back = &self.load.holds_writers_back;
        if !fills_one && !holds_back.load(Ordering::Relaxed) {
            return Ok(turn);
        }
        while database.is_behind(writes, SEALED_MEMTABLES_MAX - usize::from(fills_one)) {
            pause()?;
            self.load.stalled_micros.fetch_add(POLL.as_micros() as u64, Ordering::Relaxed);
        }
        holds_back.store(database.holds_writers_back(), Ordering::Relaxed);
        Ok(turn)
    }
}
