//! The HTTP front end (the admin port), for operators and for applications without a Redis client.
//!
//! | | |
//! |---|---|
//! | `/` | the web console |
//! | `/healthz` | 200 while the process is running |
//! | `/readyz` | 200 if reads and writes are served and the node's data is up to date, otherwise 503 with the reason |
//! | `/servez` | 200 if a load balancer should send clients to this node, otherwise 503 with the reason |
//! | `/metrics` | Prometheus metrics |
//! | `/v1` | the API for data, the ring and jobs, described by `/v1/openapi.json` |
//!
//! If a password is set, every path except the three health checks requires it, as basic authentication or
//! as `Authorization: Bearer <password>`. A read token allows some reads without it ([`tokens`]). Errors are JSON:
//! `{"error": "…"}`.
//!
//! - [`router`]: paths and middleware. [`app`]: the state that handlers share.
//! - [`auth`]: authentication. [`audit`]: the audit log. [`rights`]: what users may do.
//! - [`console`]: the web console. [`origin`]: refuses requests from other sites.
//! - [`route_table`]: the [`route`]s of `/v1`. [`api`]: their handlers. [`openapi`]: the document generated from them.
//! - [`operation`]: what a handler's signature says about its route. [`parameter`]: query parameters.
//! - [`request`]: extractors. [`response`]: responses and errors. [`cursor`]: pagination.
//! - [`memory_budget`]: limits on buffered requests. [`transfer`]: streamed uploads and downloads.
//! - [`events`]: server-sent events.
//! - [`jobs`]: background backup, restore and compaction. [`archive_dir`]: the directory of backups.
//! - [`validate`]: rejects input that a route would ignore. [`preconditions`]: conditional requests.
//! - [`idempotency`]: applies a retried write once.
//! - [`listener`]: accepts and limits connections. [`connection`]: serves one, with timeouts.
//! - [`request_metrics`]: counts and times requests.

mod api;
mod app;
mod archive_dir;
mod audit;
mod auth;
mod connection;
mod console;
mod cursor;
mod events;
mod idempotency;
mod jobs;
mod json;
mod listener;
mod memory_budget;
mod openapi;
mod operation;
mod origin;
mod parameter;
mod preconditions;
mod request;
mod request_metrics;
mod response;
mod rights;
mod route;
mod route_table;
mod router;
#[doc(hidden)]
pub mod telemetry;
#[cfg(test)]
mod tests;
mod tokens;
mod transfer;
mod validate;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kvs::env;
use kvs_frontend::access::tls::Tls;
use kvs_frontend::access::users::Users;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub use app::App;
pub use events::STREAMS_DEFAULT;

/// How long requests in progress may take to finish during shutdown.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// A running HTTP server. Dropping it closes the port.
pub struct Listening {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

/// Starts serving on `address`. Port 0 selects a free port.
///
/// # Errors
/// Fails if the address cannot be bound.
pub fn listen(
    address: SocketAddr,
    app: App,
    users: Users,
    tls: Tls,
    connections_max: usize,
) -> io::Result<Listening> {
    let listener = env::net::bind(address)?;
    let address = listener.local_addr()?;
    let (stop, stopping) = watch::channel(false);
    let router = router::router(app, users);
    let task = env::spawn(listener::serve(listener, router, tls, connections_max, stopping));
    Ok(Listening { address, stop, task })
}

impl Listening {
    /// Returns the bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops accepting connections and waits up to [`DRAIN_MAX`] for the requests in progress.
    pub async fn stop(mut self) {
        self.stop.send_replace(true);
        // After the timeout, `drop` aborts the task and closes the remaining connections.
        let _ = timeout(DRAIN_MAX, &mut self.task).await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.task.abort();
    }
}
