//! Sends requests to the ring, and repeats them through its outages.

use std::future::ready;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::client::{Address, ClientError, Connection};
use kvs::env::Backoff;
use kvs::internal::remaining_names;
use kvs::{BoxStream, Database, Kvs, Value};
use kvs_frontend::error::Result;
use kvs_frontend::message::one_line;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::protocol::{Reply, Request};
use super::status::{Monitor, OUTAGE_MAX};
use crate::rdb::redis_type::RedisType;

/// A write to a large key may take minutes. So a node gets long to reply, as long as it answers a ping this often.
const PROBE_PERIOD: Duration = Duration::from_secs(3);
/// How long pings may fail if there is no other node to try. Abandoning a busy node's request may cost a new snapshot.
const ONLY_NODE_TIMEOUT: Duration = Duration::from_secs(120);
const BACKOFF: Backoff = Backoff::from_millis(20, 500);

/// The ring that an import writes to.
pub struct Target {
    pub(super) kvs: Kvs,
    pub(super) monitor: Monitor,
    addresses: Vec<Address>,
    password: Option<String>,
    /// The index of the current address, and the idle connections to it.
    current: Mutex<(usize, Vec<Connection>)>,
}

impl Target {
    /// `kvs` must be a client of the nodes at `addresses`.
    pub fn new(
        kvs: &Kvs,
        addresses: Vec<Address>,
        password: Option<String>,
        monitor: Monitor,
    ) -> Self {
        let kvs = kvs.database(Database::ZERO);
        Self { kvs, monitor, addresses, password, current: Mutex::default() }
    }

    /// Repeats `attempt` until it succeeds, fails for good, or has failed for [`OUTAGE_MAX`].
    pub(super) async fn retry<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let (mut outage, mut backoff) = (None::<Instant>, BACKOFF);
        loop {
            let failure = match attempt().await {
                Err(failure) if failure.is_retryable() => failure,
                result => return result,
            };
            if outage.is_none() {
                self.monitor.note(&format!("{}; retrying", one_line(&failure)));
            }
            if !backoff.wait_within(*outage.get_or_insert_with(Instant::now), OUTAGE_MAX).await {
                return Err(failure);
            }
        }
    }

    /// Like [`retry`](Self::retry), but halves `size` after each failure, because the request may be too large for its deadline.
    pub(super) async fn retry_halving<T>(
        &self,
        size: &mut usize,
        mut attempt: impl AsyncFnMut(usize) -> Result<T>,
    ) -> Result<T> {
        self.retry(async || {
            let result = attempt(*size).await;
            if result.is_err() {
                *size = size.div_ceil(2);
            }
            result
        })
        .await
    }

    pub(super) async fn send(&self, request: &Request) -> Result<Reply> {
        self.retry(async || self.send_once(request).await).await
    }

    /// After a failure, the next request goes to the next node.
    pub(super) async fn send_once(&self, request: &Request) -> Result<Reply> {
        let (request, password) = (request.to_bytes()?, self.password.as_deref());
        let (index, idle) = {
            let mut current = self.current.lock();
            (current.0, current.1.pop())
        };
        let address = self.addresses.get(index).ok_or(ClientError::Nowhere)?;
        let timeout = if self.addresses.len() > 1 { PROBE_PERIOD } else { ONLY_NODE_TIMEOUT };
        let result = tokio::select! {
            result = exchange(address, password, idle, &request) => result,
            error = until_unresponsive(address, password, timeout) => Err(error),
        };
        let mut current = self.current.lock();
        if current.0 == index {
            match &result {
                Ok((connection, _)) => current.1.push(connection.clone()),
                Err(_) => *current = ((index + 1) % self.addresses.len(), Vec::new()),
            }
        }
        Ok(Reply::from_bytes(&result?.1)?)
    }

    /// Streams the keys of `database` that have one of Redis' types.
    pub(super) fn keys(&self, database: Database) -> BoxStream<'static, Vec<u8>> {
        let names = remaining_names(&self.kvs.entities().database(database), b"");
        Box::pin(names.try_filter_map(|it| ready(Ok(RedisType::of(&it.kind).map(|_| it.name)))))
    }

    pub(super) async fn key_count(&self, database: Database) -> Result<u64> {
        let count = || self.keys(database).try_fold(0_u64, |count, _| ready(Ok(count + 1)));
        self.retry(async || Ok(count().await?)).await
    }

    pub(super) async fn first_key(&self, database: Database) -> Result<Option<Vec<u8>>> {
        self.retry(async || Ok(self.keys(database).try_next().await?)).await
    }
}

/// Sends a request over the `idle` connection or a new one, and returns that connection and the reply.
async fn exchange(
    address: &Address,
    password: Option<&str>,
    idle: Option<Connection>,
    request: &[u8],
) -> Result<(Connection, Vec<u8>), ClientError> {
    let connection = match idle {
        Some(connection) => connection,
        None => Connection::open(address, password, OUTAGE_MAX).await?,
    };
    let reply = connection.replay(request).await?;
    Ok((connection, reply))
}

/// Returns an error once the node has stopped listening, or has answered no ping for `timeout`.
async fn until_unresponsive(
    address: &Address,
    password: Option<&str>,
    timeout: Duration,
) -> ClientError {
    let mut silent_since = None;
    loop {
        sleep(PROBE_PERIOD).await;
        let since = *silent_since.get_or_insert_with(Instant::now);
        // Opening a connection waits for a reply, but its handshake gives up after a few seconds, whatever the timeout.
        match Connection::open(address, password, timeout).await {
            Ok(_) => silent_since = None,
            Err(_) if since.elapsed() < timeout && is_listening(address).await => {}
            Err(error) => return error,
        }
    }
}

/// Tells a busy node from a dead one: its operating system still accepts connections.
async fn is_listening(address: &Address) -> bool {
    let connect = TcpStream::connect((address.host.as_str(), address.port));
    matches!(timeout(PROBE_PERIOD, connect).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use kvs_frontend::error::Failure;
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_times_out_is_halved() {
        let target = Target::new(&Kvs::memory(), Vec::new(), None, Monitor::new(|_| {}));
        let (mut size, mut tried) = (5, Vec::new());
        let sent = target.retry_halving(&mut size, async |size: usize| {
            tried.push(size);
            let (address, reply) = ("127.0.0.1:6380".parse().unwrap(), "timed out".to_owned());
            let failure = Failure::Server(ClientError::Unknown { address, reply });
            if tried.len() < 5 { Err(failure) } else { Ok(()) }
        });
        sent.await.unwrap();
        assert_eq!(tried, [5, 3, 2, 1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_too_busy_for_new_connections_gets_the_whole_timeout() {
        let busy = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = busy.local_addr().unwrap().to_string().parse().unwrap();
        for timeout in [PROBE_PERIOD, ONLY_NODE_TIMEOUT] {
            let start = Instant::now();
            until_unresponsive(&address, None, timeout).await;
            let waited = start.elapsed();
            assert!((timeout..timeout + 3 * PROBE_PERIOD).contains(&waited), "{waited:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_does_not_listen_fails_its_first_ping() {
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = closed.local_addr().unwrap().to_string().parse().unwrap();
        let start = Instant::now();
        until_unresponsive(&address, None, ONLY_NODE_TIMEOUT).await;
        assert!(start.elapsed() < 4 * PROBE_PERIOD, "{:?}", start.elapsed());
    }
}
