//! A running cluster, from any program.
//!
//! [`Kvs::connect`] gives the same handles as an embedded store, over the Redis ports of the cluster's nodes:
//!
//! ```no_run
//! # async fn example() -> kvs::Result<()> {
//! let kvs = kvs::Kvs::connect(["10.0.0.1:6380", "10.0.0.2:6380"], Some("password")).await?;
//! kvs.feed::<String>("posts/ada").add(&"first post".to_owned()).await?;
//! # Ok(()) }
//! ```
//!
//! Name several nodes: the next one is asked when one fails. A request is tried anew for 30 seconds, or until its
//! deadline, and the last try may take some seconds more. Changes of feeds and the like are applied once all the same. A
//! write of a record that may have been applied is not repeated; its error says that the outcome is unknown.

use std::sync::Arc;

use kvs_consistency::Executor;
use kvs_core::env::Env;

pub use kvs_client::{
    Address, AddressError, Authority, CONNECTIONS_MAX, ClientError, Connection, Link,
    RemoteEntities, RemoteRecords, Servers,
};

use crate::error::Result;
use crate::kvs::Kvs;

impl Kvs {
    /// Connects to a running cluster, by the Redis ports of some of its nodes, as in `127.0.0.1:6380`.
    ///
    /// # Errors
    /// None of the servers can be reached, or the password is wrong.
    pub async fn connect(
        servers: impl IntoIterator<Item = impl AsRef<str>>,
        password: Option<&str>,
    ) -> Result<Self> {
        let addresses = servers.into_iter().map(|address| address.as_ref().parse());
        let addresses = addresses.collect::<Result<Vec<Address>, AddressError>>()?;
        let password = password.map(str::to_owned);
        Ok(Self::of_servers(Servers::connect(addresses, password, Env::system()).await?))
    }

    /// The cluster of these servers.
    pub fn of_servers(servers: Servers) -> Self {
        let servers = Arc::new(servers);
        let records = Arc::new(RemoteRecords::new(servers.clone()));
        let entities = Executor::remote(Arc::new(RemoteEntities::new(servers.clone())));
        let env = servers.env().clone();
        Self::from_client(servers, records, entities, env)
    }
}
