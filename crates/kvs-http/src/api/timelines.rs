//! `/v1/timelines` and `/v1/merge`: several feeds, read as one.

use std::iter;

use axum::http::StatusCode;
use futures_util::FutureExt;
use kvs::entities::{Bytes, Executor};
use kvs::internal::redact_marker;
use kvs::timeline::{Merge, TimelineCursor, UNREAD_MAX};
use kvs::{Kvs, Raw};
use kvs_frontend::types::board::parse::JsonData;
use kvs_frontend::types::reply::Content;
use kvs_frontend::types::timeline::{Page, TimelinePage};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::replies::{AddedCount, AddedOne};
use crate::idempotency::fenced::Fence;
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Needs, Parameter, Route};
use crate::tokens::Scope;

const CURSOR: Parameter =
    Parameter::string("cursor", "the `next` value of the previous page, or the cursor of an entry");

/// The feeds to follow.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Follow {
    feeds: Vec<String>,
}

/// The entry to move the read marker to.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Mark {
    cursor: String,
}

/// The feeds that a timeline follows.
#[derive(Serialize, ToSchema)]
struct Following {
    #[schema(value_type = Vec<JsonData>)]
    feeds: Vec<Content>,
}

/// The result of moving the read marker.
#[derive(Serialize, ToSchema)]
struct MarkerMoved {
    moved: bool,
}

/// The unread entries of a timeline.
#[derive(Serialize, ToSchema)]
struct Unread {
    /// Whether counting stopped at the limit.
    capped: bool,
    /// The cursor of the read marker.
    #[schema(required)]
    marker: Option<String>,
    unread: u64,
}

/// Reads the follow set, without the feeds that the user may not read. A token must cover all of them. Every route
/// that reveals something about the followed feeds starts here.
async fn followed(kvs: &Kvs, scope: &Scope, name: &str) -> Result<Merge<Raw>, ApiError> {
    let merge = kvs.timeline(name).merge().await?;
    if scope.grant.is_none() {
        return Ok(merge.retain(|feed| scope.require(feed).is_ok()));
    }
    scope.require_merged(merge.feeds())?;
    Ok(merge)
}

async fn page(
    Store(kvs): Store,
    scope: Scope,
    Path(name): Path<String>,
    parameters: Parameters,
) -> ApiResult<Json<TimelinePage>> {
    page_of(&kvs, &followed(&kvs, &scope, &name).await?, parameters).await
}

async fn merge(
    Store(kvs): Store,
    scope: Scope,
    mut parameters: Parameters,
) -> ApiResult<Json<TimelinePage>> {
    let merge = kvs.merge(iter::from_fn(|| parameters.take("feed")));
    if merge.feeds().len() == 0 {
        return Err(ApiError::bad_request("name at least one feed, as in ?feed=a&feed=b"));
    }
    merge.feeds().try_for_each(|feed| scope.require(feed))?;
    page_of(&kvs, &merge, parameters).await
}

async fn page_of(
    kvs: &Kvs,
    merge: &Merge<Raw>,
    mut parameters: Parameters,
) -> ApiResult<Json<TimelinePage>> {
    let (cursor, limit) = (parameters.parse::<TimelineCursor>("cursor")?, parameters.limit()?);
    Ok(Json(Page::read(kvs.entities(), merge, cursor.as_ref(), limit).await?.render()))
}

async fn following(
    Store(kvs): Store,
    scope: Scope,
    Path(name): Path<String>,
) -> ApiResult<Json<Following>> {
    let merge = followed(&kvs, &scope, &name).await?;
    Ok(Json(Following { feeds: merge.feeds().map(|feed| Content::Bytes(feed.to_vec())).collect() }))
}

async fn follow_all(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    scope: Scope,
    Path(name): Path<String>,
    JsonBody(Follow { feeds }): JsonBody<Follow>,
) -> ApiResult<Json<AddedCount>> {
    feeds.iter().try_for_each(|feed| scope.require(feed))?;
    let added = kvs.timeline::<Raw>(name).with(options).follow(feeds).await?;
    Ok(Json(AddedCount { added }))
}

async fn follow(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    scope: Scope,
    Path((name, feed)): Path<(String, String)>,
) -> ApiResult<Json<AddedOne>> {
    scope.require(&feed)?;
    let added = kvs.timeline::<Raw>(name).with(options).follow([feed]).await?;
    Ok(Json(AddedOne { added: added > 0 }))
}

async fn unfollow(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, feed)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match kvs.timeline::<Raw>(&*name).with(options).unfollow([&*feed]).await? {
        0 => Err(ApiError::not_found(format!("the timeline {name:?} doesn't follow {feed:?}"))),
        _ => Ok(NoContent),
    }
}

