//! The network.
//!
//! [`Network`] provides a node with streams and datagrams between socket addresses. [`Sockets`] uses the operating
//! system, and a simulation supplies its own implementation.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket, lookup_host};

/// A two-way stream of bytes.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static> ByteStream for S {}

/// A boxed [`ByteStream`].
pub type BoxByteStream = Box<dyn ByteStream>;

/// A provider of streams and datagram sockets.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Listens at `address`. Port 0 picks a free port.
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>>;

    /// Connects to `address`, with Nagle's algorithm disabled. Has no timeout.
    async fn connect(&self, address: SocketAddr) -> io::Result<BoxByteStream>;

    /// Binds a datagram socket to `address`. Port 0 picks a free port.
    async fn datagrams(&self, address: SocketAddr) -> io::Result<Arc<dyn Datagrams>>;

    /// Resolves `host:port`. Never returns an empty list.
    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>>;
}

/// A listener for incoming streams.
#[async_trait]
pub trait Listener: Send + 'static {
    /// Accepts a stream, with Nagle's algorithm disabled, and returns it with the peer's address.
    async fn accept(&mut self) -> io::Result<(BoxByteStream, SocketAddr)>;

    /// Returns the local address.
    fn address(&self) -> io::Result<SocketAddr>;
}

/// A datagram socket. Datagrams may be lost, duplicated and reordered.
#[async_trait]
pub trait Datagrams: Send + Sync + 'static {
    /// Sends one datagram.
    async fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()>;

    /// Receives one datagram into `buffer`, truncating it if necessary. Returns its length and sender.
    async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;

    /// Returns the local address.
    fn address(&self) -> io::Result<SocketAddr>;
}

/// Connections that may wait to be accepted. The kernel caps this (`net.core.somaxconn` on Linux).
const BACKLOG: u32 = 16_384;

/// Listens at `address` with a long accept queue.
///
/// [`TcpListener::bind`] queues only 128 connections. When more clients connect at once, the rest
/// wait a second or more for a retransmission.
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap().block_on(async {
/// let listener = kvs_core::env::net::bind(([127, 0, 0, 1], 0).into())?;
/// assert_ne!(listener.local_addr()?.port(), 0);
/// # Ok::<(), std::io::Error>(()) }).unwrap();
/// ```
///
/// # Errors
/// The address is in use or not local.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Lets a restarted node bind while its old connections are in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// The operating system's network.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sockets;

#[async_trait]
impl Network for Sockets {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(bind(address)?))
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<BoxByteStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn datagrams(&self, address: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        Ok(Arc::new(UdpSocket::bind(address).await?))
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let addresses: Vec<_> = lookup_host(name).await?.collect();
        if addresses.is_empty() {
            let problem = format!("{name} resolves to no address");
            return Err(io::Error::new(io::ErrorKind::NotFound, problem));
        }
        Ok(addresses)
    }
}

#[async_trait]
impl Listener for TcpListener {
    async fn accept(&mut self) -> io::Result<(BoxByteStream, SocketAddr)> {
        let (stream, from) = TcpListener::accept(self).await?;
        stream.set_nodelay(true)?;
        Ok((Box::new(stream), from))
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

#[async_trait]
impl Datagrams for UdpSocket {
    async fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        self.send_to(bytes, to).await.map(drop)
    }

    async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.recv_from(buffer).await
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_burst_of_connections_fits_into_the_accept_queue() {
        let cap = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let listener = Sockets.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let mut waiting = Vec::new();
        // Nothing is accepted, so a connection beyond the queue would never complete.
        for _ in 0..cap.trim().parse::<usize>().unwrap().min(300) {
            let connect = TcpStream::connect(listener.address().unwrap());
            let connected = tokio::time::timeout(Duration::from_secs(30), connect).await;
            waiting.push(connected.expect("the queue is full").unwrap());
        }
    }
}
