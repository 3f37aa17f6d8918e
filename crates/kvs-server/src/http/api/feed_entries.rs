//! The routes of `/v1/feeds` for times, keys, revisions and retention. They need feature level 2.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use kvs::{
    AddOptions, Added, Condition, Eid, EntryRef, Feed, FeedItem, Kvs, Raw, Retention, Written,
};
use serde::Deserialize;
use serde_json::json;

use super::feeds::{missing, reader};
use crate::common::feed::reply;
use crate::common::feed::{FeedHandle, query};
use crate::common::tree::Tree;
use crate::http::preconditions::{self, Preconditions};
use crate::http::request::{FullBody, JsonBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, created, json, no_content, page};
use crate::http::route::Route;
use crate::http::router::App;

/// Extracts the entry that a path selects, by `{eid}` or by `{key}`.
struct Selected {
    name: String,
    kvs: Kvs,
    entry: EntryRef,
}

impl FromRequestParts<App> for Selected {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        #[derive(Deserialize)]
        struct Segments {
            feed: String,
            eid: Option<u64>,
            key: Option<String>,
        }

        let Store(kvs) = Store::from_request_parts(parts, app).await?;
        let Path(Segments { feed, eid, key }) = Path::from_request_parts(parts, app).await?;
        let entry = eid.map_or_else(|| key.unwrap_or_default().into(), |eid| Eid(eid).into());
        Ok(Self { kvs, name: feed, entry })
    }
}

/// The body that sets a retention. [`info`] returns the same fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Limits {
    max_entries: Option<u64>,
    max_age_ms: Option<u64>,
}

async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (since, until) = (parameters.parse("since")?, parameters.parse("until")?);
    let (from, limit) = (parameters.parse("from")?, parameters.limit()?);
    let range = query::range(since, until, from, parameters.flag("oldest_first")?);
    let size = |item: &FeedItem<Raw>| item.value.0.len();
    let query = |feed: Feed<Raw>| page(feed.items(range), limit, size);
    let ((items, next), renderer) = reader(&kvs, &feed).read(query).await?;
    json(renderer.page(&items, next.map(|item| item.eid)))
}

async fn get(Selected { name, kvs, entry }: Selected) -> ApiResult {
    let entry = &entry;
    let item = |feed: Feed<Raw>| async move { feed.item(entry.clone()).await };
    let (item, renderer) = reader(&kvs, &name).read(item).await?;
    json(Tree::Map(renderer.item(&item.ok_or_else(|| missing(&name, entry))?)))
}

async fn put(
    Selected { name, kvs, entry }: Selected,
    WriteOptions(options): WriteOptions,
    preconditions: Preconditions,
    body: FullBody,
) -> ApiResult {
    let condition = preconditions.on_existence().ok_or_else(|| preconditions.unsupported())?;
    let (entry, value) = (&entry, body.text("an entry")?);
    let write = |feed: Feed<Raw>, value: Raw| async move {
        match (entry.clone(), condition) {
            (EntryRef::Key(key), Condition::Always) => feed.put(key, &value).await.map(Some),
            (EntryRef::Key(key), Condition::IfAbsent) => {
                feed.add_with(&value, AddOptions::default().key(key)).await.map(|added| match added
                {
                    Added::New(eid) => Some(Written { eid, revision: 1 }),
                    Added::Exists(_) | Added::Conflict { .. } => None,
                })
            }
            (entry, _) => feed.edit(entry, &value).await,
        }
    };
    let written =
        FeedHandle::new(kvs.entities(), name.as_bytes(), options).write(&value, write).await?;
    match written {
        Some(written) if written.revision == 1 => created(reply::written(written)),
        Some(written) => json(reply::written(written)),
        None if condition == Condition::Always => Err(missing(&name, entry)),
        None => Err(preconditions::failed()),
    }
}

