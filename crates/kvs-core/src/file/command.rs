//! Directory commands, which run locally or are forwarded to the directory's owner.

use std::ops::{Bound, Range};
use std::sync::Arc;

use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::rows::{
    Extent, FileId, FileRow, Garbage, extent_key, extent_start, extents_key, file_key, file_name,
    garbage_id, garbage_key, garbages_key,
};
use super::{FileError, Files, Result};
use crate::batch::Batch;
use crate::codec::Value;
use crate::dba::Dba;
use crate::entity::operation::{Access, Context, Operation, Output};
use crate::error::DbaError;
use crate::page::RowRef;
use crate::scan::prefix_end;

/// The maximum number of entries in the reply to a query.
const LIST_MAX: u32 = 1_024;

/// A directory command or query. Its content is private to [`Files`]; `docs/internals/format.md` describes the encoding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DirectoryCommand(pub(super) Step);

/// Returns the class and name of the command's keyspace event. Only the step that changes a file has one.
pub fn directory_event(command: &DirectoryCommand) -> Option<&'static str> {
    match &command.0 {
        Step::Commit { mode: Mode::Append, .. }
        | Step::CommitIfUnchanged { mode: Mode::Append, .. } => Some("d:file.append"),
        Step::Commit { .. } | Step::CommitIf { .. } | Step::CommitIfUnchanged { .. } => {
            Some("d:file.put")
        }
        Step::Delete { .. } | Step::DeleteIfUnchanged { .. } => Some("d:file.del"),
        _ => None,
    }
}

/// The reply to a [`DirectoryCommand`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DirectoryAnswer(pub(super) Found);

/// The precondition and effect of a write to a file name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Mode {
    /// The file must exist, and is extended.
    Append,
    /// The file must not exist.
    New,
    /// An existing file is replaced.
    Replace,
}

impl Mode {
    fn check(self, name: &str, found: Option<&FileRow>) -> Result<()> {
        let name = || name.to_owned();
        match (self, found) {
            (Self::Append, None) => Err(FileError::NotFound { name: name() }),
            (Self::New, Some(_)) => Err(FileError::Exists { name: name() }),
            _ => Ok(()),
        }
    }
}

/// Identifies the content of a file: a replaced file has a new id, and an append changes the size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Revision {
    pub(super) id: FileId,
    pub(super) size: u64,
}

impl Revision {
    async fn check(self, directory: &Directory, name: &str) -> Result<()> {
        match directory.file(name).await? {
            Some(file) if (file.id, file.size) == (self.id, self.size) => Ok(()),
            _ => Err(FileError::Replaced { name: name.to_owned() }),
        }
    }
}

/// The directory commands. Add new variants at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Step {
    /// Starts an upload: records that chunks of `run` may exist from now on.
    Begin { name: String, mode: Mode, run: FileId, now_ms: u64 },
    /// Renews an upload, so that garbage collection doesn't treat it as abandoned.
    Renew { name: String, run: FileId, now_ms: u64 },
    /// Adds the staged extent to a file; without one, the file may be empty. A new file gets the id `file`.
    Commit { name: String, mode: Mode, staged: Option<Extent>, file: FileId, now_ms: u64 },
    /// Abandons an upload.
    Abandon { run: FileId },
    /// Abandons an upload that wasn't renewed for longer than `grace_ms`. Returns whether it did.
    AbandonOverdue { run: FileId, now_ms: u64, grace_ms: u64 },
    /// Unlinks a file. Returns whether it existed.
    Delete { name: String },
    /// Deletes extents whose chunks have been removed. With `note`, also deletes the file's garbage record.
    Forget { id: FileId, starts: Vec<u64>, note: bool },
    /// Returns whether the directory exists.
    Exists,
    /// Returns a file's metadata.
    File { name: String },
    /// Returns the last extent that starts at or before `position`.
    Extent { file: FileId, position: u64 },
    /// Lists the files whose names start with `prefix`.
    Files { prefix: String, after: Option<String>, limit: u32 },
    /// Lists the garbage records.
    Garbage { after: Option<FileId>, limit: u32 },
    /// Lists a file's extents.
    Extents { file: FileId, after: Option<u64>, limit: u32 },
    /// Commits the staged extent as the file `file` if the name still refers to `expected`, and unlinks the files in
    /// `dropping`. Idempotent.
    CommitIf {
        name: String,
        expected: Option<FileId>,
        staged: Extent,
        file: FileId,
        now_ms: u64,
        dropping: Vec<String>,
    },
    /// [`Commit`](Self::Commit), if the file is still as `seen`.
    CommitIfUnchanged {
        name: String,
        seen: Revision,
        mode: Mode,
        staged: Extent,
        file: FileId,
        now_ms: u64,
    },
    /// [`Delete`](Self::Delete), if the file is still as `seen`.
    DeleteIfUnchanged { name: String, seen: Revision },
}

