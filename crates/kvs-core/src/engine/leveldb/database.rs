//! The database, as used on its owner thread.
//!
//! These bugs in rusty-leveldb are avoided:
//! - `get` sometimes misses a row next to deleted ones, and may return an overwritten value. Lookups use an iterator
//!   instead.
//! - `prev` returns deleted rows. Iterators only move forward.
//! - A full memtable may be flushed below an older overlapping table, so that a tombstone is dropped before the row
//!   that it deletes. Memtables therefore never fill up: the database is reopened first, which flushes the log to level
//!   0.
//! - After the first iterator is created, compactions drop nothing. They therefore run only on open, before there is
//!   one.
//!
//! An iterator is a snapshot of the tables and the memtable, and stays valid after its database is closed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rusty_leveldb::compressor::SnappyCompressor;
use rusty_leveldb::infolog::Logger;
use rusty_leveldb::{CompressorId, DB, DBIterator, LdbIterator, Options, WriteBatch};

use super::Failure;
use super::disk::{self, Disk, DiskEnv, LogPosition};
use super::keys::between;
use crate::engine::{ExpiryHorizon, expiry};

/// The maximum number of rows in one part of a scan.
const PART_ROWS_MAX: usize = 256;
/// A part of a scan ends once it holds this many bytes. One row may exceed it.
const PART_BYTES_MAX: usize = 1 << 20;
/// The number of LSM levels.
const LEVELS: usize = 7;
/// The maximum number of open tables.
const OPEN_TABLES: usize = 256;
/// The block cache's capacity. It counts blocks, not bytes, and a large value is one block.
const CACHED_BLOCKS: usize = 64;

/// A stored key and its value.
pub(super) type Row = (Vec<u8>, Vec<u8>);

/// The id of an open scan.
pub(super) type ScanId = u64;

/// Some rows of a range, in ascending order.
#[derive(Default)]
pub(super) struct Part {
    pub(super) rows: Vec<Row>,
    /// The boundary key of the rest of the range, if more rows may follow.
    pub(super) rest: Option<Vec<u8>>,
}

/// An open database.
pub(super) struct Database {
    /// `None` only during a reopen, or after a failed one.
    db: Option<DB>,
    data: PathBuf,
    disk: Rc<Disk>,
    write_buffer_bytes: usize,
    /// Bytes in the log.
    logged_bytes: usize,
    /// The size of all tables at the last open.
    tables_bytes: Arc<AtomicU64>,
    scans: BTreeMap<ScanId, DBIterator>,
    last_scan: ScanId,
}

impl Database {
    /// Opens the database in `data`, or creates it if it `is_new`.
    pub(super) fn open(
        data: PathBuf,
        is_new: bool,
        write_buffer_bytes: usize,
        tables_bytes: Arc<AtomicU64>,
    ) -> Result<Self, Failure> {
        let mut database = Self {
            db: None,
            data,
            disk: Rc::default(),
            write_buffer_bytes,
            logged_bytes: 0,
            tables_bytes,
            scans: BTreeMap::new(),
            last_scan: 0,
        };
        database.reopen(is_new)?;
        Ok(database)
    }

    /// Reopens the database, which flushes the log to a table and compacts levels that have too many tables.
    fn reopen(&mut self, is_new: bool) -> Result<(), Failure> {
        self.db = None;
        let opened = DB::open(&self.data, self.options(is_new));
        // The library ignores some failures.
        self.check()?;
        self.db = Some(opened.map_err(|error| self.disk.fail(&self.data, error))?);
        self.logged_bytes = 0;
        self.measure();
        Ok(())
    }

    /// Updates `tables_bytes`.
    fn measure(&self) {
        if let Ok(bytes) = disk::tables_bytes(&self.data) {
            self.tables_bytes.store(bytes, Ordering::Relaxed);
        }
    }

    fn options(&self, is_new: bool) -> Options {
        let defaults = Options::default();
        Options {
            env: Rc::new(Box::new(DiskEnv::new(self.disk.clone(), is_new))),
            log: Some(Rc::new(RefCell::new(Logger(Box::new(io::sink()))))),
            create_if_missing: is_new,
            // Never let a memtable fill up. See the module docs.
            write_buffer_size: usize::MAX,
            max_file_size: self.write_buffer_bytes / 2,
            max_open_files: OPEN_TABLES,
            block_cache_capacity_bytes: CACHED_BLOCKS * defaults.block_size,
            compressor: SnappyCompressor::ID,
            // Reuse would append after a torn record.
            reuse_logs: false,
            reuse_manifest: false,
            ..defaults
        }
    }

    /// Fails if any earlier disk operation has failed.
    pub(super) fn check(&self) -> Result<(), Failure> {
        Ok(self.disk.check()?)
    }

    /// Returns the value of a row.
    pub(super) fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Failure> {
        let mut rows = self.db()?.new_iter()?;
        rows.seek(key);
        let found = rows.current().filter(|(found, _)| **found == *key);
        Ok(found.map(|(_, value)| value.to_vec()))
    }

