//! `/v1/sets`: the same sets that `SADD` and `SSCAN` use on the Redis port.

use serde::Serialize;
use utoipa::ToSchema;

use super::replies::AddedOne;
use crate::request::{Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Parameter, Route};

/// A page of a set.
#[derive(Serialize, ToSchema)]
struct SetPage {
    /// A member that is not UTF-8 is null.
    members: Vec<Option<String>>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
}

/// Returns a page of members in no particular order. A member that is not UTF-8 is returned as null.
async fn list(
    Store(kvs): Store,
    Path(set): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<SetPage>> {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (page, next) = kvs.set::<Vec<u8>>(&*set).scan(from, limit).await?;
    let members: Vec<_> = page.into_iter().map(|member| String::from_utf8(member).ok()).collect();
    Ok(Json(SetPage { members, next }))
}

/// Adds a member.
async fn put(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((set, member)): Path<(String, String)>,
) -> ApiResult<Json<AddedOne>> {
    Ok(Json(AddedOne { added: kvs.set::<Vec<u8>>(&*set).with(options).add(member).await? }))
}

/// Removes a member.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((set, member)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match kvs.set::<Vec<u8>>(&*set).with(options).remove_all([&*member]).await? {
        0 => Err(ApiError::not_found(format!("the set {set:?} has no member {member:?}"))),
        _ => Ok(NoContent),
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/sets/{set}/{member}",
            "add_set_member",
            "Adds a member to a Redis set and returns whether it is new",
            put,
        )
        .small()
        .example_url("/v1/sets/online/ann")
        .example_response(200, r#"{"added":true}"#),
        Route::get(
            "/v1/sets/{set}",
            "list_set_members",
            "Returns a page of members, in no particular order",
            list,
        )
        .with(&[
            Parameter::integer("from", "the `next` cursor of the previous page"),
            Parameter::LIMIT,
        ])
        .example_url("/v1/sets/online")
        .example_response(200, r#"{"members":["ann"],"next":null}"#),
        Route::delete("/v1/sets/{set}/{member}", "remove_set_member", "Removes a member", remove)
            .small()
            .example_url("/v1/sets/online/ann"),
    ]
}
