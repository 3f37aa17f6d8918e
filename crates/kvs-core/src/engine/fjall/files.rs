//! Verifies fjall's files against the checksums that fjall writes but doesn't check.
//!
//! ```text
//! version                  "FJL", 3
//! keyspaces/N/current      the number V: 8 │ XXH3 of the file vV: 16 │ 0
//! keyspaces/N/vV           an archive whose section "tables" has the number T and the XXH3 of each table
//! keyspaces/N/tables/T     an archive
//!
//! archive: sections │ table of contents │ "SFA!", 1, 0 │ XXH3 of the table of contents: 16 │ its offset: 8 │ its length: 8
//! ```
//!
//! With a missing or damaged `current` or `vV`, fjall would silently drop tables, or panic. It also allocates memory for a table
//! of contents before it verifies it, which can abort the process.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::database::journals;
use crate::engine::file_check::{
    self, FileCheck, FileChecks, STEP_BYTES, corrupt, in_file, read, take, unknown_format,
};
use crate::format::stored_key::RowKind;

const FORMAT: u8 = 3;
const TRAILER_BYTES: u64 = 38;
/// fjall's internal keyspace. Those of the row kinds follow, in the order of [`RowKind::ALL`].
const SETTINGS: u64 = 0;

/// How much of each table is verified.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// What fjall trusts when it opens.
    Metadata,
    Everything,
}

/// Verifies the database in `data`, which may be open.
pub(super) fn verify(data: &Path, depth: Depth) -> io::Result<()> {
    file_check::run(checks(data, depth)?)
}

/// Verifies the files that list the tables, and returns a check for each table.
pub(super) fn checks(data: &Path, depth: Depth) -> io::Result<FileChecks> {
    let marker = data.join("version");
    let format = fs::read(&marker).and_then(|bytes| match bytes.strip_prefix(b"FJL") {
        Some([FORMAT, ..]) => Ok(()),
        Some([newer, ..]) if *newer > FORMAT => Err(unknown_format()),
        _ => Err(corrupt("it names no format")),
    });
    format.map_err(|error| in_file(&marker, error))?;
    if journals(data)?.is_empty() {
        return Err(corrupt("the journal is missing"));
    }
    let mut checks = FileChecks::new();
    for number in SETTINGS..=RowKind::ALL.len() as u64 {
        let keyspace = keyspace(data, number);
        let depth = if number == SETTINGS { Depth::Everything } else { depth };
        for table in tables(&keyspace)? {
            let path = keyspace.join("tables").join(table.number.to_string());
            let (keyspace, hash) = (keyspace.clone(), Xxh3Default::new());
            checks.push(Box::new(TableCheck { keyspace, path, table, depth, hash, offset: 0 }));
        }
    }
    Ok(checks)
}

/// Returns the directory of a keyspace.
pub(super) fn keyspace(data: &Path, number: u64) -> PathBuf {
    data.join("keyspaces").join(number.to_string())
}

/// A version file or a table. fjall may use a number again, so the checksum is part of the identity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct FileId {
    pub(super) number: u64,
    checksum: [u8; 16],
}

fn compare(found: u128, expected: [u8; 16]) -> io::Result<()> {
    if found.to_le_bytes() == expected { Ok(()) } else { Err(corrupt("wrong checksum")) }
}

/// Returns a keyspace's version, which changes with each flush and compaction.
pub(super) fn current(keyspace: &Path) -> io::Result<FileId> {
    let path = keyspace.join("current");
    let fields = fs::read(&path)
        .and_then(|it| take(&mut it.as_slice()).ok_or_else(|| corrupt("the file is truncated")));
    let (number, checksum) = fields.map_err(|error| in_file(&path, error))?;
    Ok(FileId { number: u64::from_le_bytes(number), checksum })
}

/// Lists the live tables of a keyspace.
fn tables(keyspace: &Path) -> io::Result<Vec<FileId>> {
    loop {
        let version = current(keyspace)?;
        let path = keyspace.join(format!("v{}", version.number));
        let tables = path.metadata().and_then(|metadata| {
            let file = read(&path, 0..metadata.len())?;
            compare(xxh3_128(&file), version.checksum)?;
            let section = section(&file, &contents(&path)?, b"tables");
            section.and_then(parse_tables).ok_or_else(unknown_format)
        });
        if tables.is_ok() || current(keyspace)? == version {
            return tables.map_err(|error| in_file(&path, error));
        }
    }
}

/// Reads and verifies the table of contents of an archive.
fn contents(path: &Path) -> io::Result<Vec<u8>> {
    let end = path.metadata()?.len().saturating_sub(TRAILER_BYTES);
    let trailer = read(path, end..end + TRAILER_BYTES)?;
    let (magic, checksum, offset): ([u8; 6], _, _) =
        take(&mut trailer.as_slice()).ok_or_else(unknown_format)?;
    let offset = u64::from_le_bytes(offset);
    if magic != *b"SFA!\x01\0" || end.wrapping_sub(offset) > STEP_BYTES {
        return Err(corrupt("invalid trailer"));
    }
    let contents = read(path, offset..end)?;
    compare(xxh3_128(&contents), checksum)?;
    Ok(contents)
}

/// Returns an archive from the start of a section. After a magic and a count, `contents` has each offset, length and name.
fn section<'a>(file: &'a [u8], contents: &[u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut rest = contents.get(8..)?;
    loop {
        let (offset, _, name_bytes): (_, [u8; 8], _) = take(&mut rest)?;
        if rest.split_off(..usize::from(u16::from_le_bytes(name_bytes)))? == name {
            return file.get(u64::from_le_bytes(offset) as usize..);
        }
    }
}

/// Parses a list of levels, each a list of runs, each a list of tables.
fn parse_tables(mut section: &[u8]) -> Option<Vec<FileId>> {
    let mut tables = Vec::new();
    for _level in 0..take::<u8>(&mut section)? {
        for _run in 0..take::<u8>(&mut section)? {
            for _table in 0..u32::from_le_bytes(take(&mut section)?) {
                let (number, _, checksum, _): (_, u8, _, [u8; 8]) = take(&mut section)?;
                tables.push(FileId { number: u64::from_le_bytes(number), checksum });
            }
        }
    }
    Some(tables)
}

struct TableCheck {
    keyspace: PathBuf,
    path: PathBuf,
    table: FileId,
    depth: Depth,
    /// The hash of the bytes before `offset`.
    hash: Xxh3Default,
    offset: u64,
}

impl FileCheck for TableCheck {
    fn path(&self) -> &Path {
        &self.path
    }

    fn step(&mut self) -> io::Result<Option<u64>> {
        if self.depth == Depth::Metadata {
            return contents(&self.path).map(|_| None);
        }
        let (start, end) = (self.offset, self.path.metadata()?.len().min(self.offset + STEP_BYTES));
        if start == end {
            return compare(self.hash.digest128(), self.table.checksum).map(|()| None);
        }
        self.hash.update(&read(&self.path, start..end)?);
        self.offset = end;
        Ok(Some(end - start))
    }

    fn is_live(&self) -> io::Result<bool> {
        Ok(tables(&self.keyspace)?.contains(&self.table))
    }
}
