//! Limits the memory used by requests whose body or response is fully buffered.
//!
//! A request whose response may be as large as a value takes one of a few slots. A small request reserves the bytes that it
//! can need instead, so thousands can wait for their replicas at once. It is small if its body is, and if its route
//! [bounds](super::route::Route::bounded) the response. While large bodies fill the pool, it takes a slot.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use kvs::Outcome;
use kvs::limits::VALUE_BYTES_MAX;
use kvs::memory::Pool;
use kvs_frontend::port::reply_buffer::Overflow;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::response::{ApiError, ApiResult};

/// The number of slots. Each request in one holds a body of up to 16 MiB, or a response of about that size.
const REQUESTS_MAX: usize = 32;
/// A small memory budget allows one slot per this many bytes of responses.
const BYTES_PER_REQUEST: usize = 384 << 10;
/// A request body up to this size never waits for memory.
const SMALL_BODY_BYTES: u64 = 64 << 10;
/// What a small request reserves for its futures and for a short response.
const SMALL_REQUEST_BYTES: usize = 8 << 10;
/// The copies of a write's URL and body that exist while it waits for its replicas.
const COPIES: usize = 4;
/// The most that a small request reserves.
const SMALL_RESERVATION_MAX: usize = 1 << 20;
/// A response up to this size counts as part of its connection, which buffers at most 16 of them.
const FREE_RESPONSE_BYTES: u64 = 4 << 10;
/// At least this many bodies of unknown length may arrive concurrently. Most of them are small.
const UNSIZED_BODIES_MIN: usize = 8;
/// How long a request waits for memory before it is rejected.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The maximum number of concurrent [transfers](super::transfer). Each buffers a few MiB.
const TRANSFERS_MAX: usize = 64;

/// Returns the limit of concurrent transfers, which is lower under a small memory budget.
pub(super) fn transfers_max() -> usize {
    TRANSFERS_MAX.min(Pool::HttpRequests.bytes() / (256 << 10))
}

/// Returns the most bytes that a route reads for its response to a URL, beyond a short one. `None` is no bound.
pub(super) type ResponseBound = fn(&Uri) -> Option<usize>;

/// What a request must reserve before it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cost {
    /// These bytes, or else a slot.
    Small(u32),
    /// These bytes for its body, and a slot.
    Large(u32),
}

impl Cost {
    pub(super) fn of(bound: ResponseBound, uri: &Uri, body: &Body) -> Self {
        match small_cost(bound, uri, body) {
            Some(bytes) => Self::Small(bytes),
            None => Self::Large(body_cost(body, Pool::HttpRequests.bytes())),
        }
    }
}

/// The memory of a running request.
pub(super) enum Reservation {
    Bytes(OwnedSemaphorePermit),
    Slot { slot: OwnedSemaphorePermit, _body: Option<OwnedSemaphorePermit> },
}

/// The limits that all requests of a port share.
pub(super) struct MemoryBudget {
    slots: Arc<Semaphore>,
    /// The small requests that are running, and the bodies of the others.
    request_bytes: Arc<Semaphore>,
    /// The responses that may wait for slow clients without blocking other requests.
    unsent_bytes: Arc<Semaphore>,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self::new(Pool::HttpRequests.bytes(), Pool::HttpResponses.bytes())
    }
}

impl MemoryBudget {
    fn new(request_bytes: usize, response_bytes: usize) -> Self {
        Self {
            slots: Arc::new(Semaphore::new(REQUESTS_MAX.min(response_bytes / BYTES_PER_REQUEST))),
            request_bytes: Arc::new(Semaphore::new(request_bytes)),
            unsent_bytes: Arc::new(Semaphore::new(response_bytes)),
        }
    }

    /// Waits until a request may run.
    pub(super) async fn reserve(&self, cost: Cost) -> ApiResult<Reservation> {
        if let Cost::Small(bytes) = cost
            && let Ok(bytes) = self.request_bytes.clone().try_acquire_many_owned(bytes)
        {
            return Ok(Reservation::Bytes(bytes));
        }
        let busy = "too many requests are in progress; nothing was done";
        let reserved = timeout(WAIT_MAX, self.wait_for(cost)).await.ok().flatten();
        reserved.ok_or_else(|| ApiError::from_outcome(&busy, Outcome::NotApplied, true))
    }

    async fn wait_for(&self, cost: Cost) -> Option<Reservation> {
        let bytes = |bytes| self.request_bytes.clone().acquire_many_owned(bytes);
        let slot = self.slots.clone().acquire_owned();
        Some(match cost {
            Cost::Small(cost) => tokio::select! {
                biased;
                bytes = bytes(cost) => Reservation::Bytes(bytes.ok()?),
                slot = slot => Reservation::Slot { slot: slot.ok()?, _body: None },
            },
            Cost::Large(cost) => {
                let _body = Some(bytes(cost).await.ok()?);
                Reservation::Slot { slot: slot.await.ok()?, _body }
            }
        })
    }

