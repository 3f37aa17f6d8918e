//! LevelDB, as ported to Rust in the crate `rusty-leveldb`.
//!
//! **Not for important data.** By its author's own description, that crate is not battle-tested, and it has bugs that
//! lose data. This engine works around the known ones (listed in `database` and `disk`), at some cost in speed. Unless
//! you need LevelDB, use RocksDB, or fjall if you have no C++ compiler.
//!
//! The library is single-threaded, so all calls go through a dedicated thread (`owner`), which may be doing disk
//! I/O, and every call may block. A scan reads in parts to bound its memory. It sees a snapshot: the tables and the
//! memtable from its start are kept until it ends.
//!
//! # Costs
//! - Reverse iteration is buggy, so a descending scan finds each part of 256 rows by bisection, in tens of seeks.
//! - After every 4 MiB of writes, all calls block until the log is flushed to a table. They also block during
//!   [`compact`](Engine::compact).
//!
//! # Failures
//! The first failed read or write, or corrupt block, stops the database: every later call returns an error that names
//! the file. Reopening recovers all acknowledged writes. A tail torn by a power loss can't always be distinguished from
//! corruption, in which case the log is refused. So is a log that ends before the synced position.

mod database;
mod disk;
mod keys;
mod owner;
mod table;
#[cfg(test)]
mod tests;

use std::error::Error as StdError;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rusty_leveldb::WriteBatch;

use super::{Engine, EngineError, EngineResult, ExpiryHorizon, Visit, Wait, WriteSet};
use crate::data_dir::Folder;
use crate::error::Result;
use crate::scan::{EVERYTHING, Order, Range, half_open, is_empty};
use database::{Database, Part, Row, ScanId};
use owner::Owner;

/// Bytes of writes after which the log is flushed to a table.
const WRITE_BUFFER_BYTES: usize = 4 << 20;

/// An error from the database.
type Failure = Box<dyn StdError + Send + Sync>;

/// The LevelDB engine.
pub struct LevelDb {
    owner: Owner,
    write_buffer_bytes: usize,
    /// The total size of the tables.
    tables_bytes: Arc<AtomicU64>,
    horizon: ExpiryHorizon,
    // Dropped last, so that the directory lock is held until the database is closed.
    dir: Folder,
}

impl LevelDb {
    /// Opens or creates the store in `path`.
    pub fn open(path: &Path) -> Result<Self> {
        Self::open_with(path, WRITE_BUFFER_BYTES)
    }

    fn open_with(path: &Path, write_buffer_bytes: usize) -> Result<Self> {
        let dir = Folder::open(path, "leveldb")?;
        let (data, is_new) = (dir.data().to_owned(), dir.is_new());
        if !is_new {
            let lost = |problem| dir.problem("LevelDB's data is missing", problem);
            let end = disk::logs_end(&data).map_err(|error| lost(error.to_string()))?;
            // LevelDB doesn't notice a missing or truncated log.
            let end = end.ok_or_else(|| lost("there is no log".to_owned()))?;
            dir.check_synced(Some(end))?;
        }
        let write_buffer_bytes = write_buffer_bytes.min(dir.write_buffer_bytes_max());
        let tables_bytes = Arc::<AtomicU64>::default();
        let measured = tables_bytes.clone();
        let owner =
            Owner::start(move || Database::open(data, is_new, write_buffer_bytes, measured))
                .map_err(|error| dir.problem("LevelDB can't open its data", error))?;
        dir.ready()?;
        let horizon = ExpiryHorizon::opening();
        let engine = Self { owner, write_buffer_bytes, tables_bytes, horizon, dir };
        engine.horizon.opened(&engine);
        Ok(engine)
    }

    /// Visits the rows of a range, in chunks.
    fn visit(
        &self,
        (mut from, mut to): (Vec<u8>, Option<Vec<u8>>),
        order: Order,
        visit: Visit<'_>,
    ) -> std::result::Result<(), Failure> {
        let scan = Scan::begin(&self.owner)?;
        loop {
            let Part { rows, rest, .. } = scan.part(&from, &to, order)?;
            let each: &mut dyn Iterator<Item = Row> = match order {
                Order::Ascending => &mut rows.into_iter(),
                Order::Descending => &mut rows.into_iter().rev(),
            };
            for (key, value) in each {
                if visit(&key, &value).is_break() {
                    return Ok(());
                }
            }
            match (rest, order) {
                (None, _) => return Ok(()),
                (Some(rest), Order::Ascending) => from = rest,
                (Some(rest), Order::Descending) => to = Some(rest),
            }
        }
    }
}

/// An open scan, closed on drop.
struct Scan<'a> {
    owner: &'a Owner,
    id: ScanId,
}

impl<'a> Scan<'a> {
    fn begin(owner: &'a Owner) -> std::result::Result<Self, Failure> {
        let id = owner.ask(Database::begin_scan)?;
        Ok(Self { owner, id })
    }

    fn part(
        &self,
        from: &[u8],
        to: &Option<Vec<u8>>,
        order: Order,
    ) -> std::result::Result<Part, Failure> {
        let (id, from, to) = (self.id, from.to_vec(), to.clone());
        self.owner.ask(move |database| match order {
            Order::Ascending => database.first(id, &from, to.as_deref()),
            Order::Descending => database.last(id, &from, to.as_deref()),
        })
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        let id = self.id;
        self.owner.tell(move |database| database.end_scan(id));
    }
}

impl Engine for LevelDb {
    fn name(&self) -> &'static str {
        "leveldb"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.dir.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        wait.may_block()?;
        let key = key.to_vec();
        let value =
            self.owner.ask(move |database| database.get(&key)).map_err(EngineError::read)?;
        if let Some(value) = value {
            found(&value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        wait.may_block()?;
        let mut batch = WriteBatch::default();
        for (key, value) in writes.iter() {
            match value {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            }
        }
        let bytes = writes.bytes();
        let synced = self.owner.ask(move |database| {
            database.write(batch, bytes, sync)?;
            Ok(database.synced())
        });
        let synced = synced.map_err(EngineError::write)?;
        if sync {
            self.dir.synced(synced);
        }
        Ok(())
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        wait.may_block()?;
        if is_empty(range) {
            return Ok(());
        }
        self.visit(half_open(range), order, visit).map_err(EngineError::read)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.scan(&EVERYTHING, Order::Ascending, Wait::Allowed, visit)
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        wait.may_block()?;
        let synced = self.owner.ask(|database| {
            database.sync()?;
            Ok(database.synced())
        });
        self.dir.synced(synced.map_err(EngineError::write)?);
        Ok(())
    }

    /// A compaction may include every table, and deletes the old files only at its end.
    fn working_bytes(&self) -> u64 {
        self.tables_bytes.load(Ordering::Relaxed)
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn compact(&self) -> EngineResult<()> {
        // The log is flushed to a table first.
        let needed = self.working_bytes() + 2 * self.write_buffer_bytes as u64;
        self.dir.check_free(needed).map_err(EngineError::read)?;
        let horizon = self.horizon.clone();
        self.owner.ask(move |database| database.compact(&horizon)).map_err(EngineError::write)
    }
}
