//! Long transfers: files and archives, which don't fit into memory and take their time.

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

use super::connection::CLIENT_TIMEOUT;
use super::response::Refused;
use super::router::App;

/// Most transfers at a time. Each holds some MiB.
pub(super) const TRANSFERS_MAX: usize = 64;

/// The permit for one transfer.
pub(super) struct Transfer {
    _permit: OwnedSemaphorePermit,
}

impl FromRequestParts<App> for Transfer {
    type Rejection = Refused;

    async fn from_request_parts(_: &mut Parts, app: &App) -> Result<Self, Refused> {
        let busy = |_| {
            let busy = format!("{TRANSFERS_MAX} files are being transferred, which is the most");
            Refused::new(StatusCode::SERVICE_UNAVAILABLE, busy)
        };
        Ok(Self { _permit: app.transfers.clone().try_acquire_owned().map_err(busy)? })
    }
}

impl Transfer {
    /// The pieces of a request body. The upload may take any time, but fails if it stalls.
    pub(super) fn receive(&self, body: Body) -> Source<'_> {
        Box::pin(stream::try_unfold(body.into_data_stream(), |mut pieces| async move {
            let stalled = |_| io::Error::new(ErrorKind::TimedOut, "the client stopped sending");
            let piece = timeout(CLIENT_TIMEOUT, pieces.try_next()).await.map_err(stalled)?;
            Ok(piece.map_err(io::Error::other)?.map(|piece| (Vec::from(piece), pieces)))
        }))
    }

    /// A response body that holds the permit until it is sent.
    pub(super) fn send<T: Into<Bytes>, E: Into<BoxError>>(
        self,
        pieces: impl Stream<Item = Result<T, E>> + Send + 'static,
    ) -> Body {
        Body::from_stream(pieces.inspect_ok(move |_| {
            let _held = &self;
        }))
    }
}

/// Which bytes of `size` a `Range` header asks for: one range, or `None` for all of them, also if it asks for several
/// or makes no sense (RFC 9110, section 14.2).
///
/// # Errors
/// There are no such bytes.
pub(super) fn range(header: &str, size: u64) -> Result<Option<Range<u64>>, NoSuchBytes> {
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
    if range.is_empty() { Err(NoSuchBytes) } else { Ok(Some(range)) }
}

/// A range behind the end.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NoSuchBytes;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_those_of_the_standard() {
        for (header, expected) in [
            ("bytes=0-4", Ok(Some(0..5))),
            ("bytes=4-", Ok(Some(4..10))),
            ("bytes=-3", Ok(Some(7..10))),
            ("bytes=-30", Ok(Some(0..10))),
            ("bytes=9-99", Ok(Some(9..10))),
            ("bytes=10-", Err(NoSuchBytes)),
            ("bytes=-0", Err(NoSuchBytes)),
            ("bytes=4-3", Ok(None)),
            ("bytes=0-1,3-4", Ok(None)),
            ("bytes=a-b", Ok(None)),
            ("lines=0-4", Ok(None)),
            ("", Ok(None)),
        ] {
            assert_eq!(range(header, 10), expected, "{header}");
        }
        assert_eq!(range("bytes=0-", 0), Err(NoSuchBytes));
    }
}
