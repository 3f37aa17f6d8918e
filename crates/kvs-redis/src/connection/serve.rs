//! The loop of one connection: reads requests, runs them in a [pipeline](super::pipeline), and replies in order.
//!
//! Replies to requests that arrived together are sent in one write, but they don't wait for a slow command. A client's
//! memory use is bounded: one request ([`Limits`](crate::wire::Limits)) or several small ones, [`REPLIES_BYTES_MAX`]
//! of replies plus those of running commands, and the requests that were [read ahead](super::inbox). A [shared
//! budget](crate::state::Memory) bounds all clients together. A client that doesn't read its replies delays no other client.

use std::future::pending;
use std::io::ErrorKind;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{FutureExt, OptionFuture};
use kvs::env::Place;
use kvs_frontend::access::users::Credentials;
use kvs_frontend::port::shutdown::stopped;
use parking_lot::Mutex;
use tokio::io::{self, AsyncRead, AsyncWrite, AsyncWriteExt, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::admission::Admission;
use super::dispatch::{Dispatched, Dispatcher};
use super::inbox::{AHEAD_BYTES_MAX, Inbox};
use super::latency::Timer;
use super::pipeline::{Job, Keys, Pipeline, Work};
use super::undelivered::{RunningPops, Undelivered, unless_left};
use super::{database_0, max_age, tracking};
use crate::call::{Client, Command, database};
use crate::commands::{self, BlockedPops, registry};
use crate::state::pubsub::{Mailbox, Subscriber};
use crate::state::{Backlog, Input, reply_or_oom};
use crate::wire::{ErrorReply, Limits, Request, Response, is_error};

/// Buffered replies are sent once they exceed this size, even if more requests are queued.
pub(crate) const REPLIES_BYTES_MAX: usize = 64 << 10;
/// How long buffered replies wait for the next one.
const FLUSH_DELAY: Duration = Duration::from_millis(5);
/// A reply buffer that has grown beyond this size is freed, because there may be many clients.
const REUSED_BYTES_MAX: usize = REPLIES_BYTES_MAX;
/// How far the connection reads ahead during a pop or a slow command, to find out whether the client has left.
const POP_AHEAD_BYTES_MAX: usize = 1 << 20;
/// A command is slow once it has taken this long.
const SLOW: Duration = Duration::from_millis(100);
/// How long a client may take to authenticate.
pub(crate) const LOGIN_MAX: Duration = Duration::from_secs(10);
/// How long receiving one request, or sending the buffered replies, may take. There is no idle timeout between
/// requests.
pub(crate) const TRANSFER_MAX: Duration = Duration::from_secs(120);

/// Serves a client until it disconnects, violates the protocol or times out, or until `stop` is set and the received
/// requests are answered. An unauthenticated client is disconnected when a newer connection needs its `slot`.
/// The pops that the client may not have received are left in `undelivered`.
///
/// # Errors
/// Fails if the connection broke or timed out. Executed commands stay applied.
pub(crate) async fn serve<S>(
    stream: S,
    client: Client,
    slot: Option<Place>,
    undelivered: Arc<Mutex<Undelivered>>,
    mut stop: watch::Receiver<bool>,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (reader, writer) = io::split(stream);
    let inbox = Inbox::new(reader, &client.server.capacity.memory);
    let mut connection = Connection {
        inbox,
        pipeline: Pipeline::new(&client.server.capacity.memory),
        admission: Admission::default(),
        dispatcher: Dispatcher::default(),
        replies: Vec::new(),
        writer,
        may_block: false,
        pops: RunningPops::new(client.info.clone(), undelivered),
        client,
        slot,
        login_deadline: None,
        request_deadline: None,
    };
    if !connection.client.authenticated {
        connection.wait_for_users().await?;
    }
    let mut stopped = pin!(stopped(&mut stop));
    let info = connection.client.info.clone();
    while !connection.client.closing {
        let mailbox = connection.client.mailbox();
        let backlog = connection.client.monitor.as_ref().map(|monitor| monitor.backlog.clone());
        let length = tokio::select! {
            biased;
            length = connection.read() => Some(length?),
            () = &mut stopped => Some(0),
            () = filled(mailbox) => None,
            () = info.wake.notified() => None,
            Some(()) = OptionFuture::from(backlog.as_deref().map(Backlog::filled)) => None,
        };
        match length {
            Some(0) => break,
            Some(_) => {}
            None => connection.finish().await?,
        }
        if let Err(error) = connection.execute().await {
            connection.finish_pops().await;
            return Err(error);
        }
        connection.client.refresh_user();
        connection.client.update_database_0();
    }
    connection.writer.shutdown().await
}

/// Waits until there is a message for the client, or forever if it can't receive any.
async fn filled(mailbox: Option<Arc<Mailbox>>) {
    match mailbox {
        Some(mailbox) => mailbox.filled().await,
        None => pending().await,
    }
}

struct Connection<S> {
    inbox: Inbox<S>,
    pipeline: Pipeline,
    admission: Admission,
    dispatcher: Dispatcher,
    /// The buffered replies.
    replies: Vec<u8>,
    writer: WriteHalf<S>,
    /// Whether a blocking command was started since the pipeline was last empty.
    may_block: bool,
    pops: RunningPops,
    client: Client,
    slot: Option<Place>,
    /// The deadline for authenticating, until the client has done so.
    login_deadline: Option<Instant>,
    /// The deadline for the rest of a partly received request.
    request_deadline: Option<Instant>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Admits a client that needs no password, once a new node has read the users. Closes the connection if it can't read them.
    async fn wait_for_users(&mut self) -> io::Result<()> {
        match self.client.server.users.known().await {
            Ok(()) => self.client.log_in_anonymously(),
            Err(error) => self.close_with(&format!("UNAVAILABLE not applied: {error}")),
        }
        self.send().await
    }

    async fn read(&mut self) -> io::Result<usize> {
        if self.client.authenticated {
            (self.slot, self.login_deadline) = (None, None);
        } else {
            self.login_deadline.get_or_insert_with(|| Instant::now() + LOGIN_MAX);
        }
        let until = self.login_deadline.or(self.request_deadline);
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(until.map(sleep_until)) => Err(ErrorKind::TimedOut.into()),
            Some(()) = OptionFuture::from(self.slot.as_mut()) => {
                Err(ErrorKind::ConnectionAborted.into())
            }
            length = self.inbox.read() => length,
        }
    }

    /// Executes the received requests and sends their replies.
    async fn execute(&mut self) -> io::Result<()> {
        while !self.client.closing {
            match self.inbox.next(self.client.limits()) {
                Ok(Some((request, bytes))) => self.begin(request, bytes).await?,
                // More requests may arrive while the replies are sent.
                Ok(None) if !self.pipeline.is_empty() || !self.replies.is_empty() => {
                    self.finish().await?;
                }
                Ok(None) => return self.reserve_memory().await,
                Err(error) => {
                    self.finish().await?;
                    self.close_with(&format!("ERR {error}"));
                }
            }
        }
        self.finish().await
    }

    /// Starts a request of `bytes` once the pipeline accepts it.
    async fn begin(&mut self, request: Request, bytes: usize) -> io::Result<()> {
        let command = request.first().and_then(|name| registry::find(name));
        if !database_0::is_settled(&self.client) || self.client.tracker.is_some() {
            Box::pin(self.prepare(command, &request)).await?;
        }
        let pops = command.and_then(|it| BlockedPops::before(&self.client, it, &request));
        // A command that waits for blocked pops must not start before the push that wakes them is committed.
        let job = command.filter(|it| pops.is_none() && Job::fits(&self.client, it, &request));
        // The jobs of a pipeline share their call to the owner instead.
        let shares = job
            .filter(|_| self.pipeline.is_empty() && self.inbox.is_empty())
            .and_then(|it| self.admission.bytes_per_key(it))
            .is_some_and(|bytes| max_age::SHARED_BYTES.contains(&bytes));
        let max_age = max_age::accepted(&self.client, command, shares);
        let keys = match Keys::of(command, &request) {
            keys if database::of(&self.client, command).is_zero() => keys,
            _ if job.is_some() => Keys::Ordered,
            // A local read finishes at once, so a session needn't wait for an empty pipeline.
            Keys::One(_)
                if self.client.session.is_some()
                    && command.is_some_and(database::fits_transaction) =>
            {
                Keys::Ordered
            }
            keys => keys.in_order(),
        };
        self.report_request();
        while !self.pipeline.accepts(&keys, bytes) {
            self.advance().await?;
        }
        if self.client.subscriber.is_some() {
            self.forward_messages().await?;
        }
        if let Some(command) = command
            && let Some(credentials) = commands::credentials(&self.client, command, &request)
        {
            Box::pin(self.verify_password(command, credentials)).await?;
        }
        self.client.refresh_user();
        let mut timer = Timer::start(command);
        if command.is_some_and(Command::is_blocking) {
            let blocking = self.client.blocking.get_or_insert_default();
            if !mem::replace(&mut self.may_block, true) {
                blocking.report(Input::Nothing);
                self.client.info.activity().blocking = Arc::downgrade(blocking);
            }
        }
        if let Some(blocking) = self.client.blocking.as_ref().filter(|_| self.may_block) {
            timer.exclude_blocked_time(blocking);
        }
        let is_pop = self.pops.begin(&mut self.client, command, &request);
        let cost = self.admission.begin(&self.client, command, &request, bytes);
        let work = match (self.dispatcher.begin(&mut self.client, command, request), job) {
            (Dispatched::Ready(ready), Some(_)) if max_age.is_none() => {
                Work::Job(Job::new(ready, cost, self.admission.has_peers))
            }
            (dispatched, _) => {
                let future = match (dispatched, max_age) {
                    (Dispatched::Ready(ready), Some(age)) => max_age::read(ready, age),
                    (dispatched, _) => self.client.after_announcement(dispatched.start()),
                };
                let future = if is_pop { unless_left(&self.client, future) } else { future };
                let future = cost.admit(&self.client.server, future);
                Work::Single(match pops {
                    Some(pops) => pops.then(future),
                    None => future,
                })
            }
        };
        self.pipeline.add(keys, bytes, timer, work);
        self.request_deadline = None;
        Ok(())
    }

    /// Moves the keys of a request to the client's database, and tracks them.
    async fn prepare(
        &mut self,
        command: Option<&'static Command>,
        request: &Request,
    ) -> io::Result<()> {
        // Invalidations wait for the reply to a tracked request, so it must not queue behind a blocked command.
        if self.may_block {
            self.report_request();
            self.finish().await?;
        }
        if let Some(command) = command.filter(|_| !database_0::is_settled(&self.client)) {
            self.report_request();
            self.finish().await?;
            self.client.next_error =
                database_0::prepare(&mut self.client, command, request).await.err();
        }
        if let Some(tracking) =
            tracking::begin(&mut self.client, command, request, self.pipeline.next_number())
        {
            self.pipeline.run_while(tracking).await;
        }
        Ok(())
    }

    /// Tells the blocked commands that another request has arrived.
    fn report_request(&self) {
        if let Some(blocking) = self.client.blocking.as_ref().filter(|_| self.may_block) {
            blocking.report(Input::Request);
        }
    }

    /// Buffers the invalidations whose reads have been answered.
    fn buffer_invalidations(&mut self) {
        self.replies.append(&mut tracking::take(&self.client, self.pipeline.first_number()));
    }

    /// Verifies a password. A guesser may wait long, so its connection closes if the slot is needed or the server stops.
    async fn verify_password(&mut self, command: &Command, given: Credentials) -> io::Result<()> {
        let mut stop = self.client.server.stop.subscribe();
        tokio::select! {
            biased;
            () = self.client.verify_password(command, given) => return Ok(()),
            Some(()) = OptionFuture::from(self.slot.as_mut()) => {}
            () = stopped(&mut stop) => {}
        }
        Err(ErrorKind::ConnectionAborted.into())
    }

    /// Waits for more commands to finish, and buffers the replies that are next in order. If that is slow, it sends the
    /// buffered replies first.
    async fn advance(&mut self) -> io::Result<()> {
        let is_done = if self.replies.is_empty() {
            self.run_commands().await;
            true
        } else {
            timeout(FLUSH_DELAY, self.run_commands()).await.is_ok()
        };
        if !is_done {
            self.send().await?;
        }
        // No message may follow the reply that ends its subscription. Any other reply precedes the messages of its command.
        let is_confirming = self.client.subscriber.as_ref().map(Subscriber::is_confirming);
        let mut has_messages = is_confirming == Some(true) && self.forward_messages().await?;
        if !self.pops.is_empty() {
            // A quick pop may have finished before the socket was read.
            let _ = watch_input(&mut self.inbox, &self.client, self.may_block).now_or_never();
        }
        while let Some((bytes, duration, reply)) = self.pipeline.next_reply() {
            let reply = match self.pops.finish() {
                Some(pop) => self.pops.deliver(&mut self.client, pop, reply, duration),
                None => reply,
            };
            // A worker that stayed would keep retrying on a node that is cut off or has left.
            self.client.closing |=
                self.may_block && is_error(&reply) && self.client.server.discovery.outage.is_down();
            self.dispatcher.finish(&self.client, duration, &reply);
            self.admission.finish(&reply);
            // Like messages, confirmations are sent whatever `CLIENT REPLY` says.
            let is_confirmation =
                self.client.subscriber.as_mut().is_some_and(Subscriber::finish_reply);
            let is_skipped = self.client.reply_mode.skips_next() && !is_confirmation;
            let reply = if is_skipped { Response::default() } else { reply };
            let fits = self.inbox.settle(bytes, self.replies.len() + reply.len());
            let mut reply = reply_or_oom(reply, fits).into_bytes();
            if self.replies.is_empty() && reply.len() > self.replies.capacity() {
                self.replies = reply;
            } else {
                self.replies.append(&mut reply);
            }
            self.buffer_invalidations();
        }
        self.buffer_invalidations();
        has_messages |= is_confirming == Some(false) && self.forward_messages().await?;
        self.may_block &= !self.pipeline.is_empty();
        if has_messages || self.replies.len() > REPLIES_BYTES_MAX {
            self.send().await?;
        }
        Ok(())
    }

    /// Buffers the messages that are queued for this subscriber, and returns whether there were any. A large payload is
    /// sent without a copy.
    async fn forward_messages(&mut self) -> io::Result<bool> {
        if self.client.subscriber.is_some() {
            self.client.refresh_user();
        }
        let Some(mailbox) = self.client.mailbox() else { return Ok(false) };
        let deliveries = mailbox.take();
        let has_messages = !deliveries.is_empty();
        for delivery in deliveries {
            delivery.write_head(&mut self.client.reply);
            self.replies.append(&mut self.client.reply.take());
            let payload = delivery.payload();
            if self.replies.len() + payload.len() > REPLIES_BYTES_MAX {
                self.send().await?;
            }
            if payload.len() > REPLIES_BYTES_MAX {
                self.client.server.telemetry.stats.bytes_sent.add(payload.len() as u64);
                let limits = self.client.limits();
                let sending = send(&mut self.writer, &mut self.inbox, payload, limits, None);
                self.pipeline.run_while(sending).await?;
            } else {
                self.replies.extend_from_slice(payload);
            }
            self.replies.extend_from_slice(b"\r\n");
            mailbox.sent(&delivery);
        }
        Ok(has_messages)
    }

    /// Runs the pipeline until a command finishes. If a command may be blocked or a pop is running, it also watches the
    /// input, and returns when a message arrives. A slow command watches the input for the pops that may follow it. The
    /// requests of a half-closed connection are still answered.
    async fn run_commands(&mut self) {
        if self.may_block || !self.pops.is_empty() {
            tokio::select! {
                biased;
                () = self.pipeline.advance() => return,
                () = watch_input(&mut self.inbox, &self.client, self.may_block) => {}
                () = filled(self.client.mailbox()) => return,
                () = self.client.info.wake.notified(), if self.client.tracker.is_some() => return,
            }
        } else if self.client.awaits_replies() {
            tokio::select! {
                biased;
                () = self.pipeline.advance() => return,
                () = watch_input_if_slow(&mut self.inbox, &mut self.client) => {}
            }
        }
        self.pipeline.advance().await;
    }

    /// Lets the running pops of a broken connection finish, so that their items can be put back.
    async fn finish_pops(&mut self) {
        if let Some(blocking) = &self.client.blocking {
            blocking.report(Input::HungUp);
        }
        while self.pops.can_undo() && !self.pipeline.is_empty() {
            self.pipeline.advance().await;
            while let Some((.., reply)) = self.pipeline.next_reply() {
                if let Some(pop) = self.pops.finish() {
                    self.pops.withhold(pop, reply);
                }
            }
        }
    }

    /// Waits until all commands have finished and their replies are sent.
    async fn finish(&mut self) -> io::Result<()> {
        while !self.pipeline.is_empty() {
            self.advance().await?;
        }
        self.forward_messages().await?;
        self.buffer_invalidations();
        self.replies.append(&mut self.client.take_monitor_lines());
        self.send().await
    }

    /// Buffers a final error reply, and marks the connection as closing.
    fn close_with(&mut self, error: &str) {
        self.client.reply.error(ErrorReply::new(error));
        self.replies.append(&mut self.client.reply.take());
        self.client.closing = true;
    }

    /// Reserves memory for the announced size of a partly received request. The socket is not read during that wait.
    async fn reserve_memory(&mut self) -> io::Result<()> {
        if !self.inbox.has_partial_request() {
            self.request_deadline = None;
            return Ok(());
        }
        let until = *self.request_deadline.get_or_insert_with(|| Instant::now() + TRANSFER_MAX);
        if timeout_at(until, self.inbox.reserve_memory()).await.is_ok() {
            return Ok(());
        }
        let bytes = self.inbox.request_bytes();
        self.close_with(&format!(
            "UNAVAILABLE not applied: not enough memory for a request of {bytes} bytes; other \
             clients' requests and replies are using it"
        ));
        self.send().await
    }

    /// Sends the buffered replies. Running commands continue, because other clients may be waiting for them.
    async fn send(&mut self) -> io::Result<()> {
        let stats = &self.client.server.telemetry.stats;
        stats.bytes_received.add(mem::take(&mut self.inbox.uncounted_bytes));
        stats.bytes_sent.add(self.replies.len() as u64);
        if self.replies.is_empty() {
            return Ok(());
        }
        let limits = self.client.limits();
        let sending =
            send(&mut self.writer, &mut self.inbox, &self.replies, limits, self.login_deadline);
        self.pipeline.run_while(sending).await?;
        self.replies.clear();
        if self.replies.capacity() > REUSED_BYTES_MAX {
            self.replies = Vec::new();
        }
        self.inbox.settle(0, 0);
        Ok(())
    }
}

