//! Verifies every block of a table file against RocksDB's own checksums.
//!
//! The bindings lack `VerifyChecksum`. An iterator is no substitute: it trusts the block cache, skips filters and whatever a range
//! tombstone covers, and decompresses all data. So this module follows the block handles of format versions 6 and 7:
//!
//! ```text
//! footer → metaindex ─┬→ index → (partitions →) data blocks
//!                     ├→ filter (→ partitions)
//!                     └→ properties, range tombstones
//!
//! block:  contents │ compression: 1 │ checksum: 4
//! footer: checksum type: 1 │ magic: 4 │ checksum: 4 │ salt: 4 │ size of the metaindex: 4 │ zeros: 24 │ version: 4 │ magic: 8
//! ```
//!
//! A block is parsed only after its checksum has matched, so a layout that this module doesn't know is never taken for damage.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use rocksdb::{DB, LiveFile};
use xxhash_rust::xxh3::xxh3_64;

use crate::engine::file_check::{FileCheck, STEP_BYTES, corrupt, read, take, unknown_format};

const FOOTER_BYTES: u64 = 53;
const FOOTER_CHECKSUM: Range<usize> = 5..9;
const TRAILER_BYTES: u64 = 5;
/// Compression types.
const UNCOMPRESSED: u8 = 0;
const LZ4: u8 = 4;
const INDEX_TYPE: &[u8] = b"rocksdb.block.based.table.index.type";

/// A block that is still to be verified.
struct Block {
    /// Its position, including the trailer.
    range: Range<u64>,
    /// The levels of blocks below it.
    height: u8,
}

pub(super) struct TableCheck {
    db: Weak<DB>,
    name: String,
    path: PathBuf,
    bytes: u64,
    /// The file's contribution to each checksum, once the footer is read.
    salt: Option<u32>,
    /// The next block is last.
    left: Vec<Block>,
}

impl TableCheck {
    pub(super) fn new(db: Weak<DB>, data: &Path, file: LiveFile) -> Self {
        let path = data.join(file.name.trim_start_matches('/'));
        Self { db, name: file.name, path, bytes: file.size as u64, salt: None, left: Vec::new() }
    }

    /// Verifies the footer, and returns the position of the metaindex.
    fn read_footer(&mut self) -> io::Result<Range<u64>> {
        let start = self.bytes.saturating_sub(FOOTER_BYTES);
        let mut footer = read(&self.path, start..self.bytes)?;
        let (_, [checksum, salt, size], _, version): ([u8; 5], [[u8; 4]; 3], [u8; 24], [u8; 4]) =
            take(&mut footer.as_slice()).ok_or_else(unknown_format)?;
        self.salt = Some(u32::from_le_bytes(salt));
        footer.get_mut(FOOTER_CHECKSUM).unwrap_or_default().fill(0);
        footer.extend(checksum);
        self.verify(&footer, start)?;
        if !matches!(u32::from_le_bytes(version), 6 | 7) {
            return Err(unknown_format());
        }
        Ok(start.saturating_sub(u64::from(u32::from_le_bytes(size)) + TRAILER_BYTES)..start)
    }

    /// Queues the blocks that the metaindex names, and returns the size of the metaindex and the footer.
    fn begin(&mut self) -> io::Result<u64> {
        let metaindex = self.read_footer()?;
        let map_at = |range| map(&self.contents(range)?).ok_or_else(unknown_format);
        let named = map_at(metaindex.clone())?;
        let range_of = |name: &[u8]| {
            named.get(name).and_then(|it| handle(&mut it.as_slice())).ok_or_else(unknown_format)
        };
        let properties = map_at(range_of(b"rocksdb.properties")?)?;
        let index_height = match properties.get(INDEX_TYPE).map(Vec::as_slice) {
            Some([0, 0, 0, 0]) => 1,
            Some([2, 0, 0, 0]) => 2,
            _ => return Err(unknown_format()),
        };
        for name in named.keys() {
            let height = match name.as_slice() {
                b"rocksdb.index" => index_height,
                name => u8::from(name.starts_with(b"partitionedfilter.")),
            };
            self.left.push(Block { range: range_of(name)?, height });
        }
        Ok(self.bytes - metaindex.start)
    }

