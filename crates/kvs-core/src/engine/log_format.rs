//! Validates LevelDB logs and manifests, and RocksDB logs, which have the same format.
//!
//! A file is a sequence of 32 KiB blocks. Each block holds records, and no record crosses a block boundary:
//!
//! ```text
//! ┌─────────────────────────────┬─────────────┬─────────┬──────┐
//! │ CRC-32C of type and data: 4 │ length: 2   │ type: 1 │ data │
//! └─────────────────────────────┴─────────────┴─────────┴──────┘
//! ```
//!
//! A block remainder shorter than a header is padding. (See LevelDB's `doc/log_format.md`.)
//!
//! rusty-leveldb silently stops at the first invalid record. That is correct only for a torn write: a killed process
//! can leave a partial record at the end of the file, and that record was never acknowledged. An invalid record
//! anywhere else is corruption, and stopping there would lose the records after it.

use super::crc32c;

pub(super) const BLOCK_BYTES: usize = 32 << 10;
pub(super) const HEADER_BYTES: usize = 7;
/// Record types: full, first, middle and last.
const TYPES: std::ops::RangeInclusive<u8> = 1..=4;

/// The result of parsing one record.
enum Found<'a> {
    /// A valid record, with the bytes that follow it.
    Valid(&'a [u8]),
    /// A record truncated by the end of the file.
    Truncated,
    /// An invalid record.
    Corrupt,
}

/// Returns the length of the file's valid prefix, or the offset of the corruption as the error.
pub(super) fn valid_bytes(file: &[u8]) -> Result<usize, usize> {
    for (number, block) in file.chunks(BLOCK_BYTES).enumerate() {
        let is_cut = block.len() < BLOCK_BYTES;
        let mut rest = block;
        while rest.len() >= HEADER_BYTES || (is_cut && !rest.is_empty()) {
            let at = number * BLOCK_BYTES + block.len() - rest.len();
            match record(rest, is_cut) {
                Found::Valid(after) => rest = after,
                Found::Truncated if !ends_with_records(rest) => return Ok(at),
                // A power loss can leave a zero-filled tail.
                _ if file.get(at..).is_some_and(is_zero) => return Ok(at),
                Found::Truncated | Found::Corrupt => return Err(at),
            }
        }
    }
    Ok(file.len())
}

/// Returns the offsets of the first fragments of batches that corruption or the end of the file interrupts. A batch
/// that doesn't fit its block is split into several records, and a reader skips from corruption to the next block.
#[cfg(feature = "rocksdb")]
pub(super) fn unfinished_batches(file: &[u8]) -> Vec<usize> {
    const FIRST: u8 = 2;
    const MIDDLE: u8 = 3;
    let (mut unfinished, mut begun) = (Vec::new(), None);
    for (number, block) in file.chunks(BLOCK_BYTES).enumerate() {
        let mut rest = block;
        while let Some(&kind) = rest.get(HEADER_BYTES - 1) {
            let Found::Valid(after) = record(rest, false) else {
                unfinished.extend(begun.take());
                break;
            };
            match kind {
                FIRST => begun = Some(number * BLOCK_BYTES + block.len() - rest.len()),
                MIDDLE => {}
                _ => begun = None,
            }
            rest = after;
        }
    }
    unfinished.extend(begun);
    unfinished
}

/// Returns the data of the valid records at the start of a block, and whether each completes its batch.
#[cfg(feature = "rocksdb")]
pub(super) fn fragments(mut block: &[u8]) -> impl Iterator<Item = (&[u8], bool)> {
    const FULL: u8 = 1;
    const LAST: u8 = 4;
    std::iter::from_fn(move || {
        let Found::Valid(after) = record(block, false) else { return None };
        let (kind, data) = block.get(HEADER_BYTES - 1..block.len() - after.len())?.split_first()?;
        block = after;
        Some((data, matches!(*kind, FULL | LAST)))
    })
}

/// Parses the record at the start of `bytes`. With `may_be_cut`, the end of `bytes` may truncate it.
fn record(bytes: &[u8], may_be_cut: bool) -> Found<'_> {
    let cut = if may_be_cut { Found::Truncated } else { Found::Corrupt };
    let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return cut };
    let [c0, c1, c2, c3, l0, l1, kind] = *header;
    let Some((data, rest)) = rest.split_at_checked(u16::from_le_bytes([l0, l1]).into()) else {
        return cut;
    };
    let is_valid = TYPES.contains(&kind)
        && crc32c::masked(&[&[kind], data]) == u32::from_le_bytes([c0, c1, c2, c3]);
    if is_valid { Found::Valid(rest) } else { Found::Corrupt }
}

