//! JSON responses, built within the [budget for replies](kvs_frontend::port::reply_buffer).

use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kvs::Outcome;
use kvs_frontend::port::reply_buffer::{Overflow, ReplyBuffer};
use serde::Serialize;

use super::error::ApiError;

/// The initial size of a body's buffer, which most responses fit.
const INITIAL_BYTES: usize = 1 << 10;

/// A 200 response with a JSON body. The body counts against the budget until it is sent.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize> Json<T> {
    /// Returns the response with another `status`. An error keeps its own.
    pub(super) fn with_status(self, status: StatusCode) -> Response {
        let mut body = ReplyBuffer::new(usize::MAX);
        body.reserve(INITIAL_BYTES);
        let error = match (serde_json::to_writer(&mut body, &self.0), body.check()) {
            (_, Err(error @ Overflow::TooLarge { .. })) => ApiError::bad_request(error.to_string()),
            (_, Err(error)) => ApiError::from_outcome(&error, Outcome::Unknown, true),
            (Err(error), _) => ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            (Ok(()), Ok(())) => {
                let headers = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
                return (status, headers, Bytes::from_owner(body)).into_response();
            }
        };
        error.into_response()
    }
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        self.with_status(StatusCode::OK)
    }
}