async fn mark(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    JsonBody(Mark { cursor }): JsonBody<Mark>,
) -> ApiResult<Json<MarkerMoved>> {
    let has_moved =
        kvs.timeline::<Raw>(name).with(options).mark(&cursor.parse::<TimelineCursor>()?).await?;
    Ok(Json(MarkerMoved { moved: has_moved }))
}

async fn mark_all(
    Store(kvs): Store,
    scope: Scope,
    Path(name): Path<String>,
    fence: Fence,
) -> ApiResult<Json<MarkerMoved>> {
    let Some(newest) = followed(&kvs, &scope, &name).await?.newest().await? else {
        return Ok(Json(MarkerMoved { moved: false }));
    };
    let (name, newest) = (name.as_bytes(), &newest);
    let mark =
        |step: Executor| async move { step.timeline::<Raw>(name).mark(newest).await }.boxed();
    let respond = |moved| {
        let body = serde_json::to_vec(&MarkerMoved { moved }).unwrap_or_default();
        Some((StatusCode::OK, Bytes(body)))
    };
    Ok(Json(MarkerMoved { moved: fence.commit(&kvs, name, &mark, respond).await? }))
}

async fn unread(
    Store(kvs): Store,
    scope: Scope,
    Path(name): Path<String>,
) -> ApiResult<Json<Unread>> {
    let marker = kvs.timeline::<Raw>(&*name).marker().await?;
    let unread = followed(&kvs, &scope, &name).await?.unread(marker.as_ref()).await?;
    let marker = redact_marker(marker, |feed| scope.require(feed).is_ok());
    let marker = marker.map(|marker| marker.to_string());
    Ok(Json(Unread { capped: unread == UNREAD_MAX, marker, unread }))
}

/// Returns the routes of timelines. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/timelines/{timeline}/following", "follow_feeds", "Follows feeds atomically, up to 4,000 in all, and returns how many are new", follow_all)
            .example_url("/v1/timelines/home/following")
            .example_body(r#"{"feeds":["league/1","league/2"]}"#)
            .example_response(200, r#"{"added":2}"#),
        Route::put("/v1/timelines/{timeline}/following/{feed}", "follow_feed", "Follows a feed and returns whether it is new", follow)
            .small()
            .example_url("/v1/timelines/home/following/league%2F3")
            .example_response(200, r#"{"added":true}"#),
        Route::delete("/v1/timelines/{timeline}/following/{feed}", "unfollow_feed", "Unfollows a feed", unfollow)
            .small()
            .example_url("/v1/timelines/home/following/league%2F2"),
        Route::get("/v1/timelines/{timeline}/following", "list_followed_feeds", "Returns the followed feeds, sorted by name", following)
            .example_url("/v1/timelines/home/following")
            .example_response(200, r#"{"feeds":["league/1","league/3"]}"#),
        Route::get("/v1/timelines/{timeline}", "list_timeline_entries", "Returns a page of the followed feeds' entries, newest first, each with its feed and cursor", page)
            .with(&[CURSOR, Parameter::LIMIT])
            .example_url("/v1/timelines/home?limit=20")
            .example_response(200, r#"{"entries":[],"next":null}"#),
        Route::put("/v1/timelines/{timeline}/marker", "set_read_marker", "Moves the read marker forward to an entry's cursor, and returns whether it moved", mark)
            .small()
            .example_url("/v1/timelines/home/marker")
            .example_body(r#"{"cursor":"1700000000000.3.bGVhZ3VlLzE"}"#)
            .example_response(200, r#"{"moved":true}"#),
        Route::post("/v1/timelines/{timeline}/mark-all", "mark_all_read", "Moves the read marker forward to the newest entry, and returns whether it moved", mark_all)
            .example_url("/v1/timelines/home/mark-all")
            .example_response(200, r#"{"moved":false}"#),
        Route::get("/v1/timelines/{timeline}/unread", "count_unread", "Returns the read marker and the number of newer entries, up to 1,000", unread)
            .example_url("/v1/timelines/home/unread")
            .example_response(200, r#"{"unread":0,"capped":false,"marker":"1700000000000.3.bGVhZ3VlLzE"}"#),
        Route::get("/v1/merge", "merge_feeds", "Returns a page of the given feeds' entries, in the form of a timeline", merge)
            .needs(Needs::Read)
            .with(&[Parameter::string("feed", "a feed to read").repeatable().required(), CURSOR, Parameter::LIMIT])
            .example_url("/v1/merge?feed=league%2F1&feed=league%2F2")
            .example_response(200, r#"{"entries":[],"next":null}"#),
    ]
}
