//! `kvs index` and `kvs search`: full-text indexes of JSON documents.

use std::collections::HashMap;

use kvs::search::{Hit, Index, Search, SearchError, Verified};
use kvs::{JsonRecord, Kvs, Outcome, Table};
use serde_json::{Value, json};

use crate::cli::args::{IndexCommand, SearchArgs};
use crate::cli::documents::{Document, Documents};
use crate::cli::progress;
use crate::cli::target::Target;
use crate::common::error::{self, Failure, Result};
use crate::common::index_fields::{Kind, fields};
use crate::common::output::Output;

/// Joins the field values that form a document's key.
const KEY_SEPARATOR: &str = "/";
/// The maximum number of attempts to index documents on a server when the outcome is unknown.
const TRIES_MAX: usize = 5;

pub(crate) async fn run(command: IndexCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        IndexCommand::Create { name, text, keyword, integer, number, table } => {
            let declared = [
                (Kind::Text, text),
                (Kind::Keyword, keyword),
                (Kind::Integer, integer),
                (Kind::Number, number),
            ];
            let declared = declared
                .into_iter()
                .flat_map(|(kind, fields)| fields.into_iter().map(move |field| (kind, field)));
            let fields = fields(declared).map_err(Failure::Refused)?;
            let kvs = target.open_or_create().await?;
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
            let kvs = target.open().await?;
            let index = existing(&kvs, &name).await?;
            match replace {
                true => self::replace(&index, documents).await.map_err(kvs::Error::from)?,
                false => put(&index, &documents, target.connect.is_empty()).await?,
            }
            kvs.shutdown().await;
            drop(spinner);
            out.line(all.len(), &json!({ "documents": all.len() }))
        }
        IndexCommand::List => {
            for name in target.open().await?.indexes().await? {
                out.line(&name, &json!({ "index": name }))?;
            }
            Ok(())
        }
        IndexCommand::Verify { name } => {
            let Verified { documents, files, bytes, mended, .. } =
                index(target, &name).await?.verify().await.map_err(kvs::Error::from)?;
            let plain = format!(
                "documents\t{documents}\nfiles\t{files}\nbytes\t{bytes}\nmended\t{}",
                mended.len()
            );
            out.line(plain, &json!({ "documents": documents, "files": files, "bytes": bytes, "mended": mended }))
        }
        IndexCommand::Status { name } => {
            let kvs = target.open().await?;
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
            let source = table.as_ref().zip(records);
            let source =
                source.map(|(table, records)| format!("\ntable\t{table}\nrecords\t{records}"));
            out.line(
                format_args!(
                    "documents\t{documents}\nfields\t{fields}{}",
                    source.unwrap_or_default()
                ),
                &json!({ "documents": documents, "fields": fields, "table": table, "records": records }),
            )
        }
        IndexCommand::Drop { name } => {
            if !target.open().await?.remove_index(&name).await? {
                return Err(Failure::not_found(format!("there is no index {name:?}")));
            }
            out.quiet(&json!({ "dropped": name }))
        }
    }
}

pub(crate) async fn search(args: SearchArgs, target: &Target, out: &mut Output) -> Result {
    let SearchArgs { name, query, limit, offset, sort, descending, count, highlight } = args;
    let mut search = index(target, &name).await?.search(query).limit(limit).offset(offset);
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
            let snippets =
                highlights.iter().map(|(field, part)| (field.clone(), part.html().into()));
            let snippets = Value::Object(snippets.collect());
            line.as_object_mut().map(|line| line.insert("highlights".to_owned(), snippets));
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

/// Indexes documents. On a server, a write with an unknown outcome is retried, because indexing is idempotent.
async fn put(index: &Index<Value>, documents: &[(String, &Value)], is_embedded: bool) -> Result {
    let mut tries = 0;
    loop {
        tries += 1;
        let all = documents.iter().map(|(key, document)| (key.as_str(), *document));
        let Err(error) = index.put(all).await else { return Ok(()) };
        let is_unknown = error.outcome() == Outcome::Unknown;
        if is_embedded || !is_unknown && tries == 1 {
            return Err(kvs::Error::from(error).into());
        }
        if !is_unknown || !error.is_retryable() || tries == TRIES_MAX {
            let what =
                "some documents may not have been indexed; it is safe to run the command again";
            return Err(Failure::Incomplete { what: what.to_owned(), source: Some(error.into()) });
        }
    }
}

/// Atomically replaces the contents of the index with `documents`.
async fn replace(
    index: &Index<Value>,
    documents: Vec<(String, &Value)>,
) -> Result<(), SearchError> {
    let next = index.replacement(&index.fields().await?).await?;
    next.put(documents).await?.publish().await
}

/// Rejects two documents whose different field values join to the same key, such as (`a/b`, `c`) and (`a`, `b/c`).
fn check_keys(read: &Documents, documents: &[(String, &Value)]) -> Result {
    let mut known: HashMap<&str, &Document> = HashMap::with_capacity(documents.len());
    for ((key, _), document) in documents.iter().zip(&read.all) {
        match known.insert(key, document) {
            Some(other) if other.key != document.key => {
                let problem = format!(
                    "its key {key:?} is the same as that of {}, although the field values differ; choose other key fields",
                    other.position
                );
                return Err(read.refused(document, &problem));
            }
            _ => {}
        }
    }
    Ok(())
}

async fn index(target: &Target, name: &str) -> Result<Index<Value>> {
    existing(&target.open().await?, name).await
}

async fn existing(kvs: &Kvs, name: &str) -> Result<Index<Value>> {
    match kvs.existing_index(name).await {
        Err(kvs::Error::Search(SearchError::NoIndex)) => Err(Failure::not_found(format!(
            "there is no index {name:?}: create it with `kvs index create`, or see `kvs index list`"
        ))),
        index => Ok(index?),
    }
}

/// Builds a document's key from the values of its key fields.
fn key(parts: &[Value]) -> String {
    let text = |part: &Value| part.as_str().map_or_else(|| part.to_string(), str::to_owned);
    parts.iter().map(text).collect::<Vec<_>>().join(KEY_SEPARATOR)
}
