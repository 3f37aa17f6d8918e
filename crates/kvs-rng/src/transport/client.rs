//! The client side of a connection, which tracks calls in flight.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use kvs_core::env::Background;
use metrics::{Histogram, histogram};
use parking_lot::Mutex;
use tokio::io::AsyncRead;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::connection::{Established, Listening};
use super::counters::Traffic;
use super::error::Reason;
use super::frame::{FRAME_MAX, Frame, FrameError, Kind};
use super::handshake::{Channel, Peer, text};
use super::service::Fault;
use super::writer::{DirectWriter, FrameWriter, Outgoing};

/// The maximum number of calls in flight per connection. Further calls fail as busy.
pub const CALLS_IN_FLIGHT_MAX: usize = 4096;
/// The maximum number of unsent request bytes per connection. Further calls fail as busy.
pub const UNSENT_BYTES_MAX: usize = 4 * FRAME_MAX;

/// A failed call. The caller adds the address.
#[derive(Debug)]
pub(super) enum Failure {
    NotSent(Reason),
    Lost(Reason),
    Fault(Fault),
}

/// An outbound connection.
#[derive(Debug)]
pub(super) struct Client {
    peer: Peer,
    calls: Arc<Calls>,
    queue: mpsc::Sender<Request>,
    direct: DirectWriter,
    /// The peer's response time.
    duration: Histogram,
    /// The pool's checks since the connection was last used.
    idle_checks: AtomicU32,
    _connection: Background,
}

impl Client {
    /// Takes over a connection after its handshake.
    pub(super) fn start(
        peer: Peer,
        connection: Established,
        keep_alive: Duration,
        traffic: Arc<Traffic>,
    ) -> Self {
        let (queue, requests) = mpsc::channel(CALLS_IN_FLIGHT_MAX);
        let calls = Arc::new(Calls::default());
        let listening = Listening::new(connection.reader, keep_alive);
        let writing = FrameWriter::new(connection.writer, traffic.clone());
        let direct = writing.direct();
        let run = run(calls.clone(), (listening, writing), requests, keep_alive, traffic);
        let channel = match peer.channel {
            Channel::Control => "control",
            Channel::Bulk => "bulk",
        };
        let duration = histogram!("kvs_peer_request_duration_seconds",
            "peer" => peer.node.to_string(), "channel" => channel);
        let idle_checks = AtomicU32::new(0);
        Self {
            peer,
            calls,
            queue,
            direct,
            duration,
            idle_checks,
            _connection: Background::run(run),
        }
    }

    pub(super) fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Returns why the connection no longer accepts calls, if so.
    pub(super) fn end(&self) -> Option<End> {
        self.calls.table.lock().end.clone()
    }

