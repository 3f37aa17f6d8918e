//! `/v1/feeds`: entries by id. [`feed_entries`](super::feed_entries) has times, keys and retention.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{AddOptions, Added, CallOptions, DbaError, Eid, Entry, EntryRef, Feed, Kvs, Raw};
use serde_json::json;

use crate::common::feed::{self, FeedHandle};
use crate::common::tree::Tree;
use crate::http::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, created, json, no_content, page};
use crate::http::transfer::Transfer;

/// Returns a page of entries, newest first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.map(Eid), parameters.limit()?);
    let size = |entry: &Entry<Raw>| entry.value.0.len();
    let query = |feed: Feed<Raw>| page(feed.all(from), limit, size);
    let ((entries, next), renderer) = reader(&kvs, &feed).read(query).await?;
    let entries: Vec<_> = entries.iter().map(|entry| Tree::Map(renderer.entry(entry))).collect();
    json(json!({ "entries": entries, "next": next.map(|entry| entry.eid.0) }))
}

/// Streams all entries as lines of text, newest first.
pub(in crate::http) async fn text(
    transfer: Transfer,
    Store(kvs): Store,
    Path(feed): Path<String>,
) -> ApiResult {
    let start = |feed: Feed<Raw>| async move {
        let mut entries = feed.all(None).fuse();
        let first = entries.try_next().await?;
        Ok::<_, DbaError>(stream::iter(first.map(Ok)).chain(entries).boxed())
    };
    let (entries, renderer) = reader(&kvs, &feed).read(start).await?;
    let mut lines = entries.map(move |entry| {
        let Entry { eid, value } = entry?;
        renderer.value(&value).map(|value| format!("{eid}\t{value}\n"))
    });
    // An error on the first entry still gets a status code. A later error can only cut the response short.
    let first = lines.try_next().await.map_err(ApiError::reading("feed", &feed))?;
    let lines = stream::iter(first.map(Ok)).chain(lines);
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], transfer.send(lines)).into_response())
}

/// Appends an entry, unless its key exists or the head isn't the expected one.
pub(in crate::http) async fn add(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    body: FullBody,
) -> ApiResult {
    let (key, if_head) = (parameters.take("key"), parameters.parse("if_head")?.map(Eid));
    let (value, conditions) = (body.text("an entry")?, AddOptions { key, if_head });
    let add = |feed: Feed<Raw>, value: Raw| feed::add(feed, value, conditions.clone());
    let added =
        FeedHandle::new(kvs.entities(), name.as_bytes(), options).write(&value, add).await?;
    match added {
        Added::New(eid) => created(json!({ "eid": eid })),
        Added::Exists(eid) => json(json!({ "eid": eid, "exists": true })),
        Added::Conflict { head } => Err(ApiError::new(StatusCode::CONFLICT, feed::conflict(head))),
    }
}

/// Returns an entry.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult {
    let get = |feed: Feed<Raw>| async move { feed.get(Eid(eid)).await };
    let (entry, renderer) = reader(&kvs, &feed).read(get).await?;
    match entry {
        Some(entry) => json(Tree::Map(renderer.entry(&entry))),
        None => Err(missing(&feed, &Eid(eid).into())),
    }
}

/// Removes an entry.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult {
    match kvs.feed::<Raw>(&*feed).remove(Eid(eid)).await? {
        true => no_content(),
        false => Err(missing(&feed, &Eid(eid).into())),
    }
}

/// Returns a handle with the default options.
pub(super) fn reader(kvs: &Kvs, name: &str) -> FeedHandle {
    FeedHandle::new(kvs.entities(), name.as_bytes(), CallOptions::default())
}

pub(super) fn missing(name: &str, entry: &EntryRef) -> ApiError {
    ApiError::not_found(format!("the {}", feed::missing(name, entry)))
}
