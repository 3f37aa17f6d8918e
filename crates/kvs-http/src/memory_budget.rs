//! Limits the memory used by requests whose body or response is fully buffered.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::http::StatusCode;
use axum::response::Response;
use kvs::Outcome;
use kvs::limits::VALUE_BYTES_MAX;
use kvs::memory::Pool;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::response::{ApiError, ApiResult};

/// The maximum number of concurrent requests. Each holds a body of up to 16 MiB, or a response of about that size.
const REQUESTS_MAX: usize = 32;
/// A small memory budget allows one concurrent request per this many bytes of responses.
const BYTES_PER_REQUEST: usize = 384 << 10;
/// A request body up to this size never waits for memory.
const SMALL_BODY_BYTES: u64 = 64 << 10;
/// At least this many bodies of unknown length may arrive concurrently. Most of them are small.
const UNSIZED_BODIES_MIN: usize = 8;
/// How long a request waits for a slot before it is rejected.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The maximum number of concurrent [transfers](super::transfer). Each buffers a few MiB.
const TRANSFERS_MAX: usize = 64;

/// Returns the limit of concurrent transfers, which is lower under a small memory budget.
pub(super) fn transfers_max() -> usize {
    TRANSFERS_MAX.min(Pool::HttpRequests.bytes() / (256 << 10))
}

/// The limits that all requests of a port share.
pub(super) struct MemoryBudget {
    running: Arc<Semaphore>,
    /// The bodies of the running requests.
    body_bytes: Arc<Semaphore>,
    /// The responses that may wait for slow clients without blocking other requests.
    unsent_bytes: Arc<Semaphore>,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        let responses = Pool::HttpResponses.bytes();
        Self {
            running: Arc::new(Semaphore::new(REQUESTS_MAX.min(responses / BYTES_PER_REQUEST))),
            body_bytes: Arc::new(Semaphore::new(Pool::HttpRequests.bytes())),
            unsent_bytes: Arc::new(Semaphore::new(responses)),
        }
    }
}

/// The memory of a running request.
pub(super) struct Reservation {
    _body: OwnedSemaphorePermit,
    slot: OwnedSemaphorePermit,
}

impl MemoryBudget {
    /// Waits until a request may run.
    pub(super) fn reserve(
        &self,
        body: &Body,
    ) -> impl Future<Output = ApiResult<Reservation>> + use<'_> {
        let body_bytes = body_cost(body, Pool::HttpRequests.bytes());
        let admitted = async move {
            let _body = self.body_bytes.clone().acquire_many_owned(body_bytes).await.ok()?;
            Some(Reservation { _body, slot: self.running.clone().acquire_owned().await.ok()? })
        };
        async {
            let busy = "too many requests are in progress; nothing was done";
            let reserved = timeout(WAIT_MAX, admitted).await.ok().flatten();
            reserved.ok_or_else(|| ApiError::from_outcome(&busy, Outcome::NotApplied, true))
        }
    }

    /// Charges a response to the budget until it is sent.
    pub(super) async fn charge(&self, response: Response, reservation: Reservation) -> ApiResult {
        let (head, body) = response.into_parts();
        let failed = |error: axum::Error| {
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
        };
        let bytes = to_bytes(body, usize::MAX).await.map_err(failed)?;
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        // A response that exceeds the budget keeps its request slot instead.
        let permit =
            self.unsent_bytes.clone().try_acquire_many_owned(size).unwrap_or(reservation.slot);
        Ok(Response::from_parts(
            head,
            Body::from(Bytes::from_owner(Unsent { bytes, _permit: permit })),
        ))
    }
}

/// Returns the bytes that a request reserves for its body. One that is larger than the pool takes all of it.
fn body_cost(body: &Body, pool_bytes: usize) -> u32 {
    let largest = VALUE_BYTES_MAX.min(pool_bytes) as u64;
    match body.size_hint().upper().unwrap_or((pool_bytes / UNSIZED_BODIES_MIN) as u64) {
        ..=SMALL_BODY_BYTES => 0,
        bytes => u32::try_from(bytes.min(largest)).unwrap_or(u32::MAX),
    }
}

/// A response body. It is dropped when its last byte is written to the socket.
struct Unsent {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use futures_util::stream;

    use super::*;

    #[test]
    fn one_chunked_body_does_not_take_a_small_pool() {
        let chunked = Body::from_stream(stream::pending::<io::Result<Bytes>>());
        assert_eq!(body_cost(&chunked, 16 << 20), 2 << 20);
        assert_eq!(body_cost(&chunked, 512 << 20), 16 << 20);
        assert_eq!(body_cost(&Body::from("small"), 16 << 20), 0);
    }
}
