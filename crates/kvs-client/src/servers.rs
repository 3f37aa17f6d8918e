//! A connection pool with retries and failover.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kvs_core::env::{Backoff, Clock, Env};
use kvs_core::{
    BoxStream, CallOptions, Database, DbaError, Key, Outcome, RecordPage, RecordPlace, stream,
};
use kvs_macros::{SendSync, boxed};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::clock::ServerClock;
use crate::error::Refusal;
use crate::link::REPLY_TIMEOUT;
use crate::routing::{Route, Routing};
use crate::{Address, ClientError, Connection, Link};

/// The maximum number of concurrent requests, each on its own connection. Open transactions have a separate limit of
/// the same size.
pub const CONNECTIONS_MAX: usize = 16;
/// How long a request is retried by default. A failover takes much less.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a server may take to compact its store.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The delays between attempts.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// A pool of connections to the nodes of a cluster.
///
/// A server answers the requests of one connection in order, so independent requests use separate connections. A
/// request that is sent after another one was answered is ordered after it.
#[derive(SendSync)]
pub struct Servers {
    addresses: Vec<Address>,
    password: Option<String>,
    /// Overrides the default reply timeout.
    reply_timeout: Option<Duration>,
    env: Env,
    clock: Arc<ServerClock>,
    slots: Semaphore,
    /// Slots reserved for transactions that hold locks, because the requests in `slots` may be waiting for those locks.
    lock_holders: Semaphore,
    /// The links that are not in use.
    idle: Mutex<Vec<Link>>,
    routing: Option<Arc<Routing>>,
    links_created: AtomicUsize,
}

/// Whether a request may be retried after an unknown outcome.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    /// The request changes nothing.
    ReadOnly,
    /// The request reads the ring's status, which works with any node protocol.
    Status,
    /// The request is applied once however often it is sent.
    Idempotent,
    /// A repeat could overwrite newer writes, so the request is not retried once it may have been applied.
    NotIdempotent,
}

impl Servers {
    /// Creates a pool without connecting.
    pub fn new(addresses: Vec<Address>, password: Option<String>, env: Env) -> Self {
        let clock = Arc::new(ServerClock::new(env.clock));
        Self {
            routing: Routing::new(&addresses, password.clone(), REPLY_TIMEOUT),
            addresses,
            password,
            reply_timeout: None,
            env: Env { clock: clock.clone(), random: env.random },
            clock,
            slots: Semaphore::new(CONNECTIONS_MAX),
            lock_holders: Semaphore::new(CONNECTIONS_MAX),
            idle: Mutex::default(),
            links_created: AtomicUsize::new(0),
        }
    }

    /// Creates a pool, and checks that at least one server is reachable.
    ///
    /// # Errors
    /// Returns the last server's error, or a rejected password. There are no retries, so a misconfiguration is reported
    /// immediately.
    #[boxed]
    pub async fn connect(
        addresses: Vec<Address>,
        password: Option<String>,
        env: Env,
    ) -> Result<Self, ClientError> {
        let this = Self::new(addresses, password, env);
        this.ping_any(RetryPolicy::Status).await?;
        Ok(this)
    }

    /// Returns a separate pool for the same servers, with another reply timeout.
    #[must_use]
    pub fn answering_within(&self, reply_timeout: Duration) -> Self {
        let (addresses, password) = (self.addresses.clone(), self.password.clone());
        let routing = Routing::new(&addresses, password.clone(), reply_timeout);
        Self {
            reply_timeout: Some(reply_timeout),
            routing: routing.filter(|_| self.routing.is_some()),
            ..Self::new(addresses, password, self.env.clone())
        }
    }

    /// Sends commands to any server, instead of the owner of their entity.
    ///
    /// ```
    /// # use kvs_client::Servers;
    /// let addresses = vec!["10.0.0.1:6380".parse()?, "10.0.0.2:6380".parse()?];
    /// let servers = Servers::new(addresses, None, kvs_core::env::Env::system()).without_routing();
    /// # Ok::<(), kvs_client::AddressError>(())
    /// ```
    #[must_use]
    pub fn without_routing(self) -> Self {
        Self { routing: None, ..self }
    }