    /// Applies a batch of `bytes` bytes, and syncs it if `sync` is set.
    pub(super) fn write(
        &mut self,
        batch: WriteBatch,
        bytes: usize,
        sync: bool,
    ) -> Result<(), Failure> {
        self.disk.flush_logs(sync);
        // Always flush, so that the write at least reaches the page cache.
        let written = self.db()?.write(batch, true);
        // The write may be in the memtable but not in the log.
        written.map_err(|error| self.disk.stop(error.to_string()))?;
        self.logged_bytes += bytes;
        if self.logged_bytes < self.write_buffer_bytes { Ok(()) } else { self.reopen(false) }
    }

    /// Syncs the log. Tables are already synced.
    pub(super) fn sync(&mut self) -> Result<(), Failure> {
        self.disk.flush_logs(true);
        Ok(self.db()?.flush()?)
    }

    /// Returns the synced log position.
    pub(super) fn synced(&self) -> LogPosition {
        self.disk.synced()
    }

    /// Compacts all tables, dropping deleted, overwritten and expired rows.
    pub(super) fn compact(&mut self, horizon: &ExpiryHorizon) -> Result<(), Failure> {
        let scan = self.begin_scan()?;
        let deleted = self.delete_expired(scan, horizon);
        self.end_scan(scan);
        deleted?;
        self.reopen(false)?;
        // Each call moves the data down one level.
        for _ in 1..LEVELS {
            self.db()?.compact_range(b"", b"")?;
        }
        self.measure();
        Ok(())
    }

    fn delete_expired(&mut self, scan: ScanId, horizon: &ExpiryHorizon) -> Result<(), Failure> {
        let mut rest = Some(expiry::FIRST.to_vec());
        while let Some(from) = rest.take() {
            let part = self.first(scan, &from, Some(expiry::END))?;
            let (mut deletes, mut bytes) = (WriteBatch::default(), 0);
            for (key, _) in part.rows.iter().filter(|(key, value)| horizon.may_drop(key, value)) {
                deletes.delete(key);
                bytes += key.len();
            }
            if bytes > 0 {
                self.write(deletes, bytes, false)?;
            }
            rest = part.rest;
        }
        Ok(())
    }

    /// Opens a scan of the current snapshot.
    pub(super) fn begin_scan(&mut self) -> Result<ScanId, Failure> {
        let rows = self.db()?.new_iter()?;
        self.last_scan += 1;
        self.scans.insert(self.last_scan, rows);
        self.disk.keep_deleted(true);
        Ok(self.last_scan)
    }

    /// Closes a scan.
    pub(super) fn end_scan(&mut self, scan: ScanId) {
        self.scans.remove(&scan);
        self.disk.keep_deleted(!self.scans.is_empty());
    }

    /// Returns the first rows of a range. `rest` is the inclusive start of the remainder.
    pub(super) fn first(
        &mut self,
        scan: ScanId,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> Result<Part, Failure> {
        Ok(first(self.rows(scan)?, from, to))
    }

    /// Returns the last rows of a range. `rest` is the exclusive end of the remainder.
    ///
    /// Iterators only move forward, so this bisects the key space for a start key that is followed by at most one part
    /// of rows. That takes about log2(rows) steps, and at worst one per key bit.
    pub(super) fn last(
        &mut self,
        scan: ScanId,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> Result<Part, Failure> {
        let rows = self.rows(scan)?;
        // The start key is at least `low`, and there are no rows from `high` on.
        let (mut low, mut high) = (from.to_vec(), to.map(<[u8]>::to_vec));
        let mut start = low.clone();
        loop {
            let part = first(rows, &start, high.as_deref());
            match part.rest {
                Some(rest) => low = rest,
                None if part.rows.is_empty() && start > low => high = Some(start),
                None => {
                    let rest = (start.as_slice() > from).then_some(start);
                    return Ok(Part { rest, ..part });
                }
            }
            start = between(&low, high.as_deref());
        }
    }

    fn rows(&mut self, scan: ScanId) -> Result<&mut DBIterator, Failure> {
        self.scans.get_mut(&scan).ok_or_else(|| format!("there is no scan {scan}").into())
    }

    fn db(&mut self) -> Result<&mut DB, Failure> {
        self.db.as_mut().ok_or_else(|| "the database could not be reopened".into())
    }
}

/// Returns the first rows in `from..to`.
fn first(rows: &mut DBIterator, from: &[u8], to: Option<&[u8]>) -> Part {
    let mut part = Part::default();
    let mut bytes = 0;
    rows.seek(from);
    while let Some((key, value)) = rows.current() {
        if to.is_some_and(|to| *key >= *to) {
            break;
        }
        if part.rows.len() >= PART_ROWS_MAX || bytes >= PART_BYTES_MAX {
            part.rest = Some(key.to_vec());
            break;
        }
        bytes += key.len() + value.len();
        part.rows.push((key.to_vec(), value.to_vec()));
        rows.advance();
    }
    part
}
