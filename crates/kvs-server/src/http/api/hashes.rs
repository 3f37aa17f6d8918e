//! Hashes, as the commands `HSET` and `HGET` of the Redis port see them.

use std::collections::BTreeMap;

use kvs::Raw;
use serde_json::{Value, json};

use crate::http::request::{Given, Parameters, Path, Store, Whole};
use crate::http::response::{Answer, Refused, bytes, done, json};

/// Some fields with their values; what is no text has no value here.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(hash): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(0), parameters.limit()?);
    let (fields, next) = kvs.hash::<Raw>(&*hash).page(from, limit).await?;
    let fields = fields.into_iter().map(|(field, Raw(value))| {
        let field = String::from_utf8_lossy(&field).into_owned();
        json!({ "field": field, "value": String::from_utf8(value).ok() })
    });
    json(json!({ "fields": fields.collect::<Vec<Value>>(), "next": next }))
}

/// The value of a field.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
) -> Answer {
    match kvs.hash::<Raw>(&*hash).get(&field).await? {
        Some(Raw(value)) => bytes(value),
        None => Err(missing(&hash, &field)),
    }
}

/// Sets a field.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
    Whole(value): Whole,
) -> Answer {
    let added = kvs.hash(&*hash).put(&field, &Raw(value.into())).await?;
    json(json!({ "added": added }))
}

/// Sets several fields in one step.
pub(in crate::http) async fn put_all(
    Store(kvs): Store,
    Path(hash): Path<String>,
    Given(fields): Given<BTreeMap<String, String>>,
) -> Answer {
    let fields = fields.into_iter().map(|(field, value)| (field, Raw(value.into_bytes())));
    json(json!({ "added": kvs.hash(&*hash).put_all(fields).await? }))
}

/// Removes a field.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((hash, field)): Path<(String, String)>,
) -> Answer {
    match kvs.hash::<Raw>(&*hash).remove(&field).await? {
        true => done(),
        false => Err(missing(&hash, &field)),
    }
}

/// Removes a hash.
pub(in crate::http) async fn clear(Store(kvs): Store, Path(hash): Path<String>) -> Answer {
    match kvs.hash::<Raw>(&*hash).clear().await? {
        0 => Err(Refused::nothing(format!("there is no hash {hash:?}"))),
        _ => done(),
    }
}

fn missing(hash: &str, field: &str) -> Refused {
    Refused::nothing(format!("the hash {hash:?} has no field {field:?}"))
}
