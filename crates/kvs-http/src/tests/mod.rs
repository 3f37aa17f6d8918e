//! Tests the HTTP port over real sockets. This module has the fixtures.

mod api;
mod basics;
mod boards;
mod connections;
mod databases;
mod events;
mod export;
mod feed_entries;
mod idempotency;
mod keyspace_events;
mod leagues;
mod max_age;
mod openapi;
mod refusals;
mod schema;
mod shapes;
mod standby;
mod tables;
mod timelines;
mod tokens;
mod transactions;
mod users;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use kvs::cluster::{Hashing, Quorum};
use kvs::{ClusterConfig, Database, Kvs};
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::tls::Tls;
use kvs_frontend::access::token::TokenKeys;
use kvs_frontend::access::users::{User, Users};
use kvs_frontend::parse::secret::Secret;
use kvs_frontend::port::command_line::{
    CommandLine, CommandLineError, CommandOutput, CommandUsage, Effect,
};
use kvs_frontend::status::Node;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::app::AppState;
use crate::port::{Listening, listen};

const CONNECTIONS_MAX: usize = 8;
/// The key of read tokens.
const KEY: &str = "0123456789abcdef0123456789abcdef";
/// A Unix time in the year 2286.
const LATER_S: u64 = 9_999_999_999;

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
        async { Ok(CommandOutput { output, is_error: false, is_truncated: false, failure: None }) }
            .boxed()
    }
}

struct SingleNode(Kvs);

impl Node for SingleNode {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        async { Ok(()) }.boxed()
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        let quorum = json!({ "n": 1, "w": 1, "r": 1 });
        async move { json!({ "state": "healthy", "quorum": quorum, "members": [] }) }.boxed()
    }

    fn kvs(&self) -> Option<Kvs> {
        Some(self.0.clone())
    }
}

/// Returns the state of a port on `node`, with a command line and metrics.
fn app_on(node: Arc<dyn Node>) -> AppState {
    crate::install_metrics().unwrap();
    let app = AppState::new(node, PathBuf::new());
    app.command_line.get_or_init(|| Box::new(FakeCommands));
    app
}

/// Returns the state of a port on `kvs` that accepts the tokens of [`token`].
fn app(kvs: &Kvs) -> AppState {
    AppState {
        token_keys: TokenKeys::parse(KEY).unwrap(),
        ..app_on(Arc::new(SingleNode(kvs.clone())))
    }
}

fn token(prefixes: &[&str], expires_s: u64) -> String {
    let prefixes = prefixes.iter().map(|prefix| (*prefix).to_owned()).collect();
    TokenKeys::parse(KEY).unwrap().issue(Database::ZERO, prefixes, expires_s).unwrap()
}

fn open_port(app: AppState, connections_max: usize) -> Listening {
    listen("127.0.0.1:0".parse().unwrap(), app, Tls::default(), connections_max).unwrap()
}

fn serve(app: AppState, password: Option<&str>) -> Listening {
    open_port(AppState { users: password.map(Secret::from).into(), ..app }, CONNECTIONS_MAX)
}

/// Starts a cluster of one node.
async fn cluster() -> (TempDir, Kvs) {
    let directory = tempfile::tempdir().unwrap();
    let config = ClusterConfig::new(directory.path().join("data"), "127.0.0.1:0".parse().unwrap());
    (directory, Kvs::cluster(config).await.unwrap())
}

/// Starts a cluster of three nodes.
async fn ring() -> (TempDir, Vec<Kvs>) {
    let (directory, mut nodes) = (tempfile::tempdir().unwrap(), Vec::<Kvs>::new());
    for name in ["a", "b", "c"] {
        let address = "127.0.0.1:0".parse().unwrap();
        let mut config = ClusterConfig::new(directory.path().join(name), address);
        config.node.name = name.to_owned();
        config.node.quorum = Some(Quorum { n: 3, w: 2, r: 2 });
        config.node.hashing = Some(Hashing::new(32, 16).unwrap());
        config.node.join.extend(nodes.first().map(|it| it.node().unwrap().address().to_string()));
        nodes.push(Kvs::cluster(config).await.unwrap());
    }
    for node in nodes.iter().filter_map(Kvs::node) {
        kvs_testkit::eventually(async || {
            let status = node.status().await.unwrap();
            let up = status.members.iter().filter(|member| member.state.is_some()).count();
            up == 3 && status.moving.is_none() && node.ready().await.is_ok()
        })
        .await;
    }
    (directory, nodes)
}

/// Serves a cluster of one node, without a password.
async fn node() -> (TempDir, Listening) {
    let (directory, kvs) = cluster().await;
    let app = AppState { archives: directory.path().join("archives").into(), ..app(&kvs) };
    (directory, serve(app, None))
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

/// Sends a request and returns the response's status, head and body.
async fn ask(
    at: &Listening,
    method: &str,
    url: &str,
    more: &str,
    body: &str,
) -> (u16, String, String) {
    let length = body.len();
    let request = format!(
        "{} {url} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{more}Content-Length: {length}\r\n\r\n{body}",
        method.to_uppercase()
    );
    let answer = exchange(at, request.as_bytes()).await;
    let (head, body) =
        answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{method} {url}: {answer:?}"));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let is_chunked = head.to_lowercase().contains("transfer-encoding: chunked");
    (status, head.to_owned(), if is_chunked { unchunked(body) } else { body.to_owned() })
}

fn unchunked(mut body: &str) -> String {
    let mut whole = String::new();
    while let Some((length, rest)) = body.split_once("\r\n") {
        let (chunk, rest) = rest.split_at(usize::from_str_radix(length, 16).unwrap());
        whole += chunk;
        body = rest.trim_start_matches("\r\n");
    }
    whole
}

/// Sends a request, and asserts the status of the response and a part of its body.
async fn expect(
    at: &Listening,
    (method, url, headers, body): (&str, &str, &str, &str),
    status: u16,
    part: &str,
) {
    let (found, _, response) = ask(at, method, url, headers, body).await;
    let request = format!("{method} {url:.100} {headers}{body:.100}");
    assert!(found == status && response.contains(part), "{request}: {found} {response}");
}

/// Sends a request, and returns the status and the JSON of the response, which is null without a body.
async fn ask_json(at: &Listening, method: &str, url: &str, body: &str) -> (u16, Value) {
    let (status, _, body) = ask(at, method, url, "", body).await;
    (status, if body.is_empty() { Value::Null } else { serde_json::from_str(&body).unwrap() })
}

/// Runs a job, and returns its final status.
async fn run_job(at: &Listening, request: &str) -> Value {
    expect(at, ("post", "/v1/jobs", "", request), 202, "").await;
    loop {
        let (_, jobs) = ask_json(at, "get", "/v1/jobs", "").await;
        if jobs["jobs"][0]["state"] != "running" {
            return jobs["jobs"][0].clone();
        }
        tokio::task::yield_now().await;
    }
}
