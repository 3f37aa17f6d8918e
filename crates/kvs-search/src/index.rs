//! [`Index`], the typed handle to a full-text index.

use std::borrow::Borrow;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_core::future::BoxFuture;
use kvs_core::entity::idempotency::FencingToken;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::batch::Batch;
use crate::document::{Change, changes};
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::follow_state::FollowState;
use crate::hashes::HashSchema;
use crate::published::current;
use crate::query::HashQuery;
use crate::replacement::Replacement;
use crate::results::{Found, Hit, Verified};
use crate::search::Search;
use crate::shared::Shared;
use crate::spec::{QuerySpec, SearchOptions};
use crate::writer::fields_of;

/// Writes are split into batches of about this size. Even with one more document, a batch fits in a store value.
const BATCH_BYTES: usize = 8 << 20;

/// A full-text index of documents of type `T`, which must serialize to a JSON object.
///
/// Clones are handles to the same index.
pub struct Index<T> {
    pub(crate) shared: Arc<Shared>,
    token: Option<FencingToken>,
    documents: PhantomData<fn() -> T>,
}

impl<T> Clone for Index<T> {
    fn clone(&self) -> Self {
        Self::new(self.shared.clone()).fenced(self.token.clone())
    }
}

impl<T> Index<T> {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, token: None, documents: PhantomData }
    }

    /// Returns a handle whose puts and deletes are applied only while the entity that is named like the index stores the claim of
    /// `token`.
    ///
    /// ```
    /// # use kvs_core::entity::idempotency::FencingToken;
    /// # async fn example(films: kvs_search::Index<serde_json::Value>, token: FencingToken) -> kvs_search::Result<()> {
    /// films.fenced(Some(token)).delete(["7"]).await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn fenced(self, token: Option<FencingToken>) -> Self {
        Self { token, ..self }
    }
}

