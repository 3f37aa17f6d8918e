//! Accepts connections and drains them at shutdown.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs::env::{self, Background, Place, WaitingRoom};
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::diagnostics::PeerService;
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{interval, sleep, timeout};

use super::serve::serve;
use super::{outage, sentinel, undelivered};
use crate::batch;
use crate::call::Server;
use crate::commands::database_0::run_moves;

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::listener";
/// How long requests may take to finish at shutdown.
const DRAIN_MAX: Duration = Duration::from_secs(10);
/// Idle time after which TCP keepalive probes start.
const KEEP_ALIVE: Duration = Duration::from_secs(300);
/// The pause after `accept` fails, for example because of too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How often the gauges and the command rate are set. A gauge that is not set regularly expires.
const GAUGE_INTERVAL: Duration = Duration::from_secs(1);

/// An open Redis port. Dropping it without calling [`stop`](Self::stop) closes the port and aborts its connections.
pub struct Listening {
    address: SocketAddr,
    server: Arc<Server>,
    task: JoinHandle<()>,
    /// Further tasks that run for as long as the port is open.
    pub(crate) tasks: Vec<Background>,
    _diagnostics: Arc<PeerService>,
}

/// Starts serving at `address`. Port 0 picks a free port.
///
/// # Errors
/// Fails if the address can't be bound.
pub(crate) async fn listen(address: SocketAddr, server: Arc<Server>) -> io::Result<Listening> {
    let listener = env::net::bind(address)?;
    let address = listener.local_addr()?;
    let settings = server.follow_settings();
    batch::serve_peers(&server);
    super::pipeline::serve_peers(&server);
    server.messaging.pubsub.serve_peers();
    server.caches.chunk_hints.serve_peers(&server.kvs);
    server.peers.disk_sync.serve_peers();
    let _diagnostics = server.telemetry.diagnostics.serve_peers(&server.kvs);
    let topology = match server.discovery.topology.clone() {
        Some(topology) => {
            topology.start(server.kvs.clone(), address, server.stop.subscribe()).await
        }
        None => None,
    };
    let sentinel = sentinel::start(server.clone(), address).await;
    let tasks = topology
        .into_iter()
        .chain(sentinel)
        .chain([outage::watch(server.clone()), run_moves(server.clone())])
        .chain(settings)
        .collect();
    let task = env::spawn(accept(listener, address, server.clone(), false));
    Ok(Listening { address, server, task, tasks, _diagnostics })
}

impl Listening {
    /// Returns the bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Opens a second port that is only a sentinel, and returns its address.
    ///
    /// ```
    /// # fn example(mut listening: kvs_redis::Listening) -> std::io::Result<()> {
    /// let address = listening.open_sentinel_port(([127, 0, 0, 1], 26379).into())?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the server is no [sentinel](crate::Options::sentinel), or if the address can't be bound.
    pub fn open_sentinel_port(&mut self, address: SocketAddr) -> io::Result<SocketAddr> {
        let server = self.server.clone();
        let (Some(sentinel), Some(node)) = (&server.discovery.sentinel, server.kvs.node()) else {
            return Err(io::Error::other("a sentinel port needs the option `sentinel`"));
        };
        let listener = env::net::bind(address)?;
        let address = listener.local_addr()?;
        sentinel.topology.announce_sentinel_port(node.id(), address.port());
        self.tasks.push(Background::run(accept(listener, address, server, true)));
        Ok(address)
    }

    /// Stops accepting, answers the requests already received, and closes all connections. Connections still busy after
    /// ten seconds are aborted, and the outcome of their writes is unknown.
    pub async fn stop(mut self) {
        self.server.stop.send_replace(true);
        // The task has either finished or been aborted; neither needs handling.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(
    listener: TcpListener,
    address: SocketAddr,
    server: Arc<Server>,
    is_sentinel_only: bool,
) {
    let mut stop = server.stop.subscribe();
    let mut clients = JoinSet::new();
    let mut unauthenticated = WaitingRoom::new(server.connections.unauthenticated_max);
    let connections_stop = stop.clone();
    let mut user_changes = server.users.changes();
    let mut gauge_ticks = interval(GAUGE_INTERVAL);
    loop {
        tokio::select! {
            biased;
            () = stopped(&mut stop) => break,

            Some(joined) = clients.join_next(), if !clients.is_empty() => {
                if let Err(error) = joined {
                    tracing::error!(target: TARGET, %error, "a connection task failed");
                }
            }
            Ok(()) = user_changes.changed() => {
                server.clients().values().for_each(|client| client.wake.notify_one());
            }
            _ = gauge_ticks.tick(), if !is_sentinel_only => {
                server.telemetry.stats.tick();
                server.telemetry.diagnostics.tick(server.telemetry.stats.commands_per_second.get(), clients.len());
                metrics::gauge!("kvs_redis_blocked_clients").set(server.blocked_clients() as f64);
                let broker = &server.messaging.pubsub.broker;
                metrics::gauge!("kvs_redis_subscribers").set(broker.subscribers() as f64);
                metrics::gauge!("kvs_redis_subscriber_backlog_bytes").set(broker.backlog() as f64);
            }
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    let slot = server.users.anonymous().is_none().then(|| unauthenticated.enter());
                    let (server, stop) = (server.clone(), connections_stop.clone());
                    clients.spawn(serve_connection(stream, from, (address, is_sentinel_only), server, slot, stop));
                }
                Err(error) => {
                    tracing::warn!(target: TARGET, %error, "failed to accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    let drained = timeout(DRAIN_MAX, async { while clients.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(
            target: TARGET,
            clients = clients.len(),
            "aborting connections that did not finish before shutdown"
        );
    }
}

async fn serve_connection(
    stream: TcpStream,
    from: SocketAddr,
    (address, is_sentinel_only): (SocketAddr, bool),
    server: Arc<Server>,
    slot: Option<Place>,
    stop: watch::Receiver<bool>,
) {
    // Tokio reads an accepted socket without polling it, so a quick pop would miss that its client has already left. A socket
    // that is registered again is polled first.
    let Ok(mut stream) = stream.into_std().and_then(TcpStream::from_std) else { return };
    let local_address = stream.local_addr().unwrap_or(address);
    let Some((mut client, registration)) = server.register(from, local_address) else {
        // Best effort: the connection is closed either way.
        let _ = stream.write_all(b"-ERR max number of clients reached\r\n").await;
        return;
    };
    client.is_sentinel_only = is_sentinel_only;
    // Otherwise Nagle's algorithm can delay a reply until the previous one is acknowledged.
    let nodelay = stream.set_nodelay(true);
    // Otherwise a client whose host has died would hold its connection slot forever.
    if let Err(error) =
        set_socket_keepalive(&stream, true).and_then(|()| set_tcp_keepidle(&stream, KEEP_ALIVE))
    {
        tracing::debug!(target: TARGET, %from, %error, "failed to enable TCP keepalive");
    }
    let mut stream = client.server.tls.accept(stream);
    let (info, pops) = (client.info.clone(), Arc::default());
    let served = match nodelay {
        Ok(()) => tokio::select! {
            biased;
            () = info.killed() => Ok(()),
            served = serve(&mut stream, client, slot, Arc::clone(&pops), stop) => served,
        },
        Err(error) => Err(error),
    };
    if let Err(error) = &served {
        tracing::debug!(target: TARGET, %from, %error, "connection closed with an error");
    }
    undelivered::close(&server, stream, served, &pops).await;
    // Until here the connection counts toward the limit of clients, which bounds the pops that wait to be put back.
    drop(registration);
}
