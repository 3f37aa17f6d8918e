//! `/v1/registers`: the same values as the string keys of the Redis port.

use kvs::{Expiry, Lifetime, Raw};
use kvs_frontend::parse::period::Period;

use crate::preconditions::{self, Preconditions};
use crate::request::{FullBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Expiring, NoContent, StoredValue};
use crate::route::{Parameter, Route};

/// Returns the value of a register and its remaining TTL.
async fn get(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Expiring> {
    let register = kvs.register::<Raw>(&*name);
    let left = register.lifetime().await?.and_then(|Lifetime { left, .. }| left);
    match register.get().await? {
        Some(Raw(found)) => Ok(Expiring(StoredValue::render(&kvs, &name, found).await?, left)),
        None => Err(ApiError::not_found(format!("the register {name:?} has no value"))),
    }
}

/// Sets a register.
async fn put(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    mut parameters: Parameters,
    preconditions: Preconditions,
    FullBody(value): FullBody,
) -> ApiResult<NoContent> {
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
    let register = kvs.register(&*name).with(options);
    match register.set_until(&Raw(value.into()), condition, expiry).await? {
        true => Ok(NoContent),
        false => Err(preconditions::failed()),
    }
}

/// Deletes a register.
async fn delete(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
) -> ApiResult<NoContent> {
    match kvs.register::<Raw>(&*name).with(options).delete().await? {
        true => Ok(NoContent),
        false => Err(ApiError::not_found(format!("the register {name:?} has no value"))),
    }
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/registers/{register}",
            "put_register",
            "Sets a register (a string key on the Redis port)",
            put,
        )
        .small()
        .with(&[
            Parameter::TTL,
            Parameter::flag("keep_expiry", "keeps the TTL of the previous value"),
        ])
        .example_url("/v1/registers/visitors")
        .example_body("41"),
        Route::get("/v1/registers/{register}", "get_register", "Returns the value of a register; the kvs-expires-in header has its TTL in seconds, if any", get)
            .example_url("/v1/registers/visitors")
            .example_response(200, "41"),
        Route::delete("/v1/registers/{register}", "delete_register", "Deletes a register", delete)
            .small()
            .example_url("/v1/registers/visitors"),
    ]
}
