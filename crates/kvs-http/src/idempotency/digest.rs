//! Digests of request bodies. A body is hashed as it passes, because an upload may not fit in memory.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use futures_util::TryStreamExt;
use http_body::{Frame, SizeHint};
use tokio::time::timeout;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::canonical_json;
use crate::connection::CLIENT_TIMEOUT;
use crate::response::{ApiError, ApiResult};

/// The largest body whose meaning is compared. Its copy is outside the memory budget.
const JSON_BYTES_MAX: usize = 64 << 10;

/// The hashes of a whole body.
#[derive(Clone, Copy)]
pub(super) struct BodyHashes {
    pub(super) bytes: u64,
    /// The hash of the canonical form, if the route takes JSON.
    pub(super) meaning: Option<u64>,
}

impl BodyHashes {
    /// Returns the hash that a response stores.
    pub(super) fn digest(self) -> u64 {
        self.meaning.unwrap_or(self.bytes)
    }
}

struct Hasher {
    bytes: Xxh3,
    json: Option<Vec<u8>>,
}

impl Hasher {
    fn new(is_json: bool) -> Self {
        Self { bytes: Xxh3::new(), json: is_json.then(Vec::new) }
    }

    fn update(&mut self, chunk: &[u8]) {
        self.bytes.update(chunk);
        self.json = self.json.take().filter(|json| json.len() + chunk.len() <= JSON_BYTES_MAX);
        if let Some(json) = &mut self.json {
            json.extend_from_slice(chunk);
        }
    }

    fn digest(&self) -> BodyHashes {
        let json = self.json.as_deref().and_then(canonical_json::parse);
        let meaning = json.map(|json| xxh3_64(json.to_string().as_bytes()));
        BodyHashes { bytes: self.bytes.digest(), meaning }
    }
}

/// The digest of a body, once its reader has reached the end.
#[derive(Clone, Default)]
pub(super) struct Digest(Arc<OnceLock<BodyHashes>>);

impl Digest {
    pub(super) fn get(&self) -> Option<BodyHashes> {
        self.0.get().copied()
    }
}

/// Returns a body with the same content, which sets `digest`.
pub(super) fn observe(body: Body, is_json: bool, digest: Digest) -> Body {
    Body::new(Observed { body, hasher: Hasher::new(is_json), digest })
}

/// Reads a body only for its digest.
pub(super) async fn read(body: Body, is_json: bool) -> ApiResult<BodyHashes> {
    let (mut chunks, mut hasher) = (body.into_data_stream(), Hasher::new(is_json));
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
    hasher: Hasher,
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
