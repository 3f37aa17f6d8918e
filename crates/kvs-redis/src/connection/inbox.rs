//! The input buffer of a connection, and the requests parsed from it.
//!
//! Many clients write a whole pipeline before they read the first reply. If the server stopped reading while its
//! replies can't be written, both sides would deadlock. So it *reads ahead*, up to [`AHEAD_BYTES_MAX`]. Beyond that, a
//! client that reads its replies gets back-pressure. If a client reads none for [`STALL_TIMEOUT`], its further requests
//! are discarded, and each gets an error reply.
//!
//! To notice a disconnect, the server also reads ahead during a pop, and while a command is slow or
//! [blocked](crate::state::Blocking).

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, ReadHalf};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::state::{Input, Memory, PATIENCE_MIN, Share};
use crate::wire::{ARGUMENT_OVERHEAD_BYTES, Limits, Parser, ProtocolError, Request};

/// The size of one read.
const INPUT_BYTES: usize = 16 << 10;
/// The limit on one client's read-ahead requests. All clients share [one pool](Memory::ahead).
pub(crate) const AHEAD_BYTES_MAX: usize = 128 << 20;
/// How long a client may read no replies before requests beyond the limit are discarded. Some clients give up on a
/// write after 5 s, and then repeat the whole pipeline.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// A client's requests in order, and the memory that they and its replies hold.
pub(super) struct Inbox<S> {
    reader: ReadHalf<S>,
    /// The last bytes read. Those in `unparsed` have not been parsed yet.
    input: Vec<u8>,
    unparsed: Range<usize>,
    /// The number of bytes read that the statistics lack.
    pub(super) uncounted_bytes: u64,
    parser: Parser,
    /// Requests that were read ahead.
    ahead: VecDeque<Request>,
    /// Their total size.
    ahead_bytes: usize,
    ahead_share: Share,
    /// The number of discarded requests that follow them.
    discarded: usize,
    /// The protocol error that follows those, and ends the input.
    error: Option<ProtocolError>,
    /// The total size of the running requests.
    running_bytes: usize,
    /// The memory of all other requests.
    share: Share,
    overdraft: Arc<Semaphore>,
    /// The memory of the buffered replies.
    replies_share: Share,
}

impl<S: AsyncRead> Inbox<S> {
    /// Creates an inbox that reads from `reader` and takes memory from the server's pools.
    pub(super) fn new(reader: ReadHalf<S>, memory: &Memory) -> Self {
        Self {
            reader,
            input: vec![0; INPUT_BYTES],
            unparsed: 0..0,
            uncounted_bytes: 0,
            parser: Parser::default(),
            ahead: VecDeque::new(),
            ahead_bytes: 0,
            ahead_share: Share::new(memory.ahead.clone()),
            discarded: 0,
            error: None,
            running_bytes: 0,
            share: Share::new(memory.requests.clone()),
            overdraft: memory.overdraft.clone(),
            replies_share: Share::new(memory.replies.clone()),
        }
    }

    /// Reads more bytes. Call it only after all earlier bytes are parsed. Returns 0 at the end of the input.
    pub(super) async fn read(&mut self) -> io::Result<usize> {
        let length = self.reader.read(&mut self.input).await?;
        self.unparsed = 0..length;
        self.uncounted_bytes += length as u64;
        Ok(length)
    }

    /// Returns the next received request and its size, which stays accounted until [`settle`](Self::settle). An empty
    /// request stands for a discarded one.
    pub(super) fn next(
        &mut self,
        limits: &Limits,
    ) -> Result<Option<(Request, usize)>, ProtocolError> {
        let request = match self.ahead.pop_front() {
            Some(request) => {
                self.ahead_bytes -= bytes(&request);
                Some(request)
            }
            None => self.next_unread(limits)?,
        };
        Ok(request.map(|request| {
            let bytes = bytes(&request);
            self.running_bytes += bytes;
            (request, bytes)
        }))
    }

    /// Returns the next request after those that were read ahead.
    fn next_unread(&mut self, limits: &Limits) -> Result<Option<Request>, ProtocolError> {
        self.ahead = VecDeque::new();
        if self.discarded > 0 {
            self.discarded -= 1;
            return Ok(Some(Request::new()));
        }
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        self.parse(limits)
    }

    /// Returns whether no further request has arrived.
    pub(super) fn is_empty(&self) -> bool {
        self.unparsed.is_empty() && self.ahead.is_empty()
    }