    /// Verifies the block at `offset`, and returns its stored contents and their compression.
    fn verify<'a>(&self, block: &'a [u8], offset: u64) -> io::Result<(&'a [u8], u8)> {
        const PRIME: u32 = 0x6b90_83d9;
        let (contents, &[last, a, b, c, d]) =
            block.split_last_chunk::<5>().ok_or_else(unknown_format)?;
        let hash = xxh3_64(contents) as u32 ^ u32::from(last).wrapping_mul(PRIME);
        let position = (offset as u32).wrapping_add((offset >> 32) as u32);
        if hash.wrapping_add(self.salt.unwrap_or(0) ^ position).to_le_bytes() != [a, b, c, d] {
            return Err(corrupt(format!("wrong checksum in the block at offset {offset}")));
        }
        Ok((contents, last))
    }

    /// Reads, verifies and decompresses a block.
    fn contents(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let block = read(&self.path, range.clone())?;
        let contents = match self.verify(&block, range.start)? {
            (contents, UNCOMPRESSED) => Some(contents.to_vec()),
            (mut packed, LZ4) => take::<u32>(&mut packed)
                .and_then(|bytes| lz4_flex::block::decompress(packed, bytes as usize).ok()),
            _ => None,
        };
        contents.ok_or_else(unknown_format)
    }

    /// Verifies the block `first` and the data blocks that follow it, with one read.
    fn verify_run(&mut self, first: Range<u64>) -> io::Result<u64> {
        let (Range { start, mut end }, mut run) = (first.clone(), vec![first]);
        while end - start < STEP_BYTES
            && let Some(next) = self.left.pop_if(|it| it.height == 0 && it.range.start == end)
        {
            end = next.range.end;
            run.push(next.range);
        }
        let bytes = read(&self.path, start..end)?;
        for range in run {
            let block = bytes.get((range.start - start) as usize..(range.end - start) as usize);
            self.verify(block.unwrap_or_default(), range.start)?;
        }
        Ok(end - start)
    }
}

impl FileCheck for TableCheck {
    fn path(&self) -> &Path {
        &self.path
    }

    fn step(&mut self) -> io::Result<Option<u64>> {
        if self.salt.is_none() {
            return self.begin().map(Some);
        }
        let Some(Block { range, height }) = self.left.pop() else { return Ok(None) };
        let Some(height) = height.checked_sub(1) else { return self.verify_run(range).map(Some) };
        let below = index(&self.contents(range.clone())?).ok_or_else(unknown_format)?;
        self.left.extend(below.into_iter().rev().map(|range| Block { range, height }));
        Ok(Some(range.end - range.start))
    }

    fn is_live(&self) -> io::Result<bool> {
        let Some(db) = self.db.upgrade() else { return Ok(false) };
        Ok(db.live_files().map_err(io::Error::other)?.iter().any(|file| file.name == self.name))
    }
}

/// Splits off a block handle, which is an offset and a size.
fn handle(bytes: &mut &[u8]) -> Option<Range<u64>> {
    let (offset, size): (u64, u64) = take(bytes)?;
    Some(offset..offset.checked_add(size)?.checked_add(TRAILER_BYTES)?)
}

/// Returns a block's entries, without the restart points and their count.
fn entries(block: &[u8]) -> Option<&[u8]> {
    // The filter of a table that has only range tombstones is empty.
    let Some((rest, restarts)) = block.split_last_chunk() else { return Some(block) };
    rest.get(..rest.len().checked_sub((u32::from_le_bytes(*restarts) as usize).checked_mul(4)?)?)
}

/// Parses a block of keys and values. A key shares a prefix with the one before it.
fn map(block: &[u8]) -> Option<BTreeMap<Vec<u8>, Vec<u8>>> {
    let (mut rest, mut key, mut map) = (entries(block)?, Vec::new(), BTreeMap::new());
    while !rest.is_empty() {
        let [shared, own, value]: [usize; 3] = take(&mut rest)?;
        key.truncate(shared);
        key.extend_from_slice(rest.split_off(..own)?);
        map.insert(key.clone(), rest.split_off(..value)?.to_vec());
    }
    Some(map)
}

/// Parses the handles in an index. Each entry is a restart point, so it has a complete key and a complete handle.
fn index(block: &[u8]) -> Option<Vec<Range<u64>>> {
    let (mut rest, mut handles) = (entries(block)?, Vec::new());
    while !rest.is_empty() {
        take::<(u32, &[u8])>(&mut rest).filter(|(shared, _key)| *shared == 0)?;
        handles.push(handle(&mut rest)?);
    }
    Some(handles)
}
