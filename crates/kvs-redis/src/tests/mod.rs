//! Tests of the server over real sockets, and their helpers.

mod acl;
mod announced_version;
mod backpressure;
mod bitmaps;
mod blocking;
mod boards;
mod clients;
mod cluster;
mod comparison;
mod cross_bucket;
mod database_0;
mod databases;
mod diagnostics;
mod differential;
mod dump;
mod entities;
mod feed_entries;
mod files;
#[cfg(feature = "search")]
mod ft;
#[cfg(feature = "search")]
mod ft_grammar;
mod geo;
mod hot_keys;
mod hyperloglog;
mod idempotency;
mod keyspace;
mod large_keys;
mod leagues;
mod lifecycle;
mod limits;
mod lists_and_sets;
mod multi_key;
mod nodes;
mod notifications;
mod permissions;
mod pipelines;
mod pubsub;
mod remote;
mod remote_transactions;
mod replay;
mod routing;
mod scripts;
#[cfg(feature = "search")]
mod search;
mod sentinel;
mod shapes;
mod shutdown;
mod standby;
mod stream;
mod timelines;
mod tools;
mod tracking;
mod transactions;
mod wire;
mod zset;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use kvs::env::Env;
use kvs::{ClusterConfig, Kvs};
use kvs_frontend::parse::secret::Secret;
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::Node;
use kvs_testkit::eventually;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, RedisResult};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::call::Server;
use crate::connection::listener::{Listening, listen};
use crate::state::Records;

pub(super) use self::comparison::Redis;

/// A generous timeout for things that should happen immediately.
const SOON: Duration = Duration::from_secs(60);

/// Returns a server on an empty in-memory store.
pub(super) fn server(password: Option<&str>) -> Server {
    let password = password.map(Secret::from);
    server_of(Kvs::memory(), RedisStrings::Entity, password)
}

/// Returns a server without a password, whose strings are entities of `kvs`.
fn entity_server(kvs: Kvs) -> Server {
    server_of(kvs, RedisStrings::Entity, None)
}

fn server_of(kvs: Kvs, strings: RedisStrings, password: Option<Secret>) -> Server {
    Server::new(kvs, strings, Arc::new(StubNode), password, Env::system())
}

/// Starts a single-node cluster.
async fn node_in(directory: &Path) -> Kvs {
    Kvs::cluster(node_config(directory)).await.unwrap()
}

/// Configures a node with few buckets, which keep scans and rebalances quick.
fn node_config(directory: &Path) -> ClusterConfig {
    let mut config = ClusterConfig::new(directory, "127.0.0.1:0".parse().unwrap());
    config.node.hashing = Some(kvs::cluster::Hashing::new(32, 64).unwrap());
    config
}

/// Returns a server whose strings are stored in `records`.
fn server_on(records: impl Records) -> Server {
    let mut server = server_of(Kvs::memory(), RedisStrings::Ring, None);
    server.records = Arc::new(records);
    server
}

/// A node that is always ready and healthy.
struct StubNode;

impl Node for StubNode {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        async { Ok(()) }.boxed()
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        async { json!({ "state": "healthy" }) }.boxed()
    }
}

pub(super) async fn start(server: Server) -> Listening {
    listen("127.0.0.1:0".parse().unwrap(), Arc::new(server)).await.unwrap()
}

/// Starts `server`, and connects to it.
async fn start_connected(server: Server) -> (Listening, Raw) {
    let listening = start(server).await;
    let raw = Raw::connect(&listening).await;
    (listening, raw)
}

/// Connects a client library, with timeouts that tolerate a busy machine.
async fn client(url: &str) -> RedisResult<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(SOON))
        .set_response_timeout(Some(SOON));
    redis::Client::open(url)?.get_multiplexed_async_connection_with_config(&config).await
}

pub(super) async fn resp2(address: SocketAddr) -> MultiplexedConnection {
    client(&format!("redis://{address}")).await.unwrap()
}

async fn resp3(address: SocketAddr) -> MultiplexedConnection {
    client(&format!("redis://{address}/?protocol=resp3")).await.unwrap()
}

/// Lets a client library send the encoded requests of a Rust client.
async fn with_node_protocol(mut redis: MultiplexedConnection) -> MultiplexedConnection {
    query::<()>(&mut redis, &format!("RING.PROTOCOL {}", kvs::internal::PROTOCOL)).await;
    redis
}

async fn typed_client(listening: &Listening) -> Kvs {
    Kvs::connect([listening.address().to_string()], None).await.unwrap()
}

