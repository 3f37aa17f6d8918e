//! `/v1/feeds`: entries by id. [`feed_entries`](super::feed_entries) has times, keys and retention.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{AddOptions, Added, CallOptions, DbaError, Eid, Entry, EntryRef, Feed, Kvs, Raw};
use kvs_frontend::types::codec::Codec;
use kvs_frontend::types::feed::reply::FeedValue;
use kvs_frontend::types::feed::{self, FeedHandle};
use kvs_frontend::types::reply::Lazy;
use serde::Serialize;
use utoipa::ToSchema;

use crate::operation::{Content, Describe, Operation};
use crate::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent, Streamed, Upserted, page};
use crate::route::{Parameter, Route};
use crate::transfer::Transfer;

/// A page of a feed.
#[derive(Serialize, ToSchema)]
struct FeedPage {
    #[schema(value_type = Vec<FeedValue>)]
    entries: Lazy<FeedValue>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
}

/// The entry that was appended, or that already has the key.
#[derive(Serialize, ToSchema)]
struct AddedEntry {
    eid: u64,
    /// Present if an entry already has the key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    exists: bool,
}

/// A line of text per entry.
struct Lines;

impl Describe for Lines {
    fn describe(operation: &mut Operation) {
        operation.respond(StatusCode::OK, &[Content::text("text/plain")], &[]);
    }
}

/// Returns a page of entries, newest first.
async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<FeedPage>> {
    let (from, limit) = (parameters.parse("from")?.map(Eid), parameters.limit()?);
    let size = |entry: &Entry<Raw>| entry.value.0.len();
    let query = |feed: Feed<Raw>| page(feed.all(from), limit, size);
    let ((entries, next), renderer) = reader(&kvs, &feed).read(query).await?;
    let entries = Lazy::new(entries, move |entry| renderer.entry(entry));
    Ok(Json(FeedPage { entries, next: next.map(|entry| entry.eid.0) }))
}

/// Streams all entries as lines of text, newest first.
async fn text(
    transfer: Transfer,
    Store(kvs): Store,
    Path(feed): Path<String>,
) -> ApiResult<Streamed<Lines>> {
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
    Ok(Streamed::new(([(CONTENT_TYPE, "text/plain; charset=utf-8")], transfer.send(lines))))
}

/// Appends an entry, unless its key exists or the head isn't the expected one.
async fn add(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    body: FullBody,
) -> ApiResult<Upserted<AddedEntry>> {
    let (key, if_head) = (parameters.take("key"), parameters.parse("if_head")?.map(Eid));
    let (value, conditions) = (body.text("an entry")?, AddOptions { key, if_head });
    let add = |feed: Feed<Raw>, value: Raw| feed::add(feed, value, conditions.clone());
    let added = Codec::new(kvs.entities(), name).with(options).write_entry(&value, add).await?;
    let (Eid(eid), exists) = match added {
        Added::New(eid) => (eid, false),
        Added::Exists(eid) => (eid, true),
        Added::Conflict { head } => {
            return Err(ApiError::new(StatusCode::CONFLICT, feed::conflict(head)));
        }
    };
    Ok(Upserted { is_created: !exists, body: AddedEntry { eid, exists } })
}

/// Returns an entry.
async fn get(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult<Json<FeedValue>> {
    let get = |feed: Feed<Raw>| async move { feed.get(Eid(eid)).await };
    let (entry, renderer) = reader(&kvs, &feed).read(get).await?;
    match entry {
        Some(entry) => Ok(Json(renderer.entry(&entry))),
        None => Err(missing(&feed, &Eid(eid).into())),
    }
}

/// Removes an entry.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((feed, eid)): Path<(String, u64)>,
) -> ApiResult<NoContent> {
    match kvs.feed::<Raw>(&*feed).with(options).remove(Eid(eid)).await? {
        true => Ok(NoContent),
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

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/feeds/{feed}", "add_feed_entry", "Appends an entry and returns its ID", add)
            .small()
            .with(&[
                Parameter::string("key", "the entry's key; if an entry has it, the status is 200 and nothing changes"),
                Parameter::integer("if_head", "fails with 409 unless this is the last ID that the feed has assigned; 0 for a new feed"),
            ])
            .example_url("/v1/feeds/match%2F7")
            .example_body("12' Saka")
            .example_response(201, r#"{"eid":1}"#),
        Route::get("/v1/feeds/{feed}", "list_feed_values", "Returns a page of entries, newest first", list)
            .with(&[Parameter::integer("from", "ID of the first entry to return"), Parameter::LIMIT])
            .example_url("/v1/feeds/match%2F7?limit=10")
            .example_response(200, r#"{"entries":[{"eid":1,"value":"12' Saka"}],"next":null}"#),
        Route::get("/v1/feeds/{feed}/text", "get_feed_text", "Streams all entries as lines of text, newest first", text)
            .example_url("/v1/feeds/match%2F7/text")
            .example_response(200, "1\t12' Saka\n"),
        Route::get("/v1/feeds/{feed}/{eid}", "get_feed_value", "Returns an entry", get)
            .example_url("/v1/feeds/match%2F7/1")
            .example_response(200, r#"{"eid":1,"value":"12' Saka"}"#),
        Route::delete("/v1/feeds/{feed}/{eid}", "remove_feed_entry", "Removes an entry", remove)
            .small()
            .example_url("/v1/feeds/match%2F7/1"),
    ]
}
