//! The search builder.

use std::future::IntoFuture;
use std::marker::PhantomData;
use std::ops::Bound;
use std::sync::Arc;

use futures_core::future::BoxFuture;
use kvs_core::{BoxStream, DbaError, stream};
use serde::de::DeserializeOwned;

use crate::error::{Result, SearchError};
use crate::query::QUERY_BYTES_MAX;
use crate::results::{Found, Hit};
use crate::shared::Shared;
use crate::spec::{HITS_MAX, QuerySpec, SearchOptions};

const HITS_DEFAULT: usize = 10;

/// A search that runs when it is awaited.
#[must_use = "a search does nothing unless it is awaited"]
pub struct Search<T> {
    shared: Arc<Shared>,
    spec: QuerySpec,
    options: SearchOptions,
    documents: PhantomData<fn() -> T>,
}

impl<T> Search<T> {
    pub(crate) fn new(shared: Arc<Shared>, query: String) -> Self {
        let spec = QuerySpec { query, limit: HITS_DEFAULT, ..QuerySpec::default() };
        Self { shared, spec, options: SearchOptions::default(), documents: PhantomData }
    }

    pub(crate) fn for_text(shared: Arc<Shared>, mut text: String) -> Self {
        let end = (0..=QUERY_BYTES_MAX).rfind(|end| text.is_char_boundary(*end));
        text.truncate(end.unwrap_or_default());
        let options = SearchOptions { is_text: true, ..SearchOptions::default() };
        Self { options, ..Self::new(shared, text) }
    }

    /// Sets the maximum number of hits. The default is 10.
    pub fn limit(mut self, limit: usize) -> Self {
        self.spec.limit = limit;
        self
    }

    /// Skips the first `offset` hits.
    pub fn offset(mut self, offset: usize) -> Self {
        self.spec.offset = offset;
        self
    }

    /// Sorts by a keyword or numeric field, in ascending order. Documents without the field come last.
    pub fn sort(mut self, field: impl Into<String>) -> Self {
        (self.spec.sort, self.spec.is_descending) = (Some(field.into()), false);
        self
    }

    /// Like [`sort`](Self::sort), in descending order.
    pub fn sort_descending(self, field: impl Into<String>) -> Self {
        let mut this = self.sort(field);
        this.spec.is_descending = true;
        this
    }

    /// Counts how many matching documents have each keyword of `field`. Call it again to count other fields.
    pub fn count(mut self, field: impl Into<String>) -> Self {
        self.spec.counts.push(field.into());
        self
    }

    /// Highlights the query words in the text fields of each hit.
    pub fn highlight(mut self) -> Self {
        self.spec.highlights = true;
        self
    }

    /// Sets the weight of a text field in a [text search](crate::Index::search_text), from 0 to 10,000. Of two equally
    /// close matches, the one in the heavier field comes first. The default is 1, and 0 leaves the field out.
    pub fn weight(mut self, field: impl Into<String>, weight: f32) -> Self {
        self.options.weights.insert(field.into(), weight);
        self
    }

    /// Orders equally good hits of a [text search](crate::Index::search_text) by a numeric field, such as a popularity,
    /// greatest first.
    pub fn tie_break(mut self, field: impl Into<String>) -> Self {
        self.options.tie_break = Some(field.into());
        self
    }

    /// Keeps only the documents that also match `query`, in the [query syntax](crate#queries). The filter doesn't affect
    /// scores or highlights. A blank filter, as from an empty form field, keeps all documents.
    pub fn filter(mut self, query: impl Into<String>) -> Self {
        self.options.filter = Some(query.into()).filter(|query| !query.trim().is_empty());
        self
    }

    /// Makes the search see every write that has finished, on any node: to the index, or to the table that it follows.
    ///
    /// On a cluster, the search then needs a quorum, and may wait for a commit. An embedded store
    /// always behaves this way.
    pub fn fresh(mut self) -> Self {
        self.options.is_fresh = true;
        self
    }
}

impl<T: DeserializeOwned + Send + 'static> Search<T> {
    /// Streams all matching documents, however many there are, in the order of their keys. Ignores the limit, the offset,
    /// the sort order and facet counts.
    ///
    /// Each page reads the index as it is then. No key is returned twice, and a document that matches throughout is
    /// never skipped.
    ///
    /// ```
    /// # async fn example(films: kvs_search::Index<serde_json::Value>) -> kvs_search::Result<()> {
    /// let mut hits = films.search("year:>=2000").stream();
    /// while let Some(hit) = kvs_core::stream::next(&mut hits).await {
    ///     println!("{}", hit?.record);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn stream(self) -> BoxStream<'static, Hit<T>, SearchError> {
        let Self { shared, spec, options, .. } = self;
        let spec = QuerySpec { limit: HITS_MAX, offset: 0, sort: None, counts: Vec::new(), ..spec };
        stream::pages(Bound::Unbounded, move |cursor| {
            let options = SearchOptions { cursor: Some(cursor), ..options.clone() };
            let page = Self {
                shared: shared.clone(),
                spec: spec.clone(),
                options,
                documents: PhantomData,
            };
            Box::pin(async move {
                let Found { total, hits, .. } = page.await?;
                let last = hits.last().filter(|_| total > hits.len() as u64);
                let next = last.map(|hit| Bound::Excluded(hit.key.clone()));
                Ok((hits, next))
            })
        })
    }
}

impl<T: DeserializeOwned + Send + 'static> IntoFuture for Search<T> {
    type Output = Result<Found<T>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let Found { total, hits, counts } = self.shared.ask(self.spec, self.options).await?;
            let hits = hits.into_iter().map(|hit| {
                let record = serde_json::from_str(&hit.record).map_err(|error| {
                    SearchError::from(DbaError::decode(std::any::type_name::<T>(), error))
                })?;
                let Hit { key, score, highlights, .. } = hit;
                Ok(Hit { key, record, score, highlights })
            });
            Ok(Found { total, hits: hits.collect::<Result<_>>()?, counts })
        })
    }
}
