//! A response as data, which an idempotency key stores and another node can send.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use kvs::entities::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{ApiError, with_retry_after};
use crate::operation::Content;

/// A response, as a retry gets it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredResponse {
    pub(crate) status: u16,
    /// JSON, or nothing.
    pub(crate) body: Bytes,
    /// The digest of the request's body, if the key's own digest doesn't cover it and the handler has read it.
    pub(crate) request_digest: Option<u64>,
}

impl From<ApiError> for StoredResponse {
    fn from(error: ApiError) -> Self {
        let status = error.status().as_u16();
        let body = Bytes(serde_json::to_vec(&error.into_body()).unwrap_or_default());
        Self { status, body, request_digest: None }
    }
}

impl IntoResponse for StoredResponse {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::OK);
        with_retry_after(match self.body.0 {
            body if body.is_empty() => status.into_response(),
            body => (status, [(CONTENT_TYPE, Content::JSON)], body).into_response(),
        })
    }
}
