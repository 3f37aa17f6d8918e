//! Records and entities of a running cluster, over the Redis port of its nodes.
//!
//! [`Servers`] is a cluster as it is seen from outside: some of its nodes, and connections to them. On it
//! stand [`RemoteRecords`], which is a [`Dba`](kvs_core::Dba), and [`RemoteEntities`], over which the
//! [`Executor`](kvs_consistency::Executor) has all typed handles. An application has both by
//! `Kvs::connect`.
//!
//! What isn't answered, or can't be done now, is sent again to the next server, for 30 seconds or until the
//! call's deadline; the last try may take some seconds more. A change of an entity has an id, the same each time, so it is applied once all the same. The
//! id is made by the servers' time, so it doesn't matter whether this machine's clock is right. A
//! write of a record that may have been applied is not sent again: its error says that it isn't known.
//!
//! - [`Address`]: where a server is. [`Connection`]: one connection, and what can be asked over it.
//! - [`Link`]: a connection that moves on to the next server when one is lost.
//! - [`ClientError`]: what comes of it when it doesn't go well, and whether to ask again.

mod address;
mod clock;
mod connection;
mod entities;
mod error;
mod link;
mod records;
mod servers;
mod snapshot;
mod tls;

pub use address::{Address, AddressError, Authority};
pub use connection::Connection;
pub use entities::RemoteEntities;
pub use error::ClientError;
pub use link::Link;
pub use records::RemoteRecords;
pub use servers::{CONNECTIONS_MAX, Servers};
