//! Records of the ring: `Ring`'s get, put and delete.

use std::time::Duration;

use kvs::cluster::{LastWriteWins, Resolved, Resolver};
use kvs::{CallOptions, DbaError, Key, Kvs, Value as _};

use crate::common::limits;
use crate::common::period::Period;
use crate::http::request::{Parameters, Path, Store, Whole};
use crate::http::response::{Answer, Refused, bytes, done, expiring, text};

/// The record of a key.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let is_typed = parameters.flag("typed")?;
    let (found, left) = read(&kvs, &Key::from(&*key)).await?;
    let value = found.ok_or_else(|| Refused::nothing(format!("there is no record {key:?}")))?;
    let answer = if is_typed { text(String::from_bytes(&value)?) } else { bytes(value) };
    expiring(answer?, left)
}

/// The value of a record, if it is there, and how long it lasts, if it ends.
async fn read(kvs: &Kvs, key: &Key) -> Result<(Option<Vec<u8>>, Option<Duration>), Refused> {
    let Some(node) = kvs.node() else { return Ok((kvs.records().get(key).await?, None)) };
    let coordinator = node.ring().coordinator();
    let versions = coordinator.read(key, &CallOptions::default()).await.map_err(DbaError::from)?;
    let now_ms = coordinator.now_ms();
    // As the ring of `kvs serve` itself does.
    let found = LastWriteWins.resolve(key, versions.siblings(), now_ms);
    let end = match &found {
        Resolved::Sibling(sibling) => sibling.expires_at_ms,
        _ => None,
    };
    let left = end.map(|end| Duration::from_millis(end.saturating_sub(now_ms)));
    Ok((found.into_value(), left))
}

/// Sets a record.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
    body: Whole,
) -> Answer {
    let (is_typed, lasting) = (parameters.flag("typed")?, parameters.parse::<Period>("for")?);
    let length = body.0.len();
    let value = if is_typed { body.text("the value")?.to_bytes()? } else { body.0.into() };
    let options = match lasting {
        Some(Period(time)) => CallOptions::default().lasting(time),
        None => CallOptions::default(),
    };
    let put = kvs.records().put_with(&Key::from(&*key), value, &options).await;
    put.map_err(limits::of_text(length))?;
    done()
}

/// Removes a record, if it is there.
pub(in crate::http) async fn delete(Store(kvs): Store, Path(key): Path<String>) -> Answer {
    kvs.records().delete(&Key::from(&*key)).await?;
    done()
}