    /// Makes a call that must finish by `deadline`. `timeout` is the caller's total time limit.
    pub(super) async fn call(
        &self,
        method: u16,
        body: Vec<u8>,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<Vec<u8>, Failure> {
        self.idle_checks.store(0, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let bytes = body.len();
        let id = self.calls.begin(answer, method, body).map_err(Failure::NotSent)?;
        let call = Call { calls: &self.calls, id };
        let mut request = Request { calls: self.calls.clone(), id };
        let is_only_call = self.calls.table.lock().waiting.len() == 1;
        let is_written = is_only_call && self.direct.try_write(&mut request, bytes);
        if !is_written && self.queue.try_send(request).is_err() {
            return Err(Failure::NotSent(busy()));
        }
        match timeout_at(deadline, answered).await {
            Ok(Ok(answer)) => {
                let left = deadline.saturating_duration_since(Instant::now());
                self.duration.record(timeout.saturating_sub(left));
                answer
            }
            // The table was dropped with the call in it, so the request may have been sent.
            Ok(Err(_)) => {
                Err(Failure::Lost(Reason::Ended("the connection was dropped".to_owned())))
            }
            Err(_) => match call.calls.forget(id) {
                Some(Waiting { unsent: Some(_), .. }) => {
                    Err(Failure::NotSent(Reason::Deadline(timeout)))
                }
                _ => Err(Failure::Lost(Reason::Deadline(timeout))),
            },
        }
    }

    /// Counts a check of the pool, and returns the number of checks since the last use.
    pub(super) fn count_idle_check(&self, is_in_use: bool) -> u32 {
        let checks = if is_in_use { 0 } else { self.idle_checks.load(Ordering::Relaxed) + 1 };
        self.idle_checks.store(checks, Ordering::Relaxed);
        checks
    }

    /// Closes the connection gracefully. The peer has `keep_alive` to close its side.
    pub(super) async fn retire(self, keep_alive: Duration) {
        drop(self.queue);
        sleep(keep_alive).await;
    }

    /// Closes the connection immediately.
    pub(super) fn close(&self) {
        self.calls.finish(End { broken: false, reason: "this node is shutting down".to_owned() });
        self.calls.idle.notify_one();
    }
}

/// The reason why a connection no longer accepts calls.
#[derive(Clone, Debug)]
pub(super) struct End {
    /// Whether the connection failed rather than closed gracefully.
    pub(super) broken: bool,
    pub(super) reason: String,
}

/// The calls of a connection.
#[derive(Debug, Default)]
struct Calls {
    table: Mutex<Table>,
    /// Notified when the connection is draining and its last call has finished.
    idle: Notify,
}

#[derive(Debug, Default)]
struct Table {
    waiting: BTreeMap<u64, Waiting>,
    /// The total size of the unwritten requests.
    unsent: usize,
    last: u64,
    end: Option<End>,
}

#[derive(Debug)]
struct Waiting {
    answer: oneshot::Sender<Result<Vec<u8>, Failure>>,
    /// The request, until the writer takes it. It is kept here rather than in the queue, so that cancelling the call
    /// frees it.
    unsent: Option<Unsent>,
}

#[derive(Debug)]
struct Unsent {
    method: u16,
    body: Vec<u8>,
}

impl Calls {
    fn begin(
        &self,
        answer: oneshot::Sender<Result<Vec<u8>, Failure>>,
        method: u16,
        body: Vec<u8>,
    ) -> Result<u64, Reason> {
        let mut table = self.table.lock();
        if let Some(end) = &table.end {
            return Err(Reason::Ended(end.reason.clone()));
        }
        if table.waiting.len() >= CALLS_IN_FLIGHT_MAX {
            return Err(busy());
        }
        if table.unsent + body.len() > UNSENT_BYTES_MAX {
            let what = "unsent request bytes";
            return Err(Reason::Busy { what, limit: UNSENT_BYTES_MAX });
        }
        table.unsent += body.len();
        table.last += 1;
        let id = table.last;
        table.waiting.insert(id, Waiting { answer, unsent: Some(Unsent { method, body }) });
        Ok(id)
    }

    /// Takes a call's request for writing, unless the call was cancelled. The call then counts as sent.
    fn take(&self, id: u64) -> Option<Frame> {
        let mut table = self.table.lock();
        let Unsent { method, body } = table.waiting.get_mut(&id)?.unsent.take()?;
        table.unsent -= body.len();
        Some(Frame { kind: Kind::Request, id, code: method, body })
    }

    fn forget(&self, id: u64) -> Option<Waiting> {
        let mut table = self.table.lock();
        let waiting = table.waiting.remove(&id);
        if let Some(Waiting { unsent: Some(unsent), .. }) = &waiting {
            table.unsent -= unsent.body.len();
        }
        if table.end.is_some() && table.waiting.is_empty() {
            self.idle.notify_one();
        }
        waiting
    }

    /// Rejects new calls, and lets running ones finish.
    fn drain(&self, reason: &str) {
        let mut table = self.table.lock();
        table.end.get_or_insert(End { broken: false, reason: reason.to_owned() });
        if table.waiting.is_empty() {
            self.idle.notify_one();
        }
    }

    /// Rejects new calls, and fails running ones.
    fn finish(&self, end: End) {
        let mut table = self.table.lock();
        let waiting = std::mem::take(&mut table.waiting);
        table.unsent = 0;
        for (_, call) in waiting {
            let reason = Reason::Ended(end.reason.clone());
            let failure = match call.unsent {
                Some(_) => Failure::NotSent(reason),
                None => Failure::Lost(reason),
            };
            call.answer.send(Err(failure)).ok();
        }
        table.end = Some(end);
    }
}

fn busy() -> Reason {
    Reason::Busy { what: "calls in flight on the connection", limit: CALLS_IN_FLIGHT_MAX }
}

/// A guard that removes a call from the table on drop.
struct Call<'a> {
    calls: &'a Calls,
    id: u64,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.calls.forget(self.id);
    }
}

