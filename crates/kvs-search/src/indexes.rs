//! The indexes of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_core::env::{Env, blocking};
use kvs_core::file::Files;
use kvs_core::limits::check_partition;
use kvs_core::{Copies, DbaError, stream};
use tokio::sync::Semaphore;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::follow::{Followed, Moment, Source, no_hashes};
use crate::hashes::HashSchema;
use crate::index::Index;
use crate::local::{Local, locked};
use crate::published::{LIST, Publisher, current, newest};
use crate::request::{Answer, Remote, Request};
use crate::shared::{Shared, TRIES_MAX, empty};
use crate::writer::fields_of;

/// Searches that run at the same time in one process; others wait.
pub(crate) const SEARCHES_MAX: usize = 16;
/// How long a writer stays open while nobody uses it, unless [`Indexes::idle`] says otherwise.
const IDLE: Duration = Duration::from_secs(10);
/// What the names of the directories begin with that hold indexes.
const DIRECTORIES: &str = "search/";

/// The indexes of a store that are in use in this process.
#[derive(Clone)]
pub struct Indexes {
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
    /// None yet. Copies of what is stored go to `copies`.
    pub fn new(copies: Copies, env: Env) -> Self {
        let searches = Arc::new(Semaphore::new(SEARCHES_MAX));
        let (idle, pause, open) = (IDLE, Duration::ZERO, Arc::default());
        Self { copies, env, idle, pause, remote: None, source: None, open, searches }
    }

    /// Closes the writer of an index, which has 7 threads and 14 MB, when nobody has written for this time; 10 seconds
    /// if it isn't said. The next put opens one again.
    #[must_use]
    pub fn idle(self, idle: Duration) -> Self {
        Self { idle, ..self }
    }

