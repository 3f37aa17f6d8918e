//! Several servers of one cluster, and connections to them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::env::{Clock, Env};
use kvs_core::{BoxStream, CallOptions, DbaError, Key, Outcome, RecordPage, RecordPlace, stream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use crate::clock::ServersClock;
use crate::link::ANSWER_MAX;
use crate::{Address, ClientError, Connection, Link};

/// How many requests are under way at once, each on a connection of its own. Open transactions have as many again.
pub const CONNECTIONS_MAX: usize = 16;
/// How long a request is tried: a cluster that has lost a node has long chosen new owners by then.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a server may take to compact its store.
const COMPACTION_MAX: Duration = Duration::from_secs(24 * 3600);
/// The first pause before trying again.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest one.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A cluster as it is seen from outside.
///
/// A server executes what comes over one connection in turn, so requests that needn't wait for each other go
/// over several. A request that is sent when the one before it is answered comes after it.
pub struct Servers {
    addresses: Vec<Address>,
    password: Option<String>,
    /// How long an answer may take, if that isn't what is usual.
    answer_max: Option<Duration>,
    env: Env,
    clock: Arc<ServersClock>,
    turns: Semaphore,
    /// Reserved for transactions that hold locks, for which the requests in `turns` may be waiting.
    lock_holders: Semaphore,
    /// Links that nobody uses now.
    idle: Mutex<Vec<Link>>,
    /// How many links were made.
    made: AtomicUsize,
}

/// What it means to send a request again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Again {
    /// It only reads.
    Reads,
    /// It is applied once however often it is sent.
    AppliedOnce,
    /// It would undo what others have written since: what may have been applied isn't sent again.
    Overwrites,
}

impl Servers {
    /// These servers, none of which is asked yet.
    pub fn new(addresses: Vec<Address>, password: Option<String>, env: Env) -> Self {
        let clock = Arc::new(ServersClock::new(env.clock));
        Self {
            addresses,
            password,
            answer_max: None,
            env: Env { clock: clock.clone(), random: env.random },
            clock,
            turns: Semaphore::new(CONNECTIONS_MAX),
            lock_holders: Semaphore::new(CONNECTIONS_MAX),
            idle: Mutex::default(),
            made: AtomicUsize::new(0),
        }
    }

    /// These servers, at least one of which can be reached.
    ///
    /// # Errors
    /// That of the last one, or a wrong password: what is wrong from the start is told at once, not
    /// after the patience.
    pub async fn connect(
        addresses: Vec<Address>,
        password: Option<String>,
        env: Env,
    ) -> Result<Self, ClientError> {
        let this = Self::new(addresses, password, env);
        this.ready().await?;
        Ok(this)
    }

    /// The same servers, whose answers may take so long, over connections of their own.
    #[must_use]
    pub fn answering_within(&self, answer_max: Duration) -> Self {
        let (addresses, password) = (self.addresses.clone(), self.password.clone());
        let answer_max = Some(answer_max);
        Self { answer_max, ..Self::new(addresses, password, self.env.clone()) }
    }

    /// Has a server carry out an encoded request about the full-text index `name`, and gives the encoded answer.
    ///
    /// # Errors
    /// [`DbaError::Ring`] with what was wrong with the last attempt.
    pub async fn search(
        &self,
        name: &str,
        request: &[u8],
        is_query: bool,
    ) -> Result<Vec<u8>, DbaError> {
        let again = if is_query { Again::Reads } else { Again::Overwrites };
        let ask =
            |server: Connection| async move { Ok(server.search(name, request, is_query).await?) };
        self.insist(&CallOptions::default(), again, ask).await
    }

    /// Drops the full-text index `name`, and returns whether there was one.
    ///
    /// # Errors
    /// [`DbaError::Ring`] with what was wrong with the last attempt.
    pub async fn drop_index(&self, name: &str) -> Result<bool, DbaError> {
        let ask = |server: Connection| async move {
            Ok(server.ask(redis::cmd("SEARCH.DROP").arg(name), true).await?)
        };
        self.insist(&CallOptions::default(), Again::Overwrites, ask).await
    }

    /// A page of all records from `place` on.
    ///
    /// # Errors
    /// [`DbaError::Ring`] with what was wrong with the last attempt.
    pub async fn records(
        &self,
        place: &RecordPlace,
        options: &CallOptions,
    ) -> Result<RecordPage, DbaError> {
        let ask = |server: Connection| async move { Ok(server.records(place).await?) };
        self.insist(options, Again::Reads, ask).await
    }

    /// Has the ring stop writing or go on: see [`Connection::ring_writes`].
    ///
    /// # Errors
    /// [`DbaError::Ring`] with what was wrong with the last attempt.
    pub async fn ring_writes(&self, words: &[impl AsRef<str>]) -> Result<(), DbaError> {
        let ask = |server: Connection| async move { Ok(server.ring_writes(words).await?) };
        self.insist(&CallOptions::default(), Again::AppliedOnce, ask).await
    }

