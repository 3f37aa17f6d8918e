//! The `text/event-stream` format, and the life of a stream's response.

use std::convert::Infallible;
use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::HeaderName;
use axum::http::header::{CACHE_CONTROL, CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream, StreamExt};
use metrics::counter;
use serde::Serialize;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, MissedTickBehavior, Sleep, interval_at};

use crate::response::ApiError;

/// Proxies commonly close a connection after 30 or 60 s of silence.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// Sets the delay before a browser reconnects, in ms.
const RETRY: &str = "retry: 500\n";

const HEADERS: [(HeaderName, &str); 5] = [
    (CONTENT_TYPE, "text/event-stream; charset=utf-8"),
    // `no-transform` and `X-Accel-Buffering` stop proxies from compressing and buffering.
    (CACHE_CONTROL, "no-cache, no-store, no-transform"),
    (HeaderName::from_static("x-accel-buffering"), "no"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (CONNECTION, "close"),
];

/// Returns the `event` and `data` lines of an event. JSON escapes line breaks, so the data can't add a line.
pub(super) fn fields(name: &str, data: impl Serialize) -> String {
    // Only maps with keys that aren't strings fail.
    let data = serde_json::to_string(&data).unwrap_or_default();
    format!("event: {name}\ndata: {data}\n")
}

/// The messages for a reader. An error is the last item.
pub(super) type Messages = BoxStream<'static, Result<Message, ApiError>>;

/// An event: lines that many readers may share, and then this reader's id and the blank line.
#[derive(Debug, PartialEq)]
pub(super) struct Message([Bytes; 2]);

impl Message {
    /// The id comes last, so that a client that is cut off never has the id without the event.
    pub(super) fn new(fields: impl Into<Bytes>, id: impl Display) -> Self {
        Self([fields.into(), format!("id: {id}\n\n").into()])
    }

    /// Returns the last event of a stream that can't continue. A temporary error is only a comment: the reader resumes.
    fn failed(error: &ApiError) -> Self {
        let data = json!(error.clone().into_body());
        Self::without_id(if error.is_temporary() {
            format!(": {data}\n")
        } else {
            fields("failed", data)
        })
    }

    pub(super) fn without_id(lines: impl Into<Bytes>) -> Self {
        Self([lines.into(), Bytes::from_static(b"\n")])
    }

    pub(super) fn id(&self) -> Option<&str> {
        let Self([_, end]) = self;
        str::from_utf8(end).ok()?.trim_end().strip_prefix("id: ")
    }

    /// Prefixes the id with the index of a view in a multiplexed stream.
    pub(super) fn in_view(self, index: usize) -> Self {
        let Self([lines, _]) = &self;
        Self::new(lines.clone(), format_args!("{index}:{}", self.id().unwrap_or_default()))
    }
}

/// Sends `messages` until they end or fail, or `expiry` passes, with keep-alive comments between them. On a node that is cut off,
/// the stream ends in place of its next keep-alive, so that the reader reconnects.
pub(super) fn response(
    messages: Messages,
    expiry: Pin<Box<Sleep>>,
    is_cut_off: Arc<AtomicBool>,
    permit: OwnedSemaphorePermit,
) -> Response {
    let mut keep_alive = interval_at(Instant::now() + KEEP_ALIVE_INTERVAL, KEEP_ALIVE_INTERVAL);
    keep_alive.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let sent = counter!("kvs_http_stream_events_total");
    let state = (messages, expiry, keep_alive, is_cut_off, sent, permit);
    let messages = stream::unfold(Some(state), |state| async {
        let mut state = state?;
        let (messages, expiry, keep_alive, is_cut_off, sent, _) = &mut state;
        let message = tokio::select! {
            biased;
            () = expiry => return Some((Message::without_id(fields("expired", json!({}))), None)),
            message = messages.next() => match message.inspect(|_| sent.increment(1))? {
                Ok(message) => message,
                Err(error) => return Some((Message::failed(&error), None)),
            },
            _ = keep_alive.tick() => {
                if is_cut_off.load(Ordering::Relaxed) {
                    return None;
                }
                Message::without_id(": keep-alive\n")
            }
        };
        Some((message, Some(state)))
    });
    let chunks = messages.flat_map(|Message(parts)| stream::iter(parts));
    let chunks = stream::iter([Bytes::from_static(RETRY.as_bytes())]).chain(chunks);
    (HEADERS, Body::from_stream(chunks.map(Ok::<_, Infallible>))).into_response()
}

/// Returns a stream that ends at once, with the reason in a comment. It has no blank line, at which a client could forget
/// its last id.
pub(super) fn retry_later(error: &ApiError) -> Response {
    (HEADERS, format!("retry: 1000\n: {}\n", json!({ "error": error.message() }))).into_response()
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_idle_stream_is_kept_alive_until_its_token_expires() {
        let permits = Arc::new(Semaphore::new(1));
        let message = Message::new(fields("add", json!("a\r\n\ndata: b")), 7);
        let messages = stream::iter([Ok(message)]).chain(stream::pending()).boxed();
        let expiry = Box::pin(tokio::time::sleep(KEEP_ALIVE_INTERVAL * 3 / 2));
        let permit = permits.clone().try_acquire_owned().unwrap();
        let response = response(messages, expiry, Arc::default(), permit);
        assert_eq!(
            axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap(),
            "retry: 500\nevent: add\ndata: \"a\\r\\n\\ndata: b\"\nid: 7\n\n: keep-alive\n\n\
             event: expired\ndata: {}\n\n"
        );
        assert_eq!(permits.available_permits(), 1);
    }

    #[test]
    fn a_restore_is_a_temporary_failure() {
        let last_lines = |found: &str| {
            let (name, found) = ("f".to_owned(), found.to_owned());
            let error = kvs::DbaError::WrongType { name, found, expected: "feed" };
            let Message([lines, _]) = Message::failed(&ApiError::streaming(error));
            lines
        };
        assert!(last_lines(kvs_core::entity::header::LOADING).starts_with(b": "));
        assert!(last_lines("hash").starts_with(b"event: failed\n"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_cut_off_ends_its_streams() {
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let expiry = Box::pin(tokio::time::sleep(KEEP_ALIVE_INTERVAL * 2));
        let response = response(stream::pending().boxed(), expiry, Arc::new(true.into()), permit);
        assert_eq!(axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap(), RETRY);
    }
}