    /// Charges a response to the budget until it is sent.
    pub(super) async fn charge(&self, response: Response, reservation: Reservation) -> ApiResult {
        if response.body().size_hint().upper().is_some_and(|size| size <= FREE_RESPONSE_BYTES) {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let failed = |error: axum::Error| {
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
        };
        let bytes = to_bytes(body, usize::MAX).await.map_err(failed)?;
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        // A response that exceeds the budget keeps the memory of its request instead. JSON's escapes can make it outgrow that.
        let permit =
            self.unsent_bytes.clone().try_acquire_many_owned(size).or_else(
                |_full| match reservation {
                    Reservation::Slot { slot, .. } => Ok(slot),
                    Reservation::Bytes(own) if own.num_permits() >= bytes.len() => Ok(own),
                    Reservation::Bytes(_) => self.slots.clone().try_acquire_owned(),
                },
            );
        let no_memory = |_full| ApiError::from_outcome(&Overflow::NoMemory, Outcome::Unknown, true);
        let unsent = Unsent { bytes, _permit: permit.map_err(no_memory)? };
        Ok(Response::from_parts(head, Body::from(Bytes::from_owner(unsent))))
    }
}

/// Returns all the bytes that a request needs, if it is small.
fn small_cost(bound: ResponseBound, uri: &Uri, body: &Body) -> Option<u32> {
    let body = body.size_hint().upper().filter(|bytes| *bytes <= SMALL_BODY_BYTES)?;
    let sent = usize::try_from(body).ok()? + uri.path().len() + uri.query().map_or(0, str::len);
    let bytes = bound(uri)?.checked_add(SMALL_REQUEST_BYTES + COPIES * sent)?;
    u32::try_from(bytes).ok().filter(|_| bytes <= SMALL_RESERVATION_MAX)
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

    use futures_util::{FutureExt, stream};

    use super::*;

    const MIB: u32 = 1 << 20;

    /// Returns a budget with 2 MiB for requests, and with one slot.
    fn budget() -> MemoryBudget {
        MemoryBudget::new(2 << 20, BYTES_PER_REQUEST)
    }

    fn try_reserve(budget: &MemoryBudget, cost: Cost) -> Option<Reservation> {
        budget.reserve(cost).now_or_never().map(Result::unwrap)
    }

    #[test]
    fn only_a_short_body_with_a_bounded_response_is_small() {
        let cost = |bound, body| Cost::of(bound, &Uri::from_static("/a?b"), &body);
        let chunked = Body::from_stream(stream::pending::<io::Result<Bytes>>());
        assert_eq!(cost(|_| Some(100), "body".into()), Cost::Small(8_192 + 4 * 7 + 100));
        assert_eq!(cost(|_| None, "body".into()), Cost::Large(0));
        assert_eq!(cost(|_| Some(1 << 20), "body".into()), Cost::Large(0));
        assert_eq!(cost(|_| Some(usize::MAX), "body".into()), Cost::Large(0));
        assert_eq!(cost(|_| Some(0), vec![0; 100_000].into()), Cost::Large(100_000));
        assert_eq!(cost(|_| Some(0), chunked), Cost::Large(16 * MIB));
    }

    #[tokio::test]
    async fn small_requests_fill_the_pool_and_the_slots_and_then_wait() {
        let (budget, cost) = (budget(), Cost::Small(MIB / 32));
        let mut running = Vec::from_iter(std::iter::from_fn(|| try_reserve(&budget, cost)));
        assert_eq!(running.len(), 64 + 1);
        let mut waiting = Box::pin(budget.reserve(cost));
        assert!(waiting.as_mut().now_or_never().is_none());
        running.swap_remove(0);
        assert!(matches!(waiting.await, Ok(Reservation::Bytes(_))));
    }

    #[tokio::test]
    async fn a_large_body_that_waits_does_not_block_small_requests() {
        let budget = budget();
        let _running = try_reserve(&budget, Cost::Small(MIB));
        let mut large = Box::pin(budget.reserve(Cost::Large(2 * MIB)));
        assert!(large.as_mut().now_or_never().is_none());
        assert!(try_reserve(&budget, Cost::Small(1)).is_some());
    }

    #[tokio::test]
    async fn unsent_responses_stay_within_the_budget() {
        let (budget, size) = (budget(), BYTES_PER_REQUEST);
        let respond = async |reserved| {
            let reservation = budget.reserve(Cost::Small(reserved)).await.unwrap();
            budget.charge(Response::new(vec![0; size].into()), reservation).await
        };
        // These take the pool of responses, their own reservation, and the slot.
        let unsent = [respond(1).await, respond(MIB).await, respond(1).await].map(Result::unwrap);
        assert_eq!(budget.request_bytes.available_permits(), MIB as usize);
        assert!(respond(1).await.unwrap_err().is_temporary());
        drop(unsent);
        respond(1).await.unwrap();
    }

    #[test]
    fn one_chunked_body_does_not_take_a_small_pool() {
        let chunked = Body::from_stream(stream::pending::<io::Result<Bytes>>());
        assert_eq!(body_cost(&chunked, 16 << 20), 2 << 20);
        assert_eq!(body_cost(&chunked, 512 << 20), 16 << 20);
        assert_eq!(body_cost(&Body::from("small"), 16 << 20), 0);
    }
}
