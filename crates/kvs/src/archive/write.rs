//! Writes an archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use kvs_core::StoredRow;
use kvs_core::env::{Env, blocking};
use kvs_core::file::Draft;
use kvs_core::store::ReserveGuard;
use kvs_macros::boxed;
use zip::write::{FullFileOptions, SimpleFileOptions};
use zip::{CompressionMethod, ZipWriter};

use super::counts::Counter;
use super::manifest::{self, Group, Manifest, Part};
use super::output::OutputFile;
use super::read::ArchiveReader;
use super::staged_rows::StagedRows;
use super::unreadable::Unreadable;
use super::{ArchiveError, part};
use crate::error::{Error, Result};

/// The length of the seal, which is a BLAKE3 checksum in hex.
pub(super) const SEAL_LEN: usize = 64;

/// An archive being written, under a temporary name until it is complete. It is passed around boxed, because it is
/// large and futures hold it.
pub(super) struct ArchiveWriter {
    path: PathBuf,
    draft: Draft,
    zip: ZipWriter<OutputFile>,
    /// The bucket being written, and its buffered rows.
    bucket: Option<u32>,
    part: Vec<u8>,
    part_rows: u64,
    groups: BTreeMap<Option<u32>, (Counter, Vec<Part>)>,
    parts: usize,
    staged: StagedRows,
    unreadable: Unreadable,
    rows: u64,
    pub(super) began_ms: u64,
    /// The time of the records, if they are older than the entities.
    pub(super) records_ms: Option<u64>,
    /// Whether this is the base of a continuous backup, which keeps the rows of builds.
    pub(super) is_base: bool,
    /// Whether the rows include the stored replies.
    pub(super) has_replies: bool,
}

/// A complete archive that was read back, and still has its temporary name.
pub(super) struct CheckedArchive {
    path: PathBuf,
    draft: Draft,
    file: File,
    rows: u64,
    unreadable: Option<String>,
}

impl CheckedArchive {
    /// Renames the archive into place, and returns its number of rows.
    #[boxed]
    pub(super) async fn keep(self) -> Result<u64> {
        let Self { path, draft, file, rows, unreadable } = self;
        match (blocking(move || draft.keep(&file)).await, unreadable) {
            (Ok(()), None) => Ok(rows),
            (Ok(()), Some(keys)) => Err(ArchiveError::Incomplete { path, rows, keys }.into()),
            (Err(source), _) => Err(ArchiveError::Io { path, source }.into()),
        }
    }
}

impl ArchiveWriter {
    #[boxed]
    pub(super) async fn create(path: &Path, reserve: ReserveGuard) -> Result<Box<Self>> {
        let path = path.to_owned();
        let created = blocking(move || {
            let (draft, file) = match Draft::create_private(&path) {
                Ok(created) => created,
                Err(source) => return Err(ArchiveError::Io { path, source }),
            };
            Ok(Box::new(Self {
                path,
                draft,
                zip: ZipWriter::new(OutputFile::new(reserve.guard(file))),
                bucket: None,
                part: Vec::new(),
                part_rows: 0,
                groups: BTreeMap::new(),
                parts: 0,
                staged: StagedRows::default(),
                unreadable: Unreadable::default(),
                rows: 0,
                began_ms: Env::system().clock.now_ms(),
                records_ms: None,
                is_base: false,
                has_replies: true,
            }))
        });
        Ok(created.await?)
    }

    /// Adds rows of a bucket, or of a store without buckets, and returns the total so far. A bucket may appear again
    /// later, but an entity's rows must be consecutive.
    #[boxed]
    pub(super) async fn add(
        mut self: Box<Self>,
        bucket: Option<u32>,
        rows: Vec<StoredRow>,
    ) -> Result<(Box<Self>, u64)> {
        let path = self.path.clone();
        let added = blocking(move || {
            if self.bucket != bucket {
                self.close_part()?;
                self.bucket = bucket;
            }
            for row in &rows {
                if self.unreadable.includes(row)
                    || !self.is_base && self.staged.includes(row).map_err(io::Error::other)?
                {
                    continue;
                }
                let (counter, _) = self.groups.entry(bucket).or_default();
                if !self.is_base && counter.is_leftover_history(row).map_err(io::Error::other)? {
                    continue;
                }
                part::push(&mut self.part, row).map_err(io::Error::other)?;
                counter.add(row).map_err(io::Error::other)?;
                self.part_rows += 1;
                self.rows += 1;
                if self.part.len() >= part::BYTES {
                    self.close_part()?;
                }
            }
            let rows = self.rows;
            Ok((self, rows))
        });
        added.await.map_err(|source| ArchiveError::Io { path, source }.into())
    }

