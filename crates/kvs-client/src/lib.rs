//! A client for the records and entities of a running cluster, over the Redis port of its nodes.
//!
//! [`Servers`] is a connection pool for some of a cluster's nodes. Two types build on it: [`RemoteRecords`] implements
//! [`Dba`](kvs_core::Dba), and [`RemoteEntities`] backs an [`Executor`](kvs_consistency::Executor) with all typed
//! handles. `Kvs::connect` sets up both.
//!
//! A request that times out or fails temporarily is retried on the next server, for 30 seconds or until the call's
//! deadline. The last attempt may take a few seconds more. An entity write keeps its command id across retries, so it
//! is applied once. Ids use the servers' time, so the local clock may be wrong. A record write that may have been
//! applied is not retried, and fails with an unknown outcome.
//!
//! A busy pool sends each entity command to the server that owns the entity, if it has that server's address.
//!
//! A pool refuses a server with another node protocol, with [`ClientError::Protocol`]. A plain [`Connection`] can still read
//! the status of such a ring, and switch it to a standby.
//!
//! All of a client's waiting readers, such as feed watchers, share one extra connection, on which a server reports
//! commits.
//!
//! - [`Address`] names a server, and [`Connection`] sends requests to it.
//! - [`Link`] is a connection that fails over to the next server.
//! - [`ClientError`] says what failed, and whether a retry may help.

mod address;
mod clock;
mod connection;
mod disk;
mod entities;
mod error;
mod link;
mod protocol;
mod records;
mod restore;
mod routing;
mod servers;
mod snapshot;
mod subscription;
mod tls;
mod users;

pub use address::{Address, AddressError, Authority};
pub use connection::Connection;
pub use entities::RemoteEntities;
pub use error::ClientError;
pub use link::Link;
pub use records::RemoteRecords;
pub use servers::{CONNECTIONS_MAX, Servers};
