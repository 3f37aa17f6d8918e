//! The server side of a connection.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use kvs_core::env::spawn;
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::connection::{Established, Listening};
use super::counters::Traffic;
use super::frame::{FRAME_MAX, Frame, FrameError, Kind};
use super::handshake::Peer;
use super::phase::{Phase, Phases};
use super::service::{Fault, Service};
use super::watchdog::Watchdog;
use super::writer::{DirectWriter, FrameWriter, Outgoing};

/// The maximum number of pending inbound handshakes. Beyond it, the oldest is closed.
pub const HANDSHAKES_MAX: usize = 256;
/// The maximum total size of one connection's running requests, in bytes.
pub const REQUEST_BYTES_IN_FLIGHT_MAX: usize = 2 * FRAME_MAX;
/// The queue capacity for declining requests during shutdown.
const DECLINES_MAX: usize = 64;

/// The state shared by all inbound connections.
pub(super) struct Server {
    pub(super) service: Arc<dyn Service>,
    pub(super) requests_max: usize,
    pub(super) keep_alive: Duration,
    pub(super) phases: Phases,
    pub(super) _watchdog: Watchdog,
}

impl Server {
    /// Serves one connection until it closes or fails. Requests that are still running are then dropped. Once `revoked`
    /// completes, the connection declines new requests, as it does during shutdown.
    pub(super) async fn serve(
        &self,
        peer: Peer,
        connection: Established,
        traffic: Arc<Traffic>,
        revoked: impl Future<Output = ()>,
    ) -> Result<(), String> {
        let Established { reader, writer } = connection;
        let (answers, mut queue) = mpsc::channel(self.requests_max + DECLINES_MAX);
        let mut listening = Listening::new(reader, self.keep_alive);
        let writing = FrameWriter::new(writer, traffic);
        let requests = Arc::new(Requests {
            peer,
            service: self.service.clone(),
            slots_max: self.requests_max,
            slots: Arc::new(Semaphore::new(self.requests_max)),
            bytes: Arc::new(Semaphore::new(REQUEST_BYTES_IN_FLIGHT_MAX)),
            answers,
            direct: writing.direct(),
        });
        tokio::select! {
            biased;
            () = self.phases.reached(Phase::Closed) => Ok(()),
            read = requests.read(&mut listening, &self.phases, revoked) => {
                read.map_err(|error| error.to_string())
            }
            written = writing.run(&mut queue, self.keep_alive) => {
                written.map_err(|error| format!("write failed: {error}"))
            }
        }
    }
}

struct Requests {
    peer: Peer,
    service: Arc<dyn Service>,
    /// One permit per running request.
    slots: Arc<Semaphore>,
    slots_max: usize,
    /// One permit per byte of running requests.
    bytes: Arc<Semaphore>,
    answers: mpsc::Sender<Answer>,
    direct: DirectWriter,
}

impl Requests {
    async fn read<R: AsyncRead + Unpin>(
        self: &Arc<Self>,
        listening: &mut Listening<R>,
        phases: &Phases,
        revoked: impl Future<Output = ()>,
    ) -> Result<(), FrameError> {
        let mut revoked = std::pin::pin!(revoked);
        let (mut open, mut is_revoked) = (true, false);
        loop {
            let next = tokio::select! {
                biased;
                () = &mut revoked, if open => {
                    is_revoked = true;
                    None
                }
                next = listening.next() => Some(next?),
                () = phases.reached(Phase::Draining), if open => None,
            };
            if open && (is_revoked || phases.now() >= Phase::Draining) {
                open = false;
                self.send(Frame::bare(Kind::GoAway)).await;
            }
            let Some(next) = next else { continue };
            match next {
                Some(frame) if frame.kind == Kind::Request && open => self.start(frame).await,
                Some(frame) if frame.kind == Kind::Request => {
                    let body = match is_revoked {
                        true => b"the cluster key of this connection was removed".to_vec(),
                        false => b"the node is shutting down".to_vec(),
                    };
                    self.send(Frame { kind: Kind::Decline, body, ..frame }).await;
                }
                Some(frame) => return Err(FrameError::Unexpected(frame.kind)),
                // The client closes the connection once it has all its responses.
                None => return Ok(()),
            }
        }
    }

    /// Starts a request in its own task. While too many are running, this waits and the connection isn't read, which
    /// applies backpressure to the client.
    async fn start(self: &Arc<Self>, frame: Frame) {
        let bytes = u32::try_from(frame.body.len()).unwrap_or(u32::MAX);
        let slot = self.slots.clone().acquire_owned().await;
        let bytes = self.bytes.clone().acquire_many_owned(bytes).await;
        // The semaphores are never closed.
        let (Ok(slot), Ok(bytes)) = (slot, bytes) else { return };
        spawn(self.clone().run(frame, slot, bytes));
    }

    async fn run(
        self: Arc<Self>,
        Frame { id, code, body, .. }: Frame,
        slot: OwnedSemaphorePermit,
        bytes: OwnedSemaphorePermit,
    ) {
        let call = AssertUnwindSafe(self.service.call(&self.peer, code, body)).catch_unwind();
        let answer = tokio::select! {
            biased;
            () = self.answers.closed() => return,
            answer = call => answer,
        };
        drop(bytes);
        let answer = answer.unwrap_or_else(|_| {
            tracing::error!(peer = %self.peer.node, method = code, "the service panicked");
            Err(Fault::new(Fault::PANICKED, "the service panicked"))
        });
        let frame = answer_frame(id, answer);
        let bytes = frame.body.len();
        let mut answer = Answer { frame: Some(frame), _slot: Some(slot) };
        let is_only_request = self.slots.available_permits() + 1 == self.slots_max;
        if !(is_only_request && self.direct.try_write(&mut answer, bytes)) {
            self.answers.send(answer).await.ok();
        }
    }

    /// Queues a frame that is not the response to a running request.
    async fn send(&self, frame: Frame) {
        self.answers.send(Answer { frame: Some(frame), _slot: None }).await.ok();
    }
}

fn answer_frame(id: u64, answer: Result<Vec<u8>, Fault>) -> Frame {
    let fault = match answer {
        Ok(body) if body.len() <= FRAME_MAX => {
            return Frame { kind: Kind::Answer, id, code: 0, body };
        }
        Ok(body) => {
            let message =
                format!("the response has {} bytes, the frame limit is {FRAME_MAX}", body.len());
            Fault::new(Fault::ANSWER_TOO_LARGE, message)
        }
        Err(fault) => fault,
    };
    let mut body = fault.message.into_bytes();
    body.truncate(Fault::MESSAGE_MAX);
    Frame { kind: Kind::Fault, id, code: fault.code, body }
}

/// A queued response. Its request counts as in flight until the writer takes it.
struct Answer {
    frame: Option<Frame>,
    _slot: Option<OwnedSemaphorePermit>,
}

impl Outgoing for Answer {
    fn frame(&mut self) -> Option<Frame> {
        self.frame.take()
    }
}
