//! The search builder and its results.

use std::collections::BTreeMap;
use std::future::IntoFuture;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_core::future::BoxFuture;
use kvs_core::DbaError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::{Result, SearchError};
use crate::highlight::Highlight;
use crate::query::HashQuery;
use crate::shared::Shared;

/// The maximum of a search's `offset` plus `limit`.
pub const HITS_MAX: usize = 10_000;
/// The maximum total size of the returned documents as JSON, in bytes.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The maximum number of facet counts per field. The most frequent keywords are returned.
pub const COUNTS_MAX: usize = 1_000;
const HITS_DEFAULT: usize = 10;

/// A search that runs when it is awaited.
#[must_use = "a search does nothing unless it is awaited"]
pub struct Search<T> {
    shared: Arc<Shared>,
    spec: QuerySpec,
    documents: PhantomData<fn() -> T>,
}

/// A query and its options.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct QuerySpec {
    pub(crate) query: String,
    pub(crate) limit: usize,
    pub(crate) offset: usize,
    pub(crate) sort: Option<String>,
    pub(crate) is_descending: bool,
    pub(crate) counts: Vec<String>,
    pub(crate) highlights: bool,
    /// The minimum change count that the index must have reached, for read-your-writes.
    pub(crate) changes: u64,
    /// Replaces `query` for an index of hashes. Such queries always run locally.
    #[serde(skip)]
    pub(crate) hashes: Option<Box<HashQuery>>,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Found<T> {
    /// The number of matching documents.
    pub total: u64,
    /// The requested page of hits, best first unless sorted by a field. Ties are ordered by key.
    pub hits: Vec<Hit<T>>,
    /// For each [counted](Search::count) field, its keywords with the number of matching documents, most frequent
    /// first.
    pub counts: BTreeMap<String, Vec<(String, u64)>>,
}

/// A matching document.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hit<T> {
    /// The document's key.
    pub key: String,
    /// The document.
    pub record: T,
    /// The relevance score, comparable only within one result. It is 0 if the hits are sorted by a field.
    pub score: f32,
    /// A snippet of each text field that contains query words, if [highlighting](Search::highlight) was requested.
    pub highlights: BTreeMap<String, Highlight>,
}

impl<T> Search<T> {
    pub(crate) fn new(shared: Arc<Shared>, query: String) -> Self {
        let spec = QuerySpec { query, limit: HITS_DEFAULT, ..QuerySpec::default() };
        Self { shared, spec, documents: PhantomData }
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
}

impl<T: DeserializeOwned + Send + 'static> IntoFuture for Search<T> {
    type Output = Result<Found<T>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let Found { total, hits, counts } = self.shared.ask(self.spec).await?;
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
