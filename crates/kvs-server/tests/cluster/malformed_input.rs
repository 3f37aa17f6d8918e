//! Malformed, truncated, oversized and slow input on every port, while well-behaved clients write.

use std::io::Write;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use redis::cmd;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::load::Load;
use crate::node::Addresses;

/// The memory growth that this input may cause.
#[cfg(target_os = "linux")]
const MEMORY_MIB_MAX: u64 = 256;
/// The log volume that this input may cause.
const LOG_BYTES_MAX: usize = 4 << 20;
/// How many times each message is sent.
const TIMES: usize = 20;
/// Connections that request large replies and never read them.
const NON_READERS: usize = 3;
/// Connections that stay open without sending anything.
const IDLE_CONNECTIONS: usize = 50;

#[test]
fn malformed_input_does_not_affect_other_clients() {
    send_malformed_input(Cluster::start(3, &[]));
}

#[test]
fn malformed_input_does_not_affect_a_cluster_with_a_key() {
    send_malformed_input(Cluster::start_with_key(&[]));
}

fn send_malformed_input(mut cluster: Cluster) {
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(100);
    let log_before = cluster[0].log().len();
    #[cfg(target_os = "linux")]
    let memory_before = cluster[0].memory_mib();

    // These connections stay open for the whole test.
    let addresses = cluster[0].addresses().clone();
    let mut bad_clients = BadClients::default();
    for (port, messages) in ports(&addresses) {
        for message in messages {
            for _ in 0..TIMES {
                bad_clients.send(port, &message);
            }
        }
        for _ in 0..IDLE_CONNECTIONS {
            bad_clients.send(port, b"");
        }
        load.wait_for_progress(10);
    }
    datagrams(addresses.rpc);
    request_without_reading(&mut bad_clients, addresses.resp);
    load.wait_for_progress(100);
    // Trickle one byte at a time.
    for _ in 0..10 {
        bad_clients.trickle();
        load.wait_for_progress(5);
    }

    #[cfg(target_os = "linux")]
    {
        let memory = cluster[0].memory_mib();
        let limit = memory_before + MEMORY_MIB_MAX;
        assert!(memory < limit, "{memory} MiB, {memory_before} MiB before");
    }
    let logged = cluster[0].log().len() - log_before;
    assert!(logged < LOG_BYTES_MAX, "{logged} bytes of log");
    cluster.wait_for_all();
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    drop(bad_clients);
    cluster.assert_healthy();
    for node in cluster.nodes() {
        assert!(!node.log().contains("panicked"), "{}", node.log());
    }
}

/// Returns the malformed messages for each port.
fn ports(addresses: &Addresses) -> [(SocketAddr, Vec<Vec<u8>>); 3] {
    let noise: Vec<u8> =
        (0..20_000_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    let rpc = vec![
        noise.clone(),
        vec![0; 5_000],
        vec![255; 5_000],
        // Length prefixes without a body, in both byte orders.
        vec![0, 0, 0, 200],
        vec![200, 0, 0, 0],
        vec![0x7f, 0xff, 0xff, 0xff],
        vec![1, 0, 0, 0, 0, 0, 0, 0, 0],
        b"GET / HTTP/1.1\r\nHost: kvs\r\n\r\n".to_vec(),
    ];
    let resp = vec![
        noise.clone(),
        b"*1000000000\r\n".to_vec(),
        b"*2\r\n$99999999999999999999\r\n".to_vec(),
        b"*2\r\n$3\r\nGET\r\n$16777216\r\nhalf".to_vec(),
        b"*-5\r\n$-5\r\n".to_vec(),
        b"*1\r\n".repeat(50_000),
        // An unterminated line.
        vec![b'a'; 2 << 20],
        b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalu".to_vec(),
    ];
    let http = vec![
        noise,
        [b"GET / HTTP/1.1\r\nX: ".to_vec(), vec![b'a'; 2 << 20]].concat(),
        b"GET / HTTP/1.1\r\n".iter().chain(&b"A: b\r\n".repeat(20_000)).copied().collect(),
        b"POST /v1/ring HTTP/1.1\r\nHost: kvs\r\nContent-Length: 999999999999\r\n\r\nhalf".to_vec(),
        b"POST /v1/ring HTTP/1.1\r\nHost: kvs\r\nTransfer-Encoding: chunked\r\n\r\nffffffffff\r\n"
            .to_vec(),
        b"GET /healthz HTT".to_vec(),
    ];
    [(addresses.rpc, rpc), (addresses.resp, resp), (addresses.http, http)]
}

/// Misbehaving connections, which are kept open.
#[derive(Default)]
struct BadClients(Vec<TcpStream>);

impl BadClients {
    fn send(&mut self, port: SocketAddr, message: &[u8]) {
        // The node may reject a connection, or close it during the write.
        let Ok(mut stream) = TcpStream::connect_timeout(&port, Duration::from_secs(5)) else {
            return;
        };
        stream.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
        let _ = stream.write_all(message);
        self.0.push(stream);
    }

    fn trickle(&mut self) {
        for stream in &mut self.0 {
            let _ = stream.write(&[7]);
        }
    }
}

/// Opens connections that request large replies and never read them.
fn request_without_reading(bad_clients: &mut BadClients, port: SocketAddr) {
    Client::new(port).retry::<()>(cmd("SET").arg("large").arg(vec![b'v'; 64 << 10]));
    for _ in 0..NON_READERS {
        bad_clients.send(port, &b"*2\r\n$3\r\nGET\r\n$5\r\nlarge\r\n".repeat(1_000));
    }
}

fn datagrams(port: SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for n in 0..2_000_u32 {
        let length = usize::try_from(n * 37 % 1_500).unwrap();
        let bytes: Vec<u8> = (0..length).map(|i| ((i as u32 * n) >> 3) as u8).collect();
        let _ = socket.send_to(&bytes, port);
        // The same bytes after a plausible first byte.
        let _ = socket.send_to(&[&[(n % 4) as u8], &bytes[..]].concat(), port);
    }
    let _ = socket.send_to(&vec![0; 60_000], port);
}
