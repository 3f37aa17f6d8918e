//! `/v1/sets`: the same sets that `SADD` and `SSCAN` use on the Redis port.

use serde_json::json;

use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content};

/// Returns a page of members in no particular order. A member that is not UTF-8 is returned as null.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(set): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (page, next) = kvs.set::<Vec<u8>>(&*set).scan(from, limit).await?;
    let members: Vec<_> = page.into_iter().map(|member| String::from_utf8(member).ok()).collect();
    json(json!({ "members": members, "next": next }))
}

/// Adds a member.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((set, member)): Path<(String, String)>,
) -> ApiResult {
    json(json!({ "added": kvs.set::<Vec<u8>>(&*set).add(member).await? }))
}

/// Removes a member.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((set, member)): Path<(String, String)>,
) -> ApiResult {
    match kvs.set::<Vec<u8>>(&*set).remove_all([&*member]).await? {
        0 => Err(ApiError::not_found(format!("the set {set:?} has no member {member:?}"))),
        _ => no_content(),
    }
}
