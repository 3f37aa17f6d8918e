//! Sends the same requests, often random ones, to this server and to a real Redis server.

use std::env;
use std::panic::AssertUnwindSafe;
use std::process::{Command, Stdio};

use kvs::env::{Random, SeededRandom};
use kvs_testkit::{Need, Process, skip};
use tokio::runtime::Runtime;

use super::*;

/// A `redis-server` process, killed on drop.
pub(crate) struct Redis {
    _process: Process,
    pub(crate) address: SocketAddr,
    _directory: tempfile::TempDir,
}

impl Redis {
    /// Starts the server. If Redis 7.2 isn't installed, reports the skipped test and returns `None`.
    pub(crate) async fn start() -> Option<Self> {
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap();
        drop(free);
        let directory = tempfile::tempdir().unwrap();
        // `cargo xtask test` sets the variable.
        let binary = env::var_os("TEST_REDIS_SERVER").unwrap_or_else(|| "redis-server".into());
        let started = Command::new(binary)
            .args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--save", ""])
            .arg("--dir")
            .arg(directory.path())
            // `SORT … ALPHA` compares text in this locale.
            .env("LC_ALL", "C")
            .stdout(Stdio::null())
            .spawn();
        let process = match started {
            Ok(child) => Process(child),
            Err(error) => {
                skip(Need::Redis, &format!("redis-server is required: {error}"));
                return None;
            }
        };
        eventually(async || TcpStream::connect(address).await.is_ok()).await;
        let info = Raw::connect_to(address).await.replies_to("INFO server\r\n").await;
        if !info.contains("redis_version:7.2.") {
            skip(Need::Redis, "redis-server 7.2 is required");
            return None;
        }
        Some(Self { _process: process, address, _directory: directory })
    }
}

/// Strips the key's type, which this server appends to Redis' `WRONGTYPE` message.
pub(super) fn as_in_redis(replies: String) -> String {
    let lines = replies.split_inclusive("\r\n").map(|line| match line.split_once(": ") {
        Some((text, _)) if text.starts_with("-WRONGTYPE") => format!("{text}\r\n"),
        _ => line.to_owned(),
    });
    lines.collect()
}

/// A seeded source of choices. The seed is `BOLERO_RANDOM_SEED`, as for the other randomized tests.
pub(super) struct Choices {
    pub(super) seed: u64,
    random: SeededRandom,
}

impl Choices {
    pub(super) fn new() -> Self {
        let seed = env::var("BOLERO_RANDOM_SEED").ok().and_then(|seed| seed.parse().ok());
        let seed = seed.unwrap_or_else(|| Env::system().random.next_u64());
        Self { seed, random: SeededRandom::new(seed) }
    }

    pub(super) fn below(&self, limit: usize) -> usize {
        self.random.next_u64() as usize % limit
    }

    /// Picks one of the alternatives, which are separated by `|`.
    pub(super) fn one_of(&self, alternatives: &str) -> String {
        let all: Vec<_> = alternatives.split('|').collect();
        all[self.below(all.len())].to_owned()
    }
}

/// Connections to this server and to Redis.
pub(super) struct Servers {
    ours: Raw,
    theirs: Raw,
    _running: (Option<Listening>, Redis),
}

impl Servers {
    /// Serves `kvs` and starts Redis. If Redis isn't installed, reports the skipped test and returns `None`.
    pub(super) async fn start(kvs: Kvs) -> Option<Self> {
        let listening = start(entity_server(kvs)).await;
        let mut servers = Self::connect(&listening).await?;
        servers._running.0 = Some(listening);
        Some(servers)
    }

    /// Like [`start`](Self::start), with a server that is already running.
    pub(super) async fn connect(listening: &Listening) -> Option<Self> {
        let redis = Redis::start().await?;
        let ours = Raw::connect(listening).await;
        let theirs = Raw::connect_to(redis.address).await;
        Some(Self { ours, theirs, _running: (None, redis) })
    }

    /// Sends `requests` to both, and returns our replies and those of Redis.
    pub(super) async fn send(&mut self, requests: &str) -> (String, String) {
        (self.ours.replies_to(requests).await, self.theirs.replies_to(requests).await)
    }
}

/// Asserts that an empty store and Redis give the same replies to each of `requests`, in order.
pub(super) async fn assert_as_in_redis(requests: &[&str]) {
    let Some(mut servers) = Servers::start(Kvs::memory()).await else { return };
    for request in requests {
        let (found, expected) = servers.send(&format!("{request}\r\n")).await;
        assert_eq!(found, expected, "{request}");
    }
}

/// [`Servers`] with a runtime of their own, for a fuzzer.
pub(super) struct BlockingServers {
    servers: AssertUnwindSafe<Servers>,
    runtime: Runtime,
}

impl BlockingServers {
    pub(super) fn start(kvs: impl Future<Output = Kvs>) -> Option<Self> {
        let runtime = Runtime::new().unwrap();
        let servers = runtime.block_on(async { Servers::start(kvs.await).await })?;
        Some(Self { servers: AssertUnwindSafe(servers), runtime })
    }

    pub(super) fn send(&mut self, requests: &str) -> (String, String) {
        self.runtime.block_on(self.servers.0.send(requests))
    }

    /// Asserts that both servers give the same replies.
    pub(super) fn compare(&mut self, requests: &str) {
        let (found, expected) = self.send(requests);
        assert_eq!(as_in_redis(found), expected, "{requests}");
    }
}
