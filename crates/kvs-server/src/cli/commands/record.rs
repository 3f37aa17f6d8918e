//! `kvs get`, `put` and `delete`: records, in an embedded store or on a server.
//!
//! A record holds bytes. By default a value is encoded as a typed `String` ([`kvs::Value`]), in the same way for an
//! embedded store and a server, so that applications can read it. With `--raw` the bytes are stored unchanged, as by
//! `RING.PUT`. `get` never guesses which of the two forms a record has. It prints another Rust type as JSON.

use kvs::{CallOptions, CausalToken, Key, Value, shaped};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::period::Period;
use kvs_frontend::types::{limits, record};
use kvs_terminal::Output;
use serde_json::json;

use crate::cli::input;
use crate::cli::target::Target;

pub(crate) async fn get(key: String, raw: bool, target: &Target, out: &mut Output) -> Result {
    let bytes = target.open().await?.records().get(&Key::from(key.as_str())).await?;
    let bytes = bytes.ok_or_else(|| no_record(&key))?;
    if raw && !out.is_json() {
        return out.bytes(&bytes);
    }
    let value = if raw { decode_raw(bytes, &key)? } else { decode_typed(&bytes, &key)? };
    out.line(&value, &json!({ "value": value }))
}

pub(crate) async fn siblings(key: String, raw: bool, target: &Target, out: &mut Output) -> Result {
    let read = target.open().await?.get_raw_siblings(&Key::from(key.as_str())).await?;
    let (token, mut values) = (read.token.to_string(), Vec::new());
    if raw && !out.is_json() {
        out.plain(&token)?;
        return read.values.iter().try_for_each(|it| out.bytes(&[it.as_slice(), b"\n"].concat()));
    }
    for bytes in read.values {
        values.push(if raw { decode_raw(bytes, &key)? } else { decode_typed(&bytes, &key)? });
    }
    let json = json!({ "causal_token": token, "values": values });
    values.insert(0, token);
    out.line(values.join("\n"), &json)
}

pub(crate) async fn put(
    key: String,
    value: String,
    raw: bool,
    ttl: Option<Period>,
    token: Option<CausalToken>,
    target: &Target,
    out: &mut Output,
) -> Result {
    let value = input::text(value)?;
    let for_string = limits::for_string(value.len());
    let bytes = if raw { value.into_bytes() } else { shaped::encode(&value)? };
    let mut options = CallOptions::default();
    options.lasting = ttl.map(|Period(time)| time);
    let row = Key::from(key.as_str());
    match token {
        Some(token) => {
            target.open().await?.write_with_token(&row, Some(bytes), &token, &options).await?;
        }
        None => {
            let records = target.open_or_create().await?.records();
            records.put_with(&row, bytes, &options).await.map_err(for_string)?;
        }
    }
    out.quiet(&json!({ "key": key }))
}

pub(crate) async fn delete(
    key: String,
    token: Option<CausalToken>,
    target: &Target,
    out: &mut Output,
) -> Result {
    let (kvs, row) = (target.open().await?, Key::from(key.as_str()));
    match token {
        Some(token) => kvs.write_with_token(&row, None, &token, &CallOptions::default()).await?,
        None if kvs.records().get(&row).await?.is_none() => return Err(no_record(&key)),
        None => kvs.records().delete(&row).await?,
    }
    out.quiet(&json!({ "deleted": key }))
}

fn decode_typed(bytes: &[u8], key: &str) -> Result<String> {
    if let Some(text) = record::text(bytes)? {
        return Ok(text);
    }
    let text = String::from_bytes(bytes).map_err(kvs::Error::from);
    text.map_err(Failure::reading("record", key))
}

fn decode_raw(bytes: Vec<u8>, key: &str) -> Result<String> {
    String::from_utf8(bytes).map_err(|_binary| {
        Failure::Refused(format!(
            "record {key:?} is not valid UTF-8 and cannot be printed as JSON; omit --json"
        ))
    })
}

fn no_record(key: &str) -> Failure {
    Failure::not_found(format!("there is no record {key:?}"))
}