/// The replies of a directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Found {
    Done,
    Whether(bool),
    Span(u64, u64),
    File(Option<FileRow>),
    Extent(Option<(u64, Extent)>),
    Files(Vec<(String, FileRow)>),
    Garbage(Vec<(FileId, Garbage)>),
    Extents(Vec<(u64, Extent)>),
}

macro_rules! answers {
    ($($method:ident $variant:ident($($field:ident),*) -> $type:ty = $value:expr),* $(,)?) => {$(
        pub(super) fn $method(self) -> Result<$type> {
            match self.0 {
                Found::$variant($($field),*) => Ok($value),
                _ => Err(DbaError::decode("answer of a directory", "it answers something else").into()),
            }
        }
    )*};
}

impl DirectoryAnswer {
    /// For the reply to a write, returns the file's new size, which is 0 after a delete. Returns `None` if no file has changed.
    /// It serves the [`Directories`](super::Directories) that are passed to [`Files::committing_through`].
    pub fn changed_size(&self) -> Option<u64> {
        match self.0 {
            Found::Span(_, size) => Some(size),
            Found::Whether(true) => Some(0),
            _ => None,
        }
    }

    answers! {
        whether Whether(whether) -> bool = whether,
        span Span(start, end) -> Range<u64> = start..end,
        file File(file) -> Option<FileRow> = file,
        extent Extent(extent) -> Option<(u64, Extent)> = extent,
        files Files(files) -> Vec<(String, FileRow)> = files,
        garbage Garbage(garbage) -> Vec<(FileId, Garbage)> = garbage,
        extents Extents(extents) -> Vec<(u64, Extent)> = extents,
    }
}

impl DirectoryCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match &self.0 {
            Step::Exists
            | Step::File { .. }
            | Step::Extent { .. }
            | Step::Files { .. }
            | Step::Garbage { .. }
            | Step::Extents { .. } => true,
            Step::Begin { .. }
            | Step::Renew { .. }
            | Step::Commit { .. }
            | Step::Abandon { .. }
            | Step::AbandonOverdue { .. }
            | Step::Delete { .. }
            | Step::Forget { .. }
            | Step::CommitIf { .. }
            | Step::CommitIfUnchanged { .. }
            | Step::DeleteIfUnchanged { .. } => false,
        }
    }

    /// Runs the command on the rows of the directory `name`. After an error, the caller must discard its writes.
    #[boxed]
    pub async fn apply(self, rows: Arc<dyn Dba>, name: Arc<[u8]>) -> Result<DirectoryAnswer> {
        let directory = Directory::new(rows, name);
        self.0.apply(&directory).await.map(DirectoryAnswer)
    }
}

impl Operation for DirectoryCommand {
    const TYPE: &'static str = Files::TYPE;
    type Error = FileError;

    fn access(&self) -> Access {
        if self.is_query() { Access::ReadRow } else { Access::Write }
    }

    async fn apply(self, context: Context<'_>) -> Result<Output> {
        Self::apply(self, context.rows, context.name.into()).await.map(Output::new)
    }
}

impl Step {
    /// The file that this step writes or deletes, or starts an upload for.
    pub(super) fn changed_file(&self) -> Option<&str> {
        match self {
            Self::Begin { name, .. }
            | Self::Commit { name, .. }
            | Self::Delete { name }
            | Self::CommitIf { name, .. }
            | Self::CommitIfUnchanged { name, .. }
            | Self::DeleteIfUnchanged { name, .. } => Some(name),
            _ => None,
        }
    }