/// An entry in the write queue.
struct Request {
    calls: Arc<Calls>,
    id: u64,
}

impl Outgoing for Request {
    fn frame(&mut self) -> Option<Frame> {
        self.calls.take(self.id)
    }
}

async fn run<R: AsyncRead + Unpin>(
    calls: Arc<Calls>,
    (mut listening, writing): (Listening<R>, FrameWriter),
    mut requests: mpsc::Receiver<Request>,
    keep_alive: Duration,
    traffic: Arc<Traffic>,
) {
    let end = tokio::select! {
        biased;
        end = read(&calls, &mut listening) => end,
        written = writing.run(&mut requests, keep_alive) => match written {
            // Closing the socket before the peer's last ping has been read would reset the connection.
            Ok(()) => End { broken: false, ..read(&calls, &mut listening).await },
            Err(error) => End { broken: true, reason: format!("write failed: {error}") },
        },
        () = calls.idle.notified() => {
            let reason = "the peer is shutting down".to_owned();
            calls.table.lock().end.clone().unwrap_or(End { broken: false, reason })
        }
    };
    if end.broken {
        traffic.failed();
    }
    calls.finish(end);
}

async fn read<R: AsyncRead + Unpin>(calls: &Calls, listening: &mut Listening<R>) -> End {
    loop {
        let frame = match listening.next().await {
            Ok(Some(frame)) => frame,
            Ok(None) => return End { broken: true, reason: "closed by the peer".to_owned() },
            Err(error) => return End { broken: true, reason: error.to_string() },
        };
        let answer = match frame.kind {
            Kind::Answer => Ok(frame.body),
            Kind::Fault => {
                let message = text(&frame.body, Fault::MESSAGE_MAX);
                Err(Failure::Fault(Fault { code: frame.code, message }))
            }
            Kind::Decline => {
                let reason = text(&frame.body, Fault::MESSAGE_MAX);
                Err(Failure::NotSent(Reason::Declined(reason)))
            }
            Kind::GoAway => {
                calls.drain("the peer is shutting down");
                continue;
            }
            kind => {
                return End { broken: true, reason: FrameError::Unexpected(kind).to_string() };
            }
        };
        // Late responses are discarded.
        if let Some(waiting) = calls.forget(frame.id) {
            waiting.answer.send(answer).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(calls: &Calls, size: usize) -> Result<u64, Reason> {
        calls.begin(oneshot::channel().0, 1, vec![0; size])
    }

    #[test]
    fn requests_that_wait_are_bounded_and_go_with_their_callers() {
        let calls = Calls::default();
        let ids: Vec<_> = (0..4).map(|_| begin(&calls, FRAME_MAX).unwrap()).collect();
        assert!(matches!(begin(&calls, 1), Err(Reason::Busy { limit: UNSENT_BYTES_MAX, .. })));
        // One request is written and one is cancelled.
        assert_eq!(calls.take(ids[0]).unwrap().body.len(), FRAME_MAX);
        assert!(calls.take(ids[0]).is_none());
        calls.forget(ids[1]);
        assert!(calls.take(ids[1]).is_none());
        assert_eq!(calls.table.lock().unsent, 2 * FRAME_MAX);
        // A completed call leaves nothing behind either.
        calls.forget(ids[0]);
        calls.finish(End { broken: true, reason: String::new() });
        assert_eq!(calls.table.lock().unsent, 0);
        assert!(calls.table.lock().waiting.is_empty());
        assert!(matches!(begin(&calls, 1), Err(Reason::Ended(_))));
    }

    #[test]
    fn the_end_tells_sent_and_unsent_calls_apart() {
        let calls = Calls::default();
        let (sent, mut sent_end) = oneshot::channel();
        let (unsent, mut unsent_end) = oneshot::channel();
        let id = calls.begin(sent, 1, vec![]).unwrap();
        calls.begin(unsent, 1, vec![]).unwrap();
        calls.take(id).unwrap();
        calls.finish(End { broken: true, reason: String::new() });
        assert!(matches!(sent_end.try_recv().unwrap(), Err(Failure::Lost(_))));
        assert!(matches!(unsent_end.try_recv().unwrap(), Err(Failure::NotSent(_))));
    }
}
