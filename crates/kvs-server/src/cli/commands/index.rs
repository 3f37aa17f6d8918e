//! `kvs index` and `kvs search`: full-text indexes of JSON documents.

use std::collections::HashMap;

use kvs::search::{Hit, Index, Search, SearchError, Verified};
use kvs::{JsonRecord, Kvs, Outcome, Table};
use serde_json::{Value, json};

use crate::cli::args::{IndexCommand, SearchArgs};
use crate::cli::documents::{Document, Documents};
use crate::cli::progress;
use crate::cli::target::Place;
use crate::common::error::{self, Failure, Result};
use crate::common::index_fields::{Kind, fields};
use crate::common::output::Output;

/// What is between the parts of a key.
const BETWEEN: &str = "/";
/// How often documents are put on a server if it isn't known whether they are in the index.
const TRIES_MAX: usize = 5;

pub(crate) async fn run(command: IndexCommand, place: &Place, out: &mut Output) -> Result {
    match command {
        IndexCommand::Create { name, text, keyword, integer, number, table } => {
            let said = [
                (Kind::Text, text),
                (Kind::Keyword, keyword),
                (Kind::Integer, integer),
                (Kind::Number, number),
            ];
            let said = said
                .into_iter()
                .flat_map(|(kind, fields)| fields.into_iter().map(move |field| (kind, field)));
            let fields = fields(said).map_err(Failure::Refused)?;
            let kvs = place.open_or_create().await?;
            match table {
                Some(table) => kvs.index_of_table::<Value>(&name, &fields, &table).await?,
                None => kvs.index(&name, &fields).await?,
            };
            out.quiet(&json!({ "index": name }))
        }
        IndexCommand::Put { name, path, key, replace } => {
            let read = Documents::read(&path, &key)?;
            read.notes.iter().for_each(|note| error::note(note, out.is_json()));
            let all = &read.all;
            let documents: Vec<_> = all.iter().map(|it| (self::key(&it.key), &it.value)).collect();
            check_keys(&read, &documents)?;
            let spinner = progress::spinner(out.is_json(), "indexing");
            let kvs = place.open().await?;
            let index = existing(&kvs, &name).await?;
            match replace {
                true => self::replace(&index, documents).await.map_err(kvs::Error::from)?,
                false => put(&index, &documents, place.connect.is_empty()).await?,
            }
            kvs.shutdown().await;
            drop(spinner);
            out.line(all.len(), &json!({ "documents": all.len() }))
        }
        IndexCommand::List => {
            for name in place.open().await?.indexes().await? {
                out.line(&name, &json!({ "index": name }))?;
            }
            Ok(())
        }
        IndexCommand::Verify { name } => {
            let Verified { documents, files, bytes, mended, .. } =
                index(place, &name).await?.verify().await.map_err(kvs::Error::from)?;
            let plain = format!(
                "documents\t{documents}\nfiles\t{files}\nbytes\t{bytes}\nmended\t{}",
                mended.len()
            );
            out.line(plain, &json!({ "documents": documents, "files": files, "bytes": bytes, "mended": mended }))
        }
        IndexCommand::Status { name } => {
            let kvs = place.open().await?;
            let index = existing(&kvs, &name).await?;
            let documents = index.len().await.map_err(kvs::Error::from)?;
            let fields = index.fields().await.map_err(kvs::Error::from)?;
            let table = index.table().await.map_err(kvs::Error::from)?;
            let records = match &table {
                Some(table) => {
                    let table: Table<Value, JsonRecord> = kvs.entities().existing_table(&**table);
                    Some(table.len().await?)
                }
                None => None,
            };
            let follows = table.as_ref().zip(records);
            let follows =
                follows.map(|(table, records)| format!("\ntable\t{table}\nrecords\t{records}"));
            out.line(
                format_args!(
                    "documents\t{documents}\nfields\t{fields}{}",
                    follows.unwrap_or_default()
                ),
                &json!({ "documents": documents, "fields": fields, "table": table, "records": records }),
            )
        }
        IndexCommand::Drop { name } => {
            if !place.open().await?.remove_index(&name).await? {
                return Err(Failure::not_found(format!("there is no index {name:?}")));
            }
            out.quiet(&json!({ "dropped": name }))
        }
    }
}

