//! Builds success and error responses.

use std::fmt::Display;
use std::time::Duration;

use axum::Json;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_util::TryStreamExt;
use kvs::board::{BoardError, BoardRefusal};
use kvs::file::FileError;
use kvs::{BoxStream, DbaError, LeaderboardError, Outcome, RegisterError, TableError};
use serde::Serialize;
use serde_json::json;

use crate::common::error::{Failure, not_strings, one_line};
use crate::frontend::typed_values;

/// The result of a handler.
pub(super) type ApiResult = Result<Response, ApiError>;

/// The size limit of one page of a list, not counting its last item.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// An error response: `{"error": "…"}`. For store errors, the JSON also says whether anything may have changed and
/// whether a retry may succeed.
#[derive(Clone, Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    error: String,
    /// For store errors: the outcome, and whether the error is retryable.
    details: Option<(Outcome, bool)>,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, error: impl Into<String>) -> Self {
        Self { status, error: error.into(), details: None }
    }

    /// Creates the response for a store error, choosing the status from its outcome.
    pub(super) fn from_outcome(error: &dyn Display, outcome: Outcome, may_retry: bool) -> Self {
        let status = match (outcome, may_retry) {
            (Outcome::Unknown, _) => StatusCode::INTERNAL_SERVER_ERROR,
            (Outcome::NotApplied, true) => StatusCode::SERVICE_UNAVAILABLE,
            (Outcome::NotApplied, false) => StatusCode::BAD_REQUEST,
        };
        Self { status, error: error.to_string(), details: Some((outcome, may_retry)) }
    }

    /// Returns a converter for errors from reading strings out of the entity `name`, which may hold another type.
    pub(super) fn reading(kind: &str, name: &str) -> impl FnOnce(DbaError) -> Self {
        move |error| {
            let error = kvs::Error::from(error);
            match not_strings(kind, name, &error) {
                Some(message) => Self { error: message, ..Self::from(error) },
                None => Self::from(error),
            }
        }
    }

    /// Creates the response for an error of an event stream. A restore is temporary, so the reader should resume later.
    pub(super) fn streaming(error: impl Into<kvs::Error>) -> Self {
        let error = error.into();
        match storage_error(&error) {
            Some(DbaError::WrongType { name, found, .. }) if found == "loading" => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("{name:?} is being restored from a backup; retry later"),
            ),
            _ => error.into(),
        }
    }

    pub(super) fn message(&self) -> &str {
        &self.error
    }

    /// Returns whether the same request may succeed later.
    pub(super) fn is_temporary(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE || matches!(self.details, Some((_, true)))
    }

    /// Creates the response for the failure of code that the command line shares.
    pub(super) fn from_failure(failure: Failure) -> Self {
        let (error, details) =
            (one_line(&failure), Some((failure.outcome(), failure.is_retryable())));
        let status = match failure {
            Failure::NotFound(_) => StatusCode::NOT_FOUND,
            Failure::Store(source) | Failure::Incomplete { source: Some(source), .. } => {
                Self::from(source).status
            }
            Failure::Refused(_) | Failure::Usage(_) | Failure::Incomplete { .. } => {
                StatusCode::BAD_REQUEST
            }
            Failure::Input { source, .. } if source.kind() == std::io::ErrorKind::TimedOut => {
                StatusCode::REQUEST_TIMEOUT
            }
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self { status, error, details }
    }

    /// Creates a 400 response.
    pub(super) fn bad_request(error: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, error)
    }

    /// Creates a 404 response.
    pub(super) fn not_found(what: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, what)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let Self { status, error, details } = self;
        let body = match details {
            None => json!({ "error": error }),
            Some((outcome, may_retry)) => {
                let changed = match outcome {
                    Outcome::NotApplied => "no",
                    Outcome::Unknown => "unknown",
                };
                json!({ "error": error, "changed": changed, "retry": may_retry })
            }
        };
        let mut response = (status, Json(body)).into_response();
        if status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl<E: Into<kvs::Error>> From<E> for ApiError {
    fn from(error: E) -> Self {
        let error = error.into();
        let generic = Self::from_outcome(&error, error.outcome(), error.is_retryable());
        let status = match (&error, storage_error(&error)) {
            (kvs::Error::File(FileError::NotFound { .. }), _)
            | (kvs::Error::Table(TableError::NoTable { .. }), _) => StatusCode::NOT_FOUND,
            #[cfg(feature = "search")]
            (kvs::Error::Search(kvs::search::SearchError::NoIndex), _) => StatusCode::NOT_FOUND,
            (kvs::Error::Board(BoardError::Refused { reason, .. }), _) => match reason {
                BoardRefusal::NotDeclared | BoardRefusal::UnknownPeriod { .. } => {
                    StatusCode::NOT_FOUND
                }
                BoardRefusal::AlreadyDeclared { .. }
                | BoardRefusal::HasMembers
                | BoardRefusal::PeriodClosed { .. } => StatusCode::CONFLICT,
                _ => generic.status,
            },
            (kvs::Error::File(FileError::Replaced { .. }), _) => StatusCode::PRECONDITION_FAILED,
            (kvs::Error::File(FileError::Exists { .. } | FileError::Reserved { .. }), _)
            | (_, Some(DbaError::WrongType { .. })) => StatusCode::CONFLICT,
            (_, Some(DbaError::CommandReused { .. })) => StatusCode::UNPROCESSABLE_ENTITY,
            (_, Some(DbaError::Engine { .. } | DbaError::Poisoned { .. })) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => generic.status,
        };
        Self { status, ..generic }
    }
}

