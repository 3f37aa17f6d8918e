//! A search and its options, as every front end accepts them.

use kvs::search::{Index, Search};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// The parsed options of a search. The methods of [`Search`] describe them.
#[derive(Default)]
pub struct SearchRequest {
    pub query: String,
    /// Whether `query` is typed text, without syntax.
    pub is_text: bool,
    pub weights: Vec<(String, f32)>,
    pub tie_break: Option<String>,
    pub filter: Option<String>,
    pub is_fresh: bool,
    pub limit: Option<usize>,
    pub offset: usize,
    pub sort: Option<String>,
    pub is_descending: bool,
    pub counts: Vec<String>,
    pub highlights: bool,
}

impl SearchRequest {
    /// Builds the search on `index`.
    pub fn on<T: Serialize + DeserializeOwned>(self, index: &Index<T>) -> Search<T> {
        let mut search =
            if self.is_text { index.search_text(self.query) } else { index.search(self.query) };
        for (field, weight) in self.weights {
            search = search.weight(field, weight);
        }
        search = self.tie_break.into_iter().fold(search, Search::tie_break);
        search = self.filter.into_iter().fold(search, Search::filter);
        search = self.limit.into_iter().fold(search, Search::limit).offset(self.offset);
        search = self.counts.into_iter().fold(search, Search::count);
        search = match self.sort {
            Some(field) if self.is_descending => search.sort_descending(field),
            Some(field) => search.sort(field),
            None => search,
        };
        search = if self.is_fresh { search.fresh() } else { search };
        if self.highlights { search.highlight() } else { search }
    }
}

/// Parses a field and its weight: `title:3` or `title=3`.
pub fn weight(text: &str) -> Result<(String, f32), String> {
    let parts = text.rsplit_once([':', '=']);
    let parsed = parts.and_then(|(field, weight)| Some((field.to_owned(), weight.parse().ok()?)));
    parsed.ok_or_else(|| format!("{text:?} is not a field with a weight, such as title:3"))
}

/// Counts the documents of an index, after all earlier writes.
pub async fn fresh_len(index: &Index<Box<RawValue>>) -> Result<u64, kvs::Error> {
    Ok(index.search("*").fresh().limit(0).await?.total)
}
