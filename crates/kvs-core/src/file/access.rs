//! The client side of a directory: sends its commands and decodes the replies.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;

use super::command::{DirectoryAnswer, DirectoryCommand, Step, directory_event};
use super::reserved::Reservation;
use super::rows::{Extent, FileId, FileRow, Garbage};
use super::{FileError, FileInfo, FileStream, Result};
use crate::entity::{self, EntityStore};
use crate::options::CallOptions;
use crate::stream;

/// The number of entries per page of a listing.
const PAGE: u32 = 256;

/// Runs directory commands, locally or remotely, one at a time per directory.
#[async_trait]
pub trait Directories: Send + Sync + 'static {
    /// Runs a command on the directory `name`. A query sees everything committed before it started.
    async fn run(&self, name: Arc<[u8]>, command: DirectoryCommand) -> Result<DirectoryAnswer>;
}

/// Directories stored as entities in this process.
pub(super) struct LocalDirectories(pub(super) Arc<dyn EntityStore>);

#[async_trait]
impl Directories for LocalDirectories {
    async fn run(&self, name: Arc<[u8]>, command: DirectoryCommand) -> Result<DirectoryAnswer> {
        if command.is_query() {
            return command.apply(self.0.rows(), name).await;
        }
        let options = CallOptions::default();
        entity::run(&*self.0, name.clone(), &options, |scope| command.apply(scope, name)).await
    }
}

/// A handle to one directory.
#[derive(Clone)]
pub(super) struct Access {
    pub(super) directories: Arc<dyn Directories>,
    /// Runs the commands that change a file, if `directories` doesn't.
    pub(super) commits: Option<Arc<dyn Directories>>,
    pub(super) reservation: Option<Arc<Reservation>>,
    pub(super) name: Arc<[u8]>,
}

impl Access {
    pub(super) fn new(directories: Arc<dyn Directories>, name: Arc<[u8]>) -> Self {
        Self { directories, commits: None, reservation: None, name }
    }

    pub(super) async fn run(&self, step: Step) -> Result<DirectoryAnswer> {
        if let Some((reservation, file)) = self.reservation.as_ref().zip(step.changed_file()) {
            reservation.check(self, file).await?;
        }
        let command = DirectoryCommand(step);
        let commits = self.commits.as_ref().filter(|_| directory_event(&command).is_some());
        commits.unwrap_or(&self.directories).run(self.name.clone(), command).await
    }

    /// Returns whether the directory exists.
    pub(super) async fn exists(&self) -> Result<bool> {
        self.run(Step::Exists).await?.whether()
    }

    /// Returns the file `name`, if it exists.
    pub(super) async fn file(&self, name: &str) -> Result<Option<FileRow>> {
        self.run(Step::File { name: name.to_owned() }).await?.file()
    }

    /// Returns the file `name`, or `NotFound`.
    pub(super) async fn existing(&self, name: &str) -> Result<FileRow> {
        self.file(name).await?.ok_or_else(|| FileError::NotFound { name: name.to_owned() })
    }

    /// Returns the last extent of a file that starts at or before `position`, with its offset.
    pub(super) async fn extent_at(
        &self,
        file: FileId,
        position: u64,
    ) -> Result<Option<(u64, Extent)>> {
        self.run(Step::Extent { file, position }).await?.extent()
    }

    /// Lists the files whose names start with `prefix`.
    pub(super) fn files(&self, prefix: &str) -> FileStream<FileInfo> {
        let prefix = prefix.to_owned();
        let query = move |after| Step::Files { prefix: prefix.clone(), after, limit: PAGE };
        let info = |(name, row): (String, FileRow)| FileInfo::new(name, &row);
        self.list(query, DirectoryAnswer::files, |(name, _)| name.clone(), info)
    }

    /// Lists the garbage markers.
    pub(super) fn garbage(&self) -> FileStream<(FileId, Garbage)> {
        let query = |after| Step::Garbage { after, limit: PAGE };
        self.list(query, DirectoryAnswer::garbage, |(id, _)| *id, |entry| entry)
    }

    /// Returns the garbage marker of a run or a file.
    pub(super) async fn marker(&self, id: FileId) -> Result<Option<Garbage>> {
        let after = u128::from_be_bytes(id.0).checked_sub(1).map(|it| FileId(it.to_be_bytes()));
        let first = self.run(Step::Garbage { after, limit: 1 }).await?.garbage()?.pop();
        Ok(first.filter(|(found, _)| *found == id).map(|(_, marker)| marker))
    }

    /// Lists a file's extents with their offsets.
    pub(super) fn extents(&self, file: FileId) -> FileStream<(u64, Extent)> {
        let query = move |after| Step::Extents { file, after, limit: PAGE };
        self.list(query, DirectoryAnswer::extents, |(start, _)| *start, |entry| entry)
    }

    /// Deletes a file's extents at `starts`, and its garbage marker if `note` is set.
    pub(super) async fn forget(&self, id: FileId, starts: Vec<u64>, note: bool) -> Result<()> {
        self.run(Step::Forget { id, starts, note }).await.map(drop)
    }

    pub(super) async fn commit(&self, step: Step) -> Result<Range<u64>> {
        self.run(step).await?.span()
    }

    /// Streams all results of `query`. Each page starts after the `key` of the previous page's last entry.
    fn list<E: Clone + Send + 'static, K: Send + 'static, T: Send + 'static>(
        &self,
        query: impl Fn(Option<K>) -> Step + Send + 'static,
        read: fn(DirectoryAnswer) -> Result<Vec<E>>,
        key: fn(&E) -> K,
        make: fn(E) -> T,
    ) -> FileStream<T> {
        let access = self.clone();
        stream::lazy_pages(None, move |after: Option<K>| {
            let (access, step) = (access.clone(), query(after));
            Box::pin(async move {
                let entries = read(access.run(step).await?)?;
                let next = entries.last().filter(|_| entries.len() >= PAGE as usize);
                let next = next.map(|last| Some(key(last)));
                Ok((entries.into_iter().map(move |entry| Ok(make(entry))), next))
            })
        })
    }
}
