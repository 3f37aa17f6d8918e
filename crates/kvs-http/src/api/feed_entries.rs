//! The routes of `/v1/feeds` for times, keys, revisions and retention.

use std::time::Duration;

use kvs::{AddOptions, Added, Condition, Eid, EntryRef, Feed, FeedItem, Raw, Retention, Written};
use kvs_frontend::types::feed::reply::{self, FeedEntry, FeedEntryPage, FeedInfo, WrittenEntry};
use kvs_frontend::types::feed::{FeedHandle, query};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::feeds::{missing, reader};
use crate::preconditions::{self, Preconditions};
use crate::request::{FullBody, JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiResult, Json, NoContent, Upserted, page};
use crate::route::{Parameter, Route};

/// The result of setting a retention.
#[derive(Serialize, ToSchema)]
struct Trimmed {
    /// The number of entries that were removed.
    trimmed: u64,
}

/// How many entries a feed keeps, and for how long. An absent limit keeps all.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FeedRetention {
    max_entries: Option<u64>,
    max_age_ms: Option<u64>,
}

async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<FeedEntryPage>> {
    let (since, until) = (parameters.parse("since")?, parameters.parse("until")?);
    let (from, limit) = (parameters.parse("from")?, parameters.limit()?);
    let range = query::range(since, until, from, parameters.flag("oldest_first")?);
    let size = |item: &FeedItem<Raw>| item.value.0.len();
    let query = |feed: Feed<Raw>| page(feed.items(range), limit, size);
    let ((items, next), renderer) = reader(&kvs, &feed).read(query).await?;
    Ok(Json(renderer.page(items, next.map(|item| item.eid))))
}

/// Returns an entry. `K` is its ID or its key.
async fn get<K: Into<EntryRef>>(
    Store(kvs): Store,
    Path((name, entry)): Path<(String, K)>,
) -> ApiResult<Json<FeedEntry>> {
    let entry: &EntryRef = &entry.into();
    let item = |feed: Feed<Raw>| async move { feed.item(entry.clone()).await };
    let (item, renderer) = reader(&kvs, &name).read(item).await?;
    Ok(Json(renderer.item(&item.ok_or_else(|| missing(&name, entry))?)))
}

async fn put(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    preconditions: Preconditions,
    body: FullBody,
) -> ApiResult<Upserted<WrittenEntry>> {
    let condition = preconditions.on_existence().ok_or_else(|| preconditions.unsupported())?;
    let (key, value) = (&key, body.text("an entry")?);
    let write = |feed: Feed<Raw>, value: Raw| async move {
        let key = key.clone();
        match condition {
            Condition::Always => feed.put(key, &value).await.map(Some),
            Condition::IfAbsent => {
                feed.add_with(&value, AddOptions::default().key(key)).await.map(|added| match added
                {
                    Added::New(eid) => Some(Written { eid, revision: 1 }),
                    Added::Exists(_) | Added::Conflict { .. } => None,
                })
            }
            _ => feed.edit(EntryRef::Key(key), &value).await,
        }
    };
    let written =
        FeedHandle::new(kvs.entities(), name.as_bytes(), options).write(&value, write).await?;
    let written = written.ok_or_else(preconditions::failed)?;
    Ok(Upserted { is_created: written.revision == 1, body: reply::written(written) })
}

async fn edit(
    Store(kvs): Store,
    Path((name, eid)): Path<(String, Eid)>,
    WriteOptions(options): WriteOptions,
    body: FullBody,
) -> ApiResult<Json<WrittenEntry>> {
    let value = body.text("an entry")?;
    let edit =
        |feed: Feed<Raw>, value: Raw| async move { feed.edit(EntryRef::from(eid), &value).await };
    let written =
        FeedHandle::new(kvs.entities(), name.as_bytes(), options).write(&value, edit).await?;
    Ok(Json(reply::written(written.ok_or_else(|| missing(&name, &eid.into()))?)))
}

async fn remove(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
) -> ApiResult<NoContent> {
    let (feed, entry) = (kvs.feed::<Raw>(&*name).with(options), EntryRef::Key(key));
    feed.remove_item(entry.clone()).await?.ok_or_else(|| missing(&name, &entry))?;
    Ok(NoContent)
}

