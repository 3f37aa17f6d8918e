//! Error responses, and their statuses and codes.

use std::fmt::Display;

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kvs::board::{BoardError, BoardRefusal, BoardUpdate};
use kvs::file::FileError;
use kvs::{DbaError, Outcome, RegisterError, TableError};
use kvs_frontend::error::{Failure, is_from_standby, storage_error};
use kvs_frontend::message::{not_strings, one_line};
use kvs_frontend::types::board::many::{self, BoardOutcome};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use utoipa::ToSchema;

use super::json::Json;

/// The type of a key while it is being restored.
pub(super) const LOADING: &str = "loading";

/// Why a request has failed. Unlike the message, a code never changes. Later releases may add codes.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum ErrorCode {
    ConditionFailed,
    Conflict,
    DifferentGroups,
    Forbidden,
    InProgress,
    Incomplete,
    Internal,
    Invalid,
    KeyExpired,
    KeyReused,
    NoSpace,
    NotAnInteger,
    NotFound,
    NotUnique,
    Overflow,
    PeriodClosed,
    PreconditionFailed,
    Standby,
    Timeout,
    TooLarge,
    TooManyRequests,
    Unauthorized,
    Unavailable,
    WrongType,
}

impl ErrorCode {
    /// Returns the code of an error that has no more specific one.
    fn of_status(status: StatusCode, may_retry: bool) -> Self {
        match status {
            StatusCode::UNAUTHORIZED => Self::Unauthorized,
            StatusCode::FORBIDDEN => Self::Forbidden,
            StatusCode::NOT_FOUND => Self::NotFound,
            StatusCode::REQUEST_TIMEOUT | StatusCode::GATEWAY_TIMEOUT => Self::Timeout,
            StatusCode::CONFLICT => Self::Conflict,
            StatusCode::PRECONDITION_FAILED => Self::PreconditionFailed,
            StatusCode::PAYLOAD_TOO_LARGE => Self::TooLarge,
            StatusCode::UNPROCESSABLE_ENTITY => Self::KeyReused,
            StatusCode::TOO_MANY_REQUESTS => Self::TooManyRequests,
            StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE => Self::Unavailable,
            StatusCode::INSUFFICIENT_STORAGE => Self::NoSpace,
            _ if status.is_client_error() => Self::Invalid,
            _ if may_retry => Self::Unavailable,
            _ => Self::Internal,
        }
    }

    /// Returns the code of a store error, if that says more than its status.
    fn of_error(error: &kvs::Error) -> Option<Self> {
        Some(match error {
            _ if is_from_standby(error) => Self::Standby,
            kvs::Error::Table(TableError::NotUnique { .. }) => Self::NotUnique,
            kvs::Error::Register(RegisterError::NotAnInteger { .. }) => Self::NotAnInteger,
            kvs::Error::Register(RegisterError::Overflow { .. }) => Self::Overflow,
            kvs::Error::Board(BoardError::Incomplete { .. }) => Self::Incomplete,
            kvs::Error::Board(BoardError::Refused { reason, .. }) => match reason {
                BoardRefusal::PeriodClosed { .. } => Self::PeriodClosed,
                BoardRefusal::Overflow { .. } => Self::Overflow,
                _ => return None,
            },
            _ => match storage_error(error)? {
                DbaError::WrongType { .. } | DbaError::TypeMismatch { .. } => Self::WrongType,
                DbaError::Apart { .. } => Self::DifferentGroups,
                DbaError::Limit(_) => Self::TooLarge,
                DbaError::DiskFull { .. }
                | DbaError::MemoryFull { .. }
                | DbaError::ReplicasFull { .. } => Self::NoSpace,
                _ => return None,
            },
        })
    }
}

