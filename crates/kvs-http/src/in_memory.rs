//! A port without sockets, for tests and simulations.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use kvs::Kvs;
use kvs_frontend::ServeError;
use kvs_frontend::port::id_window;
use kvs_frontend::status::Member;
use tokio::io::DuplexStream;
use tokio::sync::watch;

use crate::app::AppState;
use crate::listener::Pool;
use crate::port::{Options, serve_peers};
use crate::{connection, router};

/// An HTTP port whose connections are in-memory streams, for tests and simulations. It has no users and no password.
///
/// ```
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use kvs_http::{InMemoryPort, Options};
/// use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
///
/// let port = InMemoryPort::start(&kvs::Kvs::memory(), Options::default())?;
/// let (mut client, server) = duplex(4_096);
/// client.write_all(b"PUT /v1/sets/online/ann HTTP/1.0\r\n\r\n").await?;
/// port.serve(server).await;
///
/// let mut response = String::new();
/// client.read_to_string(&mut response).await?;
/// assert!(response.contains(r#"{"added":true}"#), "{response}");
/// # Ok(()) }
/// ```
pub struct InMemoryPort {
    router: Router,
}

impl InMemoryPort {
    /// Starts a port, which exchanges transactions with the ports of other nodes. Of the `options`, only `archive_dir` and
    /// `id_window` apply.
    ///
    /// # Errors
    /// Fails if `id_window` is invalid.
    pub fn start(kvs: &Kvs, options: Options) -> Result<Self, ServeError> {
        let node = Arc::new(Member::without_schedule(kvs.clone()));
        let app = Arc::new(AppState {
            id_window: id_window(options.id_window)?,
            ..AppState::new(node, options.archive_dir)
        });
        serve_peers(&app, kvs);
        Ok(Self { router: router::router(&app) })
    }

    /// Serves one connection until it is closed or times out.
    pub async fn serve(&self, stream: DuplexStream) {
        let from = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (_running, stop) = watch::channel(false);
        let (router, pool) = (self.router.clone(), Arc::new(Pool::new(1)));
        connection::serve(stream, from, router, pool, None, stop).await;
    }
}
