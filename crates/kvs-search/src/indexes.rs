//! [`Indexes`]: creates, opens and drops the indexes of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Env, blocking};
use kvs_core::file::Files;
use kvs_core::internal::file_key;
use kvs_core::limits::check_partition;
use kvs_core::{Copies, Database, DbaError, stream};
use kvs_macros::boxed;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use xxhash_rust::xxh3::xxh3_128;

use crate::analysis::Analysis;
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::follow_state::{FollowState, HASHES};
use crate::hashes::HashSchema;
use crate::index::Index;
use crate::local::Local;
use crate::published::{KeyState, MANIFEST, Manifest, Publisher, current, newest};
use crate::request::{Answer, Remote, Request};
use crate::shared::{SEARCHES_MAX, Shared, TRIES_MAX, empty};
use crate::source::{Moment, Source, no_hashes};
use crate::writer::fields_of;

/// The default for [`Indexes::idle`].
const IDLE: Duration = Duration::from_secs(10);
/// The name prefix of the directories that store indexes.
const DIRECTORIES: &str = "search/";

/// Where an index gets its documents.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq)]
pub enum IndexSource {
    /// Callers write them.
    Documents,
    /// The index follows the table with this name.
    Table(String),
    /// The index follows the hashes with these name prefixes.
    Hashes(Vec<String>),
}

/// The registry of a store's indexes that are open in this process.
#[derive(Clone)]
pub struct Indexes {
    database: Database,
    copies: Copies,
    env: Env,
    idle: Duration,
    pause: Duration,
    remote: Option<Arc<dyn Remote>>,
    source: Option<Arc<dyn Source>>,
    open: Arc<Mutex<BTreeMap<String, Arc<Shared>>>>,
    searches: Arc<Semaphore>,
}

impl Indexes {
    /// Creates an empty registry, which keeps local copies of indexes in `copies`.
    pub fn new(copies: Copies, env: Env) -> Self {
        let searches = Arc::new(Semaphore::new(SEARCHES_MAX));
        let (idle, pause, open) = (IDLE, Duration::ZERO, Arc::default());
        let database = Database::ZERO;
        Self { database, copies, env, idle, pause, remote: None, source: None, open, searches }
    }

    /// Creates an empty registry for the indexes of `database`, without a remote or a source. It keeps separate local
    /// copies, and shares this registry's limit of concurrent searches.
    #[must_use]
    pub fn in_database(&self, database: Database) -> Self {
        Self { database, remote: None, source: None, open: Arc::default(), ..self.clone() }
    }

    /// Sets how long an index's writer (7 threads, 14 MB) stays open without writes. The default is 10 seconds. The
    /// next put reopens it.
    #[must_use]
    pub fn idle(self, idle: Duration) -> Self {
        Self { idle, ..self }
    }

