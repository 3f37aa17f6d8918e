//! A Redis client that logs its exchanges, and hangs up when it exits or times out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs_core::env::spawn;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::log::{Exchange, Log};
use super::port::Port;
use super::resp::{Reply, Request, encode, request};
use crate::history::History;
use crate::random::Draw;
use crate::rules::Rule;
use crate::workloads::Context;
use crate::world::{Phase, ROUNDS};

/// How long a client waits for its replies before it hangs up.
#[derive(Clone, Copy, Debug)]
pub(super) enum Patience {
    Unlimited,
    /// The client exits after this many milliseconds, whatever its commands are doing.
    Exits(u64),
    /// The client's timeout, in milliseconds. It is longer than any command blocks, so only a fault can cause it.
    TimesOut(u64),
}

impl Patience {
    /// Draws the patience for commands that may block for `blocks_ms`.
    pub(super) fn draw(draw: &Draw, blocks_ms: u64) -> Self {
        match draw.below(10) {
            0 => Self::Exits(draw.between(1, blocks_ms + 40)),
            1..=6 => Self::TimesOut(blocks_ms + draw.between(100, 1_200)),
            _ => Self::Unlimited,
        }
    }
}

/// Returns the databases that a run uses: 0 and one other.
pub(super) fn databases(context: &Context) -> [u64; 2] {
    let (draw, others) = (
        Draw::new(context.world.scenario.seed, "Redis database"),
        context.world.scenario.databases(),
    );
    [0, draw.between(others.start.into(), u64::from(others.end) - 1)]
}

/// A client of one database on its node's server. It connects on demand.
pub(super) struct Client {
    pub(super) context: Context,
    pub(super) database: u64,
    port: Arc<Port>,
    log: Log,
    connection: Option<Connection>,
}

impl Client {
    /// Returns `None` if the node has no server.
    pub(super) fn new(context: &Context, log: &Log, name: &str, database: u64) -> Option<Self> {
        Some(Self {
            context: context.named(&format!("{name} in database {database}")),
            database,
            port: context.redis.clone()?,
            log: log.clone(),
            connection: None,
        })
    }

    /// Creates a client for each of the [`databases`].
    pub(super) fn for_each_database(context: &Context, log: &Log) -> Vec<Self> {
        let clients = databases(context).map(|it| Self::new(context, log, "client", it));
        clients.into_iter().flatten().collect()
    }

    /// Sends `requests` as a pipeline, and returns their replies. Returns `None` if either side has closed the
    /// connection.
    pub(super) async fn send(
        &mut self,
        requests: Vec<Request>,
        patience: Patience,
    ) -> Option<Vec<Reply>> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let (connection, replies) = self.exchange(connection, requests, patience).await?;
        self.connection = Some(connection);
        Some(replies)
    }

    /// Sends `requests` until none of them fails.
    pub(super) async fn insist(&mut self, requests: Vec<Request>) {
        let have_succeeded = |all: Vec<Reply>| all.iter().all(|it| it.error_code().is_none());
        while !self.send(requests.clone(), Patience::Unlimited).await.is_some_and(have_succeeded) {
            self.context.pause(500).await;
        }
    }

    /// Closes the connection, which discards its watched keys.
    pub(super) fn disconnect(&mut self) {
        self.connection = None;
    }

    async fn connect(&mut self) -> Option<Connection> {
        let (id, log) = (self.context.world.next_id(), self.log.clone());
        let (is_reset, world) = (Arc::new(AtomicBool::new(false)), self.context.world.clone());
        let on_closed = move || log.close(id, *world.ring_times().end());
        let connection = Connection {
            id,
            stream: self.port.clone().connect(is_reset.clone(), on_closed),
            is_reset,
            log: self.log.clone(),
            events: self.context.world.history.clone(),
            input: Vec::new(),
            replies: Vec::new(),
        };
        let select = vec![request(&format!("SELECT {}", self.database))];
        let (connection, replies) = self.exchange(connection, select, Patience::Unlimited).await?;
        replies.first()?.error_code().is_none().then_some(connection)
    }

    async fn exchange(
        &mut self,
        mut connection: Connection,
        requests: Vec<Request>,
        patience: Patience,
    ) -> Option<(Connection, Vec<Reply>)> {
        let world = &self.context.world;
        // An entry of the journal has the names of accounts, and must come back unchanged.
        let untag = |word: &String| match word.starts_with('{') {
            true => world.scenario.untag(word.clone(), "redis"),
            false => word.clone(),
        };
        let sent = Vec::from_iter(requests.iter().map(|it| Vec::from_iter(it.iter().map(untag))));
        let (count, encoded) = (requests.len(), encode(&sent));
        connection.stream.write_all(encoded.as_bytes()).await.ok()?;
        let index = self.log.add(Exchange {
            node: self.context.node,
            connection: connection.id,
            database: self.database,
            is_final: world.phase() == Phase::Reading(ROUNDS),
            ms: world.time.ms(),
            ring_ms: *world.ring_times().start(),
            invoked: world.history.event(),
            requests,
            ..Exchange::default()
        });
        let (limit, is_hidden) = match patience {
            Patience::Unlimited => (Duration::MAX, false),
            Patience::Exits(ms) => (Duration::from_millis(ms), false),
            Patience::TimesOut(ms) => {
                (Duration::from_millis(ms), world.scenario.without == Some(Rule::AbandonedPops))
            }
        };
        // A fault may drop this future, which is a hang-up too.
        let (mut caller, result) = oneshot::channel();
        drop(spawn(async move {
            let is_hidden = tokio::select! {
                biased;
                replies = connection.receive(index, count) => {
                    if let Some(replies) = replies {
                        drop(caller.send((connection, replies)));
                    }
                    return;
                }
                () = sleep(limit) => is_hidden,
                () = caller.closed() => false,
            };
            drop(caller);
            connection.hang_up(index, is_hidden).await;
            // The checks need the replies that the client has missed.
            connection.receive(index, count).await;
        }));
        result.await.ok()
    }
}

struct Connection {
    id: u64,
    stream: DuplexStream,
    /// Whether the client's host rejects further replies.
    is_reset: Arc<AtomicBool>,
    log: Log,
    events: History,
    /// The start of the next reply.
    input: Vec<u8>,
    /// The replies of the current exchange so far.
    replies: Vec<Reply>,
}

impl Connection {
    /// Gives up on the exchange at `index`. The server notices that, unless it `is_hidden`.
    async fn hang_up(&mut self, index: usize, is_hidden: bool) {
        self.log.update(index, |exchange| exchange.has_hung_up = true);
        if !is_hidden {
            self.is_reset.store(true, Ordering::SeqCst);
            // An in-memory stream can't fail here.
            drop(self.stream.shutdown().await);
        }
    }

    /// Reads and logs the `count` replies of the exchange at `index`. Returns `None` if the server closes the connection
    /// first. Cancel-safe.
    async fn receive(&mut self, index: usize, count: usize) -> Option<Vec<Reply>> {
        while self.replies.len() < count {
            let mut rest = self.input.as_slice();
            if let Some(reply) = Reply::parse(&mut rest) {
                self.input = rest.to_vec();
                self.log.update(index, |it| it.replies.push((self.events.event(), reply.clone())));
                self.replies.push(reply);
            } else if self.stream.read_buf(&mut self.input).await.ok()? == 0 {
                return None;
            }
        }
        Some(std::mem::take(&mut self.replies))
    }
}
