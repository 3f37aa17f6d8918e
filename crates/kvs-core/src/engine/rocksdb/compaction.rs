//! Manual compactions. They can be cancelled. They run in parts, which limits their temporary disk space, and the time for
//! which automatic compactions wait.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rocksdb::{BottommostLevelCompaction, DB, LiveFile};

use super::blobs::{self, Usage};
use super::{RocksDb, background_errors, check_damage, family, ffi};
use crate::engine::{EngineError, EngineResult, Wait, expiry};
use crate::format::stored_key::RowKind;

/// The approximate bytes of tables and blobs that one part reads.
const PART_BYTES: usize = 256 << 20;
/// How often a compaction asks whether it should continue.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a manual compaction is for.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    /// Merges all levels into the last one, without reading blobs.
    Flatten,
    /// Also drops every expired row, even from the output of a concurrent automatic compaction.
    Purge,
    /// Rewrites every table that existed at its start, and drops the expired rows in those.
    Rewrite,
    /// Rewrites every table, and moves the live blobs out of the oldest blob files.
    Relocate(Relocation),
}

impl Purpose {
    /// Returns whether the compaction drops expired rows, however many blobs it must read for that.
    pub(super) fn filters(self) -> bool {
        matches!(self, Self::Purge | Self::Rewrite)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Relocation {
    /// The number of the newest blob file to empty.
    pub(super) last_file: u64,
    /// The size of the live blobs in these files.
    pub(super) bytes: u64,
}

impl RocksDb {
    /// Compacts the rows of a kind from `first` through `last`. Stops early once `proceed` returns false.
    pub(super) fn compact_kind(
        &self,
        kind: RowKind,
        [first, last]: [Option<&[u8]>; 2],
        purpose: Purpose,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let db = self.database.to_write(Wait::Allowed, &self.dir)?;
        // A cancellation would stop the other manual compactions too, and a relocation would turn off their filter.
        let _only = loop {
            match self.compacting.try_lock_for(POLL_INTERVAL) {
                Some(guard) => break guard,
                None if proceed() => {}
                None => return Ok(()),
            }
        };
        let failed_before = background_errors(db)?;
        let usage = Usage::of(db, &[kind])?;
        let blob_bytes = match purpose {
            Purpose::Relocate(relocation) => relocation.bytes,
            _ if purpose.filters() && expiry::KINDS.contains(&kind) => usage.live_bytes(),
            _ => 0,
        };
        let part_bytes = PART_BYTES / (1 + blob_bytes / usage.table_bytes.max(1)) as usize;
        let ends = ends(&db.live_files().map_err(EngineError::read)?, kind.name(), part_bytes);
        let is_inside = |end: &&[u8]| first < Some(end) && last.is_none_or(|last| *end < last);
        let inner = ends.iter().map(Vec::as_slice).filter(is_inside).map(Some);
        let bounds = Vec::from_iter([first].into_iter().chain(inner).chain([last]));
        self.database.blobs.set_running(Some(purpose));
        let mut parts = bounds.array_windows().take_while(|_| proceed());
        let compacted = parts.try_for_each(|part| compact_part(db, kind, *part, purpose, proceed));
        self.database.blobs.set_running(None);
        compacted?;
        // A manual compaction doesn't return errors.
        check_damage(db)?;
        match background_errors(db)? > failed_before {
            true => Err(EngineError::read("a flush or compaction failed; see RocksDB's LOG file")),
            false => Ok(()),
        }
    }
}

/// Compacts on another thread, and cancels that once `proceed` returns false.
fn compact_part(
    db: &DB,
    kind: RowKind,
    keys: [Option<&[u8]>; 2],
    purpose: Purpose,
    proceed: &dyn Fn() -> bool,
) -> EngineResult<()> {
    let family = family(db, &[kind as u8])?;
    let (last_level, relocated_share) = match purpose {
        Purpose::Flatten => (BottommostLevelCompaction::Skip, 0.0),
        // The other modes skip the output of a concurrent automatic compaction, which may have had no filter.
        Purpose::Purge
            if expiry::KINDS.contains(&kind) && Usage::of(db, &expiry::KINDS)?.blob_bytes > 0 =>
        {
            (BottommostLevelCompaction::Force, 0.0)
        }
        Purpose::Purge => (BottommostLevelCompaction::IfHaveCompactionFilter, 0.0),
        Purpose::Rewrite => (BottommostLevelCompaction::ForceOptimized, 0.0),
        Purpose::Relocate(Relocation { last_file, .. }) => {
            let share = blobs::share_through(&blobs::list(db, kind)?, last_file);
            let Some(share) = share else { return Ok(()) };
            (BottommostLevelCompaction::ForceOptimized, share)
        }
    };
    let (running, finished) = mpsc::channel::<()>();
    let compact = move || {
        ffi::compact_range(db, family, keys, last_level, relocated_share);
        drop(running);
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new().name("rocksdb-compact".to_owned());
        thread.spawn_scoped(scope, compact).map_err(EngineError::read)?;
        while finished.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if !proceed() {
                ffi::cancel_manual_compactions(db);
            }
        }
        Ok(())
    })
}

/// Returns the keys that divide a column family into parts of about `part_bytes`, in order.
fn ends(files: &[LiveFile], family: &str, part_bytes: usize) -> Vec<Vec<u8>> {
    // Level-0 files span the whole key space, so they don't help to split it.
    let is_sorted = |file: &&LiveFile| file.column_family_name == family && file.level > 0;
    let mut files: Vec<&LiveFile> = files.iter().filter(is_sorted).collect();
    files.sort_by(|a, b| a.end_key.cmp(&b.end_key));
    let (mut ends, mut bytes) = (Vec::new(), 0);
    for file in files {
        bytes += file.size;
        if bytes >= part_bytes {
            // End just after the file, so that it falls into one part only.
            ends.extend(file.end_key.as_ref().map(|key| [key.as_slice(), &[0]].concat()));
            bytes = 0;
        }
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(family: &str, level: i32, end: &str, size: usize) -> LiveFile {
        LiveFile {
            column_family_name: family.to_owned(),
            name: String::new(),
            size,
            level,
            start_key: None,
            end_key: Some(end.as_bytes().to_vec()),
            num_entries: 1,
            num_deletions: 0,
        }
    }

    #[test]
    fn ranges_end_after_files() {
        let half = PART_BYTES / 2;
        let files = [
            file("records", 6, "d", half),
            file("records", 0, "z", PART_BYTES),
            file("records", 6, "b", half),
            file("records", 5, "c", half),
            file("other", 6, "a", PART_BYTES),
        ];
        assert_eq!(ends(&files, "records", PART_BYTES), [b"c\0"]);
        assert!(ends(&files, "nothing", PART_BYTES).is_empty());
    }
}