    /// Sets the minimum interval between commits, so that more callers share each one. The default is zero.
    #[must_use]
    pub fn pause(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    /// Forwards requests to `remote`, which may decline them.
    #[must_use]
    pub fn remote(self, remote: Arc<dyn Remote>) -> Self {
        Self { remote: Some(remote), ..self }
    }

    /// Lets indexes follow the tables and hashes of `source`.
    #[must_use]
    pub fn source(self, source: Arc<dyn Source>) -> Self {
        Self { source: Some(source), ..self }
    }

    /// Executes a forwarded request locally, on the index `name` stored in `files`.
    #[boxed]
    pub async fn answer(&self, name: &str, files: Files, request: Request) -> Answer {
        match self.existing(name, files).await {
            Ok(shared) => shared.answer(request).await,
            Err(error) => error.into(),
        }
    }

    /// Like [`answer`](Self::answer), but first offers the request to the [`remote`](Self::remote).
    #[boxed]
    pub async fn carry_out(&self, name: &str, files: Files, request: Request) -> Answer {
        let done = async {
            let shared = self.existing(name, files).await?;
            let answer = shared.forward(&request).await?;
            Ok::<_, SearchError>(match answer {
                Some(answer) => answer,
                None => shared.answer(request).await,
            })
        };
        done.await.unwrap_or_else(Answer::from)
    }

    /// Returns the name of the directory that stores the index `name`.
    pub fn directory(name: &str) -> String {
        format!("{DIRECTORIES}{name}")
    }

    /// Returns the name of the index that `directory` would store.
    pub fn name_of(directory: &str) -> Option<&str> {
        directory.strip_prefix(DIRECTORIES)
    }

    /// Returns whether `files` stores an index.
    pub async fn exists(files: &Files) -> Result<bool> {
        Ok(newest(files).await?.is_some())
    }

    /// Opens the index `name` stored in `files`. If it doesn't exist, creates it with `fields`.
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has different fields, and with [`SearchError::NoIndex`] if
    /// it doesn't exist and `fields` is `None`.
    pub async fn open<T>(
        &self,
        name: &str,
        files: Files,
        fields: Option<&Fields>,
    ) -> Result<Index<T>> {
        let Some(fields) = fields else {
            if !self.is_there(name, &files).await? {
                return Err(SearchError::NoIndex);
            }
            return Ok(Index::new(self.shared(name, files)?));
        };
        match current(&files).await? {
            Some((_, manifest)) => {
                let found = fields_of(&manifest)?;
                if *fields != found {
                    return Err(SearchError::OtherFields { found: found.to_string() });
                }
            }
            None => {
                check_new(name, &files).await?;
                let (about, meta) = empty(fields, Analysis::V2, 0)?;
                Publisher::take(&files, &self.env, Some((&about, &meta))).await?;
            }
        }
        Ok(Index::new(self.shared(name, files)?))
    }

    /// Opens the index `name` stored in `files`, which follows `table`. If it doesn't exist, creates it and subscribes
    /// it to the table. Each search first indexes the pending records.
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has different fields or a different source.
    pub async fn open_following<T>(
        &self,
        name: &str,
        files: Files,
        fields: &Fields,
        table: &str,
    ) -> Result<Index<T>> {
        if let Some((_, manifest)) = current(&files).await? {
            let found = fields_of(&manifest)?;
            let followed = manifest.followed.as_ref().and_then(FollowState::table);
            if *fields != found || followed != Some(table) {
                let followed = followed.unwrap_or("none");
                let found = format!("{found}; followed table: {followed}");
                return Err(SearchError::OtherFields { found });
            }
        } else {
            check_new(name, &files).await?;
            if table.starts_with(HASHES) {
                let (operation, on) = ("following a table", "if its name starts with a NUL byte");
                return Err(DbaError::Unsupported { operation, on }.into());
            }
            let source = self.source.as_ref().ok_or_else(|| DbaError::Unsupported {
                operation: "following a table",
                on: "on a store without tables",
            })?;
            let (about, meta) = empty(fields, Analysis::V2, 0)?;
            let followed = FollowState { table: table.to_owned(), moment: Moment::default() };
            let new = Some((about.as_str(), meta.as_str()));
            Publisher::take_to_follow(&files, &self.env, new, Some(followed)).await?;
            // A concurrent creator subscribes again with a new generation, which only causes a rebuild.
            self.begun(name, &files, source.begin(table, name, 0).await).await?;
        }
        Ok(Index::new(self.shared(name, files)?))
    }

    /// Opens the index `name` stored in `files`, which follows the hashes that `schema` selects. If it doesn't exist,
    /// creates it and subscribes it to those hashes. Each search first indexes the pending hashes.
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has a different schema, and with [`SearchError::Field`] if
    /// the schema is invalid.
    pub async fn open_hashes<T>(
        &self,
        name: &str,
        files: Files,
        schema: &HashSchema,
    ) -> Result<Index<T>> {
        let mut tries = 0;
        loop {
            let found = current(&files).await?.map(|(_, manifest)| manifest);
            if let Some(manifest) = found {
                let followed = manifest.followed.as_ref();
                if followed.and_then(FollowState::hashes).transpose()?.as_ref() != Some(schema) {
                    let found = fields_of(&manifest)?.to_string();
                    return Err(SearchError::OtherFields { found });
                }
                return Ok(Index::new(self.shared(name, files)?));
            }
            tries += 1;
            if tries > TRIES_MAX {
                return Err(SearchError::Overtaken);
            }
            check_new(name, &files).await?;
            // Change logs know the indexes of other databases by such names.
            if self.database.is_zero() && name.starts_with('\0') {
                let (operation, on) = ("an index of hashes", "if its name starts with a NUL byte");
                return Err(DbaError::Unsupported { operation, on }.into());
            }
            let source = self.source.as_ref().ok_or_else(no_hashes)?;
            // A random generation keeps this index from using the change log of an earlier one with the same name. It
            // has 31 bits, so that it can still grow.
            let number = u32::try_from(self.env.random.next_u64() >> 33).unwrap_or_default();
            let (about, meta) = empty(&schema.fields()?, Analysis::V2, 0)?;
            let followed = Some(FollowState::new_hashes(schema, number)?);
            let new = Some((about.as_str(), meta.as_str()));
            let published =
                Publisher::take_to_follow(&files, &self.env, new, followed.clone()).await?;
            // Among concurrent creators, only the one whose manifest won subscribes.
            if published.manifest().1.followed == followed {
                let begun = source.begin_hashes(schema, name, number).await;
                self.begun(name, &files, begun).await?;
            }
        }
    }

    /// Completes the creation of an index that follows a source: drops the index if subscribing failed, and otherwise
    /// discards the state cached under its name.
    ///
    /// The manifest is written before the subscription, so a source never logs changes for an index that doesn't exist.
    /// If the creator crashes in between, the first search subscribes.
    async fn begun(&self, name: &str, files: &Files, begun: Result<()>) -> Result<()> {
        if begun.is_err() {
            self.remove(name, files).await?;
        } else if let Some(shared) = self.known(name) {
            shared.reset_cache().await;
        }
        begun
    }

    /// Drops the index `name` stored in `files`. Returns whether it existed. Other data under its key stays.
    #[boxed]
    pub async fn remove(&self, name: &str, files: &Files) -> Result<bool> {
        let manifest = current(files).await;
        if matches!(manifest, Ok(None)) && KeyState::of(files).await? == KeyState::Taken {
            return Ok(false);
        }
        if let (Err(_), Some(source)) = (&manifest, &self.source) {
            // The manifest is unreadable, so the index may follow hashes. The drop must succeed even if unsubscribing
            // fails.
            let _ = source.end_hashes(name).await;
        }
        let manifest = manifest.ok().flatten().map(|(_, manifest)| manifest);
        let followed = manifest.and_then(|manifest| manifest.followed).zip(self.source.as_deref());
        if let Some((followed, source)) = &followed {
            followed.end(*source, name).await?;
        }
        let existed = files.delete(MANIFEST).await?;
        // A concurrent search may have subscribed again.
        if let Some((followed, source)) = &followed {
            followed.end(*source, name).await?;
        }
        let (mut stored, mut names) = (files.list("").await?, Vec::new());
        while let Some(file) = stream::next(&mut stored).await.transpose()? {
            names.push(file.name);
        }
        // A creator writes the manifest before any other file, so without a manifest these files are orphans. If the
        // index was recreated concurrently, its next commit deletes them.
        if newest(files).await?.is_none() {
            for name in names.iter().filter(|name| *name != MANIFEST) {
                files.delete(name).await?;
            }
        }
        files.cleanup().await?;
        let copy = if existed { Some(self.shared(name, files.clone())?) } else { self.known(name) };
        if let Some(shared) = copy {
            shared.forget().await?;
        }
        Ok(existed)
    }

    /// Empties the index `name` if it follows a table or hashes, so that the next search rebuilds it. Call this after
    /// the source was replaced without change notifications, as by a restore. Returns whether the index was emptied.
    ///
    /// ```
    /// # async fn example(indexes: kvs_search::Indexes, files: kvs_core::file::Files) -> Result<(), kvs_search::SearchError> {
    /// if indexes.reset("players", files.clone()).await? {
    ///     let players = indexes.open::<serde_json::Value>("players", files, None).await?;
    ///     println!("{} players were indexed again", players.len().await?);
    /// }
    /// # Ok(()) }
    /// ```
    #[boxed]
    pub async fn reset(&self, name: &str, files: Files) -> Result<bool> {
        self.existing(name, files).await?.reset().await
    }

    /// Deletes the local copies of indexes that other processes dropped. `names` lists all existing indexes.
    #[boxed]
    pub async fn retain(&self, names: &[String]) -> Result<()> {
        let open: Vec<_> = self.open.lock().values().cloned().collect();
        for shared in open {
            // The index may have been created after `names` was listed.
            if !names.contains(&shared.name) && !Self::exists(&shared.files).await? {
                shared.forget().await?;
            }
        }
        let mut needed: BTreeSet<_> = names.iter().map(|name| self.dir_prefix(name)).collect();
        let this = self.clone();
        blocking(move || {
            // Hold the lock, so that no index is opened during the deletion.
            let open = this.open.lock();
            needed.extend(open.keys().map(|name| this.dir_prefix(name)));
            let is_needed = |dir: &str| {
                database_of(dir) != this.database
                    || needed.iter().any(|needed| dir.starts_with(needed))
            };
            Ok(this.copies.retain(is_needed)?)
        })
        .await
    }

    /// Finishes running merges and closes all writers. Call this before a short-lived process exits, or its merges have
    /// to be redone.
    #[boxed]
    pub async fn close(&self) {
        let open: Vec<_> = self.open.lock().values().cloned().collect();
        for shared in open {
            shared.close().await;
        }
    }

    /// Returns whether the index exists. Asks the remote first, because it may be able to answer from its local copy
    /// while the store is unavailable.
    async fn is_there(&self, name: &str, files: &Files) -> Result<bool> {
        if let Some(remote) = &self.remote
            && let Some(answer) = remote.carry_out(name, &Request::probe()).await?
        {
            return Ok(!answer.lacks_index());
        }
        match self.known(name) {
            Some(shared) => shared.exists().await,
            None => Self::exists(files).await,
        }
    }

    /// Returns the name prefix of the local directories of the index `name`.
    fn dir_prefix(&self, name: &str) -> String {
        let hash = xxh3_128(name.as_bytes());
        match self.database.is_zero() {
            true => format!("{hash:032x}"),
            false => format!("{}+{hash:032x}", self.database),
        }
    }

    fn known(&self, name: &str) -> Option<Arc<Shared>> {
        self.open.lock().get(name).cloned()
    }

    /// Returns the state of an existing index. Names that don't exist are not cached, so they use no memory.
    async fn existing(&self, name: &str, files: Files) -> Result<Arc<Shared>> {
        if let Some(shared) = self.known(name) {
            return Ok(shared);
        }
        if !Self::exists(&files).await? {
            return Err(SearchError::NoIndex);
        }
        self.shared(name, files)
    }

    fn shared(&self, name: &str, files: Files) -> Result<Arc<Shared>> {
        let mut open = self.open.lock();
        if let Some(shared) = open.get(name) {
            return Ok(shared.clone());
        }
        let local = Local::open(self.copies.clone(), &self.dir_prefix(name))?;
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            remote: self.remote.clone(),
            source: self.source.clone(),
            files,
            env: self.env.clone(),
            local,
            searches: self.searches.clone(),
            writer: Default::default(),
            pending: Default::default(),
            idle: self.idle,
            pause: self.pause,
            committed: Default::default(),
            closer: Default::default(),
            changed: Default::default(),
            copying: Default::default(),
            replacing: Default::default(),
            rebuilding: Default::default(),
            following: Default::default(),
            snapshot: Default::default(),
        });
        open.insert(name.to_owned(), shared.clone());
        Ok(shared)
    }
}