async fn remove(
    Selected { name, kvs, entry }: Selected,
    WriteOptions(options): WriteOptions,
) -> ApiResult {
    let feed = kvs.feed::<Raw>(&*name).with(options);
    feed.remove_item(entry.clone()).await?.ok_or_else(|| missing(&name, &entry))?;
    no_content()
}

async fn info(Store(kvs): Store, Path(feed): Path<String>) -> ApiResult {
    json(Tree::Map(reply::info(kvs.feed::<Raw>(&*feed).info().await?)))
}

async fn retain(
    Store(kvs): Store,
    Path(feed): Path<String>,
    WriteOptions(options): WriteOptions,
    JsonBody(Limits { max_entries, max_age_ms }): JsonBody<Limits>,
) -> ApiResult {
    let retention = Retention { max_entries, max_age: max_age_ms.map(Duration::from_millis) };
    let trimmed = kvs.feed::<Raw>(&*feed).with(options).set_retention(retention).await?;
    json(json!({ "trimmed": trimmed }))
}

/// Returns the routes. Their examples run in this order.
pub(in crate::http) fn routes() -> Vec<Route> {
    const ENTRY: &str =
        r#"{"eid":1,"time_ms":1780167600000,"key":"goal-1","revision":2,"value":"12' Rice"}"#;
    vec![
        Route::put("/v1/feeds/{feed}/retention", "Sets how many entries a feed keeps and for how long, and returns how many this trims; `{}` keeps all", retain)
            .idempotent()
            .example_url("/v1/feeds/final/retention")
            .example_body(r#"{"max_entries":1000,"max_age_ms":604800000}"#)
            .example_response(200, r#"{"trimmed":0}"#),
        Route::put("/v1/feeds/{feed}/keys/{key}", "Replaces the value of the entry with a key, or appends an entry; with `If-Match: *` it only replaces, and with `If-None-Match: *` it only appends", put)
            .idempotent()
            .conditional()
            .example_url("/v1/feeds/final/keys/goal-1")
            .example_body("12' Saka")
            .example_response(201, r#"{"eid":1,"revision":1}"#),
        Route::put("/v1/feeds/{feed}/entries/{eid}", "Replaces the value of an entry", put)
            .idempotent()
            .example_url("/v1/feeds/final/entries/1")
            .example_body("12' Rice")
            .example_response(200, r#"{"eid":1,"revision":2}"#),
        Route::get("/v1/feeds/{feed}/entries", "Returns a page of entries with their times, keys and revisions", list)
            .with(&[
                ("since", "string", "only entries added at or after this time: Unix milliseconds, a date in UTC or an RFC 3339 timestamp"),
                ("until", "string", "only entries added before this time"),
                ("oldest_first", "boolean", "reverses the order; the default is newest first"),
                ("from", "integer", "ID of the first entry to return"),
                ("limit", "integer", "page size; default 100, maximum 10,000"),
            ])
            .example_url("/v1/feeds/final/entries?since=2020-01-01&oldest_first")
            .example_response(200, r#"{"entries":[{"eid":1,"time_ms":1780167600000,"key":"goal-1","revision":2,"value":"12' Rice"}],"next":null}"#),
        Route::get("/v1/feeds/{feed}/entries/{eid}", "Returns an entry with its time, key and revision", get)
            .example_url("/v1/feeds/final/entries/1")
            .example_response(200, ENTRY),
        Route::get("/v1/feeds/{feed}/keys/{key}", "Returns the entry with a key", get)
            .example_url("/v1/feeds/final/keys/goal-1")
            .example_response(200, ENTRY),
        Route::get("/v1/feeds/{feed}/info", "Returns a feed's `len`, `head`, `max_entries` and `max_age_ms`, and the `position` after its latest change", info)
            .example_url("/v1/feeds/final/info"),
        Route::delete("/v1/feeds/{feed}/keys/{key}", "Removes the entry with a key", remove)
            .idempotent()
            .example_url("/v1/feeds/final/keys/goal-1"),
    ]
}
