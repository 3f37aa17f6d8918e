//! RocksDB's write-ahead log files.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::engine::log_format::{self, HEADER_BYTES};

/// Lists the logs in `data`, the active one last.
pub(super) fn list(data: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(data).into_iter().flatten().flatten().map(|file| file.path());
    let mut logs: Vec<_> =
        paths.filter(|path| path.extension().is_some_and(|it| it == "log")).collect();
    logs.sort_by_key(|path| number(path));
    logs
}

/// Returns the file number of a log.
pub(super) fn number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

/// Lists the logs that are no longer written.
fn closed(data: &Path) -> Vec<PathBuf> {
    let mut logs = list(data);
    logs.pop();
    logs
}

/// Returns the size of the closed logs. They stay until every column family in them is flushed.
pub(super) fn closed_bytes(data: &Path) -> u64 {
    closed(data).iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum()
}

/// Returns whether a closed log is corrupt or truncated.
pub(super) fn is_closed_log_damaged(data: &Path) -> bool {
    closed(data).iter().filter_map(|path| fs::read(path).ok()).any(|log| {
        log_format::valid_bytes(&log) != Ok(log.len())
            || !log_format::unfinished_batches(&log).is_empty()
    })
}

/// Blanks the first fragment of each batch whose later fragments are damaged.
///
/// When RocksDB skips such a batch, it keeps the fragments in a running checksum, and then refuses to open because the next
/// batch doesn't match it. It ignores a batch that has no first fragment.
pub(super) fn blank_unfinished_batches(data: &Path) -> io::Result<()> {
    for path in list(data) {
        let file = File::options().write(true).open(&path)?;
        for at in log_format::unfinished_batches(&fs::read(&path)?) {
            file.write_all_at(&[0; HEADER_BYTES], at as u64)?;
        }
    }
    Ok(())
}
