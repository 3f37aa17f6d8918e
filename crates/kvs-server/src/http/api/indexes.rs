//! `/v1/indexes`: full-text indexes of JSON documents.

use kvs::Kvs;
use kvs::env::uncancelled;
use kvs::search::{Found, Hit, Index};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::common::index_fields::{Kind, fields};
use crate::common::search_request::{SearchRequest, weight};
use crate::http::request::{JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content};

/// An unparsed JSON document.
type Document = Box<RawValue>;

async fn index(kvs: &Kvs, name: &str) -> Result<Index<Document>, ApiError> {
    Ok(kvs.existing_index(name).await?)
}

/// Lists the names of all indexes.
pub(in crate::http) async fn list(Store(kvs): Store) -> ApiResult {
    json(json!({ "indexes": kvs.indexes().await? }))
}

/// The body of a create request: the fields by type, and optionally a table to index.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(in crate::http) struct CreateRequest {
    text: Vec<String>,
    keyword: Vec<String>,
    integer: Vec<String>,
    number: Vec<String>,
    table: Option<String>,
}

/// Creates an index, unless it already exists.
pub(in crate::http) async fn create(
    Store(kvs): Store,
    Path(name): Path<String>,
    JsonBody(declared): JsonBody<CreateRequest>,
) -> ApiResult {
    let CreateRequest { text, keyword, integer, number, table } = declared;
    let declared = [
        (Kind::Text, text),
        (Kind::Keyword, keyword),
        (Kind::Integer, integer),
        (Kind::Number, number),
    ];
    let declared = declared
        .into_iter()
        .flat_map(|(kind, names)| names.into_iter().map(move |name| (kind, name)));
    let fields = fields(declared).map_err(ApiError::bad_request)?;
    // Building the index continues even if the client disconnects.
    let created = uncancelled(async move {
        match table {
            Some(table) => kvs.index_of_table::<Document>(&name, &fields, &table).await.map(drop),
            None => kvs.index::<Document>(&name, &fields).await.map(drop),
        }
    });
    created.await?;
    no_content()
}

/// Returns the document count and the fields of an index.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let index = index(&kvs, &name).await?;
    let (documents, fields) = (index.len().await?, index.fields().await?);
    json(json!({ "documents": documents, "fields": fields }))
}

/// Moves an index to the newest text analysis.
pub(in crate::http) async fn rebuild(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let index = index(&kvs, &name).await?;
    // The rebuild continues even if the client disconnects.
    let rebuilt = uncancelled(async move { index.rebuild().await }).await?;
    json(json!({ "rebuilt": rebuilt }))
}

/// Searches an index.
pub(in crate::http) async fn search(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (text, query) = (parameters.take("text"), parameters.take("query"));
    let is_text = text.is_some();
    let (query, filter) = match text {
        Some(text) => (text, query),
        None => (query.unwrap_or_else(|| "*".to_owned()), None),
    };
    let weights = parameters.take("weights");
    let weights = weights.iter().flat_map(|all| all.split_terminator(',')).map(weight);
    let request = SearchRequest {
        query,
        is_text,
        weights: weights.collect::<Result<_, _>>().map_err(ApiError::bad_request)?,
        tie_break: parameters.take("tie_break"),
        filter,
        is_fresh: parameters.flag("fresh")?,
        limit: Some(parameters.limit()?),
        offset: parameters.parse("offset")?.unwrap_or(0),
        sort: parameters.take("sort"),
        is_descending: parameters.flag("descending")?,
        counts: Vec::new(),
        highlights: parameters.flag("highlight")?,
    };
    let search = request.on(&index(&kvs, &name).await?);
    let Found { total, hits, .. } = search.await?;
    json(json!({ "total": total, "hits": hits.iter().map(to_json).collect::<Vec<_>>() }))
}

fn to_json(hit: &Hit<Document>) -> Value {
    let highlights = hit.highlights.iter().map(|(field, part)| (field.clone(), part.html().into()));
    let highlights: Map<_, _> = highlights.collect();
    json!({ "key": hit.key, "document": hit.record, "score": hit.score, "highlights": highlights })
}

/// Indexes a document, replacing any document with the same key.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    JsonBody(document): JsonBody<Document>,
) -> ApiResult {
    index(&kvs, &name).await?.put([(key, document)]).await?;
    no_content()
}

/// Deletes a document if it exists.
pub(in crate::http) async fn delete(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult {
    index(&kvs, &name).await?.delete([key]).await?;
    no_content()
}