    /// The keys of all records whose partitions begin with `prefix`, in order.
    pub fn keys(self: &Arc<Self>, prefix: &[u8]) -> BoxStream<'static, Key> {
        let (this, prefix): (_, Arc<[u8]>) = (self.clone(), prefix.into());
        stream::pages(None, move |after: Option<Key>| {
            let (this, prefix) = (this.clone(), prefix.clone());
            Box::pin(async move {
                let ask = |server: Connection| {
                    let (prefix, after) = (prefix.clone(), after.clone());
                    async move { Ok(server.keys(&prefix, after.as_ref()).await?) }
                };
                let (keys, more) = this.insist(&CallOptions::default(), Again::Reads, ask).await?;
                let next = keys.last().cloned().filter(|_| more);
                Ok((keys, next.map(Some)))
            })
        })
    }

    /// Whether one of the servers answers.
    ///
    /// # Errors
    /// That of the last one.
    pub async fn ready(&self) -> Result<(), ClientError> {
        let mut link = self.link();
        let mut failed = ClientError::Nowhere;
        for _ in &self.addresses {
            let answer = match self.connection(&mut link).await {
                Ok(connection) => connection.ping().await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(()) => {
                    self.idle().push(link);
                    return Ok(());
                }
                Err(error) if error.is_retryable() => failed = error,
                Err(error) => return Err(error),
            }
            link.move_on();
        }
        Err(failed)
    }

    /// Randomness as it was given, and the time: that of the first server that was reached.
    pub fn env(&self) -> &Env {
        &self.env
    }

    /// A connection of its own to the first server that can be reached, for work that may take as long as
    /// `answer_max`.
    ///
    /// # Errors
    /// That of the last one, or a wrong password.
    pub async fn open_one(&self, answer_max: Duration) -> Result<Connection, ClientError> {
        let mut failed = ClientError::Nowhere;
        for address in &self.addresses {
            match Connection::open(address, self.password.as_deref(), answer_max).await {
                Ok(connection) => return Ok(connection),
                Err(error) if error.is_retryable() => failed = error,
                Err(error) => return Err(error),
            }
        }
        Err(failed)
    }

    /// Has the first server that can be reached give back the room of what was removed. May take minutes.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn compact(&self) -> Result<(), ClientError> {
        self.open_one(COMPACTION_MAX).await?.compact().await
    }

    /// Asks one server after the other until there is an answer, or the patience is over.
    ///
    /// # Errors
    /// [`DbaError::Ring`] with what was wrong with the last attempt, and whether any may have changed
    /// something.
    pub(crate) async fn insist<T, F>(
        &self,
        options: &CallOptions,
        again: Again,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, Problem>>,
    {
        self.insist_within(&self.turns, options, again, ask).await
    }

    /// [`insist`](Self::insist) for a step of a transaction that holds locks.
    pub(crate) async fn insist_holding_locks<T, F>(
        &self,
        options: &CallOptions,
        again: Again,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, Problem>>,
    {
        self.insist_within(&self.lock_holders, options, again, ask).await
    }

    async fn insist_within<T, F>(
        &self,
        turns: &Semaphore,
        options: &CallOptions,
        again: Again,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, Problem>>,
    {
        // None is beyond what a clock can tell.
        let deadline = Instant::now().checked_add(options.deadline.unwrap_or(PATIENCE));
        let turn = match deadline {
            Some(deadline) => timeout_at(deadline, turns.acquire()).await.ok(),
            None => Some(turns.acquire().await),
        };
        let Some(_turn) = turn else { return Err(DbaError::Deadline { operation: "request" }) };
        let mut link = self.link();
        let answer = self.try_all(&mut link, deadline, again, ask).await;
        self.idle().push(link);
        answer
    }

    /// The connection of `link`; one sets the clock from time to time.
    async fn connection(&self, link: &mut Link) -> Result<Connection, ClientError> {
        let connection = link.connection().await?;
        if !self.clock.is_fresh() {
            let asked = self.clock.since_boot();
            self.clock.set(asked, connection.time_ms().await?);
        }
        Ok(connection)
    }

    async fn try_all<T, F>(
        &self,
        link: &mut Link,
        deadline: Option<Instant>,
        again: Again,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, DbaError>
    where
        F: Future<Output = Result<T, Problem>>,
    {
        let mut pause = PAUSE_MIN;
        // One that a slow network has brought too late is given more time.
        let mut times = 1_u32;
        let mut outcome = Outcome::NotApplied;
        loop {
            let asked = Instant::now();
            let answer = match self.connection(link).await {
                Ok(connection) => ask(connection.patient(times)).await,
                Err(error) => Err(error.into()),
            };
            let Problem { reason, outcome: of_this, is_retryable } = match answer {
                Ok(answer) => return Ok(answer),
                Err(problem) => problem,
            };
            // What an earlier attempt may have done, a later one doesn't undo.
            if of_this == Outcome::Unknown && again != Again::Reads {
                outcome = Outcome::Unknown;
            }
            // Whoever gets this link next begins elsewhere, too.
            if is_retryable || !link.is_open() {
                link.move_on();
            }
            let is_over = deadline.is_some_and(|deadline| Instant::now() >= deadline);
            let may_repeat = again != Again::Overwrites || outcome == Outcome::NotApplied;
            if !is_retryable || is_over || !may_repeat {
                return Err(DbaError::Ring { operation: "request", reason, outcome, is_retryable });
            }
            sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
            if asked.elapsed() >= ANSWER_MAX {
                times = times.saturating_mul(2);
            }
        }
    }

    /// A link that is idle, or a new one. New ones begin at different servers.
    fn link(&self) -> Link {
        let idle = self.idle().pop();
        idle.unwrap_or_else(|| {
            let first = self.made.fetch_add(1, Ordering::Relaxed);
            let link = Link::new(&self.addresses, self.password.as_deref(), first);
            match self.answer_max {
                Some(answer_max) => link.answering_within(answer_max),
                None => link,
            }
        })
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Link>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why an attempt came to nothing.
pub(crate) struct Problem {
    reason: String,
    outcome: Outcome,
    is_retryable: bool,
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        Self { reason: error.whole(), outcome, is_retryable }
    }
}

impl From<DbaError> for Problem {
    fn from(error: DbaError) -> Self {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        Self { reason: error.to_string(), outcome, is_retryable }
    }
}
