//! The HTTP port of kvs: an API for data and administration, the web console and Prometheus metrics.
//!
//! [`serve`] opens the port on an embedded store or a cluster node. `kvs-server` combines it with the Redis port, which
//! `/v1/commands` and the console's command line need. Hidden items serve the other crates of kvs, and may change in any
//! release.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use kvs_http::{Options, Security};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! let kvs = kvs::Kvs::memory();
//! kvs.feed("goals").add(&"12' Saka".to_owned()).await?;
//! let port = kvs_http::serve(kvs, "127.0.0.1:0".parse()?, Security::default(), Options::default()).await?;
//!
//! let mut stream = tokio::net::TcpStream::connect(port.address()).await?;
//! stream.write_all(b"GET /v1/feeds/goals/entries HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
//! let mut response = String::new();
//! stream.read_to_string(&mut response).await?;
//! assert!(response.contains("12' Saka"), "{response}");
//!
//! port.stop().await;
//! # Ok(()) }
//! ```
//!
//! # Paths
//! | | |
//! |---|---|
//! | `/` | the web console |
//! | `/healthz` | 200 while the process is running, or 503 if a hung disk blocks all its workers |
//! | `/readyz` | 200 if reads and writes are served and the node's data is up to date, otherwise 503 with the reason |
//! | `/servez` | 200 if a load balancer should send clients to this node, otherwise 503 with the reason |
//! | `/metrics` | Prometheus metrics, if the program has called [`install_metrics`] |
//! | `/v1` | the API for data, the ring and jobs, described by `/v1/openapi.json` |
//!
//! If a password is set, every path except the three health checks requires it, as basic authentication or
//! as `Authorization: Bearer <password>`. A read token allows some reads without it ([`Security::token_keys`]). Errors are JSON:
//! `{"error": "…", "code": "…"}`.
//!
//! Administration and refusals are logged with `tracing`. To log data writes too, enable the target `kvs::audit::writes` at the
//! level `debug`.
//!
//! # Modules
//! - `port`: the options, and the handle of an open port. `in_memory`: a port without sockets.
//! - `router`: the paths. `middleware`: the steps before a handler. `app`: the state that handlers share.
//! - `auth`: authentication. `audit`: the audit log. `rights`: what users may do.
//! - `console`: the web console. `console_api`: its own routes. `origin`: refuses requests from other sites.
//! - `route_table`: the `route`s of `/v1`. `api`: their handlers. `openapi`: the document generated from them.
//! - `operation`: what a handler's signature says about its route. `parameter`: query parameters.
//! - `request`: extractors. `response`: responses. `error`: errors and their codes. `cursor`: pagination.
//! - `memory_budget`: limits on buffered requests. `transfer`: streamed uploads and downloads.
//! - `events`: server-sent events.
//! - `transactions`: atomic lists of steps. `table_records`: what they share with the routes of tables.
//! - `jobs`: background backup, restore and compaction. `archive_dir`: the directory of backups.
//! - `validate`: rejects input that a route would ignore. `preconditions`: conditional requests.
//! - `idempotency`: applies a retried write once. `keyed_request`: recognizes the retry. `stored_response`: what the retry gets.
//! - `canonical_json`: tells whether two bodies mean the same.
//! - `listener`: accepts and limits connections. `connection`: serves one, with timeouts.
//! - `stall_responder`: answers while a hung disk blocks the runtime.
//! - `request_metrics`: counts and times requests.

mod api;
mod app;
mod archive_dir;
mod audit;
mod auth;
mod canonical_json;
mod connection;
mod console;
mod console_api;
mod cursor;
mod error;
mod events;
mod idempotency;
mod in_memory;
mod jobs;
mod json;
mod keyed_request;
mod listener;
mod max_age;
mod memory_budget;
mod middleware;
mod moved_keys;
mod openapi;
mod operation;
mod origin;
mod parameter;
mod port;
mod preconditions;
mod request;
mod request_metrics;
mod response;
mod rights;
mod route;
mod route_table;
mod router;
mod stall_responder;
mod standby;
mod stored_response;
mod table_records;
#[doc(hidden)]
pub mod telemetry;
#[cfg(test)]
mod tests;
mod tokens;
mod transactions;
mod transfer;
mod validate;

pub use in_memory::InMemoryPort;
#[doc(inline)]
pub use kvs_frontend::{Security, ServeError};
pub use port::{Listening, Options, serve, serve_shared};
pub use telemetry::install_metrics;