/// Returns the storage error that `error` wraps, if any.
fn storage_error(error: &kvs::Error) -> Option<&DbaError> {
    match error {
        kvs::Error::Dba(error)
        | kvs::Error::Leaderboard(LeaderboardError::Dba(error))
        | kvs::Error::Board(BoardError::Dba(error))
        | kvs::Error::Table(TableError::Dba(error))
        | kvs::Error::Register(RegisterError::Dba(error))
        | kvs::Error::File(FileError::Dba(error) | FileError::Upload(error)) => Some(error),
        _ => None,
    }
}

/// Returns a 200 response with a JSON body.
pub(super) fn json(body: impl Serialize) -> ApiResult {
    Ok(Json(body).into_response())
}

/// Returns a 201 response with a JSON body.
pub(super) fn created(body: impl Serialize) -> ApiResult {
    Ok((StatusCode::CREATED, Json(body)).into_response())
}

/// Returns a 204 response.
pub(super) fn no_content() -> ApiResult {
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns a 200 response with a binary body.
pub(super) fn bytes(bytes: Vec<u8>) -> ApiResult {
    Ok(([(CONTENT_TYPE, "application/octet-stream")], bytes).into_response())
}

/// Returns a 200 response with the value of the register or hash `name`: as text if it has the stored shape of a Rust type,
/// and otherwise as bytes.
pub(super) async fn value(kvs: &kvs::Kvs, name: &str, mut value: Vec<u8>) -> ApiResult {
    let options = kvs::CallOptions::default();
    match typed_values::render(kvs.entities(), name.as_bytes(), &options, vec![&mut value]).await? {
        true => text(String::from_utf8_lossy(&value).into_owned()),
        false => bytes(value),
    }
}

/// Adds the `kvs-expires-in` header, rounded up to whole seconds, if the value has a TTL.
pub(super) fn expiring(mut response: Response, ttl: Option<Duration>) -> ApiResult {
    if let Some(ttl) = ttl {
        let seconds = HeaderValue::from(ttl.as_millis().div_ceil(1_000) as u64);
        response.headers_mut().insert(HeaderName::from_static("kvs-expires-in"), seconds);
    }
    Ok(response)
}

/// Returns a 200 response with a plain-text body.
pub(super) fn text(text: String) -> ApiResult {
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response())
}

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
