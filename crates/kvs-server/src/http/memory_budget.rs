//! Limits the memory of requests whose body or response is held as a whole.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use kvs::Outcome;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::response::{Answer, Refused};

/// Requests that run at a time. Each holds a body of up to 16 MiB, or a response of about that size.
const TURNS_MAX: usize = 32;
/// Bytes of responses that may wait for slow clients without blocking other requests.
const UNSENT_BYTES_MAX: usize = 256 << 20;
/// How long a request waits for its turn before it is refused.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The limits that all requests of a port share.
#[derive(Clone)]
pub(super) struct Turns {
    running: Arc<Semaphore>,
    unsent_bytes: Arc<Semaphore>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            running: Arc::new(Semaphore::new(TURNS_MAX)),
            unsent_bytes: Arc::new(Semaphore::new(UNSENT_BYTES_MAX)),
        }
    }
}

/// Runs a request when its turn comes, and accounts for the response until it is sent.
pub(super) async fn take(State(turns): State<Turns>, request: Request, next: Next) -> Answer {
    let Ok(Ok(turn)) = timeout(WAIT_MAX, turns.running.acquire_owned()).await else {
        let busy = "too many requests are in progress; nothing was done";
        return Err(Refused::of(&busy, Outcome::NotApplied, true));
    };
    let (head, body) = next.run(request).await.into_parts();
    let failed =
        |error: axum::Error| Refused::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string());
    let bytes = to_bytes(body, usize::MAX).await.map_err(failed)?;
    let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    // A response that exceeds the budget keeps its turn instead.
    let permit = turns.unsent_bytes.try_acquire_many_owned(size).unwrap_or(turn);
    Ok(Response::from_parts(head, Body::from(Bytes::from_owner(Unsent { bytes, _permit: permit }))))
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