    /// Returns whether a request is partly received.
    pub(super) fn has_partial_request(&self) -> bool {
        self.parser.is_midway()
    }

    /// Returns the announced size of that request so far.
    pub(super) fn request_bytes(&self) -> usize {
        self.parser.request_bytes()
    }

    /// Waits until memory is reserved for that request.
    pub(super) async fn reserve_memory(&mut self) {
        self.share.grow(self.request_bytes(), &self.overdraft).await;
    }

    /// Releases the memory of finished requests, and reserves `replies` bytes. Returns `false` if that is not
    /// available.
    pub(super) fn settle(&mut self, request_bytes: usize, replies: usize) -> bool {
        self.running_bytes -= request_bytes;
        self.ahead_share.shrink(self.ahead_bytes + self.running_bytes + self.request_bytes());
        self.share.shrink(self.running_bytes);
        self.replies_share.shrink(replies);
        self.replies_share.try_grow(replies)
    }

    /// Awaits `sending`, and reads ahead during that time. An unauthenticated client is not read from.
    pub(super) async fn read_while<T>(
        &mut self,
        sending: impl Future<Output = T>,
        limits: &Limits,
    ) -> T {
        let mut sending = pin!(sending);
        if !limits.before_auth {
            tokio::select! {
                biased;
                sent = &mut sending => return sent,
                () = self.read_ahead(limits) => {}
            }
        }
        sending.await
    }

    /// Reads ahead, calls `on_request` if a request is queued, and returns why the input stopped. Beyond `bytes_max` or the
    /// read-ahead limit it stops reading, and never returns. Cancel-safe.
    pub(super) async fn read_to_end(
        &mut self,
        limits: &Limits,
        bytes_max: usize,
        on_request: impl Fn(),
    ) -> Input {
        loop {
            if self.ahead_bytes > bytes_max || !self.has_capacity() {
                on_request();
                return pending().await;
            }
            if self.error.is_some() || !self.parse_ahead(true, limits) {
                return Input::Closed;
            }
            if !self.ahead.is_empty() {
                on_request();
            }
            let silent_since = Instant::now();
            if !matches!(self.read().await, Ok(1..)) {
                let has_waited = silent_since.elapsed() >= PATIENCE_MIN;
                return if has_waited { Input::HungUp } else { Input::Closed };
            }
        }
    }

    /// Reads ahead until the input ends, and discards requests if the client has stalled.
    async fn read_ahead(&mut self, limits: &Limits) {
        let mut may_wait = true;
        loop {
            let has_capacity = self.has_capacity();
            if may_wait && !has_capacity {
                may_wait = false;
                sleep(STALL_TIMEOUT).await;
                continue;
            }
            if !self.parse_ahead(has_capacity, limits) || !matches!(self.read().await, Ok(1..)) {
                return;
            }
        }
    }

    /// Returns whether more requests may be read ahead. Once one is discarded, so is the rest of its batch.
    fn has_capacity(&mut self) -> bool {
        let bytes = self.ahead_bytes + self.running_bytes + self.request_bytes();
        self.discarded == 0 && bytes <= AHEAD_BYTES_MAX && self.ahead_share.try_grow(bytes)
    }

    /// Parses the buffered bytes. Returns `false` after a protocol error.
    fn parse_ahead(&mut self, has_capacity: bool, limits: &Limits) -> bool {
        loop {
            match self.parse(limits) {
                Ok(Some(mut request))
                    if has_capacity && self.discarded == 0 && !request.is_empty() =>
                {
                    request.shrink_to_fit();
                    self.ahead_bytes += bytes(&request);
                    self.ahead.push_back(request);
                }
                Ok(Some(_)) => self.discarded += 1,
                Ok(None) => break,
                Err(error) => {
                    self.error = Some(error);
                    return false;
                }
            }
        }
        if !has_capacity {
            self.parser.skip();
        }
        true
    }

    fn parse(&mut self, limits: &Limits) -> Result<Option<Request>, ProtocolError> {
        let mut input = self.input.get(self.unparsed.clone()).unwrap_or_default();
        let request = self.parser.next(&mut input, limits);
        self.unparsed.start = self.unparsed.end - input.len();
        request
    }
}

/// Returns the approximate memory size of a request.
fn bytes(request: &Request) -> usize {
    let arguments = request.iter().map(|argument| argument.len() + ARGUMENT_OVERHEAD_BYTES);
    ARGUMENT_OVERHEAD_BYTES + arguments.sum::<usize>()
}