    /// Sends an encoded request to the full-text index `name`, and returns the encoded reply.
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error.
    #[boxed]
    pub async fn search(
        &self,
        name: &str,
        request: &[u8],
        is_query: bool,
    ) -> Result<Vec<u8>, DbaError> {
        self.search_in(Database::ZERO, name, request, is_query).await
    }

    /// Like [`search`](Self::search), for an index of `database`.
    ///
    /// # Errors
    /// See [`search`](Self::search).
    #[boxed]
    pub async fn search_in(
        &self,
        database: Database,
        name: &str,
        request: &[u8],
        is_query: bool,
    ) -> Result<Vec<u8>, DbaError> {
        let policy = if is_query { RetryPolicy::ReadOnly } else { RetryPolicy::NotIdempotent };
        let name = &database.qualify(name.as_bytes())[..];
        let attempt = |server: Connection| async move {
            Ok(server.query(redis::cmd("SEARCH.EXEC").arg(name).arg(request), !is_query).await?)
        };
        self.retry(&CallOptions::default(), policy, attempt).await
    }

    /// Drops the full-text index `name`, and returns whether there was one.
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error.
    #[boxed]
    pub async fn drop_index(&self, name: &str) -> Result<bool, DbaError> {
        self.drop_index_in(Database::ZERO, name).await
    }

    /// Like [`drop_index`](Self::drop_index), for an index of `database`.
    ///
    /// # Errors
    /// See [`drop_index`](Self::drop_index).
    #[boxed]
    pub async fn drop_index_in(&self, database: Database, name: &str) -> Result<bool, DbaError> {
        let name = &database.qualify(name.as_bytes())[..];
        let attempt = |server: Connection| async move {
            Ok(server.query(redis::cmd("SEARCH.DROP").arg(name), true).await?)
        };
        self.retry(&CallOptions::default(), RetryPolicy::NotIdempotent, attempt).await
    }

    /// Returns a page of all records, starting at the cursor `place`.
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error.
    #[boxed]
    pub async fn records(
        &self,
        place: &RecordPlace,
        options: &CallOptions,
    ) -> Result<RecordPage, DbaError> {
        let attempt = |server: Connection| async move { Ok(server.records(place).await?) };
        self.retry(options, RetryPolicy::ReadOnly, attempt).await
    }

    /// Returns a server's view of the ring; see [`Connection::ring_status`].
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error.
    #[boxed]
    pub async fn ring_status(&self) -> Result<String, DbaError> {
        let attempt = |server: Connection| async move { Ok(server.ring_status().await?) };
        self.retry(&CallOptions::default(), RetryPolicy::Status, attempt).await
    }

    /// Pauses or resumes the ring's writes; see [`Connection::ring_writes`].
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error.
    pub async fn ring_writes(&self, words: &[impl AsRef<str>]) -> Result<(), DbaError> {
        let attempt = |server: Connection| async move { Ok(server.ring_writes(words).await?) };
        self.retry(&CallOptions::default(), RetryPolicy::Idempotent, attempt).await
    }

    /// Pauses the ring's writes for the backup `id` of `who`. Returns the server's refusal if the user may not make backups.
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error, for all other failures.
    #[doc(hidden)]
    #[boxed]
    pub async fn stop_writes(&self, id: &str, who: &str) -> Result<Option<ClientError>, DbaError> {
        let attempt = |server: Connection| async move {
            match server.ring_writes(&["STOP", id, who]).await {
                Err(denied) if denied.refusal() == Some(Refusal::DeniedToUser) => Ok(Some(denied)),
                stopped => Ok(stopped.map(|()| None)?),
            }
        };
        self.retry(&CallOptions::default(), RetryPolicy::Idempotent, attempt).await
    }

