//! Verifies and reads an archive.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use futures_util::TryStreamExt;
use kvs_core::env::blocking;
use kvs_core::{BoxStream, DbaError, StoredRow, stream};
use parking_lot::Mutex;
use zip::ZipArchive;

use super::counts::Counter;
use super::manifest::{self, Group, Manifest, Part};
use super::staged_rows::StagedRows;
use super::write::{SEAL_LEN, checksum_before_seal};
use super::{ArchiveError, Progress, in_stream, part};
use crate::error::Result;

/// The magic bytes of a zip file.
const ZIP: &[u8] = b"PK\x03\x04";

/// The maximum expansion ratio of the deflate format.
pub(super) const GROWTH_MAX: u64 = 1032;
/// The maximum number of damaged groups that an error lists.
const NAMED_MAX: usize = 10;

/// Sees each row of an archive, in load order, while it is verified. An error refuses the archive.
pub(super) trait Visitor: Send + 'static {
    fn visit(&mut self, row: &StoredRow) -> kvs_core::Result<()>;

    /// Called after the last row.
    fn finish(&mut self) -> kvs_core::Result<()> {
        Ok(())
    }
}

impl Visitor for () {
    fn visit(&mut self, _: &StoredRow) -> kvs_core::Result<()> {
        Ok(())
    }
}

/// Stops a verification once its caller is gone. It could otherwise delay the exit of the process by minutes.
pub(super) struct Cancellable<V> {
    pub(super) visitor: V,
    pub(super) caller: Weak<()>,
}

impl<V: Visitor> Visitor for Cancellable<V> {
    fn visit(&mut self, row: &StoredRow) -> kvs_core::Result<()> {
        if self.caller.strong_count() == 0 {
            let source = io::ErrorKind::Interrupted.into();
            return Err(DbaError::Io { what: "verification".to_owned(), source });
        }
        self.visitor.visit(row)
    }

    fn finish(&mut self) -> kvs_core::Result<()> {
        self.visitor.finish()
    }
}

/// A fully verified archive.
#[derive(Clone)]
pub(super) struct ArchiveReader {
    path: PathBuf,
    zip: Arc<Mutex<ZipArchive<File>>>,
    /// The parts to read.
    parts: Vec<Part>,
    is_base: bool,
    /// When the backup began, if the archive records it.
    pub(super) taken_ms: Option<u64>,
    /// The time of its records, if they are older.
    pub(super) records_ms: Option<u64>,
    /// Whether it has the stored replies, which earlier releases left out for a cluster.
    pub(super) has_replies: bool,
}

impl ArchiveReader {
    /// Opens an archive and verifies all of it.
    pub(super) async fn open<V: Visitor>(path: &Path, visitor: V) -> Result<(Self, V)> {
        let (path, caller) = (path.to_owned(), Arc::new(()));
        let mut cancellable = Cancellable { visitor, caller: Arc::downgrade(&caller) };
        let check =
            move || Self::check(path, &mut cancellable).map(|reader| (reader, cancellable.visitor));
        Ok(blocking(check).await?)
    }

