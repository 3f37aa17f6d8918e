//! One connection: reads, has [commands](super::pipeline) executed, answers in order.
//!
//! Replies to requests that arrived together are sent in one write, unless one takes its time: those before
//! it don't wait for it. What a client can make the server hold is bounded: one request
//! ([`Limits`](super::request::Limits)) or several small ones, replies up to [`REPLIES_BYTES_MAX`] plus those of
//! commands that are under way, and what is read while it takes no replies ([`inbox`](super::inbox)); and so is
//! what all can together ([`memory`](super::memory)). Nobody waits for a client that doesn't read its replies.

use std::io::ErrorKind;
use std::mem;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::OptionFuture;
use kvs::env::Place;
use tokio::io::{self, AsyncRead, AsyncWrite, AsyncWriteExt, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::admission::Admission;
use super::client::Client;
use super::commands::{self, Timer};
use super::inbox::Inbox;
use super::memory::reply_or_oom;
use super::pipeline::{Keys, Pipeline};
use super::request::{Limits, Request};
use crate::frontend::shutdown::stopped;

/// Replies are sent once they pass this, even if more requests wait.
pub(crate) const REPLIES_BYTES_MAX: usize = 64 << 10;
/// Replies wait for so long for the one to the next request.
const SLOW: Duration = Duration::from_millis(5);
/// A buffer for replies that has grown beyond this is given back, as clients may be many.
const REUSED_BYTES_MAX: usize = REPLIES_BYTES_MAX;
/// How long a client may take to give the password, whatever else it says.
pub(crate) const LOGIN_MAX: Duration = Duration::from_secs(10);
/// How long who gave a wrong password waits for the answer, and so for the next try.
const WRONG_PAUSE: Duration = Duration::from_millis(500);
/// How long a request may take from its first byte to its last, and replies until the client has taken
/// them. Between requests a client may take as long as it likes.
pub(crate) const TRANSFER_MAX: Duration = Duration::from_secs(120);

/// Serves a client until it leaves, breaks the protocol or takes too long, or until `stop` says so, which
/// takes effect when what has arrived is answered. Until it has given the password it has to leave if
/// its `place` is needed.
///
/// # Errors
/// The connection broke or took too long. Whatever was executed is done.
pub(crate) async fn serve<S>(
    stream: S,
    client: Client,
    place: Option<Place>,
    mut stop: watch::Receiver<bool>,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (reader, writer) = io::split(stream);
    let inbox = Inbox::new(reader, &client.server.memory);
    let mut connection = Connection {
        inbox,
        pipeline: Pipeline::new(&client.server.memory),
        admission: Admission::default(),
        replies: Vec::new(),
        writer,
        client,
        place,
        login_by: None,
        request_by: None,
    };
    let mut stopped = pin!(stopped(&mut stop));
    while !connection.client.closing {
        let length = tokio::select! {
            biased;
            length = connection.read() => length?,
            () = &mut stopped => 0,
        };
        if length == 0 {
            break;
        }
        connection.answer().await?;
    }
    connection.writer.shutdown().await
}

struct Connection<S> {
    inbox: Inbox<S>,
    pipeline: Pipeline,
    admission: Admission,
    /// The replies that wait to be sent.
    replies: Vec<u8>,
    writer: WriteHalf<S>,
    client: Client,
    place: Option<Place>,
    /// When the password has to be there, if it isn't yet.
    login_by: Option<Instant>,
    /// When the request that is being read has to be whole.
    request_by: Option<Instant>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    async fn read(&mut self) -> io::Result<usize> {
        if self.client.authenticated {
            (self.place, self.login_by) = (None, None);
        } else {
            self.login_by.get_or_insert_with(|| Instant::now() + LOGIN_MAX);
        }
        let until = self.login_by.or(self.request_by);
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(until.map(sleep_until)) => Err(ErrorKind::TimedOut.into()),
            Some(()) = OptionFuture::from(self.place.as_mut()) => {
                Err(ErrorKind::ConnectionAborted.into())
            }
            length = self.inbox.read() => length,
        }
    }

    /// Executes the requests that have arrived, and sends their replies.
    async fn answer(&mut self) -> io::Result<()> {
        while !self.client.closing {
            match self.inbox.next(self.client.limits()) {
                Ok(Some((request, bytes))) => self.begin(request, bytes).await?,
                // Others may arrive while replies are sent.
                Ok(None) if !self.pipeline.is_empty() || !self.replies.is_empty() => {
                    self.finish().await?;
                }
                Ok(None) => return self.make_room().await,
                Err(error) => {
                    self.finish().await?;
                    self.end(&format!("ERR {error}"));
                }
            }
        }
        self.finish().await
    }

    /// Begins a request once there is room for it, and counts `bytes` for it.
    async fn begin(&mut self, request: Request, bytes: usize) -> io::Result<()> {
        let command = request.first().and_then(|name| commands::find(name));
        let keys = match self.client.session {
            None => Keys::of(command, &request),
            // Each command has to see what those before it have seen.
            Some(_) => Keys::All,
        };
        while !self.pipeline.accepts(&keys, bytes) {
            self.advance().await?;
        }
        let timer = Timer::start(command);
        let cost = self.admission.begin(&self.client, command, &request, bytes);
        let future = commands::begin(&mut self.client, command, request);
        let future = cost.admit(&self.client.server, future);
        if mem::take(&mut self.client.auth_failed) {
            sleep(WRONG_PAUSE).await;
        }
        self.pipeline.add(keys, bytes, timer, future);
        self.request_by = None;
        Ok(())
    }

    /// Waits until more commands are done, and takes in the replies that are next. Those before them are sent
    /// if that takes its time.
    async fn advance(&mut self) -> io::Result<()> {
        let is_done = if self.replies.is_empty() {
            self.pipeline.advance().await;
            true
        } else {
            timeout(SLOW, self.pipeline.advance()).await.is_ok()
        };
        if !is_done {
            self.send().await?;
        }
        while let Some((bytes, reply)) = self.pipeline.next_reply() {
            self.admission.finish(&reply);
            let has_room = self.inbox.settle(bytes, self.replies.len() + reply.len());
            let mut reply = reply_or_oom(reply, has_room);
            if self.replies.is_empty() && reply.len() > self.replies.capacity() {
                self.replies = reply;
            } else {
                self.replies.append(&mut reply);
            }
        }
        if self.replies.len() > REPLIES_BYTES_MAX {
            self.send().await?;
        }
        Ok(())
    }

    /// Waits until all commands are done and their replies are sent.
    async fn finish(&mut self) -> io::Result<()> {
        while !self.pipeline.is_empty() {
            self.advance().await?;
        }
        self.send().await
    }

    /// Has an error be the last thing that the client hears.
    fn end(&mut self, error: &str) {
        self.client.reply.error(error);
        self.replies.append(&mut self.client.reply.take());
        self.client.closing = true;
    }

    /// Waits until there is memory for as much of the request that is being read as was announced. Nothing
    /// is read from the client meanwhile.
    async fn make_room(&mut self) -> io::Result<()> {
        if !self.inbox.is_midway() {
            self.request_by = None;
            return Ok(());
        }
        let until = *self.request_by.get_or_insert_with(|| Instant::now() + TRANSFER_MAX);
        if timeout_at(until, self.inbox.make_room()).await.is_ok() {
            return Ok(());
        }
        let bytes = self.inbox.request_bytes();
        self.end(&format!(
            "UNAVAILABLE not applied: there is no memory for a request of {bytes} bytes, as other \
             clients' requests and replies hold it"
        ));
        self.send().await
    }

    /// Sends the replies that wait. Commands go on meanwhile: others may wait for them.
    async fn send(&mut self) -> io::Result<()> {
        if self.replies.is_empty() {
            return Ok(());
        }
        let limits = self.client.limits();
        let sending = send(&mut self.writer, &mut self.inbox, &self.replies, limits, self.login_by);
        self.pipeline.run_while(sending).await?;
        self.replies.clear();
        if self.replies.capacity() > REUSED_BYTES_MAX {
            self.replies = Vec::new();
        }
        self.inbox.settle(0, 0);
        Ok(())
    }
}

/// Sends replies, until `login_by` at most if that is said, and reads requests ahead meanwhile.
async fn send<S>(
    writer: &mut WriteHalf<S>,
    inbox: &mut Inbox<S>,
    replies: &[u8],
    limits: &Limits,
    login_by: Option<Instant>,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let sent = async {
        let mut rest = replies;
        while !rest.is_empty() {
            let taken = inbox.read_while(writer.write(rest), limits).await?;
            rest = rest.get(taken..).filter(|_| taken > 0).ok_or(ErrorKind::WriteZero)?;
        }
        writer.flush().await
    };
    timeout_at(login_by.unwrap_or_else(|| Instant::now() + TRANSFER_MAX), sent).await?
}
