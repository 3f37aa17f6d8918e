//! Verifies every record of a blob file, including garbage.
//!
//! ```text
//! header: magic: 4 │ version: 4 │ column family: 4 │ has TTL: 1 │ compression: 1 │ expiry range: 16
//! record: key length: 8 │ value length: 8 │ expiry: 8 │ their checksum: 4 │ checksum of the rest: 4 │ key │ value
//! footer: magic: 4 │ records: 8 │ expiry range: 16 │ checksum: 4
//! ```

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use rocksdb::DB;

use super::super::{family, ffi};
use super::{BlobFile, list};
use crate::engine::file_check::{FileCheck, FileChecks, STEP_BYTES, corrupt, io_error, read, take};
use crate::engine::{EngineResult, crc32c};
use crate::format::stored_key::RowKind;

const HEADER_BYTES: u64 = 30;
const RECORD_HEADER_BYTES: usize = 32;
const FOOTER_BYTES: u64 = 32;
const MAGIC: [u8; 4] = 0x0024_8f37_u32.to_le_bytes();
const VERSION: [u8; 4] = 1_u32.to_le_bytes();
const LZ4: u8 = 4;

/// The three numbers and the two checksums.
type RecordHeader = ([[u8; 8]; 3], [[u8; 4]; 2]);

pub(in super::super) struct BlobCheck {
    db: Weak<DB>,
    kind: RowKind,
    family_id: u32,
    number: u64,
    path: PathBuf,
    /// The position of the records that are left.
    left: Range<u64>,
    /// The size of the next record, if the previous step has read its header.
    next_bytes: u64,
}

impl BlobCheck {
    /// Returns a check for each blob file of a kind in the database in `data`.
    pub(in super::super) fn all(
        db: &Arc<DB>,
        data: &Path,
        kind: RowKind,
    ) -> EngineResult<FileChecks> {
        let family_id = ffi::family_id(family(db, &[kind as u8])?);
        let check = |BlobFile { number, bytes, .. }| -> Box<dyn FileCheck> {
            let (db, path) = (Arc::downgrade(db), data.join(format!("{number:06}.blob")));
            let left = HEADER_BYTES..HEADER_BYTES + bytes;
            Box::new(Self { db, kind, family_id, number, path, left, next_bytes: 0 })
        };
        Ok(list(db, kind)?.into_iter().map(check).collect())
    }

    /// The header has no checksum, but all its fields are known.
    fn verify_header_and_footer(&self) -> io::Result<()> {
        let header = [&MAGIC[..], &VERSION, &self.family_id.to_le_bytes(), &[0, LZ4], &[0; 16]];
        if read(&self.path, 0..HEADER_BYTES)? != header.concat() {
            return Err(corrupt("the header is invalid"));
        }
        let footer = read(&self.path, self.left.end..self.left.end + FOOTER_BYTES)?;
        match footer.split_last_chunk() {
            Some((fields, checksum)) if matches(fields, *checksum) => Ok(()),
            _ => Err(corrupt("wrong checksum in the footer")),
        }
    }

    /// Verifies the records that are complete in `bytes`, which start at the next one.
    fn verify_records(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        self.next_bytes = 0;
        while !bytes.is_empty() {
            let (offset, left) = (self.left.start, self.left.end - self.left.start);
            let invalid = || corrupt(format!("wrong checksum in the record at offset {offset}"));
            let Some((fields, [of_fields, of_rest])): Option<RecordHeader> = take(&mut &*bytes)
            else {
                return if bytes.len() as u64 == left { Err(invalid()) } else { Ok(()) };
            };
            let [key, value, _expiry] = fields.map(u64::from_le_bytes);
            let size = key.saturating_add(value).saturating_add(RECORD_HEADER_BYTES as u64);
            if !matches(fields.as_flattened(), of_fields) || size > left {
                return Err(invalid());
            }
            let Some(record) = bytes.split_off(..size as usize) else {
                self.next_bytes = size;
                return Ok(());
            };
            if !matches(record.get(RECORD_HEADER_BYTES..).unwrap_or_default(), of_rest) {
                return Err(invalid());
            }
            self.left.start += size;
        }
        Ok(())
    }
}

impl FileCheck for BlobCheck {
    fn path(&self) -> &Path {
        &self.path
    }

    fn step(&mut self) -> io::Result<Option<u64>> {
        let Range { start, end } = self.left;
        if start == end {
            return Ok(None);
        }
        if start == HEADER_BYTES {
            self.verify_header_and_footer()?;
        }
        let end = end.min(start + STEP_BYTES.max(self.next_bytes));
        self.verify_records(&read(&self.path, start..end)?)?;
        Ok(Some(self.left.start - start))
    }

    fn is_live(&self) -> io::Result<bool> {
        let Some(db) = self.db.upgrade() else { return Ok(false) };
        let files = list(&db, self.kind).map_err(io_error)?;
        Ok(files.iter().any(|file| file.number == self.number))
    }
}

fn matches(bytes: &[u8], checksum: [u8; 4]) -> bool {
    crc32c::masked(&[bytes]).to_le_bytes() == checksum
}
