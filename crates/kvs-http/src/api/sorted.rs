//! `/v1/sorted`: sorted sets.

use kvs::{CallOptions, Kvs, Order};
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::sorted::SortedSet;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use super::replies::AddedOne;
use crate::request::{Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent, page};
use crate::route::{Parameter, Route};

/// A page of a sorted set.
#[derive(Serialize, ToSchema)]
struct SortedPage {
    /// Strings, or the JSON of a Rust type.
    elements: Vec<Value>,
    more: bool,
}

fn handle(kvs: &Kvs, name: &str, options: CallOptions) -> SortedSet {
    SortedSet(Codec::new(kvs.entities(), name).with(options))
}

/// Returns a page of elements in order.
async fn list(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<SortedPage>> {
    let after = parameters.take("after");
    let (is_descending, limit) = (parameters.flag("descending")?, parameters.limit()?);
    let as_strings = parameters.flag("strings")?;
    let order = if is_descending { Order::Descending } else { Order::Ascending };
    let elements = handle(&kvs, &name, CallOptions::default()).list(after.as_deref(), order).await;
    let elements = elements.map_err(ApiError::reading("sorted set", &name))?;
    let page = page(elements, limit, |element| element.to_string().len()).await;
    let (mut elements, next) = page.map_err(ApiError::reading("sorted set", &name))?;
    if as_strings {
        elements = elements.into_iter().map(|element| to_text(element).into()).collect();
    }
    Ok(Json(SortedPage { elements, more: next.is_some() }))
}

/// Adds an element.
async fn insert(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult<Json<AddedOne>> {
    let inserted = handle(&kvs, &set, options).insert(&element).await;
    Ok(Json(AddedOne { added: inserted? }))
}

/// Removes an element.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((set, element)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match handle(&kvs, &set, options).remove(&element).await? {
        true => Ok(NoContent),
        false => {
            Err(ApiError::not_found(format!("the sorted set {set:?} has no element {element:?}")))
        }
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/sorted/{set}/{element}",
            "add_sorted_element",
            "Adds an element to a sorted set",
            insert,
        )
        .small()
        .example_url("/v1/sorted/teams/Arsenal")
        .example_response(200, r#"{"added":true}"#),
        Route::get(
            "/v1/sorted/{set}",
            "list_sorted_elements",
            "Returns a page of elements in order",
            list,
        )
        .with(&[
            Parameter::string("after", "starts after this element"),
            Parameter::DESCENDING,
            Parameter::LIMIT,
            Parameter::STRINGS,
        ])
        .example_url("/v1/sorted/teams")
        .example_response(200, r#"{"elements":["Arsenal"],"more":false}"#),
        Route::delete(
            "/v1/sorted/{set}/{element}",
            "remove_sorted_element",
            "Removes an element",
            remove,
        )
        .small()
        .example_url("/v1/sorted/teams/Arsenal"),
    ]
}