/// What only the other crates of kvs call.
#[doc(hidden)]
impl Indexes {
    /// Makes `files` read-only while the directory stores the index `name`. Used for file handles that are given to
    /// users.
    pub fn protect(name: &str, files: Files) -> Files {
        files.reserved_by(
            MANIFEST,
            format!("the search index {name:?}; drop the index to remove its files"),
        )
    }

    /// Returns the clustering key of the row that a directory has if it stores an index.
    pub fn manifest_row() -> Vec<u8> {
        file_key(MANIFEST)
    }

    /// Reads the source of the index stored in `files` from its manifest. An index that doesn't exist follows nothing.
    /// Fails with [`SearchError::KeyTaken`] if the index's key holds other data.
    pub async fn source_unless_taken(name: &str, files: &Files) -> Result<IndexSource> {
        match current(files).await? {
            Some((_, manifest)) => source(manifest),
            None => check_key(name, files).await.map(|()| IndexSource::Documents),
        }
    }

    /// Indexes the pending changes of the table or the hashes that the index `name` follows, as a search would.
    #[boxed]
    pub async fn catch_up(&self, name: &str, files: Files) -> Result<()> {
        self.existing(name, files).await?.follow(false).await
    }

    /// Removes the deleted documents of the index `name` from its files.
    #[boxed]
    pub async fn purge(&self, name: &str, files: Files) -> Result<()> {
        self.existing(name, files).await?.purge().await
    }
}

