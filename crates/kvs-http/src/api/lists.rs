//! `/v1/lists`: the same lists that `RPUSH` and `LRANGE` use on the Redis port.

use kvs::End;
use serde::Serialize;
use utoipa::ToSchema;

use crate::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Parameter, Route};

/// A page of a list.
#[derive(Serialize, ToSchema)]
struct ListPage {
    elements: Vec<ListElement>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<i64>,
}

/// An element of a list.
#[derive(Serialize, ToSchema)]
struct ListElement {
    /// Null if it is not UTF-8.
    #[schema(required)]
    element: Option<String>,
    index: i64,
}

/// The length of a list.
#[derive(Serialize, ToSchema)]
struct ListLength {
    len: u64,
}

/// Returns a page of elements from the front. An element that is not UTF-8 is returned as null.
async fn list(
    Store(kvs): Store,
    Path(list): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<ListPage>> {
    let (from, limit): (u32, _) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (first, end) = (i64::from(from), i64::from(from) + limit as i64);
    let page = kvs.list::<Vec<u8>>(&*list).range(first, end).await?;
    let next = (page.len() > limit).then_some(end);
    let elements = (first..end)
        .zip(page)
        .map(|(index, element)| ListElement { element: String::from_utf8(element).ok(), index });
    Ok(Json(ListPage { elements: elements.collect(), next }))
}

/// Adds the body at the back, or at the front.
async fn push(
    Store(kvs): Store,
    Path(list): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    FullBody(body): FullBody,
) -> ApiResult<Json<ListLength>> {
    let end = if parameters.flag("front")? { End::Front } else { End::Back };
    let list = kvs.list::<Vec<u8>>(&*list).with(options);
    Ok(Json(ListLength { len: list.push(end, body.to_vec()).await? }))
}

/// Removes the first occurrence of an element. Unlike an index, that stays correct while others push and pop.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((list, element)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match kvs.list::<Vec<u8>>(&*list).with(options).remove(&*element, End::Front, 1).await? {
        0 => Err(ApiError::not_found(format!("the list {list:?} has no element {element:?}"))),
        _ => Ok(NoContent),
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post(
            "/v1/lists/{list}",
            "push_list_element",
            "Appends an element to a Redis list and returns the new length",
            push,
        )
        .small()
        .with(&[Parameter::flag("front", "prepends the element instead")])
        .example_url("/v1/lists/jobs")
        .example_body("resize")
        .example_response(200, r#"{"len":1}"#),
        Route::get(
            "/v1/lists/{list}",
            "list_elements",
            "Returns a page of elements, from the front",
            list,
        )
        .with(&[
            Parameter::integer("from", "the index to start at; the first is 0")
                .range(0, u32::MAX as u64),
            Parameter::LIMIT,
        ])
        .example_url("/v1/lists/jobs")
        .example_response(200, r#"{"elements":[{"index":0,"element":"resize"}],"next":null}"#),
        Route::delete(
            "/v1/lists/{list}/{element}",
            "remove_list_element",
            "Removes the first occurrence of an element",
            remove,
        )
        .example_url("/v1/lists/jobs/resize"),
    ]
}