    /// [Completes](Self::complete) the archive, and renames it into place.
    #[boxed]
    pub(super) async fn finish(self: Box<Self>) -> Result<u64> {
        self.complete().await?.keep().await
    }

    /// Writes the remaining rows and the manifest, seals the archive, and verifies it as a restore would.
    #[boxed]
    pub(super) async fn complete(mut self: Box<Self>) -> Result<CheckedArchive> {
        let (path, unreadable) = (self.path.clone(), self.unreadable.description());
        let finished = blocking(move || {
            self.close_part()?;
            let mut this = *self;
            this.groups.retain(|_, (_, parts)| !parts.is_empty());
            let has_databases = this.groups.values().any(|(counter, _)| counter.has_databases);
            let groups = this.groups.into_iter().map(|(bucket, (counter, parts))| Group {
                bucket,
                counts: counter.counts,
                parts,
            });
            let manifest = Manifest::new(groups.collect(), has_databases);
            let manifest =
                serde_json::to_vec(&if this.is_base { manifest.into_base() } else { manifest })?;
            let records = this
                .records_ms
                .map(|ms| format!("{}{ms}", manifest::RECORDS_TAKEN))
                .unwrap_or_default();
            let options = FullFileOptions::default()
                .compression_method(CompressionMethod::Deflated)
                .with_file_comment(format!("{}{}{records}", manifest::TAKEN, this.began_ms));
            this.zip.start_file(manifest::NAME, options)?;
            this.zip.write_all(&manifest)?;
            this.zip.set_comment("0".repeat(SEAL_LEN))?;
            let mut file = this.zip.finish()?.into_file()?;
            seal(&mut file)?;
            let written = this.draft.sync(&file)?;
            io::Result::Ok((this.draft, file, this.rows, written))
        });
        let (draft, file, rows, written) = match finished.await {
            Ok(finished) => finished,
            Err(source) => return Err(ArchiveError::Io { path, source }.into()),
        };
        if let Some(written) = written {
            match ArchiveReader::open(&written, ()).await {
                Err(Error::Archive(ArchiveError::Refused { problem, .. })) => {
                    let source = io::Error::other(format!(
                        "the new archive was damaged when it was read back, so it was discarded; check the disk (a restore would say: {problem})"
                    ));
                    return Err(ArchiveError::Io { path, source }.into());
                }
                opened => drop(opened?),
            }
        }
        Ok(CheckedArchive { path, draft, file, rows, unreadable })
    }

    fn close_part(&mut self) -> io::Result<()> {
        if self.part.is_empty() {
            return Ok(());
        }
        let name = manifest::part_name(self.parts);
        if self.parts == 0 && self.bucket.is_some() && self.has_replies {
            let options = FullFileOptions::default()
                .compression_method(CompressionMethod::Deflated)
                .with_file_comment(manifest::HAS_REPLIES);
            self.zip.start_file(&name, options)?;
        } else {
            self.zip.start_file(&name, file_options())?;
        }
        self.zip.write_all(&self.part)?;
        let (rows, bytes) = (self.part_rows, self.part.len() as u64);
        let blake3 = blake3::hash(&self.part).to_hex().to_string();
        let (_, parts) = self.groups.entry(self.bucket).or_default();
        parts.push(Part { name, rows, bytes, blake3 });
        self.parts += 1;
        self.part.clear();
        self.part_rows = 0;
        Ok(())
    }
}

pub(super) fn file_options() -> SimpleFileOptions {
    SimpleFileOptions::default().compression_method(CompressionMethod::Deflated)
}

/// Writes the checksum of all preceding bytes into the zip comment at the end of the file.
pub(super) fn seal(file: &mut File) -> io::Result<()> {
    let seal = checksum_before_seal(file)?;
    file.seek(SeekFrom::End(-(SEAL_LEN as i64)))?;
    file.write_all(seal.as_bytes())
}

/// Returns the checksum of the file, excluding the seal.
pub(super) fn checksum_before_seal(file: &mut File) -> io::Result<String> {
    let length = file.metadata()?.len().saturating_sub(SEAL_LEN as u64);
    file.seek(SeekFrom::Start(0))?;
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(file.take(length))?;
    Ok(hasher.finalize().to_hex().to_string())
}
