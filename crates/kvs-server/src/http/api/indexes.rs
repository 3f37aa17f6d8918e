//! Full-text indexes of JSON documents.

use kvs::Kvs;
use kvs::env::uncancelled;
use kvs::search::{Found, Hit, Index};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::common::index_fields::{Kind, fields};
use crate::http::request::{Given, Parameters, Path, Store};
use crate::http::response::{Answer, Refused, done, json};

/// A document as it is.
type Document = Box<RawValue>;

async fn index(kvs: &Kvs, name: &str) -> Result<Index<Document>, Refused> {
    Ok(kvs.existing_index(name).await?)
}

/// The names of all indexes.
pub(in crate::http) async fn list(Store(kvs): Store) -> Answer {
    json(json!({ "indexes": kvs.indexes().await? }))
}

/// What an index is to have: fields by their kinds, or a table whose records it finds.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(in crate::http) struct Declared {
    text: Vec<String>,
    keyword: Vec<String>,
    integer: Vec<String>,
    number: Vec<String>,
    table: Option<String>,
}

/// Makes an index; nothing changes if it is there.
pub(in crate::http) async fn create(
    Store(kvs): Store,
    Path(name): Path<String>,
    Given(declared): Given<Declared>,
) -> Answer {
    let Declared { text, keyword, integer, number, table } = declared;
    let said = [
        (Kind::Text, text),
        (Kind::Keyword, keyword),
        (Kind::Integer, integer),
        (Kind::Number, number),
    ];
    let said =
        said.into_iter().flat_map(|(kind, names)| names.into_iter().map(move |name| (kind, name)));
    let fields = fields(said).map_err(Refused::bad)?;
    // It may take longer than the client waits.
    let made = uncancelled(async move {
        match table {
            Some(table) => kvs.index_of_table::<Document>(&name, &fields, &table).await.map(drop),
            None => kvs.index::<Document>(&name, &fields).await.map(drop),
        }
    });
    made.await?;
    done()
}

/// How many documents an index has, and its fields.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> Answer {
    let index = index(&kvs, &name).await?;
    let (documents, fields) = (index.len().await?, index.fields().await?);
    json(json!({ "documents": documents, "fields": fields }))
}

/// Finds documents.
pub(in crate::http) async fn search(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let query = parameters.take("query").unwrap_or_else(|| "*".to_owned());
    let mut search = index(&kvs, &name).await?.search(query).limit(parameters.limit()?);
    if let Some(offset) = parameters.parse("offset")? {
        search = search.offset(offset);
    }
    let is_descending = parameters.flag("descending")?;
    search = match parameters.take("sort") {
        Some(field) if is_descending => search.sort_descending(field),
        Some(field) => search.sort(field),
        None => search,
    };
    if parameters.flag("highlight")? {
        search = search.highlight();
    }
    let Found { total, hits, .. } = search.await?;
    json(json!({ "total": total, "hits": hits.iter().map(shown).collect::<Vec<_>>() }))
}

fn shown(hit: &Hit<Document>) -> Value {
    let highlights = hit.highlights.iter().map(|(field, part)| (field.clone(), part.html().into()));
    let highlights: Map<_, _> = highlights.collect();
    json!({ "key": hit.key, "document": hit.record, "score": hit.score, "highlights": highlights })
}

/// Indexes a document in place of the one with its key.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    Given(document): Given<Document>,
) -> Answer {
    index(&kvs, &name).await?.put([(key, document)]).await?;
    done()
}

/// Removes a document, if it is there.
pub(in crate::http) async fn delete(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> Answer {
    index(&kvs, &name).await?.delete([key]).await?;
    done()
}
