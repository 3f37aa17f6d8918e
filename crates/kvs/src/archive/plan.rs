//! What a restore learns about an archive while it is verified, before anything is written.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::TryStreamExt;
use kvs_core::entity::header;
use kvs_core::env::Clock;
use kvs_core::file::chunk_keys;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{BoxStream, Database, Result, RowKind, RowRef, StoredRow};

use super::erasures::{LATER_ERASURES, LogRows};
use super::live_rows::{LiveRows, is_header};
use super::orphans::is_directory;
use super::read::Visitor;
use super::selection::{Keys, Selection};
use super::unreadable::Unreadable;
use super::users;
use crate::internal::suspended_ttl;

/// The clustering key and value of an entity's row.
pub(super) type Row = (Vec<u8>, Vec<u8>);

/// The selected part of an archive.
pub(super) struct Plan {
    pub(super) selection: Selection,
    /// The databases in which the archive has selected keys that haven't expired. A full restore always has database 0.
    pub(super) databases: BTreeSet<Database>,
    /// The archive's encoded users, if it has any.
    pub(super) users: Option<Vec<u8>>,
    /// The rows of the archive's log of erasures.
    pub(super) erasures: LogRows,
    /// In the replay of a continuous backup, the rows of the newest log that the backup had.
    pub(super) later_erasures: LogRows,
    /// Whether the selected keys include the Redis settings.
    pub(super) has_redis_settings: bool,
    /// Whether any selected key is one that a move of database 0 takes along.
    pub(super) has_movable_keys: bool,
    /// The number of selected entities and records.
    keys: u64,
    #[cfg(feature = "search")]
    pub(super) index_keys: super::index_keys::IndexKeys,
    /// In a partial restore, the partitions of the selected files' chunks. A chunk doesn't name its file, and may come before it.
    chunks: Arc<BTreeSet<Vec<u8>>>,
    /// The rows of the selected directory that is being read.
    directory: Option<Vec<Row>>,
    live: LiveRows,
    unreadable: Arc<Mutex<Unreadable>>,
}

impl Plan {
    pub(super) fn new(selection: Selection, clock: Arc<dyn Clock>) -> Self {
        Self {
            unreadable: Arc::default(),
            databases: BTreeSet::from_iter((!selection.is_partial()).then_some(Database::ZERO)),
            selection,
            users: None,
            erasures: LogRows::new(),
            later_erasures: LogRows::new(),
            has_redis_settings: false,
            has_movable_keys: false,
            keys: 0,
            #[cfg(feature = "search")]
            index_keys: Default::default(),
            chunks: Arc::default(),
            directory: None,
            live: LiveRows::new(clock),
        }
    }

    /// Returns whether a name selects just one record, or one entity without files. A cluster never shows such a key half loaded.
    #[cfg_attr(
        not(any(feature = "cluster", feature = "client")),
        expect(dead_code, reason = "only a cluster blocks writes")
    )]
    pub(super) fn is_single_key(&self) -> bool {
        matches!(self.selection.keys, Keys::Name(_)) && self.keys == 1 && self.chunks.is_empty()
    }

    /// Names the keys that [`select`](Self::select) has left out because they can't be read.
    pub(super) fn unreadable(&self) -> Option<String> {
        self.unreadable.lock().unwrap_or_else(PoisonError::into_inner).description()
    }

    /// Filters the archive's rows to the selected ones.
    pub(super) fn select(
        &self,
        pages: BoxStream<'static, Vec<StoredRow>>,
    ) -> BoxStream<'static, Vec<StoredRow>> {
        let (selection, chunks) = (self.selection.clone(), self.chunks.clone());
        let unreadable = self.unreadable.clone();
        Box::pin(pages.map_ok(move |mut rows| {
            // Only an earlier release has saved such keys, and it couldn't read them either.
            let mut unreadable = unreadable.lock().unwrap_or_else(PoisonError::into_inner);
            rows.retain(|row| !unreadable.includes(row));
            rows.retain(|row| match stored_key::decode(&row.key) {
                Ok((RowKind::Entity, key)) => selection.has_entity(key.partition()),
                Ok((RowKind::Plain, key)) => selection.has_record(&key),
                Ok((RowKind::Chunk, key)) if chunks.contains(key.partition()) => true,
                _ => !selection.is_partial(),
            });
            rows.iter_mut().for_each(resume_ttl);
            rows
        }))
    }

    fn end_directory(&mut self) -> Result<()> {
        let rows = self.directory.take().unwrap_or_default();
        let keys = chunk_keys(rows.iter().map(|(clustering, value)| RowRef { clustering, value }))?;
        Arc::make_mut(&mut self.chunks).extend(keys.iter().map(|key| key.partition().to_vec()));
        Ok(())
    }
}

/// Gives a key its real TTL if it was saved during an import, whose state no archive has.
fn resume_ttl(row: &mut StoredRow) {
    if row.key.first() == Some(&(RowKind::Entity as u8))
        && is_header(&row.key)
        && let Ok(Envelope { payload, .. }) = Envelope::decode(&row.value)
        && let Some(at_ms) = header::expires_at_ms(payload).and_then(suspended_ttl::original)
    {
        let resumed = header::with_expiry(payload.to_vec(), Some(at_ms));
        row.value = Envelope::of_entity(&header::CLUSTERING, &resumed).encode();
    }
}

impl Visitor for Plan {
    fn visit(&mut self, row: &StoredRow) -> Result<()> {
        if !self.live.accepts(row)? {
            return Ok(());
        }
        let (kind, key) = stored_key::decode(&row.key)?;
        let (name, clustering) = (key.partition(), key.clustering());
        let value = Envelope::decode(&row.value)?.payload;
        match kind {
            RowKind::Plain if self.selection.has_record(&key) => {
                self.databases.insert(Database::ZERO);
                self.keys += 1;
            }
            RowKind::Entity if self.selection.has_entity(name) => {
                #[cfg(feature = "search")]
                self.index_keys.add(name, clustering);
                if clustering.is_empty() {
                    self.databases.insert(Database::of(name));
                    self.has_redis_settings |= name == crate::internal::RedisSettings::NAME;
                    self.has_movable_keys = self.has_movable_keys
                        || Database::of(name).is_zero() && !is_directory(value);
                    self.keys += 1;
                    self.end_directory()?;
                    let needs_chunks = self.selection.is_partial() && is_directory(value);
                    self.directory = needs_chunks.then(Vec::new);
                } else if let Some(rows) = &mut self.directory {
                    rows.push((clustering.to_vec(), value.to_vec()));
                }
            }
            RowKind::Entity if name == crate::internal::ERASURES => {
                self.erasures.insert(clustering.to_vec(), row.value.clone());
            }
            RowKind::Entity if name == LATER_ERASURES => {
                self.later_erasures.insert(clustering.to_vec(), row.value.clone());
            }
            // The users are a register, which is just a header.
            RowKind::Entity if name == crate::internal::USERS && clustering.is_empty() => {
                self.users = users::in_header(name, value).map(<[u8]>::to_vec);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        self.end_directory()
    }
}
