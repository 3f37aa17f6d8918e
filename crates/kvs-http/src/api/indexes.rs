//! `/v1/indexes`: full-text indexes of JSON documents.

use std::collections::BTreeMap;

use kvs::Kvs;
use kvs::env::uncancelled;
use kvs::search::{Fields, Found, Hit, Index, IndexSource, SearchError};
use kvs_frontend::access::users::{Right, User};
use kvs_frontend::access::{check_index_source, readable_indexes};
use kvs_frontend::parse::index_fields::{Kind, fields};
use kvs_frontend::types::search_request::{SearchRequest, weight};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::auth::Caller;
use crate::idempotency::fenced::Fence;
use crate::request::{JsonBody, Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Json, JsonObject, NoContent};
use crate::rights::{check_index, forbidden};
use crate::route::{Needs, Parameter, Route};

/// An unparsed JSON document.
type Document = Box<RawValue>;

/// The names of all indexes.
#[derive(Serialize, ToSchema)]
struct IndexNames {
    indexes: Vec<String>,
}

/// The document count and the fields of an index.
#[derive(Serialize, ToSchema)]
struct IndexInfo {
    documents: u64,
    /// The type of each field: a string such as `text`, or an object with the language of stemmed text.
    #[schema(value_type = BTreeMap<String, Value>)]
    fields: Fields,
    /// The number of table records or hashes that are left out because they don't fit the fields.
    skipped: u64,
}

/// The result of a rebuild.
#[derive(Serialize, ToSchema)]
struct Rebuilt {
    /// False if the index already has the newest text analysis.
    rebuilt: bool,
}

/// A page of search results.
#[derive(Serialize, ToSchema)]
struct SearchResults {
    hits: Vec<SearchHit>,
    /// The number of matching documents.
    total: u64,
}

/// A matching document.
#[derive(Serialize, ToSchema)]
struct SearchHit {
    #[schema(value_type = JsonObject)]
    document: Document,
    /// HTML snippets, by field.
    highlights: BTreeMap<String, String>,
    key: String,
    score: f64,
}

/// Opens an index, if `user` has `right` to it.
async fn index(
    kvs: &Kvs,
    user: &User,
    right: Right,
    name: &str,
) -> Result<Index<Document>, ApiError> {
    check_index(kvs, user, right, name).await?;
    Ok(kvs.existing_index(name).await?)
}

/// Lists the names of the indexes that the user may search.
async fn list(Store(kvs): Store, Caller(user): Caller) -> ApiResult<Json<IndexNames>> {
    Ok(Json(IndexNames { indexes: readable_indexes(&kvs, &user).await? }))
}

/// The body of a create request: the fields by type, and optionally a table to index.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
struct IndexDeclaration {
    text: Vec<String>,
    keyword: Vec<String>,
    integer: Vec<String>,
    number: Vec<String>,
    table: Option<String>,
}

/// Creates an index, unless it already exists.
async fn create(
    Store(kvs): Store,
    Caller(user): Caller,
    Path(name): Path<String>,
    JsonBody(declared): JsonBody<IndexDeclaration>,
) -> ApiResult<NoContent> {
    let IndexDeclaration { text, keyword, integer, number, table } = declared;
    let source = table.clone().map_or(IndexSource::Documents, IndexSource::Table);
    check_index_source(&user, Right::Write, kvs.selected_database(), &name, &source)
        .map_err(forbidden)?;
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
        let created = match table {
            Some(table) => kvs.index_of_table::<Document>(&name, &fields, &table).await.map(drop),
            None => kvs.index::<Document>(&name, &fields).await.map(drop),
        };
        // This error describes the existing index.
        if matches!(created, Err(kvs::Error::Search(SearchError::OtherFields { .. }))) {
            check_index(&kvs, &user, Right::Read, &name).await?;
        }
        created.map_err(ApiError::from)
    });
    created.await?;
    Ok(NoContent)
}

/// Returns the document count and the fields of an index.
async fn info(
    Store(kvs): Store,
    Caller(user): Caller,
    Path(name): Path<String>,
) -> ApiResult<Json<IndexInfo>> {
    let index = index(&kvs, &user, Right::Read, &name).await?;
    let (documents, fields) = (index.len().await?, index.fields().await?);
    Ok(Json(IndexInfo { documents, fields, skipped: index.skipped().await? }))
}

