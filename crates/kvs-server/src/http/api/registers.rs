//! Registers: the strings of the Redis port.

use kvs::{Expiry, Lifetime, Raw};

use crate::common::period::Period;
use crate::http::preconditions::{self, Preconditions};
use crate::http::request::{Parameters, Path, Store, Whole};
use crate::http::response::{Answer, Refused, bytes, done, expiring};

/// The value of a register, and how long it lasts.
pub(in crate::http) async fn get(Store(kvs): Store, Path(name): Path<String>) -> Answer {
    let register = kvs.register::<Raw>(&*name);
    let left = register.lifetime().await?.and_then(|Lifetime { left, .. }| left);
    match register.get().await? {
        Some(Raw(value)) => expiring(bytes(value)?, left),
        None => Err(Refused::nothing(format!("the register {name:?} has no value"))),
    }
}

/// Sets a register.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    preconditions: Preconditions,
    Whole(value): Whole,
) -> Answer {
    let condition = preconditions.on_existence().ok_or_else(|| preconditions.unsupported())?;
    let (is_kept, lasting) = (parameters.flag("keep_expiry")?, parameters.parse("for")?);
    let expiry = match (is_kept, lasting) {
        (false, None) => Expiry::Never,
        (true, None) => Expiry::Kept,
        (false, Some(Period(time))) => Expiry::After(time),
        (true, Some(_)) => return Err(Refused::bad("keep_expiry or for, not both")),
    };
    match kvs.register(&*name).set_until(&Raw(value.into()), condition, expiry).await? {
        true => done(),
        false => Err(preconditions::failed()),
    }
}

/// Removes the value of a register.
pub(in crate::http) async fn delete(Store(kvs): Store, Path(name): Path<String>) -> Answer {
    match kvs.register::<Raw>(&*name).delete().await? {
        true => done(),
        false => Err(Refused::nothing(format!("the register {name:?} has no value"))),
    }
}
