//! Success responses. Each type [describes](Describe) its status, headers and body.

use std::marker::PhantomData;
use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
pub(super) use axum::response::NoContent;
use axum::response::{AppendHeaders, IntoResponse, Response};
use futures_util::TryStreamExt;
use kvs::{BoxStream, CallOptions, Kvs};
use kvs_frontend::types::typed_values;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

pub(super) use super::error::{ApiError, ErrorResponse};
pub(super) use super::json::Json;
use super::operation::{Content, Describe, Operation};

/// The result of a handler or a middleware.
pub(super) type ApiResult<T = Response> = Result<T, ApiError>;

/// The size limit of one page of a list, not counting its last item.
const PAGE_BYTES_MAX: usize = 4 << 20;

impl<T: ToSchema> Describe for Json<T> {
    fn describe(operation: &mut Operation) {
        operation.respond_json::<T>(StatusCode::OK);
    }
}

impl Describe for NoContent {
    fn describe(operation: &mut Operation) {
        operation.respond(StatusCode::NO_CONTENT, &[], &[]);
    }
}

/// A 201 response with a JSON body.
pub(super) struct Created<T>(pub(super) T);

impl<T: Serialize> IntoResponse for Created<T> {
    fn into_response(self) -> Response {
        Json(self.0).with_status(StatusCode::CREATED)
    }
}

impl<T: ToSchema> Describe for Created<T> {
    fn describe(operation: &mut Operation) {
        operation.respond_json::<T>(StatusCode::CREATED);
    }
}

/// A 202 response with a JSON body.
pub(super) struct Accepted<T>(pub(super) T);

impl<T: Serialize> IntoResponse for Accepted<T> {
    fn into_response(self) -> Response {
        Json(self.0).with_status(StatusCode::ACCEPTED)
    }
}

impl<T: ToSchema> Describe for Accepted<T> {
    fn describe(operation: &mut Operation) {
        operation.respond_json::<T>(StatusCode::ACCEPTED);
    }
}

/// A JSON body, with status 201 if the request created something and 200 otherwise.
pub(super) struct Upserted<T> {
    pub(super) is_created: bool,
    pub(super) body: T,
}

impl<T: Serialize> IntoResponse for Upserted<T> {
    fn into_response(self) -> Response {
        let status = if self.is_created { StatusCode::CREATED } else { StatusCode::OK };
        Json(self.body).with_status(status)
    }
}

impl<T: ToSchema> Describe for Upserted<T> {
    fn describe(operation: &mut Operation) {
        Created::<T>::describe(operation);
        Json::<T>::describe(operation);
    }
}

/// A 200 response with a stored value.
pub(super) enum StoredValue {
    Bytes(Vec<u8>),
    Text(String),
}

impl StoredValue {
    /// Wraps a value of the register or hash `name`: as text if it has the stored shape of a Rust type, and otherwise as bytes.
    pub(super) async fn render(kvs: &Kvs, name: &str, mut value: Vec<u8>) -> ApiResult<Self> {
        let options = CallOptions::default();
        let values = vec![&mut value];
        match typed_values::render(kvs.entities(), name.as_bytes(), &options, values).await? {
            true => Ok(Self::Text(String::from_utf8_lossy(&value).into_owned())),
            false => Ok(Self::Bytes(value)),
        }
    }

    fn content() -> [Content; 2] {
        [Content::binary(Content::BYTES), Content::text("text/plain")]
    }
}

impl IntoResponse for StoredValue {
    fn into_response(self) -> Response {
        match self {
            Self::Bytes(bytes) => ([(CONTENT_TYPE, Content::BYTES)], bytes).into_response(),
            Self::Text(text) => text.into_response(),
        }
    }
}

impl Describe for StoredValue {
    fn describe(operation: &mut Operation) {
        operation.respond(StatusCode::OK, &Self::content(), &[]);
    }
}

/// A stored value, with its TTL in a header if it has one.
pub(super) struct Expiring(pub(super) StoredValue, pub(super) Option<Duration>);

impl Expiring {
    const HEADER: &str = "kvs-expires-in";
}

impl IntoResponse for Expiring {
    fn into_response(self) -> Response {
        let header = self.1.map(|ttl| (Self::HEADER, ttl.as_millis().div_ceil(1_000) as u64));
        (AppendHeaders(header), self.0).into_response()
    }
}

impl Describe for Expiring {
    fn describe(operation: &mut Operation) {
        let header = (Self::HEADER, "the TTL in seconds, rounded up, if the value has one");
        operation.respond(StatusCode::OK, &StoredValue::content(), &[header]);
    }
}

/// A response with a streamed body. `D` describes it.
pub(super) struct Streamed<D>(Response, PhantomData<D>);

impl<D> Streamed<D> {
    pub(super) fn new(response: impl IntoResponse) -> Self {
        Self(response.into_response(), PhantomData)
    }
}

impl<D> IntoResponse for Streamed<D> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<D: Describe> Describe for Streamed<D> {
    fn describe(operation: &mut Operation) {
        operation.is_transfer = true;
        D::describe(operation);
    }
}

/// Any JSON object.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(value_type = Object)]
pub(super) struct JsonObject(pub(super) Box<RawValue>);

/// Reads up to `limit` items or [`PAGE_BYTES_MAX`] bytes. Also returns the first item of the next page, if any.
pub(super) async fn page<T, E>(
    mut items: BoxStream<'_, T, E>,
    limit: usize,
    size: impl Fn(&T) -> usize,
) -> Result<(Vec<T>, Option<T>), E> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    while let Some(item) = items.try_next().await? {
        if page.len() >= limit || bytes >= PAGE_BYTES_MAX {
            return Ok((page, Some(item)));
        }
        bytes += size(&item);
        page.push(item);
    }
    Ok((page, None))
}
