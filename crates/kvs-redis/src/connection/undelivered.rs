//! Finds the pops whose client has left without their replies, and puts their items back.
//!
//! The end of a client's input doesn't say whether the client has left, or has only half-closed its connection and still
//! reads. So a pop takes one of three paths after that end:
//!
//! - If the client [has given up](crate::state::Input::GaveUp) on a slow command before the pop starts, the pop is
//!   *skipped*. So is a transaction that contains one. Other writes still run.
//! - If the client gives up after the pop has started, the reply is *withheld*. These two also work behind a proxy.
//! - Otherwise the reply is sent, and stays *unconfirmed*. If the client has left, its host resets the connection.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use kvs_frontend::access::tls::Stream;
use parking_lot::Mutex;
use rustix::net::{Shutdown, shutdown};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use crate::call::{Client, Command, ReplyFuture, Server, database};
use crate::commands::{PopRequest, put_back};
use crate::state::ClientInfo;
use crate::wire::{ErrorReply, Request, Response};

/// The total size of the pops that a connection keeps. Beyond it, the oldest unconfirmed ones count as delivered, and a
/// connection with withheld ones starts no more requests.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// How long a client's host may take to acknowledge or reset the connection.
const CONFIRM_MAX: Duration = Duration::from_secs(2);
const CONFIRM_INTERVAL: Duration = Duration::from_millis(5);

const WITHHELD: &str =
    "the client closed its connection while the pop was delayed, so the items are put back";

/// Returns the reply of a pop that is skipped.
pub(super) fn skipped() -> Response {
    let cause = "the client closed its connection while an earlier command was delayed";
    ErrorReply::unavailable(cause).into()
}

/// The pops in a connection's pipeline.
pub(super) struct RunningPops {
    /// Each pop that can be undone, with its number among all requests.
    pops: VecDeque<(u64, PopRequest)>,
    /// The number of the latest pop of any kind.
    latest: u64,
    begun: u64,
    finished: u64,
    /// The pops to undo after the connection has closed.
    undelivered: Arc<Mutex<Undelivered>>,
    client: Arc<ClientInfo>,
}

impl RunningPops {
    pub(super) fn new(client: Arc<ClientInfo>, undelivered: Arc<Mutex<Undelivered>>) -> Self {
        Self { pops: VecDeque::new(), latest: 0, begun: 0, finished: 0, undelivered, client }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.latest <= self.finished
    }

    /// Returns whether one of the pops can be undone.
    pub(super) fn can_undo(&self) -> bool {
        !self.pops.is_empty()
    }

    /// Records the start of any request. Returns whether it is a pop, or executes a transaction with one.
    pub(super) fn begin(
        &mut self,
        client: &mut Client,
        command: Option<&'static Command>,
        request: &Request,
    ) -> bool {
        self.begun += 1;
        let Some(command) = command.filter(|_| client.awaits_replies()) else { return false };
        let is_pop = match &client.transaction {
            Some(queue) => command.name == "EXEC" && queue.has_pops(),
            None => PopRequest::is_pop(command),
        };
        if !is_pop {
            return false;
        }
        client.blocking.get_or_insert_default();
        self.latest = self.begun;
        self.client.activity().is_popping = true;
        if PopRequest::can_undo(command) {
            let database = database::of(client, Some(command));
            self.pops.push_back((
                self.begun,
                PopRequest { command, database, request: request.clone() },
            ));
        }
        true
    }

    /// Records the end of the oldest request, and returns it if it is a pop that can be undone.
    pub(super) fn finish(&mut self) -> Option<PopRequest> {
        self.finished += 1;
        if self.finished == self.latest {
            self.client.activity().is_popping = false;
        }
        self.pops.pop_front_if(|(number, _)| *number == self.finished).map(|(_, pop)| pop)
    }

