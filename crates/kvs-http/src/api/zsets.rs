//! `/v1/zsets`: the same sorted sets that `ZADD` and `ZRANGE` use on the Redis port.

use kvs::Order;
use kvs::collections::zset::ZRange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::replies::AddedOne;
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Parameter, Route};

/// A page of a Redis sorted set.
#[derive(Serialize, ToSchema)]
struct ZsetPage {
    members: Vec<ZsetMember>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
}

/// A member of a Redis sorted set.
#[derive(Serialize, ToSchema)]
struct ZsetMember {
    /// Null if it is not UTF-8.
    #[schema(required)]
    member: Option<String>,
    rank: u64,
    score: ZsetScore,
}

/// A number, or the string `inf` or `-inf`.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
enum ZsetScore {
    Finite(f64),
    Infinite(String),
}

/// The body that sets a score.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetZsetScore {
    score: f64,
}

/// Returns a page of members from the lowest score.
async fn list(
    Store(kvs): Store,
    Path(zset): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<ZsetPage>> {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let set = kvs.zset::<Vec<u8>>(&*zset);
    let mut page = set.page(ZRange::ALL, Order::Ascending, from, limit as u64 + 1).await?;
    let next = (page.len() > limit).then(|| from + limit as u64);
    page.truncate(limit);
    let members = page.into_iter().enumerate().map(|(index, (member, score))| {
        let score = if score.is_finite() {
            ZsetScore::Finite(score)
        } else {
            ZsetScore::Infinite(score.to_string())
        };
        ZsetMember { member: String::from_utf8(member).ok(), rank: from + index as u64, score }
    });
    Ok(Json(ZsetPage { members: members.collect(), next }))
}

/// Sets a member's score.
async fn put(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((zset, member)): Path<(String, String)>,
    JsonBody(SetZsetScore { score }): JsonBody<SetZsetScore>,
) -> ApiResult<Json<AddedOne>> {
    Ok(Json(AddedOne {
        added: kvs.zset::<Vec<u8>>(&*zset).with(options).add(member, score).await?,
    }))
}

/// Removes a member.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((zset, member)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match kvs.zset::<Vec<u8>>(&*zset).with(options).remove_all([&*member]).await? {
        0 => Err(ApiError::not_found(format!("the sorted set {zset:?} has no member {member:?}"))),
        _ => Ok(NoContent),
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/zsets/{zset}/{member}",
            "put_zset_member",
            "Sets a score in a Redis sorted set and returns whether the member is new",
            put,
        )
        .small()
        .example_url("/v1/zsets/sprints/ann")
        .example_body(r#"{"score":61.5}"#)
        .example_response(200, r#"{"added":true}"#),
        Route::get(
            "/v1/zsets/{zset}",
            "list_zset_members",
            "Returns a page of members, from the lowest score",
            list,
        )
        .with(&[
            Parameter::integer("from", "the rank to start at; the first is 0"),
            Parameter::LIMIT,
        ])
        .example_url("/v1/zsets/sprints")
        .example_response(
            200,
            r#"{"members":[{"rank":0,"member":"ann","score":61.5}],"next":null}"#,
        ),
        Route::delete(
            "/v1/zsets/{zset}/{member}",
            "remove_zset_member",
            "Removes a member",
            remove,
        )
        .small()
        .example_url("/v1/zsets/sprints/ann"),
    ]
}