/// Reads ahead until the input ends, and reports further requests and that end to the client's commands.
async fn watch_input<S: AsyncRead>(inbox: &mut Inbox<S>, client: &Client, may_block: bool) {
    let Some(blocking) = &client.blocking else { return };
    let bytes_max = if may_block { AHEAD_BYTES_MAX } else { POP_AHEAD_BYTES_MAX };
    let on_request = || blocking.report(Input::Request);
    blocking.report(inbox.read_to_end(client.limits(), bytes_max, on_request).await);
}

/// Like [`watch_input`], but starts only after [`SLOW`].
async fn watch_input_if_slow<S: AsyncRead>(inbox: &mut Inbox<S>, client: &mut Client) {
    sleep(SLOW).await;
    client.blocking.get_or_insert_default();
    watch_input(inbox, client, false).await;
}

/// Writes `replies` before the deadline, and reads requests ahead while the socket is full.
async fn send<S>(
    writer: &mut WriteHalf<S>,
    inbox: &mut Inbox<S>,
    replies: &[u8],
    limits: &Limits,
    login_deadline: Option<Instant>,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let sent = async {
        let mut rest = replies;
        while !rest.is_empty() {
            let written = inbox.read_while(writer.write(rest), limits).await?;
            rest = rest.get(written..).filter(|_| written > 0).ok_or(ErrorKind::WriteZero)?;
        }
        writer.flush().await
    };
    timeout_at(login_deadline.unwrap_or_else(|| Instant::now() + TRANSFER_MAX), sent).await?
}
