//! `/v1/records`: get, put and delete of quorum-replicated records.

use std::time::Duration;

use kvs::cluster::{LastWriteWins, Resolved, Resolver};
use kvs::{CallOptions, DbaError, Key, Kvs, Value as _};
use kvs_frontend::parse::period::Period;
use kvs_frontend::types::limits;

use crate::request::{FullBody, Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Expiring, NoContent, StoredValue};
use crate::route::{Parameter, Route};

const TYPED: Parameter = Parameter::flag(
    "typed",
    "the value is a typed string, as stored by `kvs put` and applications; otherwise plain bytes",
);

/// Returns a record.
async fn get(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Expiring> {
    let is_typed = parameters.flag("typed")?;
    let (found, ttl) = read(&kvs, &Key::from(&*key)).await?;
    let value = found.ok_or_else(|| ApiError::not_found(format!("there is no record {key:?}")))?;
    let value = if is_typed {
        StoredValue::Text(String::from_bytes(&value).map_err(ApiError::reading("record", &key))?)
    } else {
        StoredValue::Bytes(value)
    };
    Ok(Expiring(value, ttl))
}

/// Reads a record's value, if it exists, and its remaining TTL, if it has one.
pub(super) async fn read(
    kvs: &Kvs,
    key: &Key,
) -> Result<(Option<Vec<u8>>, Option<Duration>), ApiError> {
    let Some(node) = kvs.node() else { return Ok((kvs.records().get(key).await?, None)) };
    let coordinator = node.ring().coordinator();
    let versions = coordinator.read(key, &CallOptions::default()).await.map_err(DbaError::from)?;
    let now_ms = coordinator.now_ms();
    // The same resolver that `kvs serve` configures for its ring.
    let found = LastWriteWins.resolve(key, versions.siblings(), now_ms);
    let expires_at_ms = match &found {
        Resolved::Sibling(sibling) => sibling.expires_at_ms,
        _ => None,
    };
    let ttl = expires_at_ms
        .map(|expires_at_ms| Duration::from_millis(expires_at_ms.saturating_sub(now_ms)));
    Ok((found.into_value(), ttl))
}

/// Sets a record.
async fn put(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
    body: FullBody,
) -> ApiResult<NoContent> {
    let (is_typed, ttl) = (parameters.flag("typed")?, parameters.parse::<Period>("for")?);
    let length = body.0.len();
    let value = if is_typed { body.text("the value")?.to_bytes()? } else { body.0.into() };
    let options = match ttl {
        Some(Period(time)) => CallOptions::default().lasting(time),
        None => CallOptions::default(),
    };
    let put = kvs.records().put_with(&Key::from(&*key), value, &options).await;
    put.map_err(limits::for_string(length))?;
    Ok(NoContent)
}

/// Deletes a record if it exists.
async fn delete(Store(kvs): Store, Path(key): Path<String>) -> ApiResult<NoContent> {
    kvs.records().delete(&Key::from(&*key)).await?;
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/records/{key}", "put_record", "Sets a record", put)
            .small()
            .with(&[TYPED, Parameter::TTL])
            .example_url("/v1/records/greeting")
            .example_body("hello"),
        Route::get(
            "/v1/records/{key}",
            "get_record",
            "Returns a record; the kvs-expires-in header has its TTL in seconds, if any",
            get,
        )
        .with(&[TYPED])
        .example_url("/v1/records/greeting")
        .example_response(200, "hello"),
        Route::delete(
            "/v1/records/{key}",
            "delete_record",
            "Deletes a record if it exists",
            delete,
        )
        .small()
        .example_url("/v1/records/greeting"),
    ]
}