/// Builds a request whose arguments are separated by spaces.
pub(super) fn command_of(request: &str) -> Cmd {
    let mut command = Cmd::new();
    command.arg(Vec::from_iter(request.split(' ')));
    command
}

/// Sends a space-separated request and returns its reply, which must not be an error.
async fn query<T: FromRedisValue>(redis: &mut MultiplexedConnection, request: &str) -> T {
    let reply = command_of(request).query_async(redis).await;
    reply.unwrap_or_else(|error| panic!("{request}: {error}"))
}

/// Returns one field of each object in a list.
fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

/// Encodes a bulk string.
fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

/// Encodes an array of bulk strings, as a request or a reply.
fn array(words: &[&str]) -> String {
    format!("*{}\r\n{}", words.len(), words.iter().map(|word| bulk(word)).collect::<String>())
}

/// A raw TCP connection.
struct Raw(TcpStream);

impl Raw {
    async fn connect(listening: &Listening) -> Self {
        Self::connect_to(listening.address()).await
    }

    /// Lets the connection send the encoded requests of a Rust client.
    async fn with_node_protocol(mut self) -> Self {
        self.assert_reply(format!("RING.PROTOCOL {}\r\n", kvs::internal::PROTOCOL), "+OK\r\n")
            .await;
        self
    }

    async fn connect_to(address: SocketAddr) -> Self {
        Self(TcpStream::connect(address).await.unwrap())
    }

    async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        timeout(SOON, self.0.write_all(bytes.as_ref())).await.unwrap().unwrap();
    }

    /// Asserts that these exact bytes arrive next.
    async fn expect(&mut self, expected: impl AsRef<[u8]>) {
        let mut found = vec![0; expected.as_ref().len()];
        timeout(SOON, self.0.read_exact(&mut found)).await.unwrap().unwrap();
        assert_eq!(found.escape_ascii().to_string(), expected.as_ref().escape_ascii().to_string());
    }

    /// Asserts that these exact bytes arrive, and that the server then closes the connection.
    async fn expect_last(&mut self, expected: impl AsRef<[u8]>) {
        self.expect(expected).await;
        self.expect_end().await;
    }

    async fn expect_end(&mut self) {
        let mut rest = Vec::new();
        // A reset also counts as closed. It happens when the server closes with unread input.
        let _ = timeout(SOON, self.0.read_to_end(&mut rest)).await.unwrap();
        assert_eq!(rest.escape_ascii().to_string(), "");
    }

    /// Sends `bytes` and asserts that `expected` arrives.
    async fn assert_reply(&mut self, bytes: impl AsRef<[u8]>, expected: impl AsRef<[u8]>) {
        self.send(bytes).await;
        self.expect(expected).await;
    }

    /// Sends requests that semicolons separate, as one pipeline, and returns their replies.
    async fn run(&mut self, requests: &str) -> String {
        self.replies_to(&format!("{}\r\n", requests.replace("; ", "\r\n"))).await
    }

    /// Sends requests that must all succeed.
    async fn prepare(&mut self, requests: &str) {
        let replies = self.run(requests).await;
        assert!(!replies.lines().any(|line| line.starts_with('-')), "{requests}: {replies}");
    }

    async fn line(&mut self) -> String {
        let mut line = Vec::new();
        while !line.ends_with(b"\r\n") {
            line.push(timeout(SOON, self.0.read_u8()).await.unwrap().unwrap());
        }
        String::from_utf8_lossy(&line).trim_end().to_owned()
    }

    /// Reads one reply or push, and flattens it. Elements other than bulk strings keep their type's prefix.
    async fn words(&mut self) -> Vec<String> {
        let (mut words, mut left) = (Vec::new(), 1);
        while left > 0 {
            let line = self.line().await;
            match (line.as_bytes()[0], line[1..].parse::<usize>()) {
                (b'*' | b'>', Ok(length)) => left += length,
                (b'$', Ok(_)) => words.push(self.line().await),
                _ => words.push(line),
            }
            left -= 1;
        }
        words
    }

    /// Sends requests and returns all their replies.
    async fn replies_to(&mut self, requests: &str) -> String {
        const END: &str = "$3\r\nend\r\n";
        self.send(format!("{requests}ECHO end\r\n")).await;
        let mut replies = Vec::new();
        while !replies.ends_with(END.as_bytes()) {
            timeout(SOON, self.0.read_buf(&mut replies)).await.unwrap().unwrap();
        }
        let replies = String::from_utf8(replies).unwrap();
        replies.strip_suffix(END).unwrap().to_owned()
    }
}
