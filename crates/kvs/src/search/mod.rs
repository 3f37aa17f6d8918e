//! Full-text search.
//!
//! ```
//! use kvs::Kvs;
//! use kvs::search::Fields;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Match { home: String, away: String, home_score: u8 }
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let kvs = Kvs::memory();
//! let fields = Fields::new().text("home").text("away").integer("home_score");
//! let matches = kvs.index::<Match>("matches", &fields).await?;
//! let first = Match { home: "FC Salzburg".into(), away: "1. FC Köln".into(), home_score: 5 };
//! matches.put([("2015-08-01", &first)]).await?;
//!
//! let found = matches.search("salzburg AND home_score:[5 TO *]").limit(3).await?;
//! assert_eq!(found.hits[0].record.away, "1. FC Köln");
//! # Ok::<(), kvs::Error>(()) }).unwrap();
//! ```
//!
//! A search can sort its hits, count facets and highlight matches:
//!
//! ```
//! # use kvs::Kvs;
//! # use kvs::search::Fields;
//! # use serde_json::{Value, json};
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! # let kvs = Kvs::memory();
//! let fields = Fields::new().text("home").keyword("division").keyword("date");
//! let matches = kvs.index::<Value>("matches", &fields).await?;
//! # let one = |home: &str, date: &str| json!({ "home": home, "division": "Bundesliga", "date": date });
//! # matches.put([("1", one("1. FC Köln", "2016-01-23")), ("2", one("1. FC Köln", "2015-08-22"))]).await?;
//! let found = matches.search("koln~").sort_descending("date").count("division").highlight().await?;
//! assert_eq!(found.hits[0].record["date"], "2016-01-23");
//! assert_eq!(found.hits[0].highlights["home"].html(), "1. FC <b>Köln</b>");
//! assert_eq!(found.counts["division"], [("Bundesliga".to_owned(), 2)]);
//! # Ok::<(), kvs::Error>(()) }).unwrap();
//! ```
//!
//! Indexes work in every kind of store. An embedded store and each cluster node search a local copy, kept in the
//! `copies` subdirectory of the data directory, and see other nodes' writes within a second. On a cluster, all writes
//! to an index go through one node, which commits at most once a second. On a client connection, the servers do all the
//! work.
//!
//! [`Index::search_text`] takes what people type into a search box. [`Kvs::index_of_table`] creates an index that
//! follows a table automatically.

pub(crate) mod all_indexes;
#[cfg(feature = "cluster")]
pub(crate) mod cluster;
mod hashes;
#[cfg(feature = "client")]
pub(crate) mod servers;
mod tables;

use kvs_consistency::internal::remaining_names;
use kvs_consistency::{Command, Entities, Executor};
use kvs_core::file::Files;
use kvs_core::{CallOptions, stream};
use kvs_macros::boxed;
use kvs_search::Indexes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use kvs_search::{
    ANSWER_BYTES_MAX, Attribute, COUNTS_MAX, DOCUMENT_BYTES_MAX, FIELDS_MAX, Fields, Found,
    HASH_QUERY_BYTES_MAX, HITS_MAX, HashQuery, HashSchema, Highlight, Hit, Index, KEY_BYTES_MAX,
    KEYWORD_BYTES_MAX, LANGUAGES, Language, QUERY_BYTES_MAX, QUERY_DEPTH_MAX, Replacement, Search,
    SearchError, Verified,
};
#[doc(hidden)]
pub use kvs_search::{Answer, IndexSource, Request};

use crate::error::Result;
use crate::kvs::Kvs;

/// Returns the name of the full-text index that a directory of files would store.
/// See [`directory_of`] for an example.
pub fn index_in(directory: &[u8]) -> Option<&str> {
    Indexes::name_of(std::str::from_utf8(directory).ok()?)
}

/// Returns the name of the directory that stores the full-text index `name`.
///
/// ```
/// use kvs::search::{directory_of, index_in};
///
/// assert_eq!(index_in(&directory_of("matches")), Some("matches"));
/// assert_eq!(index_in(b"photos"), None);
/// ```
pub fn directory_of(name: &str) -> Vec<u8> {
    Indexes::directory(name).into()
}

/// Lists the names of all full-text indexes, in order.
async fn names(entities: &Executor, files: impl Fn(&str) -> Files) -> Result<Vec<String>> {
    let (mut keys, mut found) = (remaining_names(entities, &directory_of("")), Vec::new());
    while let Some(key) = stream::next(&mut keys).await.transpose()? {
        // Applications may have keys of any type under the same prefix.
        if key.kind == Files::TYPE
            && let Some(name) = index_in(&key.name)
            && Indexes::exists(&files(&Indexes::directory(name))).await?
        {
            found.push(name.to_owned());
        }
    }
    found.sort();
    Ok(found)
}

