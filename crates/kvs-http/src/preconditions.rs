//! Conditional requests (RFC 9110, section 13).

use std::fmt::Display;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use headers::{
    CacheControl, ETag, HeaderMapExt, IfMatch, IfModifiedSince, IfNoneMatch, IfUnmodifiedSince,
    LastModified,
};
use kvs::Condition;

use super::operation::{Describe, Header, Operation};
use super::response::ApiError;

/// The last second that an HTTP date can express, in the year 9999.
const DATE_MAX: Duration = Duration::from_secs(253_402_300_799);

/// The entity tag and modification time of a file or archive.
pub(super) struct Validators {
    pub(super) etag: ETag,
    modified: SystemTime,
}

impl Validators {
    /// The headers that [`Self::headers`] returns.
    pub(super) const HEADERS: [Header; 2] = [
        ("ETag", "identifies this version of the content"),
        ("Last-Modified", "when the content was last changed"),
    ];

    /// `version` has to change whenever the content is replaced, and consist of letters, digits and dashes.
    #[expect(clippy::expect_used, reason = "the tag is made of our own numbers")]
    pub(super) fn new(version: impl Display, size: u64, modified_ms: u64) -> Self {
        let etag = format!("\"{version}-{size}\"").parse().expect("a version has no quotes");
        Self { etag, modified: UNIX_EPOCH + Duration::from_millis(modified_ms).min(DATE_MAX) }
    }

    /// Returns the response headers that carry the validators.
    pub(super) fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.typed_insert(self.etag.clone());
        headers.typed_insert(LastModified::from(self.modified));
        // Without this header, caches would derive a heuristic freshness lifetime from the date.
        headers.typed_insert(CacheControl::new().with_no_cache());
        headers
    }
}

/// The precondition headers of a request.
#[derive(Clone)]
pub(super) struct Preconditions {
    if_match: Option<IfMatch>,
    if_none_match: Option<IfNoneMatch>,
    if_unmodified_since: Option<IfUnmodifiedSince>,
    if_modified_since: Option<IfModifiedSince>,
}

impl<S: Sync> FromRequestParts<S> for Preconditions {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Ok(Self::from_headers(&parts.headers))
    }
}

impl Describe for Preconditions {
    fn describe(operation: &mut Operation) {
        operation.is_conditional = true;
        operation.headers.extend([
            ("If-Match", "only if the target exists (`*`), or the file or archive has this ETag"),
            (
                "If-None-Match",
                "only if the target is absent (`*`), or the file or archive has another ETag",
            ),
            ("If-Unmodified-Since", "only if the file or archive has not changed since this date"),
        ]);
    }
}

impl Preconditions {
    /// As the RFC requires, an invalid date is ignored and an invalid tag matches nothing.
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        Self {
            if_match: headers.typed_get(),
            if_none_match: headers.typed_get(),
            if_unmodified_since: headers.typed_get(),
            if_modified_since: headers.typed_get(),
        }
    }

    /// Returns the write condition if it depends only on whether the target exists, and `None` otherwise.
    pub(super) fn on_existence(&self) -> Option<Condition> {
        match (&self.if_match, &self.if_none_match, self.if_unmodified_since) {
            (None, None, None) => Some(Condition::Always),
            (Some(tags), None, _) if tags.is_any() => Some(Condition::IfPresent),
            (None, Some(tags), _) if *tags == IfNoneMatch::any() => Some(Condition::IfAbsent),
            _ => None,
        }
    }

    /// Checks a write against the target's `current` state. The caller has to make sure that this state still holds
    /// when it writes.
    pub(super) fn check_write(&self, current: Option<&Validators>) -> Result<(), ApiError> {
        let passes = match current {
            None => self.if_match.is_none(),
            Some(current) => {
                let is_other = |tags: &IfNoneMatch| tags.precondition_passes(&current.etag);
                self.is_expected(current) && self.if_none_match.as_ref().is_none_or(is_other)
            }
        };
        if passes { Ok(()) } else { Err(failed()) }
    }

    /// Returns a 304 or 412 response if a read must not send the content.
    pub(super) fn check_read(&self, current: &Validators) -> Option<Response> {
        if !self.is_expected(current) {
            return Some(failed().into_response());
        }
        let is_modified = match (&self.if_none_match, self.if_modified_since) {
            (Some(tags), _) => tags.precondition_passes(&current.etag),
            (None, since) => since.is_none_or(|since| since.is_modified(current.modified)),
        };
        (!is_modified).then(|| (StatusCode::NOT_MODIFIED, current.headers()).into_response())
    }

    /// Describes what [`Self::check_read`] adds to a route.
    pub(super) fn describe_read(operation: &mut Operation) {
        operation
            .headers
            .push(("If-Modified-Since", "only if the content has changed since this date"));
        operation.respond(StatusCode::NOT_MODIFIED, &[], &Validators::HEADERS);
    }

    /// Evaluates `If-Match` or, without it, `If-Unmodified-Since`.
    fn is_expected(&self, current: &Validators) -> bool {
        match (&self.if_match, self.if_unmodified_since) {
            (Some(tags), _) => tags.precondition_passes(&current.etag),
            (None, since) => since.is_none_or(|since| since.precondition_passes(current.modified)),
        }
    }

    /// Returns the error for a conditional write to a target that has no validators.
    pub(super) fn unsupported(&self) -> ApiError {
        if self.if_match.as_ref().is_some_and(|tags| !tags.is_any()) {
            let problem =
                "If-Match can't match: only files and archives have an ETag; nothing was done";
            return ApiError::new(StatusCode::PRECONDITION_FAILED, problem);
        }
        ApiError::bad_request(
            "this route does not support the request's If-* header; nothing was done",
        )
    }
}

/// Returns a 412 error.
pub(super) fn failed() -> ApiError {
    let problem = "the precondition in the request's If-* header is false; nothing was done";
    ApiError::new(StatusCode::PRECONDITION_FAILED, problem)
}
