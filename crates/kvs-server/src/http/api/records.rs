//! `/v1/records`: get, put and delete of quorum-replicated records.

use std::time::Duration;

use kvs::cluster::{LastWriteWins, Resolved, Resolver};
use kvs::{CallOptions, DbaError, Key, Kvs, Value as _};

use crate::common::limits;
use crate::common::period::Period;
use crate::http::request::{FullBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, bytes, expiring, no_content, text};

/// Returns a record.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let is_typed = parameters.flag("typed")?;
    let (found, ttl) = read(&kvs, &Key::from(&*key)).await?;
    let value = found.ok_or_else(|| ApiError::not_found(format!("there is no record {key:?}")))?;
    let response = if is_typed {
        text(String::from_bytes(&value).map_err(ApiError::reading("record", &key))?)
    } else {
        bytes(value)
    };
    expiring(response?, ttl)
}

/// Reads a record's value, if it exists, and its remaining TTL, if it has one.
async fn read(kvs: &Kvs, key: &Key) -> Result<(Option<Vec<u8>>, Option<Duration>), ApiError> {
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
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
    body: FullBody,
) -> ApiResult {
    let (is_typed, ttl) = (parameters.flag("typed")?, parameters.parse::<Period>("for")?);
    let length = body.0.len();
    let value = if is_typed { body.text("the value")?.to_bytes()? } else { body.0.into() };
    let options = match ttl {
        Some(Period(time)) => CallOptions::default().lasting(time),
        None => CallOptions::default(),
    };
    let put = kvs.records().put_with(&Key::from(&*key), value, &options).await;
    put.map_err(limits::for_string(length))?;
    no_content()
}

/// Deletes a record if it exists.
pub(in crate::http) async fn delete(Store(kvs): Store, Path(key): Path<String>) -> ApiResult {
    kvs.records().delete(&Key::from(&*key)).await?;
    no_content()
}