/// Moves an index to the newest text analysis.
async fn rebuild(
    Store(kvs): Store,
    Caller(user): Caller,
    Path(name): Path<String>,
) -> ApiResult<Json<Rebuilt>> {
    let index = index(&kvs, &user, Right::Write, &name).await?;
    // The rebuild continues even if the client disconnects.
    let rebuilt = uncancelled(async move { index.rebuild().await }).await?;
    Ok(Json(Rebuilt { rebuilt }))
}

/// Searches an index.
async fn search(
    Store(kvs): Store,
    Caller(user): Caller,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<SearchResults>> {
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
    let search = request.on(&index(&kvs, &user, Right::Read, &name).await?);
    let Found { total, hits, .. } = search.await?;
    Ok(Json(SearchResults { hits: hits.into_iter().map(hit).collect(), total }))
}

fn hit(Hit { key, record, score, highlights, .. }: Hit<Document>) -> SearchHit {
    let highlights = highlights.into_iter().map(|(field, part)| (field, part.html()));
    SearchHit { document: record, highlights: highlights.collect(), key, score: score.into() }
}

/// Indexes a document, replacing any document with the same key.
async fn put(
    Store(kvs): Store,
    Caller(user): Caller,
    Path((name, key)): Path<(String, String)>,
    fence: Fence,
    JsonBody(JsonObject(document)): JsonBody<JsonObject>,
) -> ApiResult<NoContent> {
    fence.index(index(&kvs, &user, Right::Write, &name).await?)?.put([(key, document)]).await?;
    Ok(NoContent)
}

/// Deletes a document if it exists.
async fn delete(
    Store(kvs): Store,
    Caller(user): Caller,
    Path((name, key)): Path<(String, String)>,
    fence: Fence,
) -> ApiResult<NoContent> {
    fence.index(index(&kvs, &user, Right::Write, &name).await?)?.delete([key]).await?;
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/indexes/{index}", "create_index", "Creates a full-text index of documents, or of the records of a `table`", create)
            .needs(Needs::Write)
            .example_url("/v1/indexes/reports")
            .example_body(r#"{"text":["title"],"keyword":["team"]}"#),
        Route::put("/v1/indexes/{index}/documents/{key}", "put_document", "Indexes a document, replacing any with the same key", put)
            .needs(Needs::Write)
            .example_url("/v1/indexes/reports/documents/1")
            .example_body(r#"{"title":"Late goals","team":"Arsenal"}"#),
        Route::get("/v1/indexes", "list_indexes", "Returns the names of all indexes", list)
            .needs(Needs::Read)
            .example_response(200, r#"{"indexes":["reports"]}"#),
        Route::get("/v1/indexes/{index}", "get_index", "Returns the document count and the fields of an index", info)
            .needs(Needs::Read)
            .example_url("/v1/indexes/reports"),
        Route::get("/v1/indexes/{index}/documents", "search_index", "Searches an index, best match first", search)
            .needs(Needs::Read)
            .with(&[
                Parameter::string("query", "the search query; matches all documents by default. With `text`, it filters the hits"),
                Parameter::string("text", "text from a search box: it has no syntax, the last word is a prefix, and typos are tolerated"),
                Parameter::string("weights", "with `text`: the weights of text fields, e.g. title:3,plot:0.5"),
                Parameter::string("tie_break", "with `text`: a numeric field that orders equally good hits, greatest first"),
                Parameter::flag("fresh", "waits until all earlier writes are searchable"),
                Parameter::string("sort", "sorts by this field"),
                Parameter::DESCENDING,
                Parameter::flag("highlight", "returns HTML snippets with the matched words marked"),
                Parameter::integer("offset", "number of hits to skip"),
                Parameter::LIMIT,
            ])
            .example_url("/v1/indexes/reports/documents?query=goals&sort=team")
            .example_response(200, r#"{"total":1,"hits":[{"key":"1","document":{"title":"Late goals","team":"Arsenal"},"score":0.0,"highlights":{}}]}"#),
        Route::post("/v1/indexes/{index}/rebuild", "rebuild_index", "Moves an index of an earlier release to the newest text analysis", rebuild)
            .needs(Needs::Write)
            .example_url("/v1/indexes/reports/rebuild")
            .example_response(200, r#"{"rebuilt":false}"#),
        Route::delete("/v1/indexes/{index}/documents/{key}", "delete_document", "Deletes a document if it exists", delete)
            .needs(Needs::Write)
            .example_url("/v1/indexes/reports/documents/1"),
    ]
}