/// Returns where the index with this manifest gets its documents.
fn source(manifest: Manifest) -> Result<IndexSource> {
    let Some(followed) = manifest.followed else { return Ok(IndexSource::Documents) };
    Ok(match followed.hashes().transpose()? {
        Some(schema) => IndexSource::Hashes(schema.prefixes().to_vec()),
        None => IndexSource::Table(followed.table),
    })
}

/// Returns the database of the index whose copy is in the local directory `dir`.
fn database_of(dir: &str) -> Database {
    dir.split_once('+').and_then(|(number, _)| number.parse().ok()).unwrap_or_default()
}

/// Checks that the index `name` can be created in `files`: the name is neither empty nor too long, and the key is free.
async fn check_new(name: &str, files: &Files) -> Result<()> {
    check_partition(name.as_bytes()).map_err(DbaError::from)?;
    check_key(name, files).await
}

/// Fails if the key of the index `name` holds other data.
async fn check_key(name: &str, files: &Files) -> Result<()> {
    match KeyState::of(files).await? {
        KeyState::Taken => Err(SearchError::KeyTaken { key: Indexes::directory(name) }),
        KeyState::Free | KeyState::Index => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use serde_json::{Value, json};

    use super::*;
    use crate::test_support::{Fault, TestStore};

    /// Forwards requests to another simulated process.
    struct Forwarder {
        indexes: Indexes,
        files: Files,
    }

    #[async_trait]
    impl Remote for Forwarder {
        async fn carry_out(&self, name: &str, request: &Request) -> Result<Option<Answer>> {
            let (files, request) = (self.files.clone(), request.clone());
            Ok(Some(self.indexes.carry_out(name, files, request).await))
        }
    }

    #[tokio::test]
    async fn the_remote_says_whether_an_index_exists() {
        let world = TestStore::new();
        let (node, client) = (world.process(), world.process());
        let (indexes, files) = (world.indexes(), world.files(&node));
        let forward = Forwarder { indexes: indexes.clone(), files: files.clone() };
        let connected = world.indexes().remote(Arc::new(forward));
        let open = || connected.open::<Value>("test", world.files(&client), None);
        assert!(matches!(open().await.err(), Some(SearchError::NoIndex)));

        let fields = Fields::new().text("name");
        let index = indexes.open::<Value>("test", files, Some(&fields)).await.unwrap();
        index.put([("7", json!({ "name": "Saka" }))]).await.unwrap();
        assert_eq!(index.search("saka").await.unwrap().total, 1);
        for process in [node, client.clone()] {
            process.inject(1, Fault::Crash { happens: false });
        }
        assert_eq!(open().await.unwrap().search("saka").await.unwrap().total, 1);
    }
}
