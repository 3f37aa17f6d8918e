//! `/v1/hashes`: the same hashes that `HSET` and `HGET` use on the Redis port.

use std::collections::BTreeMap;

use kvs::{CallOptions, Raw};
use serde_json::{Value, json};

use crate::frontend::typed_values;
use crate::http::request::{FullBody, JsonBody, Parameters, Path, Store};
use crate::http::response::{self, ApiError, ApiResult, json, no_content};

/// Returns a page of fields and values. A value that is not UTF-8 is returned as null.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(hash): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (mut fields, next) = kvs.hash::<Raw>(&*hash).page(from, limit).await?;
    let values = fields.iter_mut().map(|(_, Raw(value))| value).collect();
    typed_values::render(kvs.entities(), hash.as_bytes(), &CallOptions::default(), values).await?;
    let fields = fields.into_iter().map(|(field, Raw(value))| {
        let field = String::from_utf8_lossy(&field).into_owned();
        json!({ "field": field, "value": String::from_utf8(value).ok() })
    });
    json(json!({ "fields": fields.collect::<Vec<Value>>(), "next": next }))
}

/// Returns the value of a field.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
) -> ApiResult {
    match kvs.hash::<Raw>(&*hash).get(&field).await? {
        Some(Raw(value)) => response::value(&kvs, &hash, value).await,
        None => Err(missing(&hash, &field)),
    }
}

/// Sets a field.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
    FullBody(value): FullBody,
) -> ApiResult {
    let added = kvs.hash(&*hash).put(&field, &Raw(value.into())).await?;
    json(json!({ "added": added }))
}

/// Sets several fields atomically.
pub(in crate::http) async fn put_all(
    Store(kvs): Store,
    Path(hash): Path<String>,
    JsonBody(fields): JsonBody<BTreeMap<String, String>>,
) -> ApiResult {
    let fields = fields.into_iter().map(|(field, value)| (field, Raw(value.into_bytes())));
    json(json!({ "added": kvs.hash(&*hash).put_all(fields).await? }))
}

/// Removes a field.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
) -> ApiResult {
    match kvs.hash::<Raw>(&*hash).remove(&field).await? {
        true => no_content(),
        false => Err(missing(&hash, &field)),
    }
}

/// Deletes a hash.
pub(in crate::http) async fn clear(Store(kvs): Store, Path(hash): Path<String>) -> ApiResult {
    match kvs.hash::<Raw>(&*hash).clear().await? {
        0 => Err(ApiError::not_found(format!("there is no hash {hash:?}"))),
        _ => no_content(),
    }
}

fn missing(hash: &str, field: &str) -> ApiError {
    ApiError::not_found(format!("the hash {hash:?} has no field {field:?}"))
}
