//! `/v1/names`: lists, expires and deletes entities of any type.

use kvs::entities::Place;
use kvs::internal::check_listing;
use kvs::{CallOptions, Expiry, ExpiryCondition, Files, Kvs};
use kvs_frontend::access::names_from;
use kvs_frontend::parse::period::Period;
use serde::Serialize;
use utoipa::ToSchema;

use crate::auth::Caller;
use crate::cursor::Cursor;
use crate::idempotency::fenced::Fence;
use crate::moved_keys::check_not_moved;
use crate::parameter::TIME_MS_MAX;
use crate::request::{Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Needs, Parameter, Route};

/// The number of names per read from the store.
const PAGE: u32 = 1_024;

/// The name and type of an entity.
#[derive(Serialize, ToSchema)]
struct Entity {
    name: String,
    #[serde(rename = "type")]
    kind: String,
}

/// A page of names.
#[derive(Serialize, ToSchema)]
struct EntityPage {
    more: bool,
    names: Vec<Entity>,
    /// The `after` of the next page.
    #[schema(required)]
    #[schema(value_type = Option<String>)]
    next: Option<Cursor>,
}

/// The expiry of an entity. Both fields are null if it has no TTL.
#[derive(Serialize, ToSchema)]
struct Ttl {
    #[schema(required)]
    expires_at_ms: Option<u64>,
    #[schema(required)]
    ttl_ms: Option<u64>,
}

/// Returns a page of names and types, with the cursor of the next page.
async fn list(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
) -> ApiResult<Json<EntityPage>> {
    let (prefix, kind) = (parameters.take("prefix").unwrap_or_default(), parameters.take("type"));
    let mut position = parameters.parse("after")?.map_or(Ok(Place::default()), decode_cursor)?;
    let limit = parameters.limit()?;
    let mut names = Vec::new();
    let next = 'read: loop {
        let page =
            names_from(kvs.entities(), &user, prefix.as_bytes(), position.clone(), PAGE).await?;
        for found in page.names {
            let is_wanted = kind.as_ref().is_none_or(|kind| *kind == found.kind);
            if is_wanted && names.len() >= limit {
                break 'read Some(position);
            }
            if is_wanted {
                names.push(Entity {
                    name: String::from_utf8_lossy(&found.name).into_owned(),
                    kind: found.kind,
                });
            }
            position = Place { part: page.part, after: found.name };
        }
        match page.next {
            Some(next) => position = next,
            None => break None,
        }
    };
    // Files don't move.
    if kind.as_deref() != Some(Files::TYPE) {
        check_listing(kvs.entities(), prefix.as_bytes(), names.is_empty()).await?;
    }
    Ok(Json(EntityPage { more: next.is_some(), names, next: next.map(cursor) }))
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

/// Returns the error for an entity that doesn't exist in the database of `kvs`.
async fn missing(kvs: &Kvs, name: &str) -> ApiError {
    check_not_moved(kvs.entities(), name).await.map_or_else(ApiError::from, |()| not_found(name))
}

/// Returns the type of an entity.
async fn get(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Json<Entity>> {
    match kvs.type_of(&name).await? {
        Some(kind) => Ok(Json(Entity { name, kind })),
        None => Err(missing(&kvs, &name).await),
    }
}

/// Deletes an entity.
async fn delete(Store(kvs): Store, Path(name): Path<String>, fence: Fence) -> ApiResult<NoContent> {
    match fence.remove(&kvs, name.as_bytes()).await? {
        true => Ok(NoContent),
        false => Err(missing(&kvs, &name).await),
    }
}

/// Returns an entity's TTL.
async fn ttl(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Json<Ttl>> {
    let lifetime = kvs.entities().lifetime(&*name, &CallOptions::default()).await?;
    let Some(lifetime) = lifetime else { return Err(missing(&kvs, &name).await) };
    let ttl_ms = lifetime.left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
    Ok(Json(Ttl { expires_at_ms: lifetime.end_ms, ttl_ms }))
}

/// Sets an entity's TTL or expiry time.
async fn expire(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<NoContent> {
    let (expiry, ms) = match (parameters.parse("for")?, parameters.parse("at_ms")?) {
        (Some(Period(ttl)), None) => (Expiry::After(ttl), ttl.as_millis()),
        (None, Some(at_ms)) => (Expiry::AtMs(at_ms), u128::from(at_ms)),
        _ => return Err(ApiError::bad_request("give either for or at_ms")),
    };
    if ms > TIME_MS_MAX {
        return Err(ApiError::bad_request(format!("the time exceeds {TIME_MS_MAX} ms")));
    }
    set_expiry(&kvs, &name, expiry, &options).await
}

/// Removes an entity's TTL, if it has one.
async fn persist(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
) -> ApiResult<NoContent> {
    set_expiry(&kvs, &name, Expiry::Never, &options).await
}

async fn set_expiry(
    kvs: &Kvs,
    name: &str,
    expiry: Expiry,
    options: &CallOptions,
) -> ApiResult<NoContent> {
    match kvs.entities().expire(name, expiry, ExpiryCondition::Always, options).await? {
        true => Ok(NoContent),
        false => Err(not_found(name)),
    }
}

pub(super) fn not_found(name: &str) -> ApiError {
    ApiError::not_found(format!("there is no entity named {name:?}"))
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get(
            "/v1/names",
            "list_names",
            "Returns a page of entity names (feeds, leaderboards and so on) with their types",
            list,
        )
        .needs(Needs::Read)
        .with(&[
            Parameter::PREFIX,
            Parameter::string("type", "only entities of this type, e.g. feed"),
            Parameter::AFTER,
            Parameter::LIMIT,
        ])
        .example_url("/v1/names?prefix=match")
        .example_response(
            200,
            r#"{"names":[{"name":"match/7","type":"feed"}],"more":false,"next":null}"#,
        ),
        Route::get("/v1/names/{name}", "get_entity", "Returns the type of an entity", get)
            .example_url("/v1/names/match%2F7")
            .example_response(200, r#"{"name":"match/7","type":"feed"}"#),
        Route::put("/v1/names/{name}/ttl", "set_ttl", "Makes an entity of any type expire", expire)
            .small()
            .with(&[
                Parameter::TTL,
                Parameter::integer(
                    "at_ms",
                    "the expiry time in Unix milliseconds, instead of a TTL",
                ),
            ])
            .example_url("/v1/names/match%2F7/ttl?for=7d"),
        Route::delete(
            "/v1/names/{name}/ttl",
            "remove_ttl",
            "Removes the TTL of an entity",
            persist,
        )
        .small()
        .example_url("/v1/names/match%2F7/ttl"),
        Route::get(
            "/v1/names/{name}/ttl",
            "get_ttl",
            "Returns the TTL and the expiry time of an entity in milliseconds, or nulls",
            ttl,
        )
        .small()
        .example_url("/v1/names/match%2F7/ttl")
        .example_response(200, r#"{"ttl_ms":null,"expires_at_ms":null}"#),
        Route::delete("/v1/names/{name}", "delete_entity", "Deletes an entity of any type", delete)
            .example_url("/v1/names/match%2F7"),
    ]
}
