//! Streamed uploads and downloads, for files and archives that may not fit in memory.

use std::io::{self, ErrorKind};
use std::ops::Range;

use axum::BoxError;
use axum::body::{Body, Bytes};
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use futures_util::{Stream, TryStreamExt, stream};
use kvs::file::source::Source;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::app::App;
use super::connection::CLIENT_TIMEOUT;
use super::memory_budget::transfers_max;
use super::operation::{Describe, Operation};
use super::response::ApiError;

/// The permit for one transfer.
pub(super) struct Transfer {
    _permit: OwnedSemaphorePermit,
}

impl FromRequestParts<App> for Transfer {
    type Rejection = ApiError;

    async fn from_request_parts(_: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let busy = |_| {
            let busy = format!(
                "the limit of {} concurrent transfers is reached; retry later",
                transfers_max()
            );
            ApiError::new(StatusCode::SERVICE_UNAVAILABLE, busy)
        };
        Ok(Self { _permit: app.transfers.clone().try_acquire_owned().map_err(busy)? })
    }
}

impl Describe for Transfer {
    fn describe(operation: &mut Operation) {
        operation.is_transfer = true;
    }
}

impl Transfer {
    /// Streams the chunks of a request body. The upload has no overall deadline, but fails if it stalls.
    pub(super) fn receive(&self, body: Body) -> Source<'_> {
        Box::pin(stream::try_unfold(body.into_data_stream(), |mut chunks| async move {
            let stalled = |_| io::Error::new(ErrorKind::TimedOut, "the client stopped sending");
            let chunk = timeout(CLIENT_TIMEOUT, chunks.try_next()).await.map_err(stalled)?;
            Ok(chunk.map_err(io::Error::other)?.map(|chunk| (Vec::from(chunk), chunks)))
        }))
    }

    /// Returns a streaming response body that holds the permit until it is sent.
    pub(super) fn send<T: Into<Bytes>, E: Into<BoxError>>(
        self,
        chunks: impl Stream<Item = Result<T, E>> + Send + 'static,
    ) -> Body {
        Body::from_stream(chunks.inspect_ok(move |_| {
            let _held = &self;
        }))
    }
}

/// Parses a `Range` header for content of `size` bytes. Returns `None`, which means the whole content, if the header is
/// malformed or has several ranges (RFC 9110, section 14.2).
///
/// # Errors
/// Fails if the range selects no bytes.
pub(super) fn range(header: &str, size: u64) -> Result<Option<Range<u64>>, RangeNotSatisfiable> {
    let Some((first, last)) = header.strip_prefix("bytes=").and_then(|range| range.split_once('-'))
    else {
        return Ok(None);
    };
    let range = match (first.parse::<u64>(), last.parse::<u64>()) {
        (Ok(first), Ok(last)) if first <= last => first..last.saturating_add(1).min(size),
        (Ok(first), Err(_)) if last.is_empty() => first..size,
        (Err(_), Ok(length)) if first.is_empty() => size.saturating_sub(length)..size,
        _ => return Ok(None),
    };
    if range.is_empty() { Err(RangeNotSatisfiable) } else { Ok(Some(range)) }
}

/// The error for a range that starts past the end of the content.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RangeNotSatisfiable;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_follow_the_rfc() {
        for (header, expected) in [
            ("bytes=0-4", Ok(Some(0..5))),
            ("bytes=4-", Ok(Some(4..10))),
            ("bytes=-3", Ok(Some(7..10))),
            ("bytes=-30", Ok(Some(0..10))),
            ("bytes=9-99", Ok(Some(9..10))),
            ("bytes=10-", Err(RangeNotSatisfiable)),
            ("bytes=-0", Err(RangeNotSatisfiable)),
            ("bytes=4-3", Ok(None)),
            ("bytes=0-1,3-4", Ok(None)),
            ("bytes=a-b", Ok(None)),
            ("lines=0-4", Ok(None)),
            ("", Ok(None)),
        ] {
            assert_eq!(range(header, 10), expected, "{header}");
        }
        assert_eq!(range("bytes=0-", 0), Err(RangeNotSatisfiable));
    }
}
