//! Accepts connections and limits their number.
//!
//! At the limit a new client waits in the accept queue while a slot is freed for it: responses carry `Connection:
//! close`, and the connection that has been idle longest is closed. A request in progress is never cut off to free a
//! slot, unless it waits for its login. An event stream gives its slot back, because streams have their own limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::serve::Listener;
use kvs_frontend::access::tls::Tls;
use kvs_frontend::log_throttle::Throttle;
use kvs_frontend::port::shutdown::stopped;
use tokio::net::TcpListener;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;

use super::connection;

/// The most bytes that the kernel queues for a client that isn't reading. Its default is 4 MiB per connection.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// Serves `router` until `stop` is set and the requests in progress are answered.
pub(super) async fn serve(
    mut listener: TcpListener,
    router: Router,
    tls: Tls,
    connections_max: usize,
    mut stop: watch::Receiver<bool>,
) {
    let (pool, mut connections) = (Arc::new(Pool::new(connections_max)), JoinSet::new());
    let connections_stop = stop.clone();
    let accept = async {
        loop {
            // axum's `accept` waits and retries after errors such as too many open files.
            let (stream, from) = Listener::accept(&mut listener).await;
            // Without this, each piece of a streamed response waits for a delayed ACK. It fails only if the client is gone.
            let _ = stream.set_nodelay(true);
            #[cfg(target_os = "linux")]
            let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
            let slot = pool.admit().await;
            while connections.try_join_next().is_some() {}
            let (stream, stop) = (tls.accept(stream), connections_stop.clone());
            let (router, pool) = (router.clone(), pool.clone());
            connections.spawn(connection::serve(stream, from, router, pool, slot, stop));
        }
    };
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = accept => {}
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// The slots for connections.
pub(super) struct Pool {
    slots: Arc<Semaphore>,
    is_exhausted: AtomicBool,
    /// Idle connections wait here, in the order in which they became idle.
    eviction: Notify,
    warnings: Throttle,
}

impl Pool {
    pub(super) fn new(slots: usize) -> Self {
        Self {
            slots: Arc::new(Semaphore::new(slots)),
            is_exhausted: AtomicBool::new(false),
            eviction: Notify::new(),
            warnings: Throttle::per_minute(1),
        }
    }

    /// Waits for a slot. Only one task may call this.
    async fn admit(&self) -> Option<OwnedSemaphorePermit> {
        if let Ok(slot) = self.slots.clone().try_acquire_owned() {
            return Some(slot);
        }
        if self.warnings.admit().is_some() {
            tracing::warn!(
                target: "kvs::http::listener",
                "HTTP clients are waiting for a free connection; raise `max_connections` (kvs serve --http-max-connections)"
            );
        }
        self.is_exhausted.store(true, Ordering::Relaxed);
        self.eviction.notify_one();
        // The semaphore is never closed.
        let slot = self.slots.clone().acquire_owned().await.ok();
        self.is_exhausted.store(false, Ordering::Relaxed);
        slot
    }

    /// Whether a new client is waiting for a slot.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted.load(Ordering::Relaxed)
    }

    /// Returns when the calling idle connection has to give up its slot.
    pub(super) async fn evicted(&self) {
        loop {
            self.eviction.notified().await;
            // Another connection may have closed since the notification.
            if self.is_exhausted() {
                return;
            }
        }
    }
}