/// An error response: `{"error": "…", "code": "…"}`. For store errors, the JSON also says whether anything may have changed
/// and whether a retry may succeed.
#[derive(Clone, Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    error: String,
    /// For store errors: the outcome, and whether the error is retryable.
    details: Option<(Outcome, bool)>,
    /// Without one, the code follows from the status.
    code: Option<ErrorCode>,
    step: Option<usize>,
    found: Option<Box<RawValue>>,
    boards: Option<Box<RawValue>>,
    now_ms: Option<u64>,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, error: impl Into<String>) -> Self {
        Self {
            status,
            error: error.into(),
            details: None,
            code: None,
            step: None,
            found: None,
            boards: None,
            now_ms: None,
        }
    }

    /// Creates the response for a store error, choosing the status from its outcome.
    pub(super) fn from_outcome(error: &dyn Display, outcome: Outcome, may_retry: bool) -> Self {
        let status = match (outcome, may_retry) {
            (Outcome::Unknown, _) => StatusCode::INTERNAL_SERVER_ERROR,
            (Outcome::NotApplied, true) => StatusCode::SERVICE_UNAVAILABLE,
            (Outcome::NotApplied, false) => StatusCode::BAD_REQUEST,
        };
        Self { details: Some((outcome, may_retry)), ..Self::new(status, error.to_string()) }
    }

    /// Returns a converter for errors from reading strings out of the entity `name`, which may hold another type.
    pub(super) fn reading<E: Into<kvs::Error>>(kind: &str, name: &str) -> impl FnOnce(E) -> Self {
        move |error| {
            let error: kvs::Error = error.into();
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
            Some(DbaError::WrongType { name, found, .. }) if found == LOADING => {
                Self::restoring(name)
            }
            _ => error.into(),
        }
    }

    /// Creates the response for a key that has the type [`LOADING`].
    pub(super) fn restoring(name: &str) -> Self {
        let problem = format!("{name:?} is being restored from a backup; retry later");
        Self::new(StatusCode::SERVICE_UNAVAILABLE, problem)
    }

    /// Replaces the status.
    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(super) fn with_code(self, code: ErrorCode) -> Self {
        Self { code: Some(code), ..self }
    }

    /// Names the step of a transaction that has failed. The transaction has therefore changed nothing.
    pub(super) fn at_step(self, index: usize) -> Self {
        let details = self.details.map(|(_, may_retry)| (Outcome::NotApplied, may_retry));
        Self { error: format!("step {index}: {}", self.error), details, step: Some(index), ..self }
    }

    /// Adds the value that a failed condition has found.
    pub(super) fn with_found(self, found: Box<RawValue>) -> Self {
        Self { found: Some(found), ..self }
    }

    pub(super) fn status(&self) -> StatusCode {
        self.status
    }

    pub(super) fn into_body(self) -> ErrorResponse {
        let Self { status, error, details, code, step, found, boards, now_ms } = self;
        let (outcome, retry) = details.unzip();
        let changed = outcome.map(|outcome| match outcome {
            Outcome::NotApplied => Changed::No,
            Outcome::Unknown => Changed::Unknown,
        });
        let code = code.unwrap_or_else(|| ErrorCode::of_status(status, retry == Some(true)));
        ErrorResponse { changed, error, code, retry, step, found, boards, now_ms }
    }

    pub(super) fn message(&self) -> &str {
        &self.error
    }

    /// Returns whether the request may have been applied.
    pub(super) fn may_have_changed(&self) -> bool {
        matches!(self.details, Some((Outcome::Unknown, _)))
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
            Failure::Store(source) => return Self { error, details, ..Self::from(source) },
            Failure::Incomplete { source: Some(source), .. } => {
                return Self { error, details, ..Self::from(*source) };
            }
            Failure::Refused(_) | Failure::Usage(_) | Failure::Incomplete { .. } => {
                StatusCode::BAD_REQUEST
            }
            Failure::Input { source, .. } if source.kind() == std::io::ErrorKind::TimedOut => {
                StatusCode::REQUEST_TIMEOUT
            }
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self { details, ..Self::new(status, error) }
    }

    /// Creates a 400 response.
    pub(super) fn bad_request(error: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, error)
    }

    /// Creates the response of a node that doesn't serve data yet.
    pub(super) fn starting() -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "the node is starting: see /readyz")
    }

    /// Creates the response to a request whose timed idempotency key isn't valid at `now_ms`.
    pub(super) fn key_expired(now_ms: u64) -> Self {
        let problem = "the Idempotency-Key has expired, or is dated in the future, so this attempt was refused; check the data \
                       if there were earlier ones, and use a new key";
        let error = Self::from_outcome(&problem, Outcome::Unknown, false);
        let error = error.with_status(StatusCode::UNPROCESSABLE_ENTITY);
        Self { now_ms: Some(now_ms), ..error.with_code(ErrorCode::KeyExpired) }
    }

    /// Creates a 404 response.
    pub(super) fn not_found(what: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, what)
    }
}

