//! Starts and stops the parts of a server.

use std::net::SocketAddr;
use std::path::PathBuf;

use futures_util::future::OptionFuture;
use kvs::Kvs;
use kvs::env::Background;
use kvs_frontend::port::Shared;
use kvs_frontend::status::Member;
use kvs_frontend::{Security, ServeError};

use crate::backups::{BackupSchedule, Scheduler, StandbyOptions};

/// The options of a [`Server`], which has only the ports and the schedule that are set here.
///
/// ```
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use kvs_server::{RedisOptions, ServeError, Server};
///
/// let builder = Server::builder(kvs::Kvs::memory())
///     .redis("0.0.0.0:6380".parse()?)
///     .redis_options(RedisOptions { scripts: false, ..Default::default() });
/// assert!(matches!(builder.start().await, Err(ServeError::Unprotected { .. })));
/// # Ok(()) }
/// ```
#[derive(Default)]
#[must_use = "a builder does nothing until it is started"]
pub struct Builder<Store = Kvs> {
    /// `()` in `kvs serve`, which opens its store after the HTTP port.
    store: Store,
    options: Options,
}

#[derive(Default)]
struct Options {
    redis_address: Option<SocketAddr>,
    redis: kvs_redis::Options,
    sentinel_address: Option<SocketAddr>,
    http_address: Option<SocketAddr>,
    http: kvs_http::Options,
    security: Security,
    users_dir: Option<PathBuf>,
    backups: Option<BackupSchedule>,
    standby: Option<StandbyOptions>,
}

impl<Store> Builder<Store> {
    /// Opens a Redis port at `address`. Port 0 selects a free port.
    pub fn redis(mut self, address: SocketAddr) -> Self {
        self.options.redis_address = Some(address);
        self
    }

    /// Sets the options of the Redis port.
    pub fn redis_options(mut self, options: kvs_redis::Options) -> Self {
        self.options.redis = options;
        self
    }

    /// Opens a port that is only a Redis Sentinel, for clients that refuse a sentinel with keys. It needs a Redis port on a cluster node.
    pub fn redis_sentinel(mut self, address: SocketAddr) -> Self {
        self.options.sentinel_address = Some(address);
        self
    }

    /// Opens an HTTP port at `address`, with the API and the web console. Port 0 selects a free port.
    pub fn http(mut self, address: SocketAddr) -> Self {
        self.options.http_address = Some(address);
        self
    }

    /// Sets the options of the HTTP port.
    pub fn http_options(mut self, options: kvs_http::Options) -> Self {
        self.options.http = options;
        self
    }

    /// Sets the passwords, the TLS certificate and the token keys of both ports.
    pub fn security(mut self, security: Security) -> Self {
        self.options.security = security;
        self
    }

    /// Keeps a copy of the cluster's users in `dir`, normally the node's data directory. They can then log in after a
    /// restart, even while the cluster has no quorum.
    pub fn users_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.options.users_dir = Some(dir.into());
        self
    }

    /// Backs up the store on a schedule. On a cluster, give every node the same one.
    pub fn backups(mut self, schedule: BackupSchedule) -> Self {
        self.options.backups = Some(schedule);
        self
    }

    /// Makes an empty cluster a standby, which follows the continuous backup of another. Give every node the same options.
    ///
    /// A standby serves reads, and refuses writes until `kvs dump promote`. Its own [backups](Self::backups) start then. A promoted
    /// cluster ignores these options.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use kvs_server::{ServeError, Server, StandbyOptions};
    ///
    /// let builder = Server::builder(kvs::Kvs::memory()).standby(StandbyOptions::of("backups")?);
    /// // The store must be a cluster node.
    /// assert!(matches!(builder.start().await, Err(ServeError::Standby(_))));
    /// # Ok(()) }
    /// ```
    pub fn standby(mut self, options: StandbyOptions) -> Self {
        self.options.standby = Some(options);
        self
    }

    /// Opens only the HTTP port, which needs no store.
    pub(crate) async fn open(self) -> Result<Starting, ServeError> {
        let options = self.options;
        options.backups.as_ref().map_or(Ok(()), BackupSchedule::check_destination)?;
        options.standby.as_ref().map_or(Ok(()), StandbyOptions::check_location)?;
        if options.sentinel_address.is_some() && options.redis_address.is_none() {
            return Err(ServeError::InvalidOption {
                option: "redis_sentinel",
                problem: "needs a Redis port",
            });
        }
        let addresses = [options.redis_address, options.sentinel_address, options.http_address];
        let addresses = Vec::from_iter(addresses.into_iter().flatten());
        let users_dir = options.users_dir.as_deref();
        let shared = Shared::new(options.security.clone(), &addresses, users_dir).await?;
        let open = |address| {
            let backups = options.backups.as_ref().and_then(BackupSchedule::directory);
            let keys = options.backups.as_ref().and_then(|it| it.keys.clone());
            let keys = keys.or_else(|| options.standby.as_ref()?.keys.clone());
            kvs_http::serve_shared(address, &shared, options.http.clone(), backups, keys)
        };
        let http = options.http_address.map(open).transpose()?;
        Ok(Starting { options, shared, http })
    }
}

