//! `/v1/streams`: the same streams that `XADD` and `XREADGROUP` use on the Redis port. Bytes that are not UTF-8 are returned
//! as null, because JSON has no form for them.

use kvs::collections::stream::{NewId, StreamError, StreamId};
use kvs::entities::Failure;
use kvs::{DbaError, Order};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::replies::AddedOne;
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Created, Json, NoContent};
use crate::route::{Parameter, Route};

/// The form of an entry's ID.
const ID: &str = "^[0-9]+(-[0-9]+)?$";

/// The entry that was appended.
#[derive(Serialize, ToSchema)]
struct AddedStreamEntry {
    #[schema(required)]
    id: Option<String>,
}

/// A page of a stream.
#[derive(Serialize, ToSchema)]
struct StreamPage {
    entries: Vec<StreamEntry>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<String>,
}

/// An entry of a stream.
#[derive(Serialize, ToSchema)]
struct StreamEntry {
    /// Pairs of a field and its value. One that is not UTF-8 is null.
    fields: Vec<Vec<Option<String>>>,
    id: String,
}

/// A stream's counters and consumer groups.
#[derive(Serialize, ToSchema)]
struct StreamInfo {
    entries_added: u64,
    groups: Vec<StreamGroup>,
    last_id: String,
    len: u64,
}

/// A consumer group.
#[derive(Serialize, ToSchema)]
struct StreamGroup {
    consumers: u64,
    /// The number of undelivered entries, if known.
    #[schema(required)]
    lag: Option<i64>,
    last_delivered_id: String,
    /// Null if it is not UTF-8.
    #[schema(required)]
    name: Option<String>,
    pending: u64,
}

/// The consumers of a group.
#[derive(Serialize, ToSchema)]
struct StreamConsumers {
    consumers: Vec<StreamConsumer>,
}

/// A consumer.
#[derive(Serialize, ToSchema)]
struct StreamConsumer {
    idle_ms: u64,
    /// Null if it is not UTF-8.
    #[schema(required)]
    name: Option<String>,
    pending: u64,
}

/// The body that adds an entry.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AddStreamEntry {
    /// Pairs of a field and its value.
    #[schema(value_type = Vec<Vec<String>>, min_items = 1)]
    fields: Vec<(String, String)>,
}

fn text(bytes: Vec<u8>) -> Option<String> {
    String::from_utf8(bytes).ok()
}

fn error(stream: &str) -> impl FnOnce(Failure) -> ApiError {
    move |failure| match &failure {
        Failure::Refused(refusal) => {
            let message = format!("{stream:?}: {refusal}");
            match refusal.decode() {
                Some(StreamError::NoStream | StreamError::NoGroup) => ApiError::not_found(message),
                _ => ApiError::bad_request(message),
            }
        }
        _ => DbaError::from(failure).into(),
    }
}

/// Appends an entry.
async fn add(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    mut parameters: Parameters,
    JsonBody(AddStreamEntry { fields }): JsonBody<AddStreamEntry>,
) -> ApiResult<Created<AddedStreamEntry>> {
    if fields.is_empty() {
        return Err(ApiError::bad_request("an entry needs at least one field"));
    }
    let id = parameters.parse("id")?.map_or(NewId::Auto, NewId::Exact);
    let id = kvs
        .stream::<Vec<u8>>(&*name)
        .with(options)
        .add_with(id, fields, true, None)
        .await
        .map_err(error(&name))?;
    Ok(Created(AddedStreamEntry { id: id.map(|id| id.to_string()) }))
}

/// Returns a page of entries, newest first.
async fn list(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<StreamPage>> {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(StreamId::MAX), parameters.limit()?);
    let stream = kvs.stream::<Vec<u8>>(&*name);
    let mut page = stream.page(StreamId::MIN..=from, Order::Descending, limit as u64 + 1).await?;
    let next = page.entries.get(limit).map(|entry| entry.id).or(page.next);
    page.entries.truncate(limit);
    let entries = page.entries.into_iter().map(|entry| {
        let fields = entry.fields.into_iter().map(|(field, value)| vec![text(field), text(value)]);
        StreamEntry { fields: fields.collect(), id: entry.id.to_string() }
    });
    Ok(Json(StreamPage { entries: entries.collect(), next: next.map(|id| id.to_string()) }))
}

