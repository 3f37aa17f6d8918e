//! `/v1/feeds`: feeds of strings.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{Eid, Entry, Raw, Value as _};
use serde_json::{Value, json};

use crate::common::limits;
use crate::http::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, created, json, no_content, page};
use crate::http::transfer::Transfer;

/// Converts an entry to JSON. An entry that is not a string has a null `value` and a `readable` preview.
fn to_json(Entry { eid: Eid(eid), value: Raw(bytes) }: &Entry<Raw>) -> Value {
    match String::from_bytes(bytes) {
        Ok(text) => json!({ "eid": eid, "value": text }),
        Err(_) => json!({ "eid": eid, "value": null, "readable": readable(bytes) }),
    }
}

/// Returns the runs of three or more printable characters in `bytes`.
fn readable(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let parts = text.split(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER);
    let parts: Vec<_> = parts.map(str::trim).filter(|part| part.chars().nth(2).is_some()).collect();
    parts.join(" · ")
}

/// Returns a page of entries, newest first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.map(Eid), parameters.limit()?);
    let entries = kvs.feed::<Raw>(&*feed).all(from);
    let (entries, next) = page(entries, limit, |entry| entry.value.0.len()).await?;
    let entries: Vec<_> = entries.iter().map(to_json).collect();
    json(json!({ "entries": entries, "next": next.map(|entry| entry.eid.0) }))
}

/// Streams all entries as lines of text, newest first.
pub(in crate::http) async fn text(
    transfer: Transfer,
    Store(kvs): Store,
    Path(feed): Path<String>,
) -> ApiResult {
    let mut entries = kvs.feed::<String>(&*feed).all(None);
    // An error on the first entry still gets a status code. A later error can only cut the response short.
    let first = entries.try_next().await.map_err(ApiError::reading("feed", &feed))?;
    let line = |entry: Entry<String>| format!("{}\t{}\n", entry.eid.0, entry.value);
    let lines = stream::iter(first.map(Ok)).chain(entries).map_ok(line);
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], transfer.send(lines)).into_response())
}

/// Appends an entry.
pub(in crate::http) async fn add(
    Store(kvs): Store,
    Path(feed): Path<String>,
    WriteOptions(options): WriteOptions,
    body: FullBody,
) -> ApiResult {
    let length = body.0.len();
    let added = kvs.feed(&*feed).with(options).add(&body.text("an entry")?).await;
    let Eid(eid) = added.map_err(limits::for_string(length))?;
    created(json!({ "eid": eid }))
}

/// Returns an entry.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult {
    match kvs.feed::<Raw>(&*feed).get(Eid(eid)).await? {
        Some(entry) => json(to_json(&entry)),
        None => Err(missing(&feed, eid)),
    }
}

/// Removes an entry.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult {
    match kvs.feed::<Raw>(&*feed).remove(Eid(eid)).await? {
        true => no_content(),
        false => Err(missing(&feed, eid)),
    }
}

fn missing(feed: &str, eid: u64) -> ApiError {
    ApiError::not_found(format!("the feed {feed:?} has no entry {eid}"))
}
