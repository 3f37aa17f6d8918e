//! Finds each kind of file in a data directory, and damages it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use kvs_core::RowKind;
use kvs_testkit::files_below;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Damage {
    /// One bit in the middle.
    Flipped,
    /// The second half.
    Truncated,
    Deleted,
}

impl Damage {
    pub(super) const ALL: [Self; 3] = [Self::Flipped, Self::Truncated, Self::Deleted];

    /// Damages the file in place, so that a process that has it open is affected too. An empty file gains the flipped byte.
    pub(crate) fn apply(self, path: &Path) {
        let (bytes, file) =
            (fs::read(path).unwrap(), File::options().write(true).open(path).unwrap());
        let middle = bytes.len() / 2;
        let flipped = bytes.get(middle).unwrap_or(&0) ^ 1;
        match self {
            Self::Flipped => file.write_all_at(&[flipped], middle as u64).unwrap(),
            Self::Truncated => file.set_len(middle as u64).unwrap(),
            Self::Deleted => fs::remove_file(path).unwrap(),
        }
    }
}

/// Returns the largest file of each kind in `data`.
pub(crate) fn by_kind(data: &Path) -> BTreeMap<String, PathBuf> {
    let mut files = files_below(data);
    files.sort_by_cached_key(|file| file.metadata().map_or(0, |it| it.len()));
    files.into_iter().map(|file| (kind(data, &file), file)).collect()
}

/// Names a file's kind: its path without the file's number. Tables differ by their rows, and search copies by their extension.
fn kind(data: &Path, file: &Path) -> String {
    let path = file.strip_prefix(data).unwrap();
    let name = path.file_name().unwrap().to_str().unwrap();
    if path.starts_with("copies") {
        return format!("copies/{}", name.rsplit('.').next().unwrap());
    }
    if name.ends_with(".sst") {
        return format!("rocksdb/{:?}.sst", row_kind(&fs::read(file).unwrap_or_default()));
    }
    let name = name.replace(|it: char| it.is_ascii_digit(), "");
    path.parent().unwrap().join(name).to_str().unwrap().to_owned()
}

/// Reads the column family from the properties of a RocksDB table. The key `rocksdb.column.family.name` is stored without the
/// prefix that it shares with the key before it.
fn row_kind(table: &[u8]) -> RowKind {
    let text = String::from_utf8_lossy(table);
    let kind = RowKind::ALL.into_iter().find(|it| text.contains(&format!("name{}", it.name())));
    // A running node may not have finished the table.
    kind.unwrap_or(RowKind::Plain)
}