/// Returns whether a run of valid records starts after the first byte and reaches the end of `bytes`. If so, the first
/// record is not a torn write but has a corrupt length.
fn ends_with_records(bytes: &[u8]) -> bool {
    let mut starts = (1..bytes.len()).filter_map(|start| bytes.get(start..));
    starts.any(|mut rest| {
        while let Found::Valid(after) = record(rest, true) {
            if after.is_empty() {
                return true;
            }
            rest = after;
        }
        false
    })
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record_of(kind: u8, data: &[u8]) -> Vec<u8> {
        let mut bytes = crc32c::masked(&[&[kind], data]).to_le_bytes().to_vec();
        bytes.extend_from_slice(&(data.len() as u16).to_le_bytes());
        bytes.push(kind);
        bytes.extend_from_slice(data);
        bytes
    }

    /// Builds a log of full records in LevelDB's layout. Returns it with the end offset of each record.
    fn log(lengths: &[usize]) -> (Vec<u8>, Vec<usize>) {
        let (mut file, mut ends) = (Vec::new(), Vec::new());
        for (number, length) in lengths.iter().enumerate() {
            let left = BLOCK_BYTES - file.len() % BLOCK_BYTES;
            if left < HEADER_BYTES + length {
                file.resize(file.len() + left, 0);
            }
            file.extend(record_of(1, &vec![number as u8 + 1; *length]));
            ends.push(file.len());
        }
        (file, ends)
    }

    #[test]
    fn an_intact_file_is_valid() {
        for lengths in [&[][..], &[0], &[5, 0, 9], &[BLOCK_BYTES - 7], &[BLOCK_BYTES - 10, 5]] {
            let (file, _) = log(lengths);
            assert_eq!(valid_bytes(&file), Ok(file.len()), "{lengths:?}");
        }
    }

    #[test]
    fn a_truncated_last_record_is_dropped() {
        let (file, ends) = log(&[20, 30, 40]);
        for cut in 0..=file.len() {
            let whole = ends.iter().rev().find(|end| **end <= cut).copied().unwrap_or_default();
            assert_eq!(valid_bytes(&file[..cut]), Ok(whole), "cut at {cut}");
        }
        let (file, _) = log(&[BLOCK_BYTES - 10, 100]);
        assert_eq!(valid_bytes(&file[..BLOCK_BYTES + 50]), Ok(BLOCK_BYTES));
    }

    #[test]
    fn a_zero_filled_tail_is_dropped() {
        let (mut file, ends) = log(&[20, 30]);
        for more in [1, 6, 7, 100, BLOCK_BYTES, 3 * BLOCK_BYTES] {
            file.resize(ends[1] + more, 0);
            assert_eq!(valid_bytes(&file), Ok(ends[1]), "{more} more");
        }
    }

    /// No bit flip may silently drop a record other than the last.
    #[test]
    fn corruption_is_detected() {
        let (file, ends) = log(&[20, 30, 40]);
        for at in 0..file.len() {
            for bit in 0..8 {
                let mut damaged = file.clone();
                damaged[at] ^= 1 << bit;
                let start = ends.iter().rev().find(|end| **end <= at).copied().unwrap_or_default();
                let found = valid_bytes(&damaged);
                let is_last = start == ends[1];
                assert!(found == Err(start) || (is_last && found == Ok(start)), "{at}: {found:?}");
            }
        }
        let (mut file, ends) = log(&[20_000, 20_000, 20_000]);
        file[ends[0] - 1] ^= 1;
        assert_eq!(valid_bytes(&file), Err(0));
    }

    /// A value can itself look like a log.
    #[test]
    fn a_truncated_record_may_contain_records() {
        let inner = [record_of(1, b"inner"), record_of(1, b"more")].concat();
        let outer = record_of(1, &[inner.clone(), vec![9; 100]].concat());
        for cut in 0..outer.len() {
            let ends_with_inner = [HEADER_BYTES + 12, HEADER_BYTES + inner.len()].contains(&cut);
            assert!(ends_with_inner || valid_bytes(&outer[..cut]) == Ok(0), "cut at {cut}");
        }
    }
}