    /// Streams the keys of all records whose partitions start with `prefix`, in order.
    pub fn keys(self: &Arc<Self>, prefix: &[u8]) -> BoxStream<'static, Key> {
        let (this, prefix): (_, Arc<[u8]>) = (self.clone(), prefix.into());
        stream::pages(None, move |after: Option<Key>| {
            let (this, prefix) = (this.clone(), prefix.clone());
            Box::pin(async move {
                let attempt = |server: Connection| {
                    let (prefix, after) = (prefix.clone(), after.clone());
                    async move { Ok(server.keys(&prefix, after.as_ref()).await?) }
                };
                let (keys, more) =
                    this.retry(&CallOptions::default(), RetryPolicy::ReadOnly, attempt).await?;
                let next = keys.last().cloned().filter(|_| more);
                Ok((keys, next.map(Some)))
            })
        })
    }

    /// Checks that at least one server responds, and that it has this client's node protocol.
    ///
    /// # Errors
    /// Returns the last server's error.
    #[boxed]
    pub async fn ready(&self) -> Result<(), ClientError> {
        self.ping_any(RetryPolicy::ReadOnly).await
    }

    /// Sets the clock from a server's, unless one has been reached before. If none replies, the next request reports that.
    pub(crate) async fn learn_time(&self) {
        if !self.clock.is_set() {
            self.ready().await.ok();
        }
    }

    async fn ping_any(&self, policy: RetryPolicy) -> Result<(), ClientError> {
        let mut link = self.link();
        let mut failed = ClientError::Nowhere;
        for _ in &self.addresses {
            let reply = match self.connection(&mut link, policy).await {
                Ok(connection) => connection.ping().await,
                Err(error) => Err(error),
            };
            match reply {
                Ok(()) => {
                    self.idle.lock().push(link);
                    return Ok(());
                }
                Err(error) if error.is_retryable() => failed = error,
                Err(error) => return Err(error),
            }
            link.move_on();
        }
        Err(failed)
    }

    /// Returns the environment, whose clock follows the servers' time.
    pub fn env(&self) -> &Env {
        &self.env
    }

    /// Opens a dedicated connection to the first reachable server, for requests that may take up to `reply_timeout`.
    ///
    /// # Errors
    /// Returns the last server's error, or a rejected password.
    #[boxed]
    pub async fn open_one(&self, reply_timeout: Duration) -> Result<Connection, ClientError> {
        let mut failed = ClientError::Nowhere;
        for address in &self.addresses {
            match Connection::open(address, self.password.as_deref(), reply_timeout).await {
                Ok(connection) => return Ok(connection),
                Err(error) if error.is_retryable() => failed = error,
                Err(error) => return Err(error),
            }
        }
        Err(failed)
    }

    /// Runs [`Connection::reset_clock`] on the first reachable server.
    ///
    /// # Errors
    /// See [`ClientError`].
    #[boxed]
    pub async fn reset_clock(&self) -> Result<usize, ClientError> {
        self.open_one(REPLY_TIMEOUT).await?.reset_clock().await
    }

    /// Compacts the store of the first reachable server to reclaim disk space. This may take minutes.
    ///
    /// # Errors
    /// See [`ClientError`].
    #[boxed]
    pub async fn compact(&self) -> Result<(), ClientError> {
        self.open_one(COMPACTION_TIMEOUT).await?.compact().await
    }

    /// Runs `attempt` against one server after another, until it succeeds or the deadline passes.
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`] with the last attempt's error. Its outcome is unknown if any attempt may have been
    /// applied.
    pub(crate) async fn retry<T, F>(
        &self,
        options: &CallOptions,
        policy: RetryPolicy,
        attempt: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        self.retry_with_slot(false, None, options, policy, attempt).await
    }

    /// Like [`retry`](Self::retry), but a step of a transaction that `holds_locks` waits for a slot in a separate pool. The first
    /// attempt goes to the owner of `entity`, if that is known.
    pub(crate) async fn retry_with_slot<T, F>(
        &self,
        holds_locks: bool,
        entity: Option<&[u8]>,
        options: &CallOptions,
        policy: RetryPolicy,
        attempt: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let slots = if holds_locks { &self.lock_holders } else { &self.slots };
        let (start, limit) = (Instant::now(), options.deadline.unwrap_or(RETRY_TIMEOUT));
        let Ok(_slot) = timeout(limit, slots.acquire()).await else {
            return Err(DbaError::Deadline { operation: "request" });
        };
        let mut link = self.link();
        let route = self.routing.as_ref().and_then(|it| it.route(entity?, link.server()));
        let reply = self.try_all(route, &mut link, start, limit, policy, attempt).await;
        self.idle.lock().push(link);
        reply
    }

    /// Returns the link's connection. Checks the server's protocol and synchronizes the clock, if that is due.
    async fn connection(
        &self,
        link: &mut Link,
        policy: RetryPolicy,
    ) -> Result<Connection, ClientError> {
        let connection = link.connection().await?;
        if policy != RetryPolicy::Status {
            connection.check_protocol()?;
        }
        if !self.clock.is_fresh() {
            let sent_at = self.clock.since_boot();
            self.clock.set(sent_at, connection.time_ms().await?);
        }
        Ok(connection)
    }

    async fn try_all<T, F>(
        &self,
        mut route: Option<Route>,
        link: &mut Link,
        start: Instant,
        limit: Duration,
        policy: RetryPolicy,
        attempt: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let mut backoff = BACKOFF;
        // Doubles after each timeout, so that a request can succeed on a slow network.
        let mut timeout_factor = 1_u32;
        let mut outcome = Outcome::NotApplied;
        loop {
            let sent_at = Instant::now();
            let used = route.as_mut().map_or(&mut *link, |route| &mut route.link);
            let reply = match self.connection(used, policy).await {
                Ok(connection) => attempt(connection.scale_timeout(timeout_factor)).await,
                Err(error) => Err(error.into()),
            };
            let has_failed = reply.as_ref().is_err_and(|it| it.is_retryable) || !used.is_open();
            match self.routing.as_ref().zip(route.take()) {
                Some((routing, route)) if has_failed => {
                    routing.forget(&route);
                    if link.server() == route.server {
                        link.move_on();
                    }
                }
                Some((routing, route)) => routing.release(route),
                // The link's next user also starts at another server.
                None if has_failed => link.move_on(),
                None => {}
            }
            let AttemptError { reason, outcome: last_outcome, is_retryable, is_standby } =
                match reply {
                    Ok(reply) => return Ok(reply),
                    Err(problem) => problem,
                };
            // The outcome stays unknown even if later attempts are refused.
            if last_outcome == Outcome::Unknown
                && !matches!(policy, RetryPolicy::ReadOnly | RetryPolicy::Status)
            {
                outcome = Outcome::Unknown;
            }
            if is_standby && outcome == Outcome::NotApplied {
                return Err(DbaError::Standby);
            }
            let may_repeat = policy != RetryPolicy::NotIdempotent || outcome == Outcome::NotApplied;
            if !is_retryable || !may_repeat || !backoff.wait_within(start, limit).await {
                return Err(DbaError::Ring { operation: "request", reason, outcome, is_retryable });
            }
            if sent_at.elapsed() >= REPLY_TIMEOUT {
                timeout_factor = timeout_factor.saturating_mul(2);
            }
        }
    }

    /// Returns an idle link or a new one.
    fn link(&self) -> Link {
        let idle = self.idle.lock().pop();
        idle.unwrap_or_else(|| match self.reply_timeout {
            Some(reply_timeout) => self.new_link().answering_within(reply_timeout),
            None => self.new_link(),
        })
    }

    /// Returns a link outside the pool. Successive links start at different servers.
    pub(crate) fn new_link(&self) -> Link {
        let first = self.links_created.fetch_add(1, Ordering::Relaxed);
        Link::new(&self.addresses, self.password.as_deref(), first)
    }
}

/// The error of one attempt.
pub(crate) struct AttemptError {
    reason: String,
    outcome: Outcome,
    is_retryable: bool,
    is_standby: bool,
}

impl From<ClientError> for AttemptError {
    fn from(error: ClientError) -> Self {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        let is_standby = error.refusal() == Some(Refusal::Standby);
        Self { reason: error.to_line(), outcome, is_retryable, is_standby }
    }
}

impl From<DbaError> for AttemptError {
    fn from(error: DbaError) -> Self {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        let is_standby = matches!(error, DbaError::Standby);
        Self { reason: error.to_string(), outcome, is_retryable, is_standby }
    }
}
