//! Keys with a TTL on a ring in which one node's clock is wrong.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use kvs::cluster::Quorum;
use kvs::env::{Clock, SystemClock};
use kvs::{ClusterConfig, Condition, Expiry, ExpiryCondition, Kvs};
use tempfile::{TempDir, tempdir};
use tokio::time::{sleep, timeout};

/// Enough keys for each node to own some.
const KEYS: usize = 24;
const HOUR: Expiry = Expiry::After(Duration::from_secs(3_600));
const DAY_MS: i64 = 86_400_000;

/// The system clock plus an offset.
#[derive(Default)]
struct Skewed {
    system: SystemClock,
    offset_ms: AtomicI64,
}

impl Clock for Skewed {
    fn now_ms(&self) -> u64 {
        self.system.now_ms().saturating_add_signed(self.offset_ms.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(600), waiting).await.unwrap();
}

/// Starts three nodes and waits until they have compared clocks. Also returns the last node's clock.
async fn ring() -> (Vec<Kvs>, Arc<Skewed>, TempDir) {
    let (dir, clock) = (tempdir().unwrap(), Arc::<Skewed>::default());
    let mut nodes: Vec<Kvs> = Vec::new();
    for node in 0..3 {
        let listen = "127.0.0.1:0".parse().unwrap();
        let mut config = ClusterConfig::new(dir.path().join(node.to_string()), listen);
        match nodes.first() {
            Some(founder) => config.node.join = vec![founder.node().unwrap().address().to_string()],
            None => config.node.quorum = Some(Quorum { n: 3, w: 2, r: 2 }),
        }
        if node == 2 {
            config.node.env.clock = clock.clone();
        }
        nodes.push(Kvs::cluster(config).await.unwrap());
    }
    until(async || nodes[2].node().unwrap().env().clock.confirmed_ms() > 0).await;
    for kvs in &nodes {
        until(async || kvs.node().unwrap().ready().await.is_ok()).await;
    }
    (nodes, clock, dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_clock_at_one_node_destroys_no_key() {
    let (nodes, clock, _dir) = ring().await;
    let hash = |key: usize| nodes[0].hash::<u64>(format!("hash {key}"));
    let register = |key: usize| nodes[0].register::<u64>(format!("register {key}"));
    for key in 0..KEYS {
        until(async || hash(key).put("old", &1).await.is_ok()).await;
        until(async || hash(key).expire(HOUR, ExpiryCondition::Always).await.is_ok()).await;
    }
    // By this clock the hashes have expired, and a write would start them from scratch.
    clock.offset_ms.store(DAY_MS, Ordering::SeqCst);
    for key in 0..KEYS {
        until(async || hash(key).put("new", &2).await.is_ok()).await;
    }
    // By this clock, a new key would expire yesterday.
    clock.offset_ms.store(-DAY_MS, Ordering::SeqCst);
    for key in 0..KEYS {
        until(async || register(key).set_until(&3, Condition::Always, HOUR).await.is_ok()).await;
    }
    clock.offset_ms.store(0, Ordering::SeqCst);
    for key in 0..KEYS {
        let read = async || Some((hash(key).len().await.ok()?, register(key).get().await.ok()?));
        until(async || {
            read().await.map(|found| assert_eq!(found, (2, Some(3)), "{key}")).is_some()
        })
        .await;
    }
}