    async fn apply(self, directory: &Directory) -> Result<Found> {
        Ok(match self {
            Self::Begin { name, mode, run, now_ms } => {
                mode.check(&name, directory.file(&name).await?.as_ref())?;
                directory.ensure().await?;
                directory.put(garbage_key(run), &Garbage::Pending { since_ms: now_ms }).await?;
                Found::Done
            }
            Self::Renew { name, run, now_ms } => {
                check_pending(directory, &name, run).await?;
                directory.put(garbage_key(run), &Garbage::Pending { since_ms: now_ms }).await?;
                Found::Done
            }
            Self::Commit { name, mode, staged, file, now_ms } => {
                commit(directory, &name, mode, staged, file, now_ms).await?
            }
            Self::Abandon { run } => {
                // Fails if the name belongs to another type, whose rows must not be written.
                directory.ensure().await?;
                directory.put(garbage_key(run), &Garbage::Abandoned).await?;
                Found::Done
            }
            Self::AbandonOverdue { run, now_ms, grace_ms } => {
                let overdue = directory.exists().await?
                    && directory
                        .get(garbage_key(run))
                        .await?
                        .is_some_and(|garbage: Garbage| garbage.is_overdue(now_ms, grace_ms));
                if overdue {
                    directory.put(garbage_key(run), &Garbage::Abandoned).await?;
                }
                Found::Whether(overdue)
            }
            Self::Delete { name } => Found::Whether(delete(directory, &name).await?),
            Self::Forget { id, starts, note } => {
                if directory.exists().await? {
                    for start in starts {
                        directory.delete(extent_key(id, start)).await?;
                    }
                    if note {
                        directory.delete(garbage_key(id)).await?;
                    }
                }
                Found::Done
            }
            Self::Exists => Found::Whether(directory.exists().await?),
            Self::File { name } => Found::File(directory.file(&name).await?),
            Self::Extent { file, position } => match directory.exists().await? {
                true => Found::Extent(directory.extent_at(file, position).await?),
                false => Found::Extent(None),
            },
            Self::Files { prefix, after, limit } => {
                let after = after.map(|name| file_key(&name));
                let range = range_after(file_key(&prefix), after);
                let read = |row: RowRef<'_>| Ok((file_name(row)?, Value::from_bytes(row.value)?));
                Found::Files(directory.list(range, limit.clamp(1, LIST_MAX), read).await?)
            }
            Self::Garbage { after, limit } => {
                let range = range_after(garbages_key(), after.map(garbage_key));
                let read = |row: RowRef<'_>| Ok((garbage_id(row)?, Value::from_bytes(row.value)?));
                Found::Garbage(directory.list(range, limit.clamp(1, LIST_MAX), read).await?)
            }
            Self::Extents { file, after, limit } => {
                let range =
                    range_after(extents_key(file), after.map(|start| extent_key(file, start)));
                let read =
                    |row: RowRef<'_>| Ok((extent_start(row)?, Value::from_bytes(row.value)?));
                Found::Extents(directory.list(range, limit.clamp(1, LIST_MAX), read).await?)
            }
            Self::CommitIf { name, expected, staged, file, now_ms, dropping } => {
                let found = directory.file(&name).await?;
                if let Some(done) = found.as_ref().filter(|found| found.id == file) {
                    // A run that isn't pending may be part of a file.
                    let marker = directory.get(garbage_key(staged.run)).await?;
                    if let Some(Garbage::Pending { .. }) = marker {
                        directory.put(garbage_key(staged.run), &Garbage::Abandoned).await?;
                    }
                    return Ok(Found::Span(0, done.size));
                }
                if found.map(|found| found.id) != expected {
                    return Err(FileError::Replaced { name });
                }
                for dropped in dropping.iter().filter(|dropped| **dropped != name) {
                    delete(directory, dropped).await?;
                }
                commit(directory, &name, Mode::Replace, Some(staged), file, now_ms).await?
            }
            Self::CommitIfUnchanged { name, seen, mode, staged, file, now_ms } => {
                seen.check(directory, &name).await?;
                commit(directory, &name, mode, Some(staged), file, now_ms).await?
            }
            Self::DeleteIfUnchanged { name, seen } => {
                seen.check(directory, &name).await?;
                Found::Whether(delete(directory, &name).await?)
            }
        })
    }
}

/// Returns the range of keys that start with `prefix` and follow `after`.
fn range_after(prefix: Vec<u8>, after: Option<Vec<u8>>) -> crate::scan::Range {
    let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
    let start = match after {
        Some(after) if after >= prefix => Bound::Excluded(after),
        _ => Bound::Included(prefix),
    };
    (start, end)
}

/// Unlinks a file and returns whether it existed.
async fn delete(directory: &Directory, name: &str) -> Result<bool> {
    let Some(file) = directory.file(name).await? else { return Ok(false) };
    let dropped = Garbage::Dropped.to_bytes()?;
    let gone = Batch::new().delete(file_key(name)).put(garbage_key(file.id), dropped);
    directory.write(gone.making_room()).await?;
    Ok(true)
}

