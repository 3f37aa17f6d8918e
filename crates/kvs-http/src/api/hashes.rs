//! `/v1/hashes`: the same hashes that `HSET` and `HGET` use on the Redis port.

use std::collections::BTreeMap;

use kvs::{CallOptions, Raw};
use kvs_frontend::types::typed_values;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::replies::{AddedCount, AddedOne};
use crate::request::{FullBody, JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent, StoredValue};
use crate::route::{Parameter, Route};

/// A page of a hash.
#[derive(Serialize, ToSchema)]
struct HashPage {
    fields: Vec<HashField>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
}

/// A field of a hash.
#[derive(Serialize, ToSchema)]
struct HashField {
    field: String,
    /// Null if it is not UTF-8.
    #[schema(required)]
    value: Option<String>,
}

/// The values to set, by field.
#[derive(Deserialize, ToSchema)]
struct HashValues(BTreeMap<String, String>);

/// Returns a page of fields and values. A value that is not UTF-8 is returned as null.
async fn list(
    Store(kvs): Store,
    Path(hash): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<HashPage>> {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (mut fields, next) = kvs.hash::<Raw>(&*hash).page(from, limit).await?;
    let values = fields.iter_mut().map(|(_, Raw(value))| value).collect();
    typed_values::render(kvs.entities(), hash.as_bytes(), &CallOptions::default(), values).await?;
    let fields = fields.into_iter().map(|(field, Raw(value))| {
        let field = String::from_utf8_lossy(&field).into_owned();
        HashField { field, value: String::from_utf8(value).ok() }
    });
    Ok(Json(HashPage { fields: fields.collect(), next }))
}

/// Returns the value of a field.
async fn get(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
) -> ApiResult<StoredValue> {
    match kvs.hash::<Raw>(&*hash).get(&field).await? {
        Some(Raw(value)) => StoredValue::render(&kvs, &hash, value).await,
        None => Err(missing(&hash, &field)),
    }
}

/// Sets a field.
async fn put(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((hash, field)): Path<(String, String)>,
    FullBody(value): FullBody,
) -> ApiResult<Json<AddedOne>> {
    let added = kvs.hash(&*hash).with(options).put(&field, &Raw(value.into())).await?;
    Ok(Json(AddedOne { added }))
}

/// Sets several fields atomically.
async fn put_all(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(hash): Path<String>,
    JsonBody(HashValues(fields)): JsonBody<HashValues>,
) -> ApiResult<Json<AddedCount>> {
    let fields = fields.into_iter().map(|(field, value)| (field, Raw(value.into_bytes())));
    Ok(Json(AddedCount { added: kvs.hash(&*hash).with(options).put_all(fields).await? }))
}

/// Removes a field.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((hash, field)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match kvs.hash::<Raw>(&*hash).with(options).remove(&field).await? {
        true => Ok(NoContent),
        false => Err(missing(&hash, &field)),
    }
}

/// Deletes a hash.
async fn clear(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(hash): Path<String>,
) -> ApiResult<NoContent> {
    match kvs.hash::<Raw>(&*hash).with(options).clear().await? {
        0 => Err(ApiError::not_found(format!("there is no hash {hash:?}"))),
        _ => Ok(NoContent),
    }
}

fn missing(hash: &str, field: &str) -> ApiError {
    ApiError::not_found(format!("the hash {hash:?} has no field {field:?}"))
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post(
            "/v1/hashes/{hash}",
            "put_hash_fields",
            "Sets fields of a hash and returns how many are new",
            put_all,
        )
        .example_url("/v1/hashes/player%2F7")
        .example_body(r#"{"name":"Saka","goals":"58"}"#)
        .example_response(200, r#"{"added":2}"#),
        Route::put(
            "/v1/hashes/{hash}/{field}",
            "put_hash_field",
            "Sets a field to the body and returns whether it is new",
            put,
        )
        .small()
        .example_url("/v1/hashes/player%2F7/goals")
        .example_body("59")
        .example_response(200, r#"{"added":false}"#),
        Route::get(
            "/v1/hashes/{hash}/{field}",
            "get_hash_field",
            "Returns the value of a field",
            get,
        )
        .example_url("/v1/hashes/player%2F7/goals")
        .example_response(200, "59"),
        Route::delete("/v1/hashes/{hash}/{field}", "delete_hash_field", "Removes a field", remove)
            .small()
            .example_url("/v1/hashes/player%2F7/goals"),
        Route::get(
            "/v1/hashes/{hash}",
            "list_hash_fields",
            "Returns a page of fields and values, unordered",
            list,
        )
        .with(&[
            Parameter::integer("from", "the `next` cursor of the previous page"),
            Parameter::LIMIT,
        ])
        .example_url("/v1/hashes/player%2F7")
        .example_response(200, r#"{"fields":[{"field":"name","value":"Saka"}],"next":null}"#),
        Route::delete("/v1/hashes/{hash}", "delete_hash", "Deletes a hash", clear)
            .small()
            .example_url("/v1/hashes/player%2F7"),
    ]
}
