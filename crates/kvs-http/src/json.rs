//! JSON responses, built within the [budget for replies](kvs_frontend::port::reply_buffer).

use axum::body::Bytes;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use kvs::Outcome;
use kvs_frontend::port::reply_buffer::{Overflow, ReplyBuffer};
use serde::Serialize;

use super::response::ApiError;

/// A 200 response with a JSON body. The body counts against the budget until it is sent.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize> Json<T> {
    /// Returns the response with another `status`. An error keeps its own.
    pub(super) fn with_status(self, status: StatusCode) -> Response {
        let mut body = ReplyBuffer::new(usize::MAX);
        let error = match (serde_json::to_writer(&mut body, &self.0), body.check()) {
            (_, Err(error @ Overflow::TooLarge { .. })) => ApiError::bad_request(error.to_string()),
            (_, Err(error)) => ApiError::from_outcome(&error, Outcome::Unknown, true),
            (Err(error), _) => ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            (Ok(()), Ok(())) => {
                let headers = [(CONTENT_TYPE, "application/json")];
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