async fn commit(
    directory: &Directory,
    name: &str,
    mode: Mode,
    staged: Option<Extent>,
    id: FileId,
    now_ms: u64,
) -> Result<Found> {
    let found = directory.file(name).await?;
    mode.check(name, found.as_ref())?;
    directory.ensure().await?;
    let new = FileRow { id, size: 0, created_ms: now_ms, modified_ms: now_ms };
    let mut file = match found {
        Some(file) if mode == Mode::Append => FileRow { modified_ms: now_ms, ..file },
        Some(old) => {
            directory.put(garbage_key(old.id), &Garbage::Dropped).await?;
            new
        }
        None => new,
    };
    let start = file.size;
    if let Some(extent) = staged {
        check_pending(directory, name, extent.run).await?;
        directory.delete(garbage_key(extent.run)).await?;
        if extent.bytes > 0 {
            directory.put(extent_key(file.id, start), &extent).await?;
        }
        file.size = start
            .checked_add(extent.bytes)
            .ok_or_else(|| DbaError::encode("file size", "it would overflow 64 bits"))?;
    }
    directory.put(file_key(name), &file).await?;
    Ok(Found::Span(start, file.size))
}

/// Fails if garbage collection has treated the upload as abandoned.
async fn check_pending(directory: &Directory, name: &str, run: FileId) -> Result<()> {
    match directory.get(garbage_key(run)).await? {
        Some(Garbage::Pending { .. }) => Ok(()),
        _ => Err(FileError::Expired { name: name.to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use super::*;
    use crate::binary;

    /// Returns one command of each kind with its postcard bytes, which must never change.
    fn fixture() -> Vec<(Step, Vec<u8>)> {
        let (id, sevens) = (FileId([7; 16]), [7; 16]);
        let name = || "a".to_owned();
        let chunk_bytes = NonZeroU32::new(1_024).unwrap();
        let extent = Extent { run: id, bytes: 300, chunk_bytes };
        let staged = Some(extent.clone());
        let seen = Revision { id, size: 9 };
        let with = |before: &[u8], after: &[u8]| [before, &sevens, after].concat();
        vec![
            (
                Step::Begin { name: name(), mode: Mode::New, run: id, now_ms: 3 },
                with(&[0, 1, b'a', 1], &[3]),
            ),
            (Step::Renew { name: name(), run: id, now_ms: 3 }, with(&[1, 1, b'a'], &[3])),
            (
                Step::Commit { name: name(), mode: Mode::Replace, staged, file: id, now_ms: 3 },
                with(&with(&[2, 1, b'a', 2, 1], &[0xAC, 2, 0x80, 8]), &[3]),
            ),
            (Step::Abandon { run: id }, with(&[3], &[])),
            (Step::AbandonOverdue { run: id, now_ms: 3, grace_ms: 4 }, with(&[4], &[3, 4])),
            (Step::Delete { name: name() }, vec![5, 1, b'a']),
            (Step::Forget { id, starts: vec![300], note: true }, with(&[6], &[1, 0xAC, 2, 1])),
            (Step::Exists, vec![7]),
            (Step::File { name: name() }, vec![8, 1, b'a']),
            (Step::Extent { file: id, position: 300 }, with(&[9], &[0xAC, 2])),
            (
                Step::Files { prefix: name(), after: Some(name()), limit: 5 },
                vec![10, 1, b'a', 1, 1, b'a', 5],
            ),
            (Step::Garbage { after: Some(id), limit: 5 }, with(&[11, 1], &[5])),
            (Step::Extents { file: id, after: None, limit: 5 }, with(&[12], &[0, 5])),
            (
                Step::CommitIf {
                    name: name(),
                    expected: None,
                    staged: extent.clone(),
                    file: id,
                    now_ms: 3,
                    dropping: vec!["b".to_owned()],
                },
                with(&with(&[13, 1, b'a', 0], &[0xAC, 2, 0x80, 8]), &[3, 1, 1, b'b']),
            ),
            (
                Step::CommitIfUnchanged {
                    name: name(),
                    seen,
                    mode: Mode::Append,
                    staged: extent,
                    file: id,
                    now_ms: 3,
                },
                with(&with(&with(&[14, 1, b'a'], &[9, 0]), &[0xAC, 2, 0x80, 8]), &[3]),
            ),
            (Step::DeleteIfUnchanged { name: name(), seen }, with(&[15, 1, b'a'], &[9])),
        ]
    }

    #[test]
    fn wire_format_is_stable() {
        for (step, bytes) in fixture() {
            let command = DirectoryCommand(step);
            assert_eq!(binary::to_vec(&command).unwrap(), bytes, "{command:?}");
            assert_eq!(binary::from_bytes::<DirectoryCommand>(&bytes).unwrap(), command);
        }
    }
}