    /// Returns the reply to send for a pop that has run for `duration`.
    pub(super) fn deliver(
        &self,
        client: &mut Client,
        pop: PopRequest,
        reply: Response,
        duration: Duration,
    ) -> Response {
        let Some(blocking) = client.blocking.as_ref().filter(|it| it.is_closed()) else {
            return reply;
        };
        let mut undelivered = self.undelivered.lock();
        undelivered.has_given_up |= blocking.has_given_up(duration);
        if undelivered.has_given_up && PopRequest::has_items(&reply) {
            undelivered.add(Finished { pop, reply, is_withheld: true });
            client.closing |= undelivered.bytes > KEPT_BYTES_MAX;
            return ErrorReply::unavailable(WITHHELD).into();
        }
        undelivered.add(Finished { pop, reply: reply.clone(), is_withheld: false });
        reply
    }

    /// Records a pop whose reply won't be sent.
    pub(super) fn withhold(&self, pop: PopRequest, reply: Response) {
        self.undelivered.lock().add(Finished { pop, reply, is_withheld: true });
    }
}

/// The pops that have finished after the end of their client's input, oldest first.
#[derive(Default)]
pub(crate) struct Undelivered {
    pops: VecDeque<Finished>,
    bytes: usize,
    /// Whether the client has given up on a pop, and so on all later ones.
    has_given_up: bool,
}

struct Finished {
    pop: PopRequest,
    reply: Response,
    is_withheld: bool,
}

impl Finished {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.pop.request.iter().map(Vec::len).sum::<usize>() + self.reply.len()
    }
}

impl Undelivered {
    /// Keeps a pop that has removed something. Older ones whose replies were sent make way for it.
    fn add(&mut self, finished: Finished) {
        if !PopRequest::has_items(&finished.reply) {
            return;
        }
        self.bytes += finished.bytes();
        while self.bytes > KEPT_BYTES_MAX
            && let Some(oldest) = self.pops.pop_front_if(|it| !it.is_withheld)
        {
            self.bytes -= oldest.bytes();
        }
        self.pops.push_back(finished);
    }
}

/// Makes `pop` do nothing if the client has left by the time it starts.
pub(super) fn unless_left(client: &Client, pop: ReplyFuture) -> ReplyFuture {
    let Some(blocking) = client.blocking.clone() else { return pop };
    Box::pin(async move { if blocking.has_left() { skipped() } else { pop.await } })
}

/// Closes a connection whose outcome is `result`, and undoes the pops that its client hasn't received.
pub(super) async fn close(
    server: &Arc<Server>,
    stream: Stream,
    result: io::Result<()>,
    undelivered: &Mutex<Undelivered>,
) {
    let has_unconfirmed = undelivered.lock().pops.iter().any(|it| !it.is_withheld);
    let is_reset = has_unconfirmed
        && match (result.map_err(|error| error.kind()), stream.socket()) {
            (Err(ErrorKind::BrokenPipe | ErrorKind::ConnectionReset), _) | (_, None) => true,
            (_, Some(socket)) => is_reset(socket).await,
        };
    drop(stream);
    undo(server, undelivered, is_reset).await;
}

/// Undoes the withheld pops of a closed connection. If it was reset, the unconfirmed ones are undone too.
pub(super) async fn undo(server: &Arc<Server>, undelivered: &Mutex<Undelivered>, is_reset: bool) {
    let mut pops = mem::take(&mut undelivered.lock().pops);
    pops.retain(|it| is_reset || it.is_withheld);
    // The reverse order restores a list's order.
    put_back(server, pops.into_iter().rev().map(|it| (it.pop, it.reply.into_bytes()))).await;
}

/// Ends the output, and returns whether the peer resets the connection instead of acknowledging all of it.
async fn is_reset(socket: &TcpStream) -> bool {
    // This fails if the connection is closed already.
    let _ = shutdown(socket, Shutdown::Write);
    let started = Instant::now();
    loop {
        let is_closed = socket.peer_addr().is_err();
        let has_failed = matches!(socket.take_error(), Ok(Some(_)));
        if has_failed || is_closed || started.elapsed() >= CONFIRM_MAX {
            return has_failed;
        }
        sleep(CONFIRM_INTERVAL).await;
    }
}
