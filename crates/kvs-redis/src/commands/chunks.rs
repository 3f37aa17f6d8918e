//! Binds the chunks of files to their directories, and keeps committed chunks immutable.
//!
//! A typed client reads and writes chunks as records, by the id of their *run*, and doesn't name the directory. For a user who
//! is not an admin, two rules give a chunk the permissions of its directory all the same:
//!
//! 1. **A request needs the directory's consent** ([`authorize`]). The directory must refer to the run, and the user must have
//!    the right to that directory. Only a pending run can be written, and only garbage can be deleted. [`Hints`](chunk_hints::Hints) say which directory
//!    to ask. Without one, the node searches the user's directories, so files need no stored index.
//! 2. **A user can't make a directory refer to another one's run** ([`bind_upload`]). The node replaces the id that the client has
//!    chosen with a hash of that id and the directory's name.
//!
//! An admin needs no consent, because a restore writes chunks before their directory. But an admin can't change a committed chunk
//! either ([`check_admin_write`]).

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt};
use kvs::file::{DirectoryCommand, FileError, FileId};
use kvs::internal::RowRef;
use kvs::internal::{RunRef, RunState, run_of_partition};
use kvs::{Database, Files, Key};
use kvs_frontend::access::users::{Denied, Right};
use kvs_frontend::access::{self, sees_everything};
use ring::digest::{Context, SHA256};

use super::entity_access;
use crate::call::Call;
use crate::state::chunk_hints::{self, Hint};
use crate::wire::ErrorReply;

/// What a request does to chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Use {
    Read,
    Upload,
    Delete,
}

/// Returns the run in a record's partition, if the partition holds chunks.
pub(super) fn run_in(partition: &[u8]) -> Option<FileId> {
    run_of_partition(partition.strip_prefix(kvs::internal::CHUNKS_PREFIX)?)
}

/// Returns whether the user's requests to `partition` need [`authorize`].
pub(super) fn is_guarded(call: &Call, partition: &[u8]) -> bool {
    run_in(partition).is_some() && !sees_everything(&call.user)
}

/// Returns whether the user's writes to `partition` need [`check_admin_write`].
pub(super) fn is_admin_write(call: &Call, partition: &[u8]) -> bool {
    run_in(partition).is_some() && sees_everything(&call.user)
}

/// Refuses a write that would change a committed chunk. Each of `rows` has its new value, or `None` if it is deleted or gets a TTL.
///
/// Uploads and restores add chunks or write the same bytes again, so they cause no search for a directory.
pub(super) async fn check_admin_write(
    call: &Call,
    partition: &[u8],
    rows: &[(&[u8], Option<&[u8]>)],
) -> Result<(), ErrorReply> {
    let (run, records) = (run_in(partition).ok_or(Denied::Key)?, call.server.kvs.records());
    for &(row, new) in rows {
        // The empty row is a record.
        if row.is_empty() {
            continue;
        }
        let stored = records.get(&Key::new(partition, row)).await?;
        if stored.is_some() && stored.as_deref() != new {
            let found = Lookup { call, run, usage: Use::Delete }.find().await?;
            return match found {
                Some((_, RunState::Committed)) => Err(immutable()),
                _ => Ok(()),
            };
        }
    }
    Ok(())
}

/// Checks a request to a partition of chunks, and returns the partition in which they are stored.
pub(super) async fn authorize(
    call: &Call,
    partition: &[u8],
    usage: Use,
) -> Result<Vec<u8>, ErrorReply> {
    let run = run_in(partition).ok_or(Denied::Key)?;
    let (stored, state) = Lookup { call, run, usage }.find().await?.ok_or(Denied::Key)?;
    match (usage, state) {
        (Use::Read, _) | (Use::Upload, RunState::Pending) | (Use::Delete, RunState::Garbage) => {
            let id = stored.to_array();
            let group =
                partition.get(kvs::internal::CHUNKS_PREFIX.len() + id.len()..).unwrap_or_default();
            Ok([kvs::internal::CHUNKS_PREFIX, &id, group].concat())
        }
        _ => Err(immutable()),
    }
}

/// Returns the error for a request that would change the chunks of a file.
pub(super) fn immutable() -> ErrorReply {
    let problem =
        "No permissions to change the chunks of a file, except to upload them or to delete garbage";
    Denied::Command(problem.to_owned()).into()
}

