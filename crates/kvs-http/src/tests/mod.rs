//! Tests the HTTP port over real sockets.

mod api;
mod boards;
mod connections;
mod databases;
mod events;
mod export;
mod feed_entries;
mod idempotency;
mod openapi;
mod refusals;
mod schema;
mod shapes;
mod tables;
mod timelines;
mod tokens;
mod users;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use kvs::{Database, Kvs};
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::tls::Tls;
use kvs_frontend::access::users::{User, Users};
use kvs_frontend::parse::secret::Secret;
use kvs_frontend::port::command_line::{
    CommandLine, CommandLineError, CommandLineSlot, CommandOutput, CommandUsage, Effect,
};
use kvs_frontend::status::Node;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::app::App;
use crate::port::{Listening, listen};

const CONNECTIONS_MAX: usize = 8;

struct Fake {
    ready: AtomicBool,
}

impl Node for Fake {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        let ready = self.ready.load(Ordering::SeqCst);
        async move { ready.then_some(()).ok_or_else(|| "no majority".to_owned()) }.boxed()
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        async { json!({ "state": "effective" }) }.boxed()
    }
}

/// Stands in for the Redis port, and replies 0 to every command. `kvs-server` tests the real one.
struct FakeCommands;

impl CommandLine for FakeCommands {
    fn commands(&self) -> Vec<CommandUsage> {
        vec![CommandUsage { name: "STRLEN", syntax: "key", summary: "Returns a length" }]
    }

    fn effect(&self, _: &User, _: Database, _: &str) -> Effect {
        Effect::None
    }

    fn run<'a>(
        &'a self,
        _: Arc<User>,
        _: SocketAddr,
        _: Database,
        _: &'a str,
        _: Option<&'a [u8]>,
    ) -> BoxFuture<'a, Result<CommandOutput, CommandLineError>> {
        let output = "(integer) 0".to_owned();
        async { Ok(CommandOutput { output, is_error: false, is_truncated: false }) }.boxed()
    }
}

/// Returns the state of an HTTP port on `node`, with a command line and metrics.
fn app_with_commands(node: Arc<dyn Node>, archives: PathBuf) -> App {
    crate::install_metrics().unwrap();
    let command_line = CommandLineSlot::default();
    command_line.get_or_init(|| Box::new(FakeCommands));
    App::new(node, archives).with_command_line(command_line)
}

async fn listening(node: Arc<dyn Node>, archives: PathBuf, passwords: Passwords) -> Listening {
    let users = Users::from(passwords);
    let app = app_with_commands(node, archives);
    listen("127.0.0.1:0".parse().unwrap(), app, users, Tls::default(), CONNECTIONS_MAX).unwrap()
}

async fn start(password: Option<&str>) -> (Arc<Fake>, Listening) {
    let node = Arc::new(Fake { ready: AtomicBool::new(true) });
    let passwords = password.map(Secret::from).into();
    let listening = listening(node.clone(), PathBuf::new(), passwords).await;
    (node, listening)
}

/// Sends bytes and returns the whole response.
async fn exchange(listening: &Listening, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(listening.address()).await.unwrap();
    // Keep what was received even if the server resets the connection because of unread input.
    let _ = stream.write_all(bytes).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8(answer).unwrap()
}

/// Returns the status and body of a GET request for `path`.
async fn get(listening: &Listening, path: &str, header: &str) -> (u16, String) {
    let request = format!("GET {path} HTTP/1.1\r\nHost: kvs\r\nConnection: close\r\n{header}\r\n");
    let answer = exchange(listening, request.as_bytes()).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, body.to_owned())
}

#[tokio::test]
async fn health_checks_report_readiness() {
    let (node, listening) = start(None).await;
    assert_eq!(get(&listening, "/healthz", "").await, (200, "ok\n".into()));
    assert_eq!(get(&listening, "/readyz", "").await, (200, "ready\n".into()));
    node.ready.store(false, Ordering::SeqCst);
    let unready = (503, r#"{"error":"no majority"}"#.into());
    assert_eq!(get(&listening, "/readyz", "").await, unready);
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    let ring = (200, r#"{"state":"effective"}"#.into());
    assert_eq!(get(&listening, "/v1/ring", "").await, ring);
    assert_eq!(get(&listening, "/nowhere", "").await.0, 404);
}

#[tokio::test]
async fn the_ring_status_requires_the_password() {
    let (_node, listening) = start(Some("secret")).await;
    for (header, status) in [
        ("", 401),
        ("Authorization: Bearer wrong\r\n", 401),
        ("Authorization: Bearer secret\r\n", 200),
        ("Authorization: Basic YWRtaW46c2VjcmV0\r\n", 200),
    ] {
        assert_eq!(get(&listening, "/v1/ring", header).await.0, status, "{header}");
    }
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    assert_eq!(get(&listening, "/readyz", "").await.0, 200);
}

#[tokio::test]
async fn prometheus_reads_metrics() {
    let (_node, listening) = start(None).await;
    metrics::histogram!("kvs_ring_write_size_bytes").record(100.0);
    let (status, metrics) = get(&listening, "/metrics", "").await;
    assert_eq!(status, 200);
    for line in [
        "# HELP kvs_ring_write_size_bytes Size of a record write",
        "# TYPE kvs_ring_write_size_bytes histogram",
        "kvs_ring_write_size_bytes_bucket{le=\"256\"} ",
    ] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

#[tokio::test]
async fn garbage_is_refused_and_others_are_served() {
    let (_node, listening) = start(None).await;
    let mut half = TcpStream::connect(listening.address()).await.unwrap();
    half.write_all(b"GET /readyz HTTP/1.1\r\nHo").await.unwrap();
    let long = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(1 << 20));
    for bytes in [&b"\x16\x03\x01\x00\xff"[..], b"*1\r\n$4\r\nPING\r\n\r\n", long.as_bytes()] {
        let answer = exchange(&listening, bytes).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
        assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    }
    let post =
        "POST /v1/ring HTTP/1.1\r\nHost: kvs\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    assert!(exchange(&listening, post.as_bytes()).await.starts_with("HTTP/1.1 405"));
}

#[tokio::test]
async fn stopping_closes_the_port() {
    let (_node, listening) = start(None).await;
    let address = listening.address();
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    listening.stop().await;
    assert!(TcpStream::connect(address).await.is_err());
}
