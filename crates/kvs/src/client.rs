//! A client for a running cluster (feature `client`).
//!
//! [`Kvs::connect`] connects to the Redis ports of the nodes, and provides the same handles as an embedded store:
//!
//! ```no_run
//! # async fn example() -> kvs::Result<()> {
//! let kvs = kvs::Kvs::connect(["10.0.0.1:6380", "10.0.0.2:6380"], Some("password")).await?;
//! kvs.feed::<String>("posts/ada").add(&"first post".to_owned()).await?;
//! # Ok(()) }
//! ```
//!
//! List several nodes, so that the client can fail over, and send each command to its owner.
//!
//! A request is retried for 30 seconds or until its deadline, and the last attempt may take a few seconds more. A retried
//! write to an entity, such as a feed, is applied only once. A record write that may have been applied is not retried; its
//! error reports an unknown outcome.

use std::sync::Arc;
use std::time::Duration;

use kvs_consistency::Executor;
use kvs_core::env::Env;

pub use kvs_client::{
    Address, AddressError, Authority, CONNECTIONS_MAX, ClientError, Connection, Link,
    RemoteEntities, RemoteRecords, Servers,
};

use crate::error::Result;
use crate::kvs::Kvs;

/// How long a server may take to name the home database.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);

fn parse(servers: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Vec<Address>, AddressError> {
    servers.into_iter().map(|address| address.as_ref().parse()).collect()
}

impl Kvs {
    /// Returns whether this is a connection to a cluster, and not an embedded store or a node.
    ///
    /// ```
    /// assert!(!kvs::Kvs::memory().is_client());
    /// ```
    pub fn is_client(&self) -> bool {
        matches!(self.mode, crate::kvs::Mode::Client(_))
    }

    /// Connects to a running cluster, given the Redis addresses of some of its nodes, such as `127.0.0.1:6380`.
    ///
    /// # Errors
    /// Fails if no server is reachable, if the password is wrong, or if the cluster has another node protocol.
    pub async fn connect(
        servers: impl IntoIterator<Item = impl AsRef<str>>,
        password: Option<&str>,
    ) -> Result<Self> {
        let (addresses, password) = (parse(servers)?, password.map(str::to_owned));
        let servers = Servers::new(addresses, password, Env::system());
        servers.ready().await?;
        Ok(Self::of_servers(servers))
    }

    /// Like [`connect`](Self::connect), but logs in as `user`. The result is in that user's home [database](Self::database).
    ///
    /// ```no_run
    /// # async fn example() -> kvs::Result<()> {
    /// let kvs = kvs::Kvs::connect_as(["10.0.0.1:6380"], "shop", "password").await?;
    /// kvs.increment("shop:orders", 1).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if no server is reachable, if the password is wrong, or if the user is disabled.
    pub async fn connect_as(
        servers: impl IntoIterator<Item = impl AsRef<str>>,
        user: &str,
        password: &str,
    ) -> Result<Self> {
        let addresses =
            parse(servers)?.into_iter().map(|address| address.with_user(user)).collect();
        let servers = Servers::new(addresses, Some(password.to_owned()), Env::system());
        servers.ready().await?;
        let home = servers.open_one(LOGIN_TIMEOUT).await?.home_database().await?;
        Ok(Self::of_servers(servers).database(home))
    }

    /// Creates a store on an existing connection.
    pub fn of_servers(servers: Servers) -> Self {
        let servers = Arc::new(servers);
        let records = Arc::new(RemoteRecords::new(servers.clone()));
        let entities = Executor::remote(Arc::new(RemoteEntities::new(servers.clone())));
        let env = servers.env().clone();
        Self::from_client(servers, records, entities, env)
    }
}