    /// Publishes what callers change at most once in this time, so that they share a commit; at once if it isn't said.
    #[must_use]
    pub fn pause(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    /// Has all that is asked done elsewhere, if `remote` does it.
    #[must_use]
    pub fn remote(self, remote: Arc<dyn Remote>) -> Self {
        Self { remote: Some(remote), ..self }
    }

    /// Lets indexes follow the tables that are there.
    #[must_use]
    pub fn source(self, source: Arc<dyn Source>) -> Self {
        Self { source: Some(source), ..self }
    }

    /// Does here what was asked elsewhere of the index `name`, stored in `files`.
    pub async fn answer(&self, name: &str, files: Files, request: Request) -> Answer {
        match self.existing(name, files).await {
            Ok(shared) => shared.answer(request).await,
            Err(error) => error.into(),
        }
    }

    /// The same, or has it done where a [`remote`](Self::remote) does it.
    pub async fn carry_out(&self, name: &str, files: Files, request: Request) -> Answer {
        let done = async {
            let shared = self.existing(name, files).await?;
            let answer = shared.elsewhere(&request).await?;
            Ok::<_, SearchError>(match answer {
                Some(answer) => answer,
                None => shared.answer(request).await,
            })
        };
        done.await.unwrap_or_else(Answer::from)
    }

    /// The name of the directory that holds the index `name`.
    pub fn directory(name: &str) -> String {
        format!("{DIRECTORIES}{name}")
    }

    /// The index that the directory of this name would hold.
    pub fn name_of(directory: &str) -> Option<&str> {
        directory.strip_prefix(DIRECTORIES)
    }

    /// Makes `files` read-only while the directory holds the index `name`. For handles that are given to users.
    #[doc(hidden)]
    pub fn protect(name: &str, files: Files) -> Files {
        files.reserved_by(
            LIST,
            format!("the search index {name:?}; drop the index to remove its files"),
        )
    }

    /// Whether there is an index in `files`.
    pub async fn exists(files: &Files) -> Result<bool> {
        Ok(newest(files).await?.is_some())
    }

    /// The index `name`, stored in `files`. If there is none it is made with these `fields`; without them it has to be
    /// there.
    ///
    /// # Errors
    /// [`SearchError::OtherFields`] if it has other fields; [`SearchError::NoIndex`].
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
            Some((_, list)) => {
                let found = fields_of(&list)?;
                if *fields != found {
                    return Err(SearchError::OtherFields { found: found.to_string() });
                }
            }
            None => {
                check_name(name)?;
                let (about, meta) = empty(fields, 0)?;
                Publisher::take(&files, &self.env, Some((&about, &meta))).await?;
            }
        }
        Ok(Index::new(self.shared(name, files)?))
    }

    /// The index `name`, stored in `files`, of the records of a table. If there is none it is made, and the table tells it
    /// of all records and changes. They are brought into it as it is searched.
    ///
    /// # Errors
    /// [`SearchError::OtherFields`] if it has other fields, or follows something else.
    pub async fn open_following<T>(
        &self,
        name: &str,
        files: Files,
        fields: &Fields,
        table: &str,
    ) -> Result<Index<T>> {
        if let Some((_, list)) = current(&files).await? {
            let found = fields_of(&list)?;
            let followed = list.followed.as_ref().and_then(Followed::table);
            if *fields != found || followed != Some(table) {
                let followed = followed.unwrap_or("none");
                let found = format!("{found}; the table that it follows: {followed}");
                return Err(SearchError::OtherFields { found });
            }
        } else {
            check_name(name)?;
            let source = self.source.as_ref().ok_or_else(|| DbaError::Unsupported {
                operation: "following a table",
                on: "without one",
            })?;
            let (about, meta) = empty(fields, 0)?;
            let followed = Followed { table: table.to_owned(), moment: Moment::default() };
            let new = Some((about.as_str(), meta.as_str()));
            Publisher::take_to_follow(&files, &self.env, new, Some(followed)).await?;
            // Others who do the same have the table begin anew, and what this index has is void then.
            self.begun(name, &files, source.begin(table, name, 0).await).await?;
        }
        Ok(Index::new(self.shared(name, files)?))
    }

    /// The index `name`, stored in `files`, of the hashes that `schema` says. If there is none it is made, and it is told
    /// of all hashes and changes. They are brought into it as it is searched.
    ///
    /// # Errors
    /// [`SearchError::OtherFields`] if the index is another one; [`SearchError::Field`] if there can't be one like this.
    pub async fn open_hashes<T>(
        &self,
        name: &str,
        files: Files,
        schema: &HashSchema,
    ) -> Result<Index<T>> {
        let mut tries = 0;
        loop {
            let found = current(&files).await?.map(|(_, list)| list);
            if let Some(list) = found {
                let followed = list.followed.as_ref();
                if followed.and_then(Followed::hashes).transpose()?.as_ref() != Some(schema) {
                    let found = fields_of(&list)?.to_string();
                    return Err(SearchError::OtherFields { found });
                }
                return Ok(Index::new(self.shared(name, files)?));
            }
            tries += 1;
            if tries > TRIES_MAX {
                return Err(SearchError::Overtaken);
            }
            check_name(name)?;
            let source = self.source.as_ref().ok_or_else(no_hashes)?;
            // Drawn anew, so that nobody takes what an index of the same name was told for what this one is. It may grow.
            let number = u32::try_from(self.env.random.next_u64() >> 33).unwrap_or_default();
            let (about, meta) = empty(&schema.fields()?, 0)?;
            let followed = Some(Followed::new_hashes(schema, number)?);
            let new = Some((about.as_str(), meta.as_str()));
            let published =
                Publisher::take_to_follow(&files, &self.env, new, followed.clone()).await?;
            // Of others who do the same one is first.
            if published.list().1.followed == followed {
                let begun = source.begin_hashes(schema, name, number).await;
                self.begun(name, &files, begun).await?;
            }
        }
    }

    /// Removes a new index again if it could not begin to follow something; else forgets what had its name. It is there
    /// before, so that nothing is noted for an index that never comes: if its maker dies, the first search begins anew.
    async fn begun(&self, name: &str, files: &Files, begun: Result<()>) -> Result<()> {
        if begun.is_err() {
            self.remove(name, files).await?;
        } else if let Some(shared) = self.known(name) {
            shared.begins().await;
        }
        begun
    }

    /// Removes the index `name`, stored in `files`; tells whether there was one.
    pub async fn remove(&self, name: &str, files: &Files) -> Result<bool> {
        let list = current(files).await;
        if let (Err(_), Some(source)) = (&list, &self.source) {
            // The list is unreadable, so the index may follow hashes. Dropping it must not depend on that.
            let _ = source.end_hashes(name).await;
        }
        let list = list.ok().flatten().map(|(_, list)| list);
        let followed = list.and_then(|list| list.followed).zip(self.source.as_deref());
        if let Some((followed, source)) = &followed {
            followed.end(*source, name).await?;
        }
        let existed = files.delete(LIST).await?;
        // Who has searched meanwhile has had it begin anew.
        if let Some((followed, source)) = &followed {
            followed.end(*source, name).await?;
        }
        let (mut stored, mut names) = (files.list("").await?, Vec::new());
        while let Some(file) = stream::next(&mut stored).await.transpose()? {
            names.push(file.name);
        }
        // Whoever makes an index writes its files after the list. So if there is no list now, these are nobody's. An index
        // that has been made meanwhile removes by itself what it doesn't name.
        if newest(files).await?.is_none() {
            for name in names.iter().filter(|name| *name != LIST) {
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
    /// these were replaced without the index's knowledge, as by a restore. Returns whether the index was emptied.
    ///
    /// ```
    /// # async fn example(indexes: kvs_search::Indexes, files: kvs_core::file::Files) -> Result<(), kvs_search::SearchError> {
    /// if indexes.reset("players", files.clone()).await? {
    ///     let players = indexes.open::<serde_json::Value>("players", files, None).await?;
    ///     println!("{} players were indexed again", players.len().await?);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn reset(&self, name: &str, files: Files) -> Result<bool> {
        self.existing(name, files).await?.reset().await
    }

    /// Removes the copies of indexes that others have removed. These `names` are those of all indexes that there are.
    pub async fn retain(&self, names: &[String]) -> Result<()> {
        let open: Vec<_> = locked(&self.open).values().cloned().collect();
        for shared in open {
            // It may be newer than the names.
            if !names.contains(&shared.name) && !Self::exists(&shared.files).await? {
                shared.forget().await?;
            }
        }
        let (this, mut needed) =
            (self.clone(), names.iter().map(folder_of).collect::<BTreeSet<_>>());
        blocking(move || {
            // Nobody opens one meanwhile.
            let open = locked(&this.open);
            needed.extend(open.keys().map(folder_of));
            let is_needed = |folder: &str| needed.iter().any(|needed| folder.starts_with(needed));
            Ok(this.copies.retain(is_needed)?)
        })
        .await
    }

    /// Ends merges and closes all writers. For programs that write, and end soon after: what is merged when they end
    /// is to be merged again otherwise.
    pub async fn close(&self) {
        let open: Vec<_> = locked(&self.open).values().cloned().collect();
        for shared in open {
            shared.close().await;
        }
    }

    /// Whether there is such an index. If queries are answered elsewhere, that is asked there: it may have a copy, and
    /// answer though the store can't.
    async fn is_there(&self, name: &str, files: &Files) -> Result<bool> {
        if let Some(remote) = &self.remote
            && let Some(answer) = remote.carry_out(name, &Request::for_nothing()).await?
        {
            return Ok(!answer.lacks_index());
        }
        match self.known(name) {
            Some(shared) => shared.exists().await,
            None => Self::exists(files).await,
        }
    }

    fn known(&self, name: &str) -> Option<Arc<Shared>> {
        locked(&self.open).get(name).cloned()
    }

    /// An index that is there. Names of others take no room.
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
        let mut open = locked(&self.open);
        if let Some(shared) = open.get(name) {
            return Ok(shared.clone());
        }
        let local = Local::open(self.copies.clone(), &folder_of(name))?;
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            remote: self.remote.clone(),
            source: self.source.clone(),
            files,
            env: self.env.clone(),
            local,
            searches: self.searches.clone(),
            writer: Default::default(),
            waiting: Default::default(),
            idle: self.idle,
            pause: self.pause,
            committed: Default::default(),
            closer: Default::default(),
            changed: Default::default(),
            copying: Default::default(),
            replacing: Default::default(),
            following: Default::default(),
            loaded: Default::default(),
        });
        open.insert(name.to_owned(), shared.clone());
        Ok(shared)
    }
}

