//! `/v1/sorted`: sorted sets.

use kvs::{Kvs, Order};
use serde_json::json;

use crate::common::codec::{Codec, to_text};
use crate::common::sorted::SortedSet;
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content, page};

fn handle(kvs: &Kvs, name: &str) -> SortedSet {
    SortedSet(Codec::new(kvs.entities(), name))
}

/// Returns a page of elements in order.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let after = parameters.take("after");
    let (is_descending, limit) = (parameters.flag("descending")?, parameters.limit()?);
    let as_strings = parameters.flag("strings")?;
    let order = if is_descending { Order::Descending } else { Order::Ascending };
    let elements = handle(&kvs, &name).list(after.as_deref(), order).await;
    let elements = elements.map_err(ApiError::reading("sorted set", &name))?;
    let page = page(elements, limit, |element| element.to_string().len()).await;
    let (mut elements, next) = page.map_err(ApiError::reading("sorted set", &name))?;
    if as_strings {
        elements = elements.into_iter().map(|element| to_text(element).into()).collect();
    }
    json(json!({ "elements": elements, "more": next.is_some() }))
}

/// Adds an element.
pub(in crate::http) async fn insert(
    Store(kvs): Store,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult {
    let inserted = handle(&kvs, &set).insert(&element).await;
    json(json!({ "added": inserted? }))
}

/// Removes an element.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult {
    match handle(&kvs, &set).remove(&element).await? {
        true => no_content(),
        false => {
            Err(ApiError::not_found(format!("the sorted set {set:?} has no element {element:?}")))
        }
    }
}
