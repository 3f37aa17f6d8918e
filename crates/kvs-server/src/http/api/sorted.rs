//! `/v1/sorted`: sorted sets of strings.

use std::ops::Bound::{Excluded, Unbounded};

use serde_json::json;

use crate::common::limits;
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content, page};

/// Returns a page of elements in order.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let after = parameters.take("after").map_or(Unbounded, Excluded);
    let (is_descending, limit) = (parameters.flag("descending")?, parameters.limit()?);
    let set = kvs.sorted::<String>(&*name);
    let elements = match is_descending {
        false => set.range((after, Unbounded)),
        true => set.range_descending((Unbounded, after)),
    };
    let (elements, next) =
        page(elements, limit, String::len).await.map_err(ApiError::reading("sorted set", &name))?;
    json(json!({ "elements": elements, "more": next.is_some() }))
}

/// Adds an element.
pub(in crate::http) async fn insert(
    Store(kvs): Store,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult {
    let inserted = kvs.sorted::<String>(&*set).insert(&element).await;
    json(json!({ "added": inserted.map_err(limits::for_string(element.len()))? }))
}

/// Removes an element.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult {
    match kvs.sorted::<String>(&*set).remove(&element).await? {
        true => no_content(),
        false => {
            Err(ApiError::not_found(format!("the sorted set {set:?} has no element {element:?}")))
        }
    }
}
