//! Network partitions in user space.
//!
//! Each node advertises the address of a *relay*, which forwards traffic to it. The relay identifies the sender of a
//! datagram by its source address, and that of a connection by the advertised address in its handshake. Each direction
//! of each link can therefore be cut separately. While a link is cut:
//!
//! - its datagrams are dropped;
//! - its TCP data is held back and delivered after the link heals, as retransmission would do. New connections are
//!   accepted, but carry no data.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use crate::node::own_address;

/// Larger than a handshake and than any datagram.
const BUFFER_BYTES: usize = 64 << 10;

/// The links of a cluster.
pub(crate) struct Links(Arc<Shared>);

struct Shared {
    endpoints: Vec<Endpoint>,
    /// The `(from, to)` pairs that are cut.
    cut: Mutex<BTreeSet<(usize, usize)>>,
    changed: Condvar,
}

/// The addresses of one node.
struct Endpoint {
    /// The node's listen address.
    own: SocketAddr,
    /// The node's advertised address.
    relay: SocketAddr,
    datagrams: UdpSocket,
}

impl Links {
    /// Starts a relay for each node.
    pub(crate) fn new(nodes: usize) -> Self {
        let (endpoints, listeners): (Vec<_>, Vec<_>) = (0..nodes).map(|_| Endpoint::new()).unzip();
        let (cut, changed) = Default::default();
        let shared = Arc::new(Shared { endpoints, cut, changed });
        for (to, listener) in listeners.into_iter().enumerate() {
            let connections = shared.clone();
            thread::spawn(move || connections.accept(&listener, to));
            let datagrams = shared.clone();
            thread::spawn(move || datagrams.pass_datagrams(to));
        }
        Self(shared)
    }

    /// Returns the address that the node must listen on.
    pub(crate) fn own(&self, node: usize) -> SocketAddr {
        self.0.endpoints[node].own
    }

    /// Returns the address that the node must advertise.
    pub(crate) fn relay(&self, node: usize) -> SocketAddr {
        self.0.endpoints[node].relay
    }

    /// Blocks traffic from each node in `from` to each node in `to`.
    pub(crate) fn cut(&self, from: &[usize], to: &[usize]) {
        let links = from.iter().flat_map(|from| to.iter().map(|to| (*from, *to)));
        self.0.cut.lock().unwrap().extend(links);
    }

    /// Blocks traffic between two sets of nodes, in both directions.
    pub(crate) fn partition(&self, some: &[usize], others: &[usize]) {
        self.cut(some, others);
        self.cut(others, some);
    }

    /// Restores all links.
    pub(crate) fn heal(&self) {
        self.0.cut.lock().unwrap().clear();
        self.0.changed.notify_all();
    }
}

impl Endpoint {
    fn new() -> (Self, TcpListener) {
        let listener = TcpListener::bind(own_address()).unwrap();
        let relay = listener.local_addr().unwrap();
        let datagrams = UdpSocket::bind(relay).unwrap();
        // A free port on an IP address that no other node uses.
        let own = TcpListener::bind(own_address()).unwrap().local_addr().unwrap();
        (Self { own, relay, datagrams }, listener)
    }

    /// Returns the relay address as it appears in a handshake: the IP octets, then the port as a postcard varint.
    fn encoded(&self) -> Vec<u8> {
        let (SocketAddr::V4(relay), port) = (self.relay, self.relay.port()) else {
            panic!("{} is not an IPv4 address", self.relay)
        };
        let low_bits = |shift: u16| (port >> shift) as u8 & 0x7f;
        let port = match port {
            0..0x80 => vec![low_bits(0)],
            0x80..0x4000 => vec![low_bits(0) | 0x80, low_bits(7)],
            0x4000.. => vec![low_bits(0) | 0x80, low_bits(7) | 0x80, low_bits(14)],
        };
        [&relay.ip().octets(), port.as_slice()].concat()
    }
}

impl Shared {
    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.lock().unwrap().contains(&(from, to))
    }

    /// Blocks while the link is cut.
    fn wait(&self, from: usize, to: usize) {
        let cut = self.cut.lock().unwrap();
        drop(self.changed.wait_while(cut, |cut| cut.contains(&(from, to))).unwrap());
    }

    fn pass_datagrams(&self, to: usize) {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            // An error here refers to an earlier datagram that was sent to a dead node.
            let Ok((length, sender)) = self.endpoints[to].datagrams.recv_from(&mut buffer) else {
                continue;
            };
            let Some(from) = self.endpoints.iter().position(|endpoint| endpoint.own == sender)
            else {
                continue;
            };
            if !self.is_cut(from, to) {
                let datagram = &buffer[..length];
                let _ = self.endpoints[from].datagrams.send_to(datagram, self.endpoints[to].own);
            }
        }
    }

    fn accept(self: Arc<Self>, listener: &TcpListener, to: usize) {
        for stream in listener.incoming().flatten() {
            let shared = self.clone();
            thread::spawn(move || {
                // Connections may break at any time.
                let _ = shared.join(stream, to);
            });
        }
    }

    /// Forwards a connection to the node `to`, in both directions.
    fn join(self: Arc<Self>, mut downstream: TcpStream, to: usize) -> std::io::Result<()> {
        let mut first = vec![0; BUFFER_BYTES];
        let mut length = 0;
        let from = loop {
            match downstream.read(&mut first[length..])? {
                0 => return Ok(()),
                more => length += more,
            }
            let received = &first[..length];
            let is_from = |endpoint: &Endpoint| {
                let address = endpoint.encoded();
                received.windows(address.len()).any(|part| part == address)
            };
            if let Some(from) = self.endpoints.iter().position(is_from) {
                break from;
            }
        };
        self.wait(from, to);
        let upstream = TcpStream::connect(self.endpoints[to].own)?;
        downstream.set_nodelay(true)?;
        upstream.set_nodelay(true)?;
        (&upstream).write_all(&first[..length])?;
        let (shared, back) = (self.clone(), (upstream.try_clone()?, downstream.try_clone()?));
        thread::spawn(move || shared.pass(back.0, back.1, to, from));
        self.pass(downstream, upstream, from, to);
        Ok(())
    }

    fn pass(&self, mut source: TcpStream, mut target: TcpStream, from: usize, to: usize) {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let read = source.read(&mut buffer);
            self.wait(from, to);
            match read {
                // Half-close, because the other direction may still be in use.
                Ok(0) => return target.shutdown(Shutdown::Write).unwrap_or_default(),
                Ok(length) if target.write_all(&buffer[..length]).is_ok() => {}
                Ok(_) | Err(_) => {
                    let _ = target.shutdown(Shutdown::Both);
                    let _ = source.shutdown(Shutdown::Both);
                    return;
                }
            }
        }
    }
}