impl<T: Serialize + DeserializeOwned> Index<T> {
    /// Indexes documents, replacing any with the same keys. Returns once they are searchable.
    ///
    /// All documents are encoded before the first is indexed, so pass a large data set in several calls. They are
    /// published in atomic batches of about 8 MiB, which share commits with concurrent callers. After an error some
    /// batches may have been applied; it is safe to put the same documents again.
    ///
    /// # Errors
    /// Fails with [`SearchError::Document`] if a document can't be indexed.
    pub fn put<K: Into<String>, D: Borrow<T>>(
        &self,
        documents: impl IntoIterator<Item = (K, D)>,
    ) -> BoxFuture<'static, Result<()>> {
        self.write(changes(documents))
    }

    /// Deletes the documents with these keys. Missing keys are ignored.
    pub fn delete<K: Into<String>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> BoxFuture<'static, Result<()>> {
        self.write(keys.into_iter().map(|key| Change::delete(key.into())).collect())
    }

    /// Builds a search that runs when awaited, and returns the best matches first. See the [query
    /// syntax](crate#queries).
    pub fn search(&self, query: impl Into<String>) -> Search<T> {
        Search::new(self.shared.clone(), query.into())
    }

    /// Builds a search for text that a person typed, as into a search box. No text is invalid, and a text without words
    /// matches all documents.
    ///
    /// The last word may be unfinished. A word of 4 letters or more may have one typo, and one of 8 or more two. Exact
    /// matches rank above prefixes, and prefixes above typos. Among equal matches, that of a whole field comes first. If
    /// no document has all the words, those with the most words match. Only the first 32 words count.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, file::Files};
    /// # use kvs_search::{Fields, Indexes};
    /// # use serde_json::{Value, json};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
    /// # let chunks = Arc::new(store.rows(RowKind::Chunk));
    /// # let files = Files::new(entities, chunks, Indexes::directory("films"), store.env().clone());
    /// # let indexes = Indexes::new(store.copies(), store.env().clone());
    /// let fields = Fields::new().text("title").text("plot").integer("votes");
    /// let films = indexes.open::<Value>("films", files, Some(&fields)).await?;
    /// films.put([
    ///     ("1", json!({ "title": "Spider-Man 2", "votes": 700 })),
    ///     ("2", json!({ "title": "Spider-Man 3", "votes": 900 })),
    ///     ("3", json!({ "title": "Heroes", "plot": "Spider-Man is missing", "votes": 990 })),
    /// ]).await?;
    ///
    /// let found = films.search_text("spidrman").weight("title", 3.0).tie_break("votes").await?;
    /// assert!(found.hits.iter().map(|hit| &hit.key).eq(["2", "1", "3"]));
    /// assert_eq!(films.search_text("spi").filter("votes:<800").fresh().await?.total, 1);
    /// # Ok::<(), kvs_search::SearchError>(()) }).unwrap();
    /// ```
    pub fn search_text(&self, text: impl Into<String>) -> Search<T> {
        Search::for_text(self.shared.clone(), text.into())
    }

    /// Returns the number of documents.
    pub async fn len(&self) -> Result<u64> {
        let all = QuerySpec { query: "*".to_owned(), ..QuerySpec::default() };
        Ok(self.shared.ask(all, SearchOptions::default()).await?.total)
    }

    /// Returns the number of table records or hashes that are left out because they don't fit the index's fields. The log has
    /// their keys and the reasons.
    ///
    /// ```
    /// # async fn example(players: kvs_search::Index<serde_json::Value>) -> kvs_search::Result<()> {
    /// println!("{} indexed, {} skipped", players.len().await?, players.skipped().await?);
    /// # Ok(()) }
    /// ```
    pub async fn skipped(&self) -> Result<u64> {
        let all = QuerySpec { query: "*".to_owned(), ..QuerySpec::default() };
        let options = SearchOptions { is_skipped: true, ..SearchOptions::default() };
        Ok(self.shared.ask(all, options).await?.total)
    }

    /// Returns whether the index has no documents.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns the indexed fields.
    pub async fn fields(&self) -> Result<Fields> {
        let (_, manifest) = current(&self.shared.files).await?.ok_or(SearchError::NoIndex)?;
        fields_of(&manifest)
    }

    /// Returns the name of the table that the index follows, if any.
    pub async fn table(&self) -> Result<Option<String>> {
        let (_, manifest) = current(&self.shared.files).await?.ok_or(SearchError::NoIndex)?;
        Ok(manifest.followed.as_ref().and_then(FollowState::table).map(str::to_owned))
    }

    /// Returns the schema of the hashes that the index follows, if any.
    pub async fn hashes(&self) -> Result<Option<HashSchema>> {
        Ok(self.shared.load(0).await?.hashes.clone())
    }

    /// Searches an index of hashes, and returns the names of the matching hashes. Read the hashes themselves for their
    /// contents. The search is [fresh](Search::fresh), as users of RediSearch expect.
    ///
    /// # Errors
    /// Fails with [`SearchError::NoIndex`] if the index doesn't follow hashes.
    pub async fn search_hashes(&self, query: HashQuery) -> Result<Found<()>> {
        let (limit, offset, is_descending) = (query.limit, query.offset, query.is_descending);
        let hashes = Some(Box::new(query));
        let spec = QuerySpec { limit, offset, is_descending, hashes, ..QuerySpec::default() };
        let options = SearchOptions { is_fresh: true, ..SearchOptions::default() };
        let Found { total, hits, counts } = self.shared.find(spec, options).await?;
        let nameless = |Hit { key, score, highlights, .. }: Hit<String>| Hit {
            key,
            record: (),
            score,
            highlights,
        };
        Ok(Found { total, hits: hits.into_iter().map(nameless).collect(), counts })
    }

    /// Starts building a [`Replacement`], which atomically replaces all documents and the fields.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, file::Files};
    /// # use kvs_search::{Fields, Indexes};
    /// # use serde_json::{Value, json};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
    /// # let chunks = Arc::new(store.rows(RowKind::Chunk));
    /// # let files = Files::new(entities, chunks, Indexes::directory("players"), store.env().clone());
    /// # let indexes = Indexes::new(store.copies(), store.env().clone());
    /// let players = indexes.open::<Value>("players", files, Some(&Fields::new().text("name"))).await?;
    /// players.put([("7", &json!({ "name": "Saka" }))]).await?;
    ///
    /// let next = players.replacement(&Fields::new().text("name").keyword("team")).await?;
    /// let next = next.put([("8", &json!({ "name": "Ødegaard", "team": "Arsenal" }))]).await?;
    /// assert_eq!(players.search("saka").await?.total, 1);
    /// next.publish().await?;
    /// assert_eq!(players.search("saka OR team:arsenal").await?.hits[0].key, "8");
    /// # Ok::<(), kvs_search::SearchError>(()) }).unwrap();
    /// ```
    pub async fn replacement(&self, fields: &Fields) -> Result<Replacement<T>> {
        Replacement::begin(self.shared.clone(), fields).await
    }

    /// Returns the version of the text analysis that the index was built with, or `None` if it has no text fields.
    ///
    /// Version 2 is the newest. Version 1 finds Chinese, Japanese and Korean words only between spaces or punctuation, and
    /// removes accents before stemming. See [`rebuild`](Self::rebuild).
    pub async fn analysis(&self) -> Result<Option<u32>> {
        Ok(self.shared.analysis().await?.map(|analysis| analysis as u32))
    }

    /// Indexes all documents again with the newest text [analysis](Self::analysis). Returns `false`, and does nothing, if
    /// the index already has it.
    ///
    /// Searches and writes continue. Writes wait only while the new index is stored, which replaces the old one
    /// atomically.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, file::Files};
    /// # use kvs_search::{Fields, Indexes};
    /// # use serde_json::{Value, json};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
    /// # let chunks = Arc::new(store.rows(RowKind::Chunk));
    /// # let files = Files::new(entities, chunks, Indexes::directory("films"), store.env().clone());
    /// # let indexes = Indexes::new(store.copies(), store.env().clone());
    /// let films = indexes.open::<Value>("films", files, Some(&Fields::new().text("title"))).await?;
    /// # films.put([("1", json!({ "title": "東京物語" }))]).await?;
    /// films.rebuild().await?;
    /// assert_eq!(films.analysis().await?, Some(2));
    /// # Ok::<(), kvs_search::SearchError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails with [`SearchError::Changed`] if the index's fields are replaced
    /// during the rebuild. The index is then unchanged.
    pub async fn rebuild(&self) -> Result<bool> {
        Box::pin(self.shared.rebuild()).await
    }

    /// Verifies the checksums of the stored index and of its local copy. Corrupt local files are downloaded again.
    ///
    /// # Errors
    /// Fails with [`SearchError::Damaged`], which names the file, if the stored index is corrupt.
    pub async fn verify(&self) -> Result<Verified> {
        self.shared.verify_anywhere().await
    }

    fn write(&self, changes: Result<Vec<Change>>) -> BoxFuture<'static, Result<()>> {
        let (shared, token) = (self.shared.clone(), self.token.clone());
        Box::pin(async move {
            let (mut batches, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
            for change in changes? {
                bytes += change.bytes();
                batch.push(change);
                if bytes >= BATCH_BYTES {
                    batches.push(std::mem::take(&mut batch));
                    bytes = 0;
                }
            }
            batches.extend(Some(batch).filter(|batch| !batch.is_empty()));
            let batch = |changes| Batch { changes, moment: None, token: token.clone() };
            shared.change(batches.into_iter().map(batch).collect()).await
        })
    }
}