async fn info(Store(kvs): Store, Path(feed): Path<String>) -> ApiResult<Json<FeedInfo>> {
    Ok(Json(reply::info(kvs.feed::<Raw>(&*feed).info().await?)))
}

async fn retain(
    Store(kvs): Store,
    Path(feed): Path<String>,
    WriteOptions(options): WriteOptions,
    JsonBody(FeedRetention { max_entries, max_age_ms }): JsonBody<FeedRetention>,
) -> ApiResult<Json<Trimmed>> {
    let retention = Retention { max_entries, max_age: max_age_ms.map(Duration::from_millis) };
    let trimmed = kvs.feed::<Raw>(&*feed).with(options).set_retention(retention).await?;
    Ok(Json(Trimmed { trimmed }))
}

/// Returns the routes. Their examples run in this order.
pub(crate) fn routes() -> Vec<Route> {
    const ENTRY: &str =
        r#"{"eid":1,"time_ms":1780167600000,"key":"goal-1","revision":2,"value":"12' Rice"}"#;
    vec![
        Route::put("/v1/feeds/{feed}/retention", "set_feed_retention", "Sets how many entries a feed keeps and for how long, and returns how many this trims; `{}` keeps all", retain)
            .example_url("/v1/feeds/final/retention")
            .example_body(r#"{"max_entries":1000,"max_age_ms":604800000}"#)
            .example_response(200, r#"{"trimmed":0}"#),
        Route::put("/v1/feeds/{feed}/keys/{key}", "put_feed_entry_by_key", "Replaces the value of the entry with a key, or appends an entry; with `If-Match: *` it only replaces, and with `If-None-Match: *` it only appends", put)
            .small()
            .example_url("/v1/feeds/final/keys/goal-1")
            .example_body("12' Saka")
            .example_response(201, r#"{"eid":1,"revision":1}"#),
        Route::put("/v1/feeds/{feed}/entries/{eid}", "edit_feed_entry", "Replaces the value of an entry", edit)
            .small()
            .example_url("/v1/feeds/final/entries/1")
            .example_body("12' Rice")
            .example_response(200, r#"{"eid":1,"revision":2}"#),
        Route::get("/v1/feeds/{feed}/entries", "list_feed_entries", "Returns a page of entries with their times, keys and revisions", list)
            .with(&[
                Parameter::string("since", "only entries added at or after this time: a date or timestamp (in UTC unless it has an offset), Unix milliseconds, or @ and Unix seconds"),
                Parameter::string("until", "only entries added before this time"),
                Parameter::flag("oldest_first", "reverses the order; the default is newest first"),
                Parameter::integer("from", "ID of the first entry to return"),
                Parameter::LIMIT,
            ])
            .example_url("/v1/feeds/final/entries?since=2020-01-01&oldest_first")
            .example_response(200, r#"{"entries":[{"eid":1,"time_ms":1780167600000,"key":"goal-1","revision":2,"value":"12' Rice"}],"next":null}"#),
        Route::get("/v1/feeds/{feed}/entries/{eid}", "get_feed_entry", "Returns an entry with its time, key and revision", get::<Eid>)
            .example_url("/v1/feeds/final/entries/1")
            .example_response(200, ENTRY),
        Route::get("/v1/feeds/{feed}/keys/{key}", "get_feed_entry_by_key", "Returns the entry with a key", get::<String>)
            .example_url("/v1/feeds/final/keys/goal-1")
            .example_response(200, ENTRY),
        Route::get("/v1/feeds/{feed}/info", "get_feed_info", "Returns a feed's `len`, `head`, `max_entries` and `max_age_ms`, and the `position` after its latest change", info)
            .small()
            .example_url("/v1/feeds/final/info"),
        Route::delete("/v1/feeds/{feed}/keys/{key}", "remove_feed_entry_by_key", "Removes the entry with a key", remove)
            .small()
            .example_url("/v1/feeds/final/keys/goal-1"),
    ]
}
