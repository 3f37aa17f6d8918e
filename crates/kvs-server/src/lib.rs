//! Runs the server of kvs inside your program: the Redis port, the HTTP port, users and scheduled backups.
//!
//! A [`Server`] serves a [`Kvs`](kvs::Kvs) that is an embedded store or a cluster node. The program keeps using its own
//! handle, and sees the same data as the clients.
//!
//! ```
//! # #[cfg(not(feature = "server"))] fn main() {}
//! # #[cfg(feature = "server")] #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use kvs_server::{Security, Server};
//!
//! let kvs = kvs::Kvs::memory();
//! let server = Server::builder(kvs.clone())
//!     .redis("127.0.0.1:0".parse()?)
//!     .http("127.0.0.1:0".parse()?)
//!     .security(Security::default().password("secret"))
//!     .start()
//!     .await?;
//!
//! let url = format!("redis://:secret@{}", server.redis_address().ok_or("no Redis port")?);
//! let mut client = redis::Client::open(url)?.get_multiplexed_async_connection().await?;
//! redis::cmd("FEED.ADD").arg("goals").arg("12' Saka").exec_async(&mut client).await?;
//! assert_eq!(kvs.feed::<String>("goals").len().await?, 1);
//!
//! server.stop().await;
//! # Ok(()) }
//! ```
//!
//! The library leaves the process alone. It installs no allocator, signal handler, log subscriber or memory budget, and
//! changes neither the umask nor the open-file limit. It logs with `tracing` and records with `metrics`; `/metrics` is empty
//! unless the program calls [`install_metrics`]. A process may run several servers, each on its own store.
//!
//! The exceptions are two process-wide cryptography providers, which are installed unless the program has set its own: that
//! of `rustls` for backups to S3, and that of `jsonwebtoken` for token keys.
//!
//! The crates `kvs-redis` and `kvs-http` each provide one port without the other. This library also holds the code of the
//! `kvs` binary, whose `kvs serve` uses the same [`Builder`]. Hidden items serve that binary, and may change in any release.
//! Without the feature `server`, the library has only those hidden items. Encrypted backups need the feature `encryption`.

#[cfg(feature = "server")]
mod backups;
mod binary;
#[cfg(feature = "server")]
mod builder;
mod cli;
mod s3_flags;
#[cfg(feature = "server")]
mod serve;
mod signals;

#[cfg(feature = "server")]
#[doc(inline)]
pub use kvs_transfer::location::S3Options;
#[cfg(feature = "server")]
pub use {
    backups::{BackupSchedule, ScheduleError, StandbyOptions},
    builder::{Builder, Server},
    kvs_http::{Options as HttpOptions, install_metrics},
    kvs_redis::{Options as RedisOptions, RedisStrings, Security, ServeError},
};
#[doc(hidden)]
pub use {binary::Binary, cli::run_command_line};
