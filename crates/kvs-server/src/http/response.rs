//! Answers: what is given, and why something isn't.

use std::fmt::Display;
use std::time::Duration;

use axum::Json;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_util::TryStreamExt;
use kvs::file::FileError;
use kvs::{BoxStream, DbaError, LeaderboardError, Outcome, RegisterError, TableError};
use serde::Serialize;
use serde_json::json;

/// What a request comes to.
pub(super) type Answer = Result<Response, Refused>;

/// Most bytes of a page of a list, beside those of its last item.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// Why a request was not done, as JSON: `{"error": "…"}`, and for errors of the store also whether anything may have
/// changed, and whether the same request may succeed later.
#[derive(Debug)]
pub(super) struct Refused {
    status: StatusCode,
    error: String,
    /// Of the store: what was left behind, and whether to try again.
    left: Option<(Outcome, bool)>,
}

impl Refused {
    pub(super) fn new(status: StatusCode, error: impl Into<String>) -> Self {
        Self { status, error: error.into(), left: None }
    }

    /// The store refused or failed.
    pub(super) fn of(error: &dyn Display, outcome: Outcome, may_retry: bool) -> Self {
        let status = match (outcome, may_retry) {
            (Outcome::Unknown, _) => StatusCode::INTERNAL_SERVER_ERROR,
            (Outcome::NotApplied, true) => StatusCode::SERVICE_UNAVAILABLE,
            (Outcome::NotApplied, false) => StatusCode::BAD_REQUEST,
        };
        Self { status, error: error.to_string(), left: Some((outcome, may_retry)) }
    }

    /// The request makes no sense.
    pub(super) fn bad(error: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, error)
    }

    /// There is no such thing.
    pub(super) fn nothing(what: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, what)
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let Self { status, error, left } = self;
        let body = match left {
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

impl<E: Into<kvs::Error>> From<E> for Refused {
    fn from(error: E) -> Self {
        let error = error.into();
        let refused = Self::of(&error, error.outcome(), error.is_retryable());
        let status = match (&error, of_store(&error)) {
            (kvs::Error::File(FileError::NotFound { .. }), _)
            | (kvs::Error::Table(TableError::NoTable { .. }), _) => StatusCode::NOT_FOUND,
            #[cfg(feature = "search")]
            (kvs::Error::Search(kvs::search::SearchError::NoIndex), _) => StatusCode::NOT_FOUND,
            (kvs::Error::File(FileError::Replaced { .. }), _) => StatusCode::PRECONDITION_FAILED,
            (kvs::Error::File(FileError::Exists { .. } | FileError::Reserved { .. }), _)
            | (_, Some(DbaError::WrongType { .. })) => StatusCode::CONFLICT,
            (_, Some(DbaError::Engine { .. } | DbaError::Poisoned { .. })) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => refused.status,
        };
        Self { status, ..refused }
    }
}

/// The store's own error, whatever it was met by.
fn of_store(error: &kvs::Error) -> Option<&DbaError> {
    match error {
        kvs::Error::Dba(error)
        | kvs::Error::Leaderboard(LeaderboardError::Dba(error))
        | kvs::Error::Table(TableError::Dba(error))
        | kvs::Error::Register(RegisterError::Dba(error))
        | kvs::Error::File(FileError::Dba(error) | FileError::Upload(error)) => Some(error),
        _ => None,
    }
}

/// JSON.
pub(super) fn json(body: impl Serialize) -> Answer {
    Ok(Json(body).into_response())
}

/// JSON about something that is new.
pub(super) fn created(body: impl Serialize) -> Answer {
    Ok((StatusCode::CREATED, Json(body)).into_response())
}

/// It is done, and there is nothing to say.
pub(super) fn done() -> Answer {
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Bytes, which may be anything.
pub(super) fn bytes(bytes: Vec<u8>) -> Answer {
    Ok(([(CONTENT_TYPE, "application/octet-stream")], bytes).into_response())
}

/// The same with how long what it gives lasts, in whole seconds, if it ends.
pub(super) fn expiring(mut answer: Response, left: Option<Duration>) -> Answer {
    if let Some(left) = left {
        let seconds = HeaderValue::from(left.as_millis().div_ceil(1_000) as u64);
        answer.headers_mut().insert(HeaderName::from_static("kvs-expires-in"), seconds);
    }
    Ok(answer)
}

/// A text.
pub(super) fn text(text: String) -> Answer {
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response())
}

/// The first items of a list, as many as were asked for and as an answer has room for, and the one after them.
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
