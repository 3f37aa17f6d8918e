//! The simulated network: `turmoil`'s, with additional faults.
//!
//! `turmoil` delays each message independently, which reorders datagrams, but it neither duplicates nor retransmits: a
//! dropped TCP segment leaves a permanent hole. Faults are therefore injected in this layer. Datagrams are dropped,
//! duplicated and delayed individually. Data on a stream whose [link](Links) is cut waits, as with TCP retransmission,
//! until the link is restored or the stream is reset. Log requests are occasionally duplicated. In some scenarios each
//! node is behind a [proxy](Proxy).

mod datagrams;
mod duplicates;
mod links;
mod proxy;
mod stream;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::env::net::{BoxByteStream, Datagrams, Listener, Network};
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

use crate::random::Draw;
use datagrams::SimDatagrams;
use stream::Stream;

pub use datagrams::Noise;
pub use links::Links;
pub use proxy::Proxy;

/// The port that every node listens on.
pub const PORT: u16 = 7000;

/// Returns a node's address.
pub fn address_of(node: usize) -> IpAddr {
    let last = u8::try_from(node + 1).unwrap_or(u8::MAX);
    IpAddr::V4(Ipv4Addr::new(192, 168, 0, last))
}

/// One node's view of the network.
#[derive(Clone, Debug)]
pub struct SimNetwork {
    /// The node's own address.
    pub here: IpAddr,
    /// The links between all nodes.
    pub links: Links,
    /// The rate of packet loss and duplication.
    pub noise: Noise,
    /// The random source.
    pub draw: Draw,
    /// The proxy in front of the node, if any.
    pub proxy: Option<Proxy>,
}

#[async_trait]
impl Network for SimNetwork {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let inner = TcpListener::bind(address).await?;
        Ok(Box::new(SimListener { inner, network: self.clone() }))
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<BoxByteStream> {
        let there = address.ip();
        if self.links.is_down(there) {
            return Err(io::Error::new(io::ErrorKind::ConnectionRefused, "the node is down"));
        }
        self.links.both_ways(self.here, there).await;
        let stream = TcpStream::connect(address).await?;
        Ok(Box::new(Stream::new(stream, self, there)))
    }

    async fn datagrams(&self, address: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        let socket = Arc::new(UdpSocket::bind(address).await?);
        Ok(Arc::new(SimDatagrams { socket, network: self.clone() }))
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let parsed = name.parse::<SocketAddr>();
        parsed
            .map(|address| vec![address])
            .map_err(|error| io::Error::new(io::ErrorKind::NotFound, format!("{name}: {error}")))
    }
}

struct SimListener {
    inner: TcpListener,
    network: SimNetwork,
}

#[async_trait]
impl Listener for SimListener {
    async fn accept(&mut self) -> io::Result<(BoxByteStream, SocketAddr)> {
        let (stream, from) = self.inner.accept().await?;
        let stream = Stream::new(stream, &self.network, from.ip());
        match &self.network.proxy {
            Some(proxy) => Ok((proxy.over(stream), from)),
            None => Ok((Box::new(stream), from)),
        }
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}