/// What the names of the folders begin with that hold an index's copy.
fn folder_of(name: impl AsRef<str>) -> String {
    format!("{:032x}", xxh3_128(name.as_ref().as_bytes()))
}

/// Names of indexes are like those of all that is in a store: neither empty nor too long.
fn check_name(name: &str) -> Result<()> {
    Ok(check_partition(name.as_bytes()).map_err(DbaError::from)?)
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use serde_json::{Value, json};

    use super::*;
    use crate::scene::{Event, World};

    /// Has another process do what is asked.
    struct Elsewhere {
        indexes: Indexes,
        files: Files,
    }

    #[async_trait]
    impl Remote for Elsewhere {
        async fn carry_out(&self, name: &str, request: &Request) -> Result<Option<Answer>> {
            let (files, request) = (self.files.clone(), request.clone());
            Ok(Some(self.indexes.carry_out(name, files, request).await))
        }
    }

    #[tokio::test]
    async fn who_answers_queries_tells_whether_there_is_an_index() {
        let world = World::new();
        let (node, client) = (world.scene(), world.scene());
        let (indexes, files) = (world.indexes(), world.files(&node));
        let elsewhere = Elsewhere { indexes: indexes.clone(), files: files.clone() };
        let connected = world.indexes().remote(Arc::new(elsewhere));
        let open = || connected.open::<Value>("test", world.files(&client), None);
        assert!(matches!(open().await.err(), Some(SearchError::NoIndex)));

        let fields = Fields::new().text("name");
        let index = indexes.open::<Value>("test", files, Some(&fields)).await.unwrap();
        index.put([("7", json!({ "name": "Saka" }))]).await.unwrap();
        assert_eq!(index.search("saka").await.unwrap().total, 1);
        for scene in [node, client.clone()] {
            scene.meets(1, Event::Crash { happens: false });
        }
        assert_eq!(open().await.unwrap().search("saka").await.unwrap().total, 1);
    }
}
