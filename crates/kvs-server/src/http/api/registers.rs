//! `/v1/registers`: the same values as the string keys of the Redis port.

use kvs::{Expiry, Lifetime, Raw};

use crate::common::period::Period;
use crate::http::preconditions::{self, Preconditions};
use crate::http::request::{FullBody, Parameters, Path, Store};
use crate::http::response::{self, ApiError, ApiResult, expiring, no_content};

/// Returns the value of a register and its remaining TTL.
pub(in crate::http) async fn get(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let register = kvs.register::<Raw>(&*name);
    let left = register.lifetime().await?.and_then(|Lifetime { left, .. }| left);
    match register.get().await? {
        Some(Raw(found)) => expiring(response::value(&kvs, &name, found).await?, left),
        None => Err(ApiError::not_found(format!("the register {name:?} has no value"))),
    }
}

/// Sets a register.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    preconditions: Preconditions,
    FullBody(value): FullBody,
) -> ApiResult {
    let condition = preconditions.on_existence().ok_or_else(|| preconditions.unsupported())?;
    let (is_kept, ttl) = (parameters.flag("keep_expiry")?, parameters.parse("for")?);
    let expiry = match (is_kept, ttl) {
        (false, None) => Expiry::Never,
        (true, None) => Expiry::Kept,
        (false, Some(Period(time))) => Expiry::After(time),
        (true, Some(_)) => {
            return Err(ApiError::bad_request("keep_expiry and for cannot be used together"));
        }
    };
    match kvs.register(&*name).set_until(&Raw(value.into()), condition, expiry).await? {
        true => no_content(),
        false => Err(preconditions::failed()),
    }
}

/// Deletes a register.
pub(in crate::http) async fn delete(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    match kvs.register::<Raw>(&*name).delete().await? {
        true => no_content(),
        false => Err(ApiError::not_found(format!("the register {name:?} has no value"))),
    }
}
