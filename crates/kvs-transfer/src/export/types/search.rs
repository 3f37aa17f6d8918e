//! Search results: `_key` and each document's own fields. An import puts them into an index.

use async_trait::async_trait;
use futures_util::stream;
use kvs::search::{Fields, HITS_MAX, Hit, Index, SearchError};
use kvs::{BoxStream, Kvs};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::search_request::fresh_len;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};

use super::table::{KEY, into_record, parse_record, with_record};
use super::{DataType, Export, INDEX, Selection};
use crate::counts::{Counts, hash};
use crate::export::import::{Importer, Job};
use crate::export::row::Row;

type Document = Box<RawValue>;

pub(super) struct Indexes;

#[derive(Default, Deserialize)]
struct Declaration {
    fields: Option<Fields>,
}

#[async_trait]
impl DataType for Indexes {
    fn name(&self) -> &'static str {
        INDEX
    }

    fn options(&self) -> &'static [&'static str] {
        &[]
    }

    /// Results that fit into one reply are ranked. Larger ones are streamed in key order.
    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let Selection { name, limit, query, text, sort, is_descending, .. } = selection;
        let index: Index<Document> = match kvs.existing_index(name).await {
            Err(kvs::Error::Search(SearchError::NoIndex)) => {
                return Err(super::nothing_named(name));
            }
            index => index?,
        };
        let search = || match (text, query) {
            (Some(text), Some(filter)) => index.search_text(text).filter(filter),
            (Some(text), None) => index.search_text(text),
            (None, query) => index.search(query.as_deref().unwrap_or("*")),
        };
        let total = search().fresh().limit(0).await.map_err(kvs::Error::from)?.total;
        let count = usize::try_from(total).unwrap_or(usize::MAX).min(limit.unwrap_or(usize::MAX));
        let must_rank = sort.is_some() || limit.is_some_and(|limit| (limit as u64) < total);
        if must_rank && count > HITS_MAX {
            return Err(Failure::Refused(format!(
                "only {HITS_MAX} of the {total} results can be ranked; lower the limit, or export all without a limit and a sort field"
            )));
        }
        let ranked = match sort {
            Some(field) if *is_descending => search().sort_descending(field),
            Some(field) => search().sort(field),
            None => search(),
        };
        let hits: BoxStream<_, _> = match ranked.limit(count).await {
            Ok(found) => Box::pin(stream::iter(found.hits.into_iter().map(Ok))),
            // The query is valid, so the result is too large for one reply.
            Err(error) if !must_rank && !error.is_retryable() => search().stream(),
            Err(error) => return Err(kvs::Error::from(error).into()),
        };
        let fields = index.fields().await.map_err(kvs::Error::from)?;
        Ok(Export::new(json!({ "fields": fields }), [KEY], hits, |hit: Hit<Document>| {
            Ok(with_record(Row::default().with(KEY, hit.key), parse_record(hit.record.get())?))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let fields = job.declaration::<Declaration>()?.fields.ok_or_else(|| {
            job.input.refused("only an export of search results can be imported into an index; use `kvs index put`")
        })?;
        job.run(Documents { kvs: job.kvs.clone(), name: job.name.clone(), fields }).await
    }
}

#[derive(Clone)]
struct Documents {
    kvs: Kvs,
    name: String,
    fields: Fields,
}

#[async_trait]
impl Importer for Documents {
    type Item = (String, Document);

    /// Each write is a commit of the index.
    fn batch_max(&self) -> usize {
        10_000
    }

    fn key((key, _): &Self::Item) -> Option<u64> {
        Some(hash(key))
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let key = row.required(KEY)?;
        Ok((key, to_raw_value(&into_record(row)).map_err(|error| error.to_string())?))
    }

    /// An existing index keeps its fields.
    async fn begin(&mut self) -> Result {
        match self.kvs.index::<Document>(&self.name, &self.fields).await {
            Ok(_) | Err(kvs::Error::Search(SearchError::OtherFields { .. })) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn write(&mut self, documents: &[Self::Item]) -> Result<u64> {
        let index = self.kvs.existing_index::<Document>(&self.name).await?;
        let before = fresh_len(&index).await?;
        index.put(documents.to_vec()).await.map_err(kvs::Error::from)?;
        // The documents are indexed, so a failure to count them is no error.
        let all = documents.len() as u64;
        Ok(fresh_len(&index).await.map_or(all, |after| after.saturating_sub(before)))
    }
}
