//! One view of a multiplexed stream. Its errors become events, so they affect no other view.

use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt, TryFutureExt, stream};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::sse::{self, Message, Messages};
use super::unavailable;
use crate::response::{ApiError, ApiResult, ErrorResponse};

/// How often a view that hasn't started sends `waiting`. So a client can await an event of each view without a timer.
const WAITING_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a view subscribes again.
const RETRY_PAUSE: Duration = Duration::from_millis(1_500);

/// Returns the messages of a view. After a temporary error, it calls `subscribe` again with the id of the last event.
pub(super) fn open<S, F>(subscribe: S) -> impl Stream<Item = Message>
where
    S: Fn(Option<&str>) -> F,
    F: Future<Output = ApiResult<Messages>> + Send + 'static,
{
    let messages = start(subscribe(None));
    let waiting_reason = Some(unavailable("the store has not responded yet"));
    let channel = Channel { subscribe, messages, last_id: None, waiting_reason };
    stream::unfold(Some(channel), |channel| async {
        let mut channel = channel?;
        Some(match channel.next().await {
            Ok(message) => (message, Some(channel)),
            Err(error) => (failed(error), None),
        })
    })
}

/// Returns the last event of a view that can't continue.
pub(super) fn failed(error: ApiError) -> Message {
    error_event("failed", error)
}

struct Channel<S> {
    subscribe: S,
    messages: Messages,
    last_id: Option<String>,
    /// Why the view is waiting; `None` once `messages` has started.
    waiting_reason: Option<ApiError>,
}

impl<S, F> Channel<S>
where
    S: Fn(Option<&str>) -> F,
    F: Future<Output = ApiResult<Messages>> + Send + 'static,
{
    /// Returns the next message, or a permanent error.
    async fn next(&mut self) -> ApiResult<Message> {
        let next = match &self.waiting_reason {
            None => self.messages.next().await,
            Some(reason) => match timeout(WAITING_INTERVAL, self.messages.next()).await {
                Ok(next) => next,
                Err(_elapsed) => return Ok(error_event("waiting", reason.clone())),
            },
        };
        match next.unwrap_or_else(|| Err(unavailable("the node is stopping"))) {
            Ok(message) => {
                self.waiting_reason = None;
                self.last_id = message.id().map(str::to_owned);
                Ok(message)
            }
            Err(error) if error.is_temporary() || error.status().is_server_error() => {
                let subscribing = (self.subscribe)(self.last_id.as_deref());
                self.messages = start(sleep(RETRY_PAUSE).then(|()| subscribing));
                self.waiting_reason = Some(error.clone());
                Ok(error_event("waiting", error))
            }
            Err(error) => Err(error),
        }
    }
}

/// The large future has its own box, which is freed once the view has started.
fn start(subscribing: impl Future<Output = ApiResult<Messages>> + Send + 'static) -> Messages {
    subscribing.boxed().try_flatten_stream().boxed()
}

/// The error response that a view would get as a request of its own.
#[derive(Serialize)]
struct ViewError {
    status: u16,
    #[serde(flatten)]
    body: ErrorResponse,
}

fn error_event(name: &str, error: ApiError) -> Message {
    let data = ViewError { status: error.status().as_u16(), body: error.into_body() };
    Message::without_id(sse::fields(name, data))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_view_resumes_after_a_temporary_error_and_ends_with_a_permanent_one() {
        let messages = open(|id| {
            let items = match id {
                None => [Ok(Message::new("a", 1)), Err(unavailable("no quorum"))],
                Some(id) => {
                    [Ok(Message::new(format!("after {id}"), 2)), Err(ApiError::not_found("gone"))]
                }
            };
            ready(Ok(stream::iter(items).boxed()))
        });
        let expected = [
            Message::new("a", 1),
            error_event("waiting", unavailable("no quorum")),
            error_event("waiting", unavailable("no quorum")),
            Message::new("after 1", 2),
            failed(ApiError::not_found("gone")),
        ];
        assert_eq!(messages.collect::<Vec<_>>().await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_view_that_has_not_started_sends_waiting() {
        let waiting = error_event("waiting", unavailable("the store has not responded yet"));
        assert_eq!(Box::pin(open(|_| pending())).next().await, Some(waiting));

        let idle = || stream::iter([Ok(Message::new("a", 1))]).chain(stream::pending()).boxed();
        let messages = open(|_| ready(Ok(idle()))).take_until(sleep(WAITING_INTERVAL * 5));
        assert_eq!(messages.count().await, 1);
    }
}