/// Returns a stream's counters and consumer groups.
async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Json<StreamInfo>> {
    let stream = kvs.stream::<Vec<u8>>(&*name);
    let groups =
        stream.groups().await.map_err(error(&name))?.into_iter().map(|group| StreamGroup {
            consumers: group.consumers,
            lag: group.lag,
            last_delivered_id: group.last_delivered_id.to_string(),
            name: text(group.name.0),
            pending: group.pending,
        });
    let groups = groups.collect();
    let info = stream.info().await?.unwrap_or_default();
    let last_id = info.last_id.to_string();
    Ok(Json(StreamInfo { entries_added: info.entries_added, groups, last_id, len: info.len }))
}

/// Creates a consumer group, and the stream if necessary.
async fn create_group(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, group)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<AddedOne>> {
    let after = parameters.parse("after")?;
    match kvs.stream::<Vec<u8>>(&*name).with(options).group(group).create(after).await {
        Err(Failure::Refused(refusal)) if refusal.decode() == Some(StreamError::GroupExists) => {
            Ok(Json(AddedOne { added: false }))
        }
        result => result.map_err(error(&name)).map(|()| Json(AddedOne { added: true })),
    }
}

/// Returns the consumers of a group.
async fn group(
    Store(kvs): Store,
    Path((name, group)): Path<(String, String)>,
) -> ApiResult<Json<StreamConsumers>> {
    let consumers =
        kvs.stream::<Vec<u8>>(&*name).group(group).consumers().await.map_err(error(&name))?;
    let consumers = consumers.into_iter().map(|it| StreamConsumer {
        idle_ms: it.idle_ms,
        name: text(it.name.0),
        pending: it.pending,
    });
    Ok(Json(StreamConsumers { consumers: consumers.collect() }))
}

/// Deletes an entry.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, id)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    let id =
        id.parse::<StreamId>().map_err(|invalid| ApiError::bad_request(invalid.to_string()))?;
    match kvs.stream::<Vec<u8>>(&*name).with(options).delete([id]).await? {
        0 => Err(ApiError::not_found(format!("the stream {name:?} has no entry {id}"))),
        _ => Ok(NoContent),
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/streams/{stream}", "add_stream_entry", "Appends an entry to a Redis stream and returns its ID", add)
            .small()
            .with(&[Parameter::string("id", "the entry's ID, which must exceed the stream's last one; by default it is taken from the clock").pattern(ID)])
            .example_url("/v1/streams/orders?id=1-0")
            .example_body(r#"{"fields":[["item","scarf"]]}"#)
            .example_response(201, r#"{"id":"1-0"}"#),
        Route::get("/v1/streams/{stream}", "list_stream_entries", "Returns a page of entries, newest first", list)
            .with(&[Parameter::string("from", "the ID to start at").pattern(ID), Parameter::LIMIT])
            .example_url("/v1/streams/orders")
            .example_response(200, r#"{"entries":[{"id":"1-0","fields":[["item","scarf"]]}],"next":null}"#),
        Route::put("/v1/streams/{stream}/groups/{group}", "create_stream_group", "Creates a consumer group and returns whether it is new", create_group)
            .with(&[Parameter::string("after", "the ID after which the group starts reading; by default the stream's last one").pattern(ID)])
            .example_url("/v1/streams/orders/groups/packers?after=0")
            .example_response(200, r#"{"added":true}"#),
        Route::get("/v1/streams/{stream}/groups/{group}", "list_stream_consumers", "Returns the consumers of a group", group)
            .example_url("/v1/streams/orders/groups/packers")
            .example_response(200, r#"{"consumers":[]}"#),
        Route::get("/v1/streams/{stream}/info", "get_stream_info", "Returns a stream's length and consumer groups", info)
            .example_url("/v1/streams/orders/info")
            .example_response(200, r#"{"len":1,"last_id":"1-0","entries_added":1,"groups":[{"name":"packers","consumers":0,"pending":0,"last_delivered_id":"0-0","lag":1}]}"#),
        Route::delete("/v1/streams/{stream}/entries/{id}", "delete_stream_entry", "Deletes an entry", remove)
            .small()
            .example_url("/v1/streams/orders/entries/1-0"),
    ]
}