    fn check(path: PathBuf, visitor: &mut impl Visitor) -> Result<Self, ArchiveError> {
        let io = |source| ArchiveError::Io { path: path.clone(), source };
        let refused = |problem| ArchiveError::Refused { path: path.clone(), problem };
        let damaged = |problem| refused(format!("{problem}; try another copy of it"));
        let mut file = File::open(&path).map_err(io)?;
        let seal = seal(&mut file).map_err(io)?.map_err(|flaw| damaged(flaw.to_owned()))?;
        let is_sealed = checksum_before_seal(&mut file).map_err(io)?.as_bytes() == seal;
        let length = file.metadata().map_err(io)?.len();
        let opened = Self::open_parts(file, length);
        if !is_sealed {
            let intact = opened.map_or_else(|_| String::new(), |(zip, it)| damage_report(zip, &it));
            return Err(damaged(format!("its checksum is wrong: it was altered{intact}")));
        }
        let (mut zip, manifest) = opened.map_err(refused)?;
        for group in &manifest.groups {
            check_group(&mut zip, &manifest, group, visitor).map_err(damaged)?;
        }
        visitor.finish().map_err(|error| damaged(error.to_string()))?;
        let first = zip.by_name(&manifest::part_name(0)).ok();
        let words = first.map(|it| it.comment().to_owned()).unwrap_or_default();
        let has_replies =
            manifest.implies_replies() || words.split(' ').any(|it| it == manifest::HAS_REPLIES);
        let entry = zip.by_name(manifest::NAME).ok();
        let comment = entry.map(|it| it.comment().to_owned()).unwrap_or_default();
        let times = comment.strip_prefix(manifest::TAKEN).unwrap_or_default();
        let (taken, records) = times.split_once(manifest::RECORDS_TAKEN).unwrap_or((times, ""));
        let (taken_ms, records_ms) = (taken.parse().ok(), records.parse().ok());
        let (zip, parts) = (Arc::new(Mutex::new(zip)), manifest.parts().cloned().collect());
        let is_base = manifest.is_base();
        Ok(Self { path, zip, parts, is_base, taken_ms, records_ms, has_replies })
    }

    /// Opens the zip file of `length` bytes, and checks its manifest.
    fn open_parts(file: File, length: u64) -> Result<(ZipArchive<File>, Manifest), String> {
        let zip = ZipArchive::new(file);
        let mut zip = zip.map_err(|error| format!("it is not a zip file: {error}"))?;
        let json = read_file(&mut zip, manifest::NAME, manifest::bytes_max(length))?;
        let manifest = Manifest::parse(&json)?;
        if zip.len() != manifest.parts().count() + 1 {
            return Err(
                "it has files that its manifest doesn't list: another program wrote it".to_owned()
            );
        }
        let sizes = manifest.parts().map(|part| part.bytes);
        if sizes.fold(0, u64::saturating_add) > length.saturating_mul(GROWTH_MAX) {
            return Err("it is too small for the sizes in its manifest: another program wrote it"
                .to_owned());
        }
        Ok((zip, manifest))
    }

    /// Returns the number of rows.
    pub(super) fn rows(&self) -> u64 {
        self.parts.iter().map(|part| part.rows).sum()
    }

    /// Streams the rows to restore, one part at a time.
    pub(super) fn pages(
        self,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> BoxStream<'static, Vec<StoredRow>> {
        if !self.is_base {
            return self.all_pages(progress);
        }
        let mut staged = StagedRows::default();
        Box::pin(self.all_pages(progress).map_ok(move |mut rows| {
            // The rows are verified, so they can be decoded.
            rows.retain(|row| !staged.includes(row).unwrap_or(false));
            rows
        }))
    }

    /// Like [`pages`](Self::pages), with the rows that only a base has.
    pub(super) fn all_pages(
        self,
        mut progress: impl FnMut(Progress) + Send + 'static,
    ) -> BoxStream<'static, Vec<StoredRow>> {
        let total = Some(self.rows());
        let mut done = 0;
        let mut report = move |rows: u64| {
            done += rows;
            progress(Progress { rows: done, total });
        };
        stream::pages((self, 0), move |(reader, n): (Self, usize)| {
            let next = reader.parts.get(n).cloned();
            report(next.as_ref().map_or(0, |part| part.rows));
            Box::pin(async move {
                let Some(part) = next else { return Ok((Vec::new(), None)) };
                let (reader, rows) =
                    blocking(move || reader.part(&part)).await.map_err(in_stream)?;
                Ok((vec![rows], Some((reader, n + 1))))
            })
        })
    }

    fn part(self, part: &Part) -> Result<(Self, Vec<StoredRow>), ArchiveError> {
        let rows = read_part(&mut self.zip.lock(), part);
        match rows {
            Ok(rows) => Ok((self, rows)),
            // Not `Refused`: the archive was intact when opened, and part of it is already loaded.
            Err(problem) => {
                Err(ArchiveError::Io { path: self.path, source: io::Error::other(problem) })
            }
        }
    }
}

