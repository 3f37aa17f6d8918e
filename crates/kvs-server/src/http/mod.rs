//! The admin port: HTTP for whoever looks after a node, and for programs without a Redis client.
//!
//! | | |
//! |---|---|
//! | `/` | the console, for browsers |
//! | `/healthz` | 200 as long as the process runs |
//! | `/readyz` | 200 when reads and writes are served and the node's data is up to date, otherwise 503 and why |
//! | `/metrics` | what is counted and measured, for Prometheus |
//! | `/v1` | all data, the ring, jobs; `/v1/openapi.json` describes it |
//!
//! With a password, all but `/healthz` and `/readyz` want it as basic authentication with any user name, or as
//! `Authorization: Bearer <password>`. Errors are JSON: `{"error": "…"}`.
//!
//! - [`router`]: what is answered. [`auth`]: to whom. [`console`]: the page for browsers.
//! - [`route_table`]: the routes of `/v1`, each a [`route`], with the functions in [`api`]. [`openapi`]: their description.
//! - [`request`] and [`response`]: reading and writing them. [`cursor`]: where lists go on. [`memory_budget`]: how many at a time.
//! - [`transfer`]: files and archives ([`archive_dir`]), which don't fit into memory. [`jobs`]: what takes long.
//! - [`validate`]: refuses what a route would ignore. [`preconditions`]: conditional requests.
//! - [`listener`]: accepts and limits connections. [`connection`]: serves one, with timeouts.

mod api;
mod archive_dir;
mod auth;
mod connection;
mod console;
mod cursor;
mod jobs;
mod listener;
mod memory_budget;
mod openapi;
mod preconditions;
mod request;
mod response;
mod route;
mod route_table;
mod router;
#[cfg(test)]
mod tests;
mod transfer;
mod validate;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kvs::env;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::frontend::auth::Passwords;
use crate::frontend::tls::Tls;

pub(crate) use router::App;

/// How long answers may take to finish when the server stops.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// A port that answers. It is closed when this is dropped.
pub(crate) struct Listening {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

/// Answers at `address`; port 0 means any free one.
///
/// # Errors
/// The address can't be listened at.
pub(crate) fn listen(
    address: SocketAddr,
    app: App,
    passwords: Passwords,
    tls: Tls,
    connections_max: usize,
) -> io::Result<Listening> {
    let listener = env::net::bind(address)?;
    let address = listener.local_addr()?;
    let (stop, stopping) = watch::channel(false);
    let router = router::router(app, passwords);
    let task = env::spawn(listener::serve(listener, router, tls, connections_max, stopping));
    Ok(Listening { address, stop, task })
}

impl Listening {
    /// Where it listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes in nobody else and finishes what is being answered, for five seconds at most.
    pub(crate) async fn stop(mut self) {
        self.stop.send_replace(true);
        // Whoever isn't done by then is cut off when the task is.
        let _ = timeout(DRAIN_MAX, &mut self.task).await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.task.abort();
    }
}