impl Kvs {
    fn open_indexes(&self) -> &Indexes {
        self.indexes.of(self.selected_database())
    }

    /// Opens the full-text index `name` of documents of type `T`, creating it with `fields` if needed.
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has different fields, and with [`SearchError::KeyTaken`] if
    /// the key `search/<name>`, which stores the index, holds other data.
    pub async fn index<T>(&self, name: &str, fields: &Fields) -> Result<Index<T>> {
        let files = self.index_files(name);
        Ok(self.open_indexes().open(name, files, Some(fields)).await?)
    }

    /// Opens the full-text index `name`, which follows `table`. If the index doesn't exist, creates it and indexes all
    /// existing records. A search then sees all earlier writes to the table; on a cluster it may lag by a second or
    /// two, unless it is [`fresh`](Search::fresh). A document's key is the record's key as text, such as `7`.
    ///
    /// A record that doesn't fit the fields, such as one with a string in an integer field, is not indexed.
    ///
    /// ```
    /// use kvs::search::Fields;
    /// use kvs::{Indexes, Kvs};
    /// use serde_json::{Value, json};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let players = kvs.table::<u64, Value>("players", &Indexes::new().on(["team"])).await?;
    /// players.put(&7, &json!({ "name": "Bukayo Saka", "team": "Arsenal" })).await?;
    ///
    /// let fields = Fields::new().text("name");
    /// let index = kvs.index_of_table::<Value>("players", &fields, "players").await?;
    /// players.put(&41, &json!({ "name": "Declan Rice", "team": "Arsenal" })).await?;
    /// assert_eq!(index.search("saka OR rice").await?.total, 2);
    /// players.delete(&7).await?;
    /// assert_eq!(index.search("saka OR rice").await?.hits[0].key, "41");
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has different fields or a different source, and with a
    /// store error if the table doesn't exist.
    pub async fn index_of_table<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        fields: &Fields,
        table: &str,
    ) -> Result<Index<T>> {
        let files = self.index_files(name);
        let index = self.open_indexes().open_following(name, files, fields, table).await?;
        // The first query indexes the existing records.
        index.len().await?;
        Ok(index)
    }

    /// Opens the full-text index `name`, which follows the hashes that `schema` selects. If the index doesn't exist,
    /// creates it and indexes the existing hashes. [`search_hashes`](Index::search_hashes) then sees all earlier
    /// writes; on a cluster it may lag by a second or two.
    ///
    /// A hash that doesn't fit the schema, such as one with text in a numeric attribute, is not indexed.
    ///
    /// ```
    /// use kvs::search::{Attribute, HashQuery, HashSchema};
    /// use kvs::{Kvs, Raw};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let saka = kvs.hash::<Raw>("player:7");
    /// saka.put_all([("name", Raw(b"Bukayo Saka".to_vec())), ("goals", Raw(b"58".to_vec()))]).await?;
    ///
    /// let schema = HashSchema::new(["player:"]);
    /// let schema = schema.with(Attribute::text("name")).with(Attribute::numeric("goals"));
    /// let players = kvs.index_of_hashes("players", &schema).await?;
    /// let found = players.search_hashes(HashQuery::new("saka @goals:[50 +inf]")).await?;
    /// assert_eq!(found.hits[0].key, "player:7");
    /// saka.increment_decimal("goals", -9).await?;
    /// assert_eq!(players.search_hashes(HashQuery::new("saka @goals:[50 +inf]")).await?.total, 0);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails with [`SearchError::OtherFields`] if the index has a different schema. Not supported on a client
    /// connection.
    #[boxed]
    pub async fn index_of_hashes(
        &self,
        name: &str,
        schema: &HashSchema,
    ) -> Result<Index<serde_json::Value>> {
        let files = self.index_files(name);
        let index = self.open_indexes().open_hashes(name, files, schema).await?;
        // The first query indexes the existing hashes.
        index.len().await?;
        Ok(index)
    }

    /// Returns the files of the index `name`. Unlike [`files`](Self::files), this handle can change them.
    #[doc(hidden)]
    pub fn index_files(&self, name: &str) -> Files {
        self.files_of(&self.entities.without_events(), directory_of(name))
    }

    /// Returns where the index `name` gets its documents, without loading the index.
    #[doc(hidden)]
    pub async fn index_source(&self, name: &str) -> Result<IndexSource, SearchError> {
        Indexes::source_unless_taken(name, &self.index_files(name)).await
    }

    /// Executes a client's [`Request`] on the full-text index `name`.
    #[doc(hidden)]
    #[boxed]
    pub async fn answer_search(&self, name: &str, request: Request) -> Answer {
        let files = self.index_files(name);
        self.open_indexes().carry_out(name, files, request).await
    }

    /// Opens the existing full-text index `name`, whatever its fields are.
    ///
    /// # Errors
    /// Fails with [`SearchError::NoIndex`] if it doesn't exist.
    pub async fn existing_index<T>(&self, name: &str) -> Result<Index<T>> {
        let files = self.index_files(name);
        Ok(self.open_indexes().open(name, files, None).await?)
    }

    /// Returns the names of the database's full-text indexes, in order.
    ///
    /// ```
    /// use kvs::Kvs;
    /// use kvs::search::Fields;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.index::<String>("matches", &Fields::new().text("home")).await?;
    /// assert_eq!(kvs.indexes().await?, ["matches"]);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn indexes(&self) -> Result<Vec<String>> {
        names(self.entities(), |directory| self.unprotected_files(directory)).await
    }

    /// Drops the full-text index `name`. Returns whether it existed.
    #[boxed]
    pub async fn remove_index(&self, name: &str) -> Result<bool> {
        // Only a node can detach an index from the hashes that it follows.
        #[cfg(feature = "client")]
        if let crate::kvs::Mode::Client(servers) = &self.mode {
            return Ok(servers::remove(servers, self.selected_database(), name).await?);
        }
        let files = self.index_files(name);
        let existed = self.open_indexes().remove(name, &files).await?;
        if existed {
            // This frees the key for other types. If it fails, an empty directory remains, which can be deleted.
            let key = Indexes::directory(name).into_bytes().into();
            let vacate = Command::Vacate { kind: Files::TYPE.to_owned() };
            let _ = self.entities().run(&key, vacate, &CallOptions::default()).await;
        }
        Ok(existed)
    }

    /// Updates the indexes after an archive was loaded. Empties those that follow a table or hashes, if the index's directory or its
    /// table `is_restored`, and returns their names.
    ///
    /// Other indexes of hashes find the loaded hashes through the change log.
    pub(crate) async fn reset_indexes(
        &self,
        is_restored: impl Fn(&str) -> bool + Send + Sync,
    ) -> Result<Vec<String>> {
        let mut emptied = Vec::new();
        for name in self.indexes().await? {
            let reset = async {
                if !is_restored(&Indexes::directory(&name)) {
                    let source = self.index_source(&name).await?;
                    if !matches!(source, IndexSource::Table(table) if is_restored(&table)) {
                        return Ok(false);
                    }
                }
                self.open_indexes().reset(&name, self.index_files(&name)).await
            };
            match reset.await {
                Ok(is_emptied) => emptied.extend(is_emptied.then_some(name)),
                Err(error) if error.is_retryable() => {
                    let source = Box::new(kvs_core::DbaError::Ring {
                        operation: "rebuilding a search index",
                        reason: format!("{name}: {error}"),
                        outcome: error.outcome(),
                        is_retryable: true,
                    });
                    return Err(kvs_core::DbaError::Halfway { operation: "load", source }.into());
                }
                Err(error) => tracing::warn!(index = name, %error, "can't rebuild a damaged index"),
            }
        }
        Ok(emptied)
    }

    /// Removes the deleted documents from the indexes of all databases. That needs disk space and a quorum, and a compaction must
    /// not, so a failure is only logged.
    #[boxed]
    pub(crate) async fn purge_indexes(&self) {
        for kvs in kvs_core::Database::all().map(|database| self.database(database)) {
            let names = match kvs.indexes().await {
                Ok(names) => names,
                Err(error) => {
                    return tracing::warn!(%error, "deleted documents remain in search indexes");
                }
            };
            for name in names {
                if let Err(error) = kvs.open_indexes().purge(&name, kvs.index_files(&name)).await {
                    tracing::warn!(index = name, %error, "deleted documents remain in a search index");
                }
            }
        }
    }

    /// Indexes the sources of emptied indexes, and waits until they are complete.
    #[boxed]
    pub(crate) async fn build_indexes(&self, emptied: Vec<String>) {
        for name in emptied {
            let built = async {
                let index = self.existing_index::<()>(&name).await?;
                // A fresh search starts the rebuild, and waits for it.
                Ok(index.search("*").limit(0).fresh().await?.total)
            };
            if let Err::<_, crate::Error>(error) = built.await {
                tracing::debug!(index = name, %error, "the next search finishes the rebuild");
            }
        }
    }
}
