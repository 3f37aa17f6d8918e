//! `/v1/zsets`: the same sorted sets that `ZADD` and `ZRANGE` use on the Redis port.

use kvs::Order;
use kvs::collections::zset::ZRange;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::http::request::{JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content};

/// The body that sets a score.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Score {
    score: f64,
}

/// Returns a page of members from the lowest score. A member that is not UTF-8 is returned as null, and an infinite score as
/// a string, because JSON has neither.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(zset): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let set = kvs.zset::<Vec<u8>>(&*zset);
    let mut page = set.page(ZRange::ALL, Order::Ascending, from, limit as u64 + 1).await?;
    let next = (page.len() > limit).then(|| from + limit as u64);
    page.truncate(limit);
    let members = page.into_iter().enumerate().map(|(index, (member, score))| {
        let score = if score.is_finite() { json!(score) } else { json!(score.to_string()) };
        json!({ "rank": from + index as u64, "member": String::from_utf8(member).ok(), "score": score })
    });
    json(json!({ "members": members.collect::<Vec<Value>>(), "next": next }))
}

/// Sets a member's score.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((zset, member)): Path<(String, String)>,
    JsonBody(Score { score }): JsonBody<Score>,
) -> ApiResult {
    json(json!({ "added": kvs.zset::<Vec<u8>>(&*zset).add(member, score).await? }))
}

/// Removes a member.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((zset, member)): Path<(String, String)>,
) -> ApiResult {
    match kvs.zset::<Vec<u8>>(&*zset).remove_all([&*member]).await? {
        0 => Err(ApiError::not_found(format!("the sorted set {zset:?} has no member {member:?}"))),
        _ => no_content(),
    }
}