/// The body of an error response. Without `changed` and `retry`, nothing changed.
#[derive(Serialize, ToSchema)]
pub(super) struct ErrorResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    changed: Option<Changed>,
    /// What happened, and what to do.
    error: String,
    code: ErrorCode,
    /// Whether the same request may succeed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    retry: Option<bool>,
    /// The index of the transaction's step that has failed, starting at 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    step: Option<usize>,
    /// The value that a failed condition has found, unless it is large. Null if the target is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    found: Option<Box<RawValue>>,
    /// What a call on many boards did on each of them, in the order of the names.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<BoardOutcome>>, nullable = false)]
    boards: Option<Box<RawValue>>,
    /// With `key_expired`, the cluster's time in Unix milliseconds, by which a client dates its next keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    now_ms: Option<u64>,
}

/// Whether a failed request may have changed anything.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Changed {
    No,
    Unknown,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let (status, details) = (self.status, self.details);
        let mut response = Json(self.into_body()).with_status(status);
        if let Some((outcome, _)) = details {
            // For middleware.
            response.extensions_mut().insert(outcome);
        }
        with_retry_after(response)
    }
}

/// Adds a `Retry-After` header if the status is 503.
pub(super) fn with_retry_after(mut response: Response) -> Response {
    if response.status() == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

impl<E: Into<kvs::Error>> From<E> for ApiError {
    fn from(error: E) -> Self {
        let error = error.into();
        let generic = Self::from_outcome(&error, error.outcome(), error.is_retryable());
        let status = match (&error, storage_error(&error)) {
            _ if is_from_standby(&error) => StatusCode::CONFLICT,
            (kvs::Error::File(FileError::NotFound { .. }), _)
            | (kvs::Error::Table(TableError::NoTable { .. }), _) => StatusCode::NOT_FOUND,
            #[cfg(feature = "search")]
            (kvs::Error::Search(kvs::search::SearchError::NoIndex), _) => StatusCode::NOT_FOUND,
            #[cfg(feature = "search")]
            (kvs::Error::Search(kvs::search::SearchError::KeyTaken { .. }), _) => {
                StatusCode::CONFLICT
            }
            (kvs::Error::Board(BoardError::Refused { reason, .. }), _) => match reason {
                BoardRefusal::NotDeclared
                | BoardRefusal::UnknownMember { .. }
                | BoardRefusal::UnknownPeriod { .. } => StatusCode::NOT_FOUND,
                BoardRefusal::AlreadyDeclared { .. }
                | BoardRefusal::HasMembers
                | BoardRefusal::PeriodClosed { .. } => StatusCode::CONFLICT,
                _ => generic.status,
            },
            (kvs::Error::Board(BoardError::Incomplete { boards }), _)
                if boards.iter().all(is_final) =>
            {
                StatusCode::CONFLICT
            }
            (kvs::Error::File(FileError::Replaced { .. }), _) => StatusCode::PRECONDITION_FAILED,
            (kvs::Error::File(FileError::Exists { .. } | FileError::Reserved { .. }), _)
            | (_, Some(DbaError::WrongType { .. })) => StatusCode::CONFLICT,
            (_, Some(DbaError::CommandReused { .. })) => StatusCode::UNPROCESSABLE_ENTITY,
            (_, Some(DbaError::Engine { .. } | DbaError::Poisoned { .. }))
                if !error.is_retryable() =>
            {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => generic.status,
        };
        let boards = match &error {
            kvs::Error::Board(BoardError::Incomplete { boards }) => {
                to_raw_value(&many::outcomes(boards).boards).ok()
            }
            _ => None,
        };
        Self { status, code: ErrorCode::of_error(&error), boards, ..generic }
    }
}

/// Returns whether a board has applied or refused its entries, so that a retry would change nothing.
fn is_final(update: &BoardUpdate) -> bool {
    let error = update.result.as_ref().err();
    error.is_none_or(|it| it.outcome() == Outcome::NotApplied && !it.is_retryable())
}
