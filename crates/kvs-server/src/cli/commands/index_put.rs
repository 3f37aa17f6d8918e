//! `kvs index put`: loads a file into a full-text index.

use std::collections::HashMap;
use std::path::Path;

use kvs::search::{Fields, Index};
use kvs::{Column, ColumnType, DbaError, Outcome};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_frontend::types::codec::to_text;
use kvs_frontend::types::search_request::fresh_len;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::columns::{Known, ReadOptions, RowOptions};
use kvs_transfer::counts::{Counts, KEYS_TRACKED_MAX};
use kvs_transfer::coverage::Indexed;
use kvs_transfer::documents::{Document, Documents, digest};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use super::index::existing;
use crate::cli::import_progress;
use crate::cli::input;
use crate::cli::target::Target;

/// Joins the field values that form a document's key.
const KEY_SEPARATOR: &str = "/";
/// The maximum number of attempts to index documents on a server when the outcome is unknown.
const TRIES_MAX: usize = 5;
/// Documents are indexed in batches of about this size.
const BATCH_BYTES: usize = 32 << 20;

type Batch = Vec<(String, Box<RawValue>)>;

/// Checks the documents in a file and indexes them. With `replace`, they atomically replace the index's contents.
pub(super) async fn run(
    name: &str,
    path: &Path,
    key: Vec<String>,
    replace: bool,
    (read, rows): (ReadOptions, RowOptions),
    target: &Target,
    out: &mut Output,
) -> Result {
    let source = input::source(path)?;
    let kvs = target.open().await?;
    let index = existing::<Box<RawValue>>(&kvs, name).await?;
    let fields = index.fields().await.map_err(kvs::Error::from)?;
    let bar = progress::bar(out.is_json(), "reading", Unit::Bytes, Some(0));
    let source = source.with_progress(import_progress::callback(bar.clone()));
    let mut documents =
        Documents::read(source, known(&fields, key), read, rows)?.with_untyped_keys();
    bar.set_message("checking");
    check(&mut documents, name, &fields)?;
    bar.suspend(|| documents.notes.iter().for_each(|note| message::note(note, out.is_json())));

    bar.set_message("indexing");
    let before = if replace { Some(0) } else { fresh_len(&index).await.ok() };
    let mut rest = documents.iter();
    if replace {
        let mut next = index.replacement(&fields).await.map_err(kvs::Error::from)?;
        while let Some(batch) = next_batch(&mut rest)? {
            next = next.put(batch).await.map_err(kvs::Error::from)?;
        }
        next.publish().await.map_err(kvs::Error::from)?;
    } else {
        let mut is_first = true;
        while let Some(batch) = next_batch(&mut rest)? {
            put(&index, &batch, target.connect.is_empty(), std::mem::take(&mut is_first)).await?;
        }
    }
    // The documents are indexed, so a failure to count them is no error.
    let total = documents.count as u64;
    let lengths = before.zip(fresh_len(&index).await.ok());
    let added = lengths.map_or(total, |(before, after)| after.saturating_sub(before));
    kvs.shutdown().await;
    bar.finish_and_clear();
    let Counts { records, replaced, skipped, .. } = documents.counts(added);
    let others =
        [("replaced", replaced), ("skipped", skipped)].into_iter().filter(|(_, count)| *count > 0);
    out.line(records, &Value::from_iter([("documents", records)].into_iter().chain(others)))
}

/// Derives column types from the index's fields. Those of keywords are inferred, so that dates among them sort.
fn known(fields: &Fields, key: Vec<String>) -> Known {
    let types = fields.names().filter_map(|name| {
        let kind = match name {
            _ if fields.is_integer(name) => ColumnType::Integer,
            _ if fields.is_number(name) => ColumnType::Number,
            _ if fields.is_text(name) => ColumnType::String,
            _ => return None,
        };
        Some((name.to_owned(), Column::declared(kind)))
    });
    Known { types: types.collect(), key, ..Known::default() }
}

/// Checks the documents, and rejects two whose different field values join to the same key, such as (`a/b`, `c`) and
/// (`a`, `b/c`).
fn check(documents: &mut Documents, name: &str, fields: &Fields) -> Result {
    let mut seen = HashMap::new();
    documents.check(&[Indexed::of_search(name, fields)], |document| {
        let key = key(&document.key);
        // Only a separator within a value can cause that.
        if key.matches(KEY_SEPARATOR).count() < document.key.len() || seen.len() >= KEYS_TRACKED_MAX {
            return Ok(());
        }
        let parts = digest(&document.key);
        match seen.insert(digest(&[key.as_str().into()]), (parts, document.position)) {
            Some((other, position)) if other != parts => Err(format!(
                "its key {key:?} is the same as that of {position}, although the field values differ; choose other key fields"
            )),
            _ => Ok(()),
        }
    })
}

/// Encodes the next documents, or returns `None` at the end of the file.
fn next_batch(documents: &mut impl Iterator<Item = Result<Document>>) -> Result<Option<Batch>> {
    let (mut batch, mut bytes) = (Batch::new(), 0);
    while bytes < BATCH_BYTES
        && let Some(document) = documents.next().transpose()?
    {
        let record =
            to_raw_value(&document.fields).map_err(|error| DbaError::encode("document", error))?;
        bytes += record.get().len() + size_of::<Document>();
        batch.push((key(&document.key), record));
    }
    Ok((!batch.is_empty()).then_some(batch))
}

/// Indexes a batch. On a server, a write with an unknown outcome is retried, because indexing is idempotent.
async fn put(
    index: &Index<Box<RawValue>>,
    batch: &Batch,
    is_embedded: bool,
    is_first: bool,
) -> Result {
    let mut tries = 0;
    loop {
        tries += 1;
        let all = batch.iter().map(|(key, document)| (key.as_str(), document));
        let Err(error) = index.put(all).await else { return Ok(()) };
        let is_unknown = error.outcome() == Outcome::Unknown;
        if is_first && (is_embedded || !is_unknown && tries == 1) {
            return Err(kvs::Error::from(error).into());
        }
        if is_embedded || !is_unknown || !error.is_retryable() || tries == TRIES_MAX {
            let what =
                "some documents may not have been indexed; it is safe to run the command again";
            return Err(Failure::Incomplete {
                what: what.to_owned(),
                source: Some(Box::new(error.into())),
            });
        }
    }
}

/// Builds a document's key from the values of its key fields.
fn key(parts: &[Value]) -> String {
    parts.iter().cloned().map(to_text).collect::<Vec<_>>().join(KEY_SEPARATOR)
}
