//! The Redis port of kvs: serves a store over RESP2 and RESP3.
//!
//! [`serve`] opens the port on an embedded store or a cluster node. `kvs-server` combines it with the HTTP port and
//! scheduled backups. Hidden items serve the other crates of kvs, and may change in any release.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use kvs_redis::{Options, Security};
//!
//! let kvs = kvs::Kvs::memory();
//! let security = Security::default().password("secret");
//! let port = kvs_redis::serve(kvs.clone(), "127.0.0.1:0".parse()?, security, Options::default()).await?;
//!
//! let client = redis::Client::open(format!("redis://:secret@{}", port.address()))?;
//! let mut connection = client.get_multiplexed_async_connection().await?;
//! redis::cmd("FEED.ADD").arg("goals").arg("12' Saka").exec_async(&mut connection).await?;
//! assert_eq!(kvs.feed::<String>("goals").len().await?, 1);
//!
//! port.stop().await;
//! # Ok(()) }
//! ```
//!
//! # Errors
//! The prefix of an error reply tells the client whether to retry:
//!
//! | prefix | meaning |
//! |---|---|
//! | `ERR` | rejected, and a retry would be too; nothing changed |
//! | `UNAVAILABLE` | a temporary failure; nothing changed, so a retry is safe |
//! | `CLUSTERDOWN` | with [`Options::cluster`], the node is cut off or has left; nothing changed |
//! | `READONLY` | the cluster is a standby; or like `CLUSTERDOWN` with [`Options::sentinel`], and the connection closes |
//! | `PARTIAL` | a multi-key command changed some keys and was rejected for others |
//! | `UNKNOWN` | a write may have been applied, or may be applied later; read the key to find out |
//! | `WRONGTYPE` | as in Redis: the key holds another type |
//! | `EXECABORT` | as in Redis: the transaction was rejected |
//! | `NOAUTH`, `WRONGPASS`, `NOPERM`, `NOPROTO` | as in Redis |
//!
//! # Differences from Redis
//! By default, strings are entities: the commands on one key are linearizable, and need a majority of the key's
//! replicas. With [`RedisStrings::Ring`], strings are leaderless records, and commands that need a total order (such as
//! `INCR` and `SET … NX`) are rejected. `RING.*` commands always use records. In database 0, `MSET` and `DEL` are
//! atomic only on one node, in one bucket or inside `MULTI`, and pipelined commands run in order only if they share a key.
//! Databases 1 to 15 have neither limit.
//!
//! Strings and records are binary-safe. Feed entries, sorted set elements and leaderboard members are UTF-8, as in the
//! CLI.
//!
//! # Layers
//! The private modules, lowest first, each use only those before them:
//!
//! - `wire` parses requests and encodes replies.
//! - `state` has the parts of a server's state.
//! - `script` runs Lua.
//! - `call` defines a command, and the server, client and context that its handler gets.
//! - `commands` has the handlers and their tables.
//! - `batch` runs a transaction on the node that owns its keys.
//! - `connection` accepts connections and dispatches their requests.
//! - `command_line` runs the commands that are typed in the console.
//! - `port` creates a server from its options.

mod batch;
mod call;
mod command_line;
mod commands;
mod connection;
mod port;
mod script;
mod state;
#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use kvs::Kvs;
use kvs::env::Env;
use kvs_frontend::access::users::Users;
use kvs_frontend::status::Node;

use call::Server;

#[doc(hidden)]
pub use connection::InMemoryPort;
pub use connection::listener::Listening;
#[doc(inline)]
pub use kvs_frontend::port::RedisStrings;
#[doc(inline)]
pub use kvs_frontend::{Security, ServeError};
pub use port::{Options, serve, serve_shared};
pub use script::configure_runtime;

impl Server {
    /// Creates a server for `kvs`, with all commands.
    pub(crate) fn new(
        kvs: Kvs,
        strings: RedisStrings,
        node: Arc<dyn Node>,
        users: impl Into<Users>,
        env: Env,
    ) -> Self {
        let commands = commands::registry::table();
        Self::with_commands((commands, batch::run_for_handler), kvs, strings, node, users, env)
    }
}