/// Returns the checksum at the end of the file, or the reason why it can't be an archive.
pub(super) fn seal(file: &mut File) -> io::Result<Result<[u8; SEAL_LEN], &'static str>> {
    let mut beginning = Vec::new();
    file.by_ref().take(ZIP.len() as u64).read_to_end(&mut beginning)?;
    if beginning != ZIP {
        return Ok(Err("it is not a zip file"));
    }
    let mut seal = [0; SEAL_LEN];
    if file.metadata()?.len() >= SEAL_LEN as u64 {
        file.seek(SeekFrom::End(-(SEAL_LEN as i64)))?;
        file.read_exact(&mut seal)?;
    }
    if !seal.iter().all(u8::is_ascii_hexdigit) {
        return Ok(Err(
            "it doesn't end with a checksum: it was truncated, or another program wrote it",
        ));
    }
    Ok(Ok(seal))
}

/// Checks a group against the manifest.
fn check_group(
    zip: &mut ZipArchive<File>,
    manifest: &Manifest,
    group: &Group,
    visitor: &mut impl Visitor,
) -> Result<(), String> {
    let mut counter = Counter::default();
    for part in &group.parts {
        for row in read_part(zip, part)? {
            let checked = counter.add(&row).and_then(|()| visitor.visit(&row));
            checked.map_err(|error| format!("{}: {error}", part.name))?;
        }
    }
    let (declared, found) = (group.counts, counter.counts);
    if manifest.agrees(declared, found) {
        return Ok(());
    }
    let title = group.title();
    Err(format!("{title} has {found}, but the manifest says {declared}"))
}

/// Lists the damaged groups of an altered archive, as a suffix for the error message.
fn damage_report(mut zip: ZipArchive<File>, manifest: &Manifest) -> String {
    let (intact, damaged): (Vec<_>, Vec<_>) =
        manifest.groups.iter().partition(|it| check_group(&mut zip, manifest, it, &mut ()).is_ok());
    if damaged.is_empty() {
        return String::new();
    }
    let mut names: Vec<_> = damaged.iter().take(NAMED_MAX).map(|it| it.title()).collect();
    if damaged.len() > NAMED_MAX {
        names.push(format!("{} more", damaged.len() - NAMED_MAX));
    }
    format!(" (damaged: {}; intact: {} others)", names.join(", "), intact.len())
}

/// Reads the rows of a part, and checks them against the manifest.
fn read_part(zip: &mut ZipArchive<File>, part: &Part) -> Result<Vec<StoredRow>, String> {
    let bytes = read_file(zip, &part.name, part::BYTES_MAX)?;
    let checksum = blake3::hash(&bytes).to_hex();
    if bytes.len() as u64 != part.bytes || checksum.as_str() != part.blake3 {
        return Err(format!("{} doesn't match the manifest", part.name));
    }
    let rows = part::rows(&bytes).map_err(|problem| format!("{}: {problem}", part.name))?;
    if rows.len() as u64 != part.rows {
        return Err(format!("{} holds {} rows, not {}", part.name, rows.len(), part.rows));
    }
    Ok(rows)
}

fn read_file(zip: &mut ZipArchive<File>, name: &str, bytes_max: u64) -> Result<Vec<u8>, String> {
    let file = zip.by_name(name).map_err(|error| format!("{name}: {error}"))?;
    let mut bytes = Vec::new();
    let read = file.take(bytes_max + 1).read_to_end(&mut bytes);
    read.map_err(|error| format!("{name}: {error}"))?;
    if bytes.len() as u64 > bytes_max {
        return Err(format!("{name} has more than {bytes_max} bytes"));
    }
    Ok(bytes)
}
