//! `/v1/streams`: the same streams that `XADD` and `XREADGROUP` use on the Redis port. Bytes that are not UTF-8 are returned
//! as null, because JSON has no form for them.

use kvs::collections::stream::{NewId, StreamError, StreamId};
use kvs::entities::Failure;
use kvs::{DbaError, Order};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::http::request::{JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, created, json, no_content};

/// The body that adds an entry.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewEntry {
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
pub(in crate::http) async fn add(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    JsonBody(NewEntry { fields }): JsonBody<NewEntry>,
) -> ApiResult {
    if fields.is_empty() {
        return Err(ApiError::bad_request("an entry needs at least one field"));
    }
    let id = parameters.parse("id")?.map_or(NewId::Auto, NewId::Exact);
    let id = kvs
        .stream::<Vec<u8>>(&*name)
        .add_with(id, fields, true, None)
        .await
        .map_err(error(&name))?;
    created(json!({ "id": id.map(|id| id.to_string()) }))
}

/// Returns a page of entries, newest first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(StreamId::MAX), parameters.limit()?);
    let stream = kvs.stream::<Vec<u8>>(&*name);
    let mut page = stream.page(StreamId::MIN..=from, Order::Descending, limit as u64 + 1).await?;
    let next = page.entries.get(limit).map(|entry| entry.id).or(page.next);
    page.entries.truncate(limit);
    let entries = page.entries.into_iter().map(|entry| {
        let fields = entry.fields.into_iter().map(|(field, value)| [text(field), text(value)]);
        json!({ "id": entry.id.to_string(), "fields": fields.collect::<Vec<_>>() })
    });
    json(
        json!({ "entries": entries.collect::<Vec<Value>>(), "next": next.map(|id| id.to_string()) }),
    )
}

/// Returns a stream's counters and consumer groups.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let stream = kvs.stream::<Vec<u8>>(&*name);
    let groups = stream.groups().await.map_err(error(&name))?.into_iter().map(|group| {
        json!({
            "name": text(group.name.0),
            "consumers": group.consumers,
            "pending": group.pending,
            "last_delivered_id": group.last_delivered_id.to_string(),
            "lag": group.lag,
        })
    });
    let groups: Vec<Value> = groups.collect();
    let info = stream.info().await?.unwrap_or_default();
    let last_id = info.last_id.to_string();
    json(
        json!({ "len": info.len, "last_id": last_id, "entries_added": info.entries_added, "groups": groups }),
    )
}

/// Creates a consumer group, and the stream if necessary.
pub(in crate::http) async fn create_group(
    Store(kvs): Store,
    Path((name, group)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult {
    let after = parameters.parse("after")?;
    match kvs.stream::<Vec<u8>>(&*name).group(group).create(after).await {
        Err(Failure::Refused(refusal)) if refusal.decode() == Some(StreamError::GroupExists) => {
            json(json!({ "added": false }))
        }
        result => result.map_err(error(&name)).and_then(|()| json(json!({ "added": true }))),
    }
}

/// Returns the consumers of a group.
pub(in crate::http) async fn group(
    Store(kvs): Store,
    Path((name, group)): Path<(String, String)>,
) -> ApiResult {
    let consumers =
        kvs.stream::<Vec<u8>>(&*name).group(group).consumers().await.map_err(error(&name))?;
    let consumers = consumers
        .into_iter()
        .map(|it| json!({ "name": text(it.name.0), "pending": it.pending, "idle_ms": it.idle_ms }));
    json(json!({ "consumers": consumers.collect::<Vec<Value>>() }))
}

/// Deletes an entry.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((name, id)): Path<(String, String)>,
) -> ApiResult {
    let id =
        id.parse::<StreamId>().map_err(|invalid| ApiError::bad_request(invalid.to_string()))?;
    match kvs.stream::<Vec<u8>>(&*name).delete([id]).await? {
        0 => Err(ApiError::not_found(format!("the stream {name:?} has no entry {id}"))),
        _ => no_content(),
    }
}
