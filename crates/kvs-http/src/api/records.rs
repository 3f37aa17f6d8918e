//! `/v1/records`: plain records, and their siblings.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kvs::cluster::{CausalToken, LastWriteWins, Resolved, Resolver};
use kvs::{CallOptions, DbaError, Key, Kvs, Value as _, shaped};
use kvs_frontend::parse::period::Period;
use kvs_frontend::types::{limits, record, siblings};
use serde::Serialize;
use utoipa::ToSchema;

use crate::idempotency::fenced::Fence;
use crate::request::{FullBody, Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Expiring, Json, NoContent, StoredValue};
use crate::route::{Parameter, Route};

const TYPED: Parameter = Parameter::flag(
    "typed",
    "the value is a typed string, as stored by `kvs put` and applications; otherwise plain bytes",
);
const CAUSAL_TOKEN: Parameter = Parameter::string(
    "causal_token",
    "the token from reading the siblings; only those values are replaced, and later ones remain",
);

/// Returns a record.
async fn get(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Expiring> {
    let (is_typed, is_raw) = (parameters.flag("typed")?, parameters.flag("raw")?);
    let (found, ttl) = read(&kvs, &Key::from(&*key)).await?;
    let value = found.ok_or_else(|| ApiError::not_found(format!("there is no record {key:?}")))?;
    let value = if is_typed {
        StoredValue::Text(String::from_bytes(&value).map_err(ApiError::reading("record", &key))?)
    } else if !is_raw && let Some(text) = record::text(&value)? {
        StoredValue::Text(text)
    } else {
        StoredValue::Bytes(value)
    };
    Ok(Expiring(value, ttl))
}

/// The concurrent values of a plain record.
#[derive(Serialize, ToSchema)]
struct RecordSiblings {
    /// Pass it to the write that replaces these values.
    causal_token: String,
    /// Empty if the record doesn't exist, and more than one after concurrent writes.
    siblings: Vec<RecordSibling>,
}

/// One value of a plain record.
#[derive(Serialize, ToSchema)]
struct RecordSibling {
    /// `text` or `base64` for plain bytes, `typed` for a typed string, and `json` for another Rust type.
    encoding: &'static str,
    value: String,
}

impl RecordSibling {
    fn of(bytes: Vec<u8>) -> Result<Self, DbaError> {
        let (encoding, value) = match shaped::split(&bytes) {
            Some((shapes, _)) => {
                let encoding = if shapes.is_text() { "typed" } else { "json" };
                (encoding, record::text(&bytes)?.unwrap_or_default())
            }
            None => match String::from_utf8(bytes) {
                Ok(text) => ("text", text),
                Err(binary) => ("base64", STANDARD.encode(binary.as_bytes())),
            },
        };
        Ok(Self { encoding, value })
    }
}

/// Returns all concurrent values of a record.
async fn get_siblings(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<RecordSiblings>> {
    let (is_typed, row) = (parameters.flag("typed")?, Key::from(&*key));
    let (values, causal_token) = match kvs.node() {
        Some(node) => {
            let read = node.ring().get_siblings(&row, &CallOptions::default()).await?;
            (read.values, read.token.to_string())
        }
        None => (Vec::from_iter(kvs.records().get(&row).await?), String::new()),
    };
    let sibling = |bytes: Vec<u8>| -> ApiResult<RecordSibling> {
        if !is_typed {
            return Ok(RecordSibling::of(bytes)?);
        }
        let value = String::from_bytes(&bytes).map_err(ApiError::reading("record", &key))?;
        Ok(RecordSibling { encoding: "typed", value })
    };
    Ok(Json(RecordSiblings {
        causal_token,
        siblings: values.into_iter().map(sibling).collect::<ApiResult<_>>()?,
    }))
}

fn causal_token(key: &Key, parameters: &mut Parameters) -> ApiResult<Option<CausalToken>> {
    let token = parameters.take("causal_token");
    let token = token.map(|text| siblings::parse_token(key, text.as_bytes()));
    token.transpose().map_err(ApiError::bad_request)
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
    fence: Fence,
    body: FullBody,
) -> ApiResult<NoContent> {
    let (is_typed, ttl) = (parameters.flag("typed")?, parameters.parse::<Period>("for")?);
    let length = body.0.len();
    let value = if is_typed { shaped::encode(&body.text("the value")?)? } else { body.0.into() };
    let options = match ttl {
        Some(Period(time)) => CallOptions::default().lasting(time),
        None => CallOptions::default(),
    };
    let key = Key::from(&*key);
    let token = causal_token(&key, &mut parameters)?;
    let put = fence.write_record(&kvs, &key, Some(value), token.as_ref(), &options).await;
    put.map_err(limits::for_string(length))?;
    Ok(NoContent)
}

/// Deletes a record if it exists.
async fn delete(
    Store(kvs): Store,
    Path(key): Path<String>,
    mut parameters: Parameters,
    fence: Fence,
) -> ApiResult<NoContent> {
    let (key, options) = (Key::from(&*key), CallOptions::default());
    let token = causal_token(&key, &mut parameters)?;
    fence.write_record(&kvs, &key, None, token.as_ref(), &options).await?;
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/records/{key}", "put_record", "Sets a record", put)
            .small()
            .with(&[TYPED, Parameter::TTL, CAUSAL_TOKEN])
            .example_url("/v1/records/greeting")
            .example_body("hello"),
        Route::get(
            "/v1/records/{key}",
            "get_record",
            "Returns a record, and decodes a Rust type; the kvs-expires-in header has its TTL in seconds, if any",
            get,
        )
        .with(&[TYPED, Parameter::flag("raw", "returns the stored bytes, also of a Rust type")])
        .example_url("/v1/records/greeting")
        .example_response(200, "hello"),
        Route::get(
            "/v1/records/{key}/siblings",
            "get_record_siblings",
            "Returns all concurrent values of a record, and a token for replacing them",
            get_siblings,
        )
        .with(&[TYPED])
        .example_url("/v1/records/greeting/siblings"),
        Route::delete(
            "/v1/records/{key}",
            "delete_record",
            "Deletes a record if it exists",
            delete,
        )
        .small()
        .with(&[CAUSAL_TOKEN])
        .example_url("/v1/records/greeting"),
    ]
}
