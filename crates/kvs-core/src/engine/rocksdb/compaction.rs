//! Splits a manual compaction into key ranges, because RocksDB can't cancel one.

use rocksdb::LiveFile;

/// The approximate file bytes per range, which compact in seconds.
const PART_BYTES: usize = 256 << 20;

/// Returns the end keys of a column family's ranges in order. The last is `None`, for unbounded.
pub(super) fn ends(files: &[LiveFile], family: &str) -> Vec<Option<Vec<u8>>> {
    // Level-0 files span the whole key space, so they don't help to split it.
    let is_sorted = |file: &&LiveFile| file.column_family_name == family && file.level > 0;
    let mut files: Vec<&LiveFile> = files.iter().filter(is_sorted).collect();
    files.sort_by(|a, b| a.end_key.cmp(&b.end_key));
    let (mut ends, mut bytes) = (Vec::new(), 0);
    for file in files {
        bytes += file.size;
        if bytes >= PART_BYTES {
            // End just after the file, so that it falls into one range only.
            ends.push(file.end_key.as_ref().map(|key| [key.as_slice(), &[0]].concat()));
            bytes = 0;
        }
    }
    ends.retain(Option::is_some);
    ends.push(None);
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
        assert_eq!(ends(&files, "records"), [Some(b"c\0".to_vec()), None]);
        assert_eq!(ends(&files, "nothing"), [None]);
    }
}
