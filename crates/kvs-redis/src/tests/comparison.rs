//! Sends the same requests, often random ones, to this server and to a real Redis server.

use kvs::env::{Random, SeededRandom};
use kvs_testkit::{Need, skip};

use super::*;

/// A seeded source of choices. The seed is `BOLERO_RANDOM_SEED`, as for the other randomized tests.
pub(super) struct Choices {
    pub(super) seed: u64,
    random: SeededRandom,
}

impl Choices {
    pub(super) fn new() -> Self {
        let seed = std::env::var("BOLERO_RANDOM_SEED").ok().and_then(|seed| seed.parse().ok());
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
    _running: (Listening, Redis),
}

impl Servers {
    /// Serves `kvs` and starts Redis. If Redis isn't installed, reports the skipped test and returns `None`.
    pub(super) async fn start(kvs: Kvs) -> Option<Self> {
        let redis = Redis::start().await?;
        let listening = start(server_of(kvs, RedisStrings::Entity, None)).await;
        let ours = Raw::connect(&listening).await;
        let theirs = Raw(TcpStream::connect(redis.address).await.unwrap());
        Some(Self { ours, theirs, _running: (listening, redis) })
    }

    /// Like [`start`](Self::start), but also skips the test for versions other than 7.0, whose replies differ.
    pub(super) async fn start_with_redis_7_0(kvs: Kvs) -> Option<Self> {
        let mut servers = Self::start(kvs).await?;
        if !servers.has_redis_7_0().await {
            skip(Need::Redis, "redis-server 7.0 is required");
            return None;
        }
        Some(servers)
    }

    pub(super) async fn has_redis_7_0(&mut self) -> bool {
        self.theirs.replies_to("INFO server\r\n").await.contains("redis_version:7.0.")
    }

    /// Sends `requests` to both, and returns our replies and those of Redis.
    pub(super) async fn send(&mut self, requests: &str) -> (String, String) {
        (self.ours.replies_to(requests).await, self.theirs.replies_to(requests).await)
    }
}
