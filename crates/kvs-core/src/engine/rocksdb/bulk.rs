//! Bulk loading through SST ingestion, which bypasses the WAL and the memtable.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use rocksdb::{ColumnFamily, DB, IngestExternalFileOptions, Options, SstFileWriter};

use crate::data_dir::ok_if_missing;
use crate::engine::{EngineError, EngineResult, WriteSet};

/// The directory for SST files that are being written.
const DIRECTORY: &str = "incoming";

/// Writes and ingests SST files.
pub(super) struct BulkLoader {
    dir: PathBuf,
    options: Options,
    /// The number of files created so far.
    count: AtomicU64,
}

impl BulkLoader {
    /// Creates a loader for the database in `data`, and removes files left by a crash.
    pub(super) fn new(data: &Path, options: Options) -> io::Result<Self> {
        let dir = data.join(DIRECTORY);
        ok_if_missing(fs::remove_dir_all(&dir))?;
        Ok(Self { dir, options, count: AtomicU64::new(0) })
    }

    /// Ingests `rows`, whose keys must ascend. RocksDB syncs the file and records it in the manifest.
    pub(super) fn add(&self, db: &DB, family: &ColumnFamily, rows: &WriteSet) -> EngineResult<()> {
        fs::create_dir_all(&self.dir).map_err(EngineError::read)?;
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        let path = self.dir.join(format!("{count}.sst"));
        let added = self.write(&path, rows).map_err(EngineError::read).and_then(|()| {
            let mut options = IngestExternalFileOptions::default();
            options.set_move_files(true);
            db.ingest_external_file_cf_opts(family, &options, vec![&path])
                .map_err(|error| super::failed(error, EngineError::write))
        });
        if added.is_err() {
            // If this fails, the next start removes the file.
            let _ = fs::remove_file(path);
        }
        added
    }

    fn write(&self, path: &Path, rows: &WriteSet) -> Result<(), rocksdb::Error> {
        let mut table = SstFileWriter::create(&self.options);
        table.open(path)?;
        for (key, value) in rows.iter() {
            match value {
                Some(value) => table.put(key, value)?,
                None => table.delete(key)?,
            }
        }
        table.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{RocksDb, Tuning};
    use super::*;
    use crate::engine::Engine;
    use crate::engine::tests::{get, put, write_set};

    #[test]
    fn a_partial_file_left_by_a_crash_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let open = || RocksDb::open(dir.path(), Tuning::default()).unwrap();
        put(&open(), b"\x01a", b"1").unwrap();
        let incoming = dir.path().join("rocksdb").join(DIRECTORY);
        fs::create_dir(&incoming).unwrap();
        fs::write(incoming.join("0.sst"), "half a table").unwrap();
        let db = open();
        assert!(!incoming.exists());
        db.bulk_load(&write_set(&[(b"\x01b".to_vec(), Some(b"2".to_vec()))])).unwrap();
        assert_eq!(fs::read_dir(incoming).unwrap().count(), 0);
        drop(db);
        assert_eq!(get(&open(), b"\x01b").unwrap(), Some(b"2".to_vec()));
    }
}