impl Builder {
    /// Opens the ports, and starts the schedule. Clients can connect once this returns.
    ///
    /// # Errors
    /// Fails if an option is invalid, if an address can't be bound, or if it is not a loopback address and no password is
    /// set. A new standby fails if its cluster has data. No port stays open after a failure.
    pub async fn start(self) -> Result<Server, ServeError> {
        let kvs = self.store.clone();
        let name = kvs.node().and_then(|it| Some(it.layout()?.member(it.id())?.name.clone()));
        self.open().await?.serve(kvs, name.unwrap_or_else(|| "embedded".to_owned())).await
    }
}

/// A server whose HTTP port is open, and reports that the node is starting.
pub(crate) struct Starting {
    options: Options,
    pub(crate) shared: Shared,
    http: Option<kvs_http::Listening>,
}

impl Starting {
    pub(crate) fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(kvs_http::Listening::address)
    }

    /// Starts the parts that need the store. The status of backups calls this node `node_name`.
    pub(crate) async fn serve(mut self, kvs: Kvs, node_name: String) -> Result<Server, ServeError> {
        let http = self.http.take().inspect(|port| port.serve_peers(&kvs));
        match self.start_parts(kvs, node_name).await {
            Ok(server) => Ok(Server { http, ..server }),
            Err(error) => {
                // The caller may retry with the same address at once.
                OptionFuture::from(http.map(kvs_http::Listening::stop)).await;
                Err(error)
            }
        }
    }

    async fn start_parts(self, kvs: Kvs, node_name: String) -> Result<Server, ServeError> {
        let Self { mut options, shared, .. } = self;
        options.redis.sentinel |= options.sentinel_address.is_some();
        let users = shared.follow_users(&kvs).await?;
        let (scheduler, backups) =
            Scheduler::start(&kvs, options.backups, options.standby, node_name).await?;
        let member = Member(kvs.clone(), backups);
        let redis = match options.redis_address {
            Some(at) => {
                let mut port =
                    kvs_redis::serve_shared(member.clone(), at, &shared, options.redis).await?;
                if let Some(address) = options.sentinel_address {
                    let opened = port.open_sentinel_port(address);
                    opened.map_err(|source| ServeError::Bind { address, source })?;
                }
                Some(port)
            }
            None => None,
        };
        let diagnostics = redis.is_none().then(|| shared.run_diagnostics(&kvs));
        shared.node.set_member(member);
        Ok(Server { redis, http: None, scheduler, _users: users, _diagnostics: diagnostics })
    }
}

/// A running server. See the [crate](crate) for an example.
///
/// Dropping it cancels its tasks, which closes the ports and connections without answering the requests in progress.
#[must_use = "a server stops when it is dropped"]
pub struct Server {
    redis: Option<kvs_redis::Listening>,
    http: Option<kvs_http::Listening>,
    scheduler: Scheduler,
    _users: Background,
    _diagnostics: Option<Background>,
}

impl Server {
    /// Returns a builder for a server on `kvs`, an embedded store or a cluster node.
    pub fn builder(kvs: Kvs) -> Builder {
        Builder { store: kvs, options: Options::default() }
    }

    /// Returns the bound address of the Redis port, if the server has one.
    pub fn redis_address(&self) -> Option<SocketAddr> {
        self.redis.as_ref().map(kvs_redis::Listening::address)
    }

    /// Returns the bound address of the HTTP port, if the server has one.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(kvs_http::Listening::address)
    }

    /// Closes the ports, stops a running backup, and waits up to ten seconds for the requests in progress. A continuous backup then
    /// gets another ten seconds to ship the last writes.
    ///
    /// The store stays open. Call [`Kvs::shutdown`] afterwards to stop a cluster node.
    pub async fn stop(mut self) {
        tokio::join!(
            OptionFuture::from(self.redis.map(kvs_redis::Listening::stop)),
            OptionFuture::from(self.http.map(kvs_http::Listening::stop)),
            self.scheduler.stop_backups(),
        );
        self.scheduler.flush().await;
    }
}
