//! The stamps of entries, when clocks are wrong or jump.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};

use kvs_core::env::SteadyClock;

use super::*;
use crate::layout::Shipping;

const NAME: &str = "counter";
const HOUR_MS: i64 = 3_600_000;

/// What a node takes for the time of a majority.
struct NodeClock {
    correct: Arc<dyn Clock>,
    ahead_ms: AtomicI64,
    is_confirmed: AtomicBool,
}

impl NodeClock {
    fn set(&self, ahead_ms: i64, is_confirmed: bool) {
        self.ahead_ms.store(ahead_ms, SeqCst);
        self.is_confirmed.store(is_confirmed, SeqCst);
    }
}

impl Clock for NodeClock {
    fn now_ms(&self) -> u64 {
        self.correct.now_ms().saturating_add_signed(self.ahead_ms.load(SeqCst))
    }

    fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(SeqCst)
    }

    fn monotonic(&self) -> Duration {
        self.correct.monotonic()
    }
}

/// Starts three nodes that ship their logs, each with its own clock.
async fn shipping() -> (Arc<Cluster>, Vec<Arc<NodeClock>>) {
    let layout = ring_of(3, BUCKETS, "3,2,2".parse().unwrap());
    let on = Shipping { chain: 1, is_on: true, ..Shipping::default() };
    let layout = layout.with_shipping(layout.shipping(), &on).unwrap();
    let (cluster, mut clocks) = (Cluster::on(layout, 3, 1, Duration::ZERO).await, Vec::new());
    for n in 0..3 {
        clocks.push(restart(&cluster, n).await);
    }
    (cluster, clocks)
}

/// Restarts a node with a correct clock, which knows nothing of the previous run.
async fn restart(cluster: &Cluster, n: usize) -> Arc<NodeClock> {
    cluster.kill(n, false);
    let (node, world, correct) = (cluster.ids[n], cluster.world.clone(), cluster.env.clock.clone());
    let clock = Arc::new(NodeClock { correct, ahead_ms: 0.into(), is_confirmed: true.into() });
    let steady = Arc::new(SteadyClock::new(clock.clone()));
    let env = Env { clock: steady.clone(), random: cluster.env.random.clone() };
    let router = Arc::new(Router { me: node, env: env.clone(), world });
    *cluster.starts.lock() += 1;
    let incarnation = Incarnation(*cluster.starts.lock());
    let (is_sound, read_lease) = (Box::new(|| true), Duration::ZERO);
    let start = Start { node, incarnation, may_have_lost: false, is_sound, read_lease };
    let logs = Logs::open(&cluster.stores[n], start, router.clone(), router, env).await.unwrap();
    logs.limit_retention(RETAINED_BYTES_MAX);
    logs.share_ring_time(steady, Box::new(|| None)).await.unwrap();
    cluster.world.nodes.lock().insert(node, logs);
    clock
}

/// Increments a counter at its owner. Returns that node, and the stamp of the entry.
async fn write(cluster: &Cluster, name: &str) -> (usize, u64) {
    let (bucket, until) = (cluster.layout.bucket_of(name.as_bytes()), Instant::now() + PATIENCE);
    loop {
        for n in cluster.replicas(name) {
            let Some(logs) = cluster.logs(n) else { continue };
            if add_at(&logs, name, &CallOptions::default()).await.is_ok() {
                logs.driver.written(bucket).await;
                let entries = format::entries(&logs.driver.rows, bucket, (0, u64::MAX), 1 << 20);
                let last = entries.await.unwrap().pop().unwrap();
                return (n, last.payload.unwrap().stamp_ms().unwrap());
            }
        }
        assert!(Instant::now() < until, "{name} could not be incremented");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_time_dates_no_write() {
    for ahead_ms in [-HOUR_MS, HOUR_MS] {
        let ((cluster, clocks), options) = (shipping().await, CallOptions::default());
        let (owner, _) = write(&cluster, NAME).await;
        let logs = cluster.logs(owner).unwrap();
        clocks[owner].set(ahead_ms, false);
        sleep(Duration::from_secs(1)).await;

        let added = add_at(&logs, NAME, &options).await.map(drop);
        let flushed = logs.entities().cluster().flush(NAME.as_bytes(), &options).await;
        for error in [added, flushed].map(Result::unwrap_err) {
            assert!(error.is_retryable() && error.outcome() == Outcome::NotApplied, "{error}");
            assert!(error.to_string().contains("correct the clocks"), "{error}");
        }
        assert_eq!(read_at(&logs, NAME, &options).await.unwrap(), 1);
        assert!(logs.driver.stamps.next() < cluster.env.clock.now_ms());

        clocks[owner].set(0, true);
        let begun_ms = cluster.env.clock.now_ms();
        let (_, stamp_ms) = write(&cluster, NAME).await;
        assert!((begun_ms..=cluster.env.clock.now_ms()).contains(&stamp_ms));
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_backup_writes_need_no_confirmed_time() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for n in 0..3 {
        restart(&cluster, n).await.set(0, false);
    }
    assert_eq!(cluster.add(0, NAME).await, 0);
}

/// The owner of a bucket writes at a time that only it has reached, and stops. The next owner reads that write, and another bucket
/// gets one that depends on it. Returns whether the stamps are in that order.
async fn is_causal_after_a_failover(ahead_ms: i64, restarts: bool) -> bool {
    let (cluster, clocks) = shipping().await;
    let names = names(&cluster, 2);
    let (owner, _) = write(&cluster, &names[0]).await;
    clocks[owner].set(ahead_ms, true);
    let (_, first_ms) = write(&cluster, &names[0]).await;
    assert!(first_ms > cluster.env.clock.now_ms());
    cluster.kill(owner, true);
    for n in (0..3).filter(|n| restarts && *n != owner) {
        restart(&cluster, n).await;
    }
    let (_, second_ms) = write(&cluster, &names[0]).await;
    let (_, third_ms) = write(&cluster, &names[1]).await;
    first_ms <= second_ms && second_ms <= third_ms
}

#[tokio::test(start_paused = true)]
async fn stamps_stay_causal_if_the_owner_changes_during_a_jump() {
    assert!(is_causal_after_a_failover(HOUR_MS, false).await);
}

#[tokio::test(start_paused = true)]
async fn stamps_stay_causal_across_a_restart() {
    for ahead_ms in [HOUR_MS, 50_000] {
        assert!(is_causal_after_a_failover(ahead_ms, true).await, "{ahead_ms}");
    }
}
