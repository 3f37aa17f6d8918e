//! `/v1/names`: lists, expires and deletes entities of any type.

use axum::http::StatusCode;
use kvs::entities::Place;
use kvs::{CallOptions, DbaError, EntityName, Expiry, ExpiryCondition};
use serde_json::{Value, json};

use crate::common::period::Period;
use crate::http::cursor::Cursor;
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content};

/// The number of names per read from the store.
const PAGE: u32 = 1_024;
/// The largest TTL or expiry time, so that Redis clients can read it as a signed 64-bit integer.
const TIME_MS_MAX: u128 = 1 << 62;

fn to_json(EntityName { name, kind, .. }: &EntityName) -> Value {
    json!({ "name": String::from_utf8_lossy(name), "type": kind })
}

/// Returns a page of names and types, with the cursor of the next page.
pub(in crate::http) async fn list(Store(kvs): Store, mut parameters: Parameters) -> ApiResult {
    let (prefix, kind) = (parameters.take("prefix").unwrap_or_default(), parameters.take("type"));
    let mut position = parameters.parse("after")?.map_or(Ok(Place::default()), decode_cursor)?;
    let limit = parameters.limit()?;
    let mut names = Vec::new();
    let next = 'read: loop {
        let page = kvs.entities().names_from(prefix.as_bytes(), position.clone(), PAGE).await?;
        for found in page.names {
            let is_wanted = kind.as_ref().is_none_or(|kind| *kind == found.kind);
            if is_wanted && names.len() >= limit {
                break 'read Some(position);
            }
            if is_wanted {
                names.push(to_json(&found));
            }
            position = Place { part: page.part, after: found.name };
        }
        match page.next {
            Some(next) => position = next,
            None => break None,
        }
    };
    json(json!({ "names": names, "more": next.is_some(), "next": next.map(cursor) }))
}

/// Encodes a scan position: the part number, then the last name returned from that part.
fn cursor(Place { part, after }: Place) -> Cursor {
    Cursor([&part.to_be_bytes()[..], &after].concat())
}

fn decode_cursor(Cursor(bytes): Cursor) -> Result<Place, ApiError> {
    let short = || {
        ApiError::bad_request("after: invalid cursor; pass the `next` value of the previous page")
    };
    let (part, after) = bytes.split_first_chunk().ok_or_else(short)?;
    Ok(Place { part: u32::from_be_bytes(*part), after: after.to_vec() })
}

/// Returns the type of an entity.
pub(in crate::http) async fn get(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    match kvs.type_of(&name).await? {
        Some(kind) => json(json!({ "name": name, "type": kind })),
        None => Err(not_found(&name)),
    }
}

/// Deletes an entity.
pub(in crate::http) async fn delete(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    match kvs.entities().remove(&*name, &CallOptions::default()).await? {
        true => no_content(),
        false => Err(not_found(&name)),
    }
}

/// Returns an entity's TTL.
pub(in crate::http) async fn ttl(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let lifetime = kvs.entities().lifetime(&*name, &CallOptions::default()).await?;
    let lifetime = lifetime.ok_or_else(|| not_found(&name))?;
    let ttl_ms = lifetime.left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
    json(json!({ "ttl_ms": ttl_ms, "expires_at_ms": lifetime.end_ms }))
}

/// Sets an entity's TTL or expiry time.
pub(in crate::http) async fn expire(
    store: Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (expiry, ms) = match (parameters.parse("for")?, parameters.parse("at_ms")?) {
        (Some(Period(ttl)), None) => (Expiry::After(ttl), ttl.as_millis()),
        (None, Some(at_ms)) => (Expiry::AtMs(at_ms), u128::from(at_ms)),
        _ => return Err(ApiError::bad_request("give either for or at_ms")),
    };
    if ms > TIME_MS_MAX {
        return Err(ApiError::bad_request(format!("the time exceeds {TIME_MS_MAX} ms")));
    }
    set_expiry(store, &name, expiry).await
}

/// Removes an entity's TTL, if it has one.
pub(in crate::http) async fn persist(store: Store, Path(name): Path<String>) -> ApiResult {
    set_expiry(store, &name, Expiry::Never).await
}

async fn set_expiry(Store(kvs): Store, name: &str, expiry: Expiry) -> ApiResult {
    let options = CallOptions::default();
    match kvs.entities().expire(name, expiry, ExpiryCondition::Always, &options).await {
        Ok(true) => no_content(),
        Ok(false) => Err(not_found(name)),
        Err(error @ DbaError::Unsupported { .. }) => {
            Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, error.to_string()))
        }
        Err(error) => Err(error.into()),
    }
}

fn not_found(name: &str) -> ApiError {
    ApiError::not_found(format!("there is no entity named {name:?}"))
}
