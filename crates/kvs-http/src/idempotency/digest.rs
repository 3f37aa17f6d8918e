//! Digests of request bodies. A body is hashed as it passes, because an upload may not fit in memory.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use futures_util::TryStreamExt;
use http_body::{Frame, SizeHint};
use tokio::time::timeout;
use xxhash_rust::xxh3::Xxh3;

use crate::connection::CLIENT_TIMEOUT;
use crate::response::{ApiError, ApiResult};

/// The digest of a body, once its reader has reached the end.
#[derive(Clone, Default)]
pub(super) struct Digest(Arc<OnceLock<u64>>);

impl Digest {
    pub(super) fn get(&self) -> Option<u64> {
        self.0.get().copied()
    }
}

/// Returns a body with the same content, and its future digest.
pub(super) fn observe(body: Body) -> (Body, Digest) {
    let digest = Digest::default();
    (Body::new(Observed { body, hasher: Xxh3::new(), digest: digest.clone() }), digest)
}

/// Reads a body only for its digest.
pub(super) async fn read(body: Body) -> ApiResult<u64> {
    let (mut chunks, mut hasher) = (body.into_data_stream(), Xxh3::new());
    loop {
        match timeout(CLIENT_TIMEOUT, chunks.try_next()).await {
            Ok(Ok(Some(chunk))) => hasher.update(&chunk),
            Ok(Ok(None)) => return Ok(hasher.digest()),
            Ok(Err(_)) | Err(_) => {
                let problem = "the body did not arrive; nothing was done";
                return Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, problem));
            }
        }
    }
}

struct Observed {
    body: Body,
    hasher: Xxh3,
    digest: Digest,
}

impl http_body::Body for Observed {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => {
                frame.data_ref().into_iter().for_each(|data| self.hasher.update(data))
            }
            Some(Err(_)) => {}
            None => {
                self.digest.0.get_or_init(|| self.hasher.digest());
            }
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
