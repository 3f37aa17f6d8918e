//! Error and success responses. Each success type [describes](Describe) its status, headers and body.

use std::fmt::Display;
use std::marker::PhantomData;
use std::time::Duration;

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
pub(super) use axum::response::NoContent;
use axum::response::{AppendHeaders, IntoResponse, Response};
use futures_util::TryStreamExt;
use kvs::board::{BoardError, BoardRefusal};
use kvs::file::FileError;
use kvs::{
    BoxStream, CallOptions, DbaError, Kvs, LeaderboardError, Outcome, RegisterError, TableError,
};
use kvs_frontend::error::Failure;
use kvs_frontend::message::{not_strings, one_line};
use kvs_frontend::types::typed_values;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

pub(super) use super::json::Json;
use super::operation::{Content, Describe, Operation};

/// The result of a handler or a middleware.
pub(super) type ApiResult<T = Response> = Result<T, ApiError>;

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
            Some(DbaError::WrongType { name, found, .. }) if found == "loading" => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("{name:?} is being restored from a backup; retry later"),
            ),
            _ => error.into(),
        }
    }

    /// Replaces the status.
    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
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
            Failure::Store(source) => Self::from(source).status,
            Failure::Incomplete { source: Some(source), .. } => Self::from(*source).status,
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

    /// Creates the response of a node that doesn't serve data yet.
    pub(super) fn starting() -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "the node is starting: see /readyz")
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
    /// Whether the same request may succeed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    retry: Option<bool>,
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
        let Self { status, error, details } = self;
        let changed = details.map(|(outcome, _)| match outcome {
            Outcome::NotApplied => Changed::No,
            Outcome::Unknown => Changed::Unknown,
        });
        let body = ErrorResponse { changed, error, retry: details.map(|(_, may_retry)| may_retry) };
        let mut response = Json(body).with_status(status);
        if let Some((outcome, _)) = details {
            // For middleware.
            response.extensions_mut().insert(outcome);
        }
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