pub(crate) async fn search(args: SearchArgs, place: &Place, out: &mut Output) -> Result {
    let SearchArgs { name, query, limit, offset, sort, descending, count, highlight } = args;
    let mut search = index(place, &name).await?.search(query).limit(limit).offset(offset);
    search = match sort {
        Some(field) if descending => search.sort_descending(field),
        Some(field) => search.sort(field),
        None => search,
    };
    search = count.into_iter().fold(search, Search::count);
    search = if highlight { search.highlight() } else { search };
    let found = search.await.map_err(kvs::Error::from)?;
    out.line(format_args!("{} found", found.total), &json!({ "total": found.total }))?;
    for Hit { key, record, score, highlights, .. } in found.hits {
        let mut line = json!({ "key": key, "record": record, "score": score });
        if highlight {
            let shown = highlights.iter().map(|(field, part)| (field.clone(), part.html().into()));
            let shown = Value::Object(shown.collect());
            line.as_object_mut().map(|line| line.insert("highlights".to_owned(), shown));
        }
        out.line(format_args!("{key}\t{record}"), &line)?;
        if !out.is_json() {
            for (field, part) in highlights {
                out.plain(format_args!("\t{field}: {}", part.marked("[", "]")))?;
            }
        }
    }
    for (field, keywords) in found.counts {
        for (keyword, documents) in keywords {
            let line = json!({ "field": field, "keyword": keyword, "documents": documents });
            out.line(format_args!("{documents}\t{field}\t{keyword}"), &line)?;
        }
    }
    Ok(())
}

/// Puts documents. On a server those that may be in the index are put again: whoever puts a file wants it there.
async fn put(index: &Index<Value>, documents: &[(String, &Value)], is_embedded: bool) -> Result {
    let mut tries = 0;
    loop {
        tries += 1;
        let all = documents.iter().map(|(key, document)| (key.as_str(), *document));
        let Err(error) = index.put(all).await else { return Ok(()) };
        let is_unsure = error.outcome() == Outcome::Unknown;
        if is_embedded || !is_unsure && tries == 1 {
            return Err(kvs::Error::from(error).into());
        }
        if !is_unsure || !error.is_retryable() || tries == TRIES_MAX {
            let what =
                "some documents may not be in the index; putting all of them again is harmless";
            return Err(Failure::Incomplete { what: what.to_owned(), source: Some(error.into()) });
        }
    }
}

/// Puts documents in the place of all that the index has.
async fn replace(
    index: &Index<Value>,
    documents: Vec<(String, &Value)>,
) -> Result<(), SearchError> {
    let next = index.replacement(&index.fields().await?).await?;
    next.put(documents).await?.publish().await
}

/// Refuses documents with the same key if the values that make it are others, as `a/b` and `c`, and `a` and `b/c`.
fn check_keys(read: &Documents, documents: &[(String, &Value)]) -> Result {
    let mut known: HashMap<&str, &Document> = HashMap::with_capacity(documents.len());
    for ((key, _), document) in documents.iter().zip(&read.all) {
        match known.insert(key, document) {
            Some(other) if other.key != document.key => {
                let problem = format!(
                    "its key is {key:?}, as that of {}, though the values are others: take other fields",
                    other.place
                );
                return Err(read.refused(document, &problem));
            }
            _ => {}
        }
    }
    Ok(())
}

async fn index(place: &Place, name: &str) -> Result<Index<Value>> {
    existing(&place.open().await?, name).await
}

async fn existing(kvs: &Kvs, name: &str) -> Result<Index<Value>> {
    match kvs.existing_index(name).await {
        Err(kvs::Error::Search(SearchError::NoIndex)) => Err(Failure::not_found(format!(
            "there is no index {name:?}: `kvs index create` makes one, `kvs index list` shows them"
        ))),
        index => Ok(index?),
    }
}

/// The key of a document, from the values of its fields.
fn key(parts: &[Value]) -> String {
    let text = |part: &Value| part.as_str().map_or_else(|| part.to_string(), str::to_owned);
    parts.iter().map(text).collect::<Vec<_>>().join(BETWEEN)
}