/// If `command` belongs to an upload, gives it the id under which that upload is stored in `directory`.
pub(super) async fn bind_upload(
    call: &Call,
    directory: &[u8],
    command: &mut DirectoryCommand,
) -> Result<(), ErrorReply> {
    let (adds_upload, files) = (command.adds_upload(), call.server.kvs.files(directory));
    let Some(run) = command.upload_mut() else { return Ok(()) };
    let chosen = *run;
    match find_upload(&files, directory, chosen).await? {
        Some((stored, _)) => *run = stored,
        None => {
            *run = hashed(directory, chosen);
            if adds_upload && files.has_chunks(*run).await? {
                return Err(immutable());
            }
        }
    }
    call.server.caches.chunk_hints.add(directory, [RunRef::marker(chosen)]);
    Ok(())
}

/// Returns the stored id and the state of an uncommitted upload. It keeps the `chosen` id if an admin or an earlier release began it.
async fn find_upload(
    files: &Files,
    directory: &[u8],
    chosen: FileId,
) -> Result<Option<(FileId, RunState)>, FileError> {
    for run in [hashed(directory, chosen), chosen] {
        if let Some(state) = files.run_state(RunRef::marker(run)).await? {
            return Ok(Some((run, state)));
        }
    }
    Ok(None)
}

/// Returns the stored id of a run in `directory` for which a client has `chosen` an id.
fn hashed(directory: &[u8], chosen: FileId) -> FileId {
    let mut hash = Context::new(&SHA256);
    hash.update(&chosen.to_array());
    hash.update(directory);
    FileId::from_array(hash.finish().as_ref().first_chunk().copied().unwrap_or_default())
}

/// A search for the directory of a run.
struct Lookup<'a> {
    call: &'a Call,
    run: FileId,
    usage: Use,
}

/// The stored id and the state of a run, if a directory that the user may use refers to it.
type Found = Result<Option<(FileId, RunState)>, ErrorReply>;

impl Lookup<'_> {
    async fn find(&self) -> Found {
        let server = &self.call.server;
        if let Some(hint) = server.caches.chunk_hints.get(self.run)
            && let found @ Some(_) = self.verify(hint).await?
        {
            return Ok(found);
        }
        let mut hints = chunk_hints::of_peers(&server.kvs, self.run);
        while let Some(hint) = hints.next().await {
            if let found @ Some(_) = self.verify(hint).await? {
                return Ok(found);
            }
        }
        for database in Database::all().filter(|it| self.call.user.may_use(*it)) {
            if let found @ Some(_) = self.search_database(database).await? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Checks the user's right to the directory that `hint` names, and asks that directory.
    async fn verify(&self, Hint { directory, run }: Hint) -> Found {
        let right = if self.usage == Use::Read { Right::Read } else { Right::Write };
        if !entity_access::may_use_directory(self.call, &directory, right).await? {
            return Ok(None);
        }
        let files = self.call.server.kvs.files(&*directory);
        let found = match self.usage {
            Use::Upload => find_upload(&files, &directory, self.run).await,
            _ => files.run_state(run).await.map(|state| Some((run.run, state?))),
        };
        match found {
            Ok(Some(found)) => {
                self.call.server.caches.chunk_hints.add(&directory, [run]);
                Ok(Some(found))
            }
            // The name now belongs to a key of another type.
            Ok(None) | Err(FileError::Dba(kvs::DbaError::WrongType { .. })) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn search_database(&self, database: Database) -> Found {
        let (server, user) = (&self.call.server, &self.call.user);
        let mut names = access::names(server.database(database), user, b"");
        while let Some(key) = names.try_next().await? {
            if key.kind == Files::TYPE
                && let found @ Some(_) = self.search(database.qualify(&key.name).into()).await?
            {
                return Ok(found);
            }
        }
        for directory in entity_access::index_directories(self.call, database).await? {
            if let found @ Some(_) = self.search(database.qualify(&directory).into()).await? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    async fn search(&self, directory: Arc<[u8]>) -> Found {
        if self.usage == Use::Upload {
            return self.verify(Hint { directory, run: RunRef::marker(self.run) }).await;
        }
        let mut pages = self.call.server.database(Database::ZERO).rows_of(&*directory);
        while let Some(page) = pages.try_next().await? {
            let rows = page.iter().map(|(clustering, value)| RowRef { clustering, value });
            let run = rows.filter_map(RunRef::in_row).find(|it| it.run == self.run);
            if let Some(run) = run {
                return self.verify(Hint { directory, run }).await;
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_of_an_id_is_stable() {
        assert_eq!(
            hashed(b"photos", FileId::from_array([7; 16])).to_string(),
            "b2f153bc0ffe9b8133ec8ab62d9bdb37"
        );
    }
}
