//! `/v1/lists`: the same lists that `RPUSH` and `LRANGE` use on the Redis port.

use kvs::End;
use serde_json::{Value, json};

use crate::http::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, json, no_content};

/// Returns a page of elements from the front. An element that is not UTF-8 is returned as null.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(list): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit): (u32, _) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (first, end) = (i64::from(from), i64::from(from) + limit as i64);
    let page = kvs.list::<Vec<u8>>(&*list).range(first, end).await?;
    let next = (page.len() > limit).then_some(end);
    let elements = (first..end).zip(page).map(
        |(index, element)| json!({ "index": index, "element": String::from_utf8(element).ok() }),
    );
    json(json!({ "elements": elements.collect::<Vec<Value>>(), "next": next }))
}

/// Adds the body at the back, or at the front.
pub(in crate::http) async fn push(
    Store(kvs): Store,
    Path(list): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    FullBody(body): FullBody,
) -> ApiResult {
    let end = if parameters.flag("front")? { End::Front } else { End::Back };
    let list = kvs.list::<Vec<u8>>(&*list).with(options);
    json(json!({ "len": list.push(end, body.to_vec()).await? }))
}

/// Removes the first occurrence of an element. Unlike an index, that stays correct while others push and pop.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((list, element)): Path<(String, String)>,
) -> ApiResult {
    match kvs.list::<Vec<u8>>(&*list).remove(&*element, End::Front, 1).await? {
        0 => Err(ApiError::not_found(format!("the list {list:?} has no element {element:?}"))),
        _ => no_content(),
    }
}
