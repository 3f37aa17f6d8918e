//! Pins the number of allocations of the clients' main requests, from socket to socket, on a ring of one node.
//!
//! The counts include the connection's own allocations, the metrics' and those of the in-memory engine.
#![cfg(test)]

use kvs::cluster::{Hashing, Quorum};
use kvs::{Backend, ClusterConfig, Kvs, Options};
use kvs_http::Security;
use kvs_testkit::allocations::{self, Counting};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The requests, each with its maximum number of allocations. `#` stands for a number that changes.
const LIMITS: [(&str, u64); 4] = [
    ("GET /healthz", 18),
    ("POST /v1/feeds/feed entry", 100),
    (r#"POST /v1/boards/board/members/player:# {"mode":"add","score":7,"data":null}"#, 275),
    ("GET /v1/boards/board/top?limit=10", 180),
];
/// Enough members for a ranking to have stored counts.
const MEMBERS: usize = 1_200;
const BUFFER_BYTES: usize = 1 << 16;

struct Client {
    stream: TcpStream,
    sent: usize,
}

impl Client {
    /// Sends a method, a URL and a body, and returns the number of allocations until the response arrived. A write gets a new
    /// idempotency key, as it does from the TypeScript and Python clients.
    async fn send(&mut self, request: &str) -> u64 {
        let mut words = request.splitn(3, ' ');
        let [method, url, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        let mut text = format!("{method} {url} HTTP/1.1\r\nhost: localhost\r\naccept: */*\r\n");
        if method != "GET" {
            self.sent += 1;
            text += &format!("idempotency-key: \"{:032}\"\r\n", self.sent);
            text += &format!("content-length: {}\r\n", body.len());
        }
        text += &format!("\r\n{body}");
        let (mut buffer, mut length) = (vec![0; BUFFER_BYTES], 0);

        let count = allocations::count(async {
            self.stream.write_all(text.as_bytes()).await.unwrap();
            while !is_complete(&buffer[..length]) {
                let read = self.stream.read(&mut buffer[length..]).await.unwrap();
                assert_ne!(read, 0, "{request}: the connection was closed");
                length += read;
            }
        });
        let count = count.await;

        let response = String::from_utf8_lossy(&buffer[..length]);
        assert!(response.starts_with("HTTP/1.1 20"), "{request}: {response}");
        count
    }
}

fn is_complete(response: &[u8]) -> bool {
    let Some((head, body)) = str::from_utf8(response).unwrap().split_once("\r\n\r\n") else {
        return false;
    };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    length.unwrap().parse() == Ok(body.len())
}

#[tokio::test]
async fn the_main_requests_stay_within_their_allocations() {
    kvs_http::install_metrics().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let any_port = "127.0.0.1:0".parse().unwrap();
    let mut config = ClusterConfig::new(directory.path(), any_port);
    config.storage = Options::new().backend(Backend::Memory);
    config.node.hashing = Some(Hashing::new(32, 64).unwrap());
    config.node.quorum = Some(Quorum { n: 1, w: 1, r: 1 });
    config.node.allow_weak_quorum = true;
    let kvs = Kvs::cluster(config).await.unwrap();
    let port = kvs_http::serve(kvs, any_port, Security::default(), Default::default());
    let port = port.await.unwrap();
    let mut client = Client { stream: TcpStream::connect(port.address()).await.unwrap(), sent: 0 };

    let rules = r#"{"columns":[{"name":"points","type":"i64"}],"periods":["day","week","all"]}"#;
    client.send(&format!("PUT /v1/boards/board {rules}")).await;
    for first in (0..MEMBERS).step_by(100) {
        let entry = |n| format!(r#"{{"member":"player:{n}","score":{n}}}"#);
        let entries = Vec::from_iter((first..first + 100).map(entry)).join(",");
        let body = format!(r#"{{"mode":"set","entries":[{entries}]}}"#);
        client.send(&format!("POST /v1/boards/board/unranked {body}")).await;
    }

    let mut counts = Vec::new();
    for (request, _) in LIMITS {
        let send =
            async |round: usize| client.send(&request.replace('#', &round.to_string())).await;
        counts.push(allocations::median(send).await);
    }
    allocations::assert_within(LIMITS, &counts);
}
