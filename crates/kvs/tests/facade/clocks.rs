//! Keys with a TTL, boards and feeds while clocks are wrong.

use std::sync::Arc;
use std::time::Duration;

use kvs::board::{Cycle, Rules};
use kvs::cluster::Quorum;
use kvs::env::{Clock, SystemClock};
use kvs::{ClusterConfig, Condition, Expiry, ExpiryCondition, Kvs};
use kvs_core::testing::SkewedClock;
use kvs_testkit::eventually as until;
use tempfile::{TempDir, tempdir};

use crate::nodes::node_config;

/// Enough keys for each node to own some.
const KEYS: usize = 24;
const HOUR: Expiry = Expiry::After(Duration::from_secs(3_600));
const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// A node that can be restarted, and its system clock.
struct Machine {
    config: ClusterConfig,
    clock: Arc<SkewedClock>,
    kvs: Option<Kvs>,
}

impl Machine {
    fn kvs(&self) -> &Kvs {
        self.kvs.as_ref().unwrap()
    }

    fn set_clock(&self, offset_ms: i64) {
        self.clock.skew(offset_ms);
    }

    /// Returns how far the node's time is ahead of the true time, to the nearest hour.
    fn hours_ahead(&self) -> i64 {
        let ahead_ms = self.kvs().now_ms().cast_signed() - true_ms().cast_signed();
        (ahead_ms + HOUR_MS / 2).div_euclid(HOUR_MS)
    }

    async fn start(&mut self) {
        // The previous run may still hold the directory and the port.
        until(async || {
            self.kvs = Kvs::cluster(self.config.clone()).await.ok();
            self.kvs.is_some()
        })
        .await;
        self.config.node.listen = self.kvs().node().unwrap().address();
    }

    async fn stop(&mut self) {
        self.kvs.take().unwrap().shutdown().await;
    }
}

fn true_ms() -> u64 {
    SystemClock::default().now_ms()
}

/// Starts a ring and waits until its nodes have compared clocks.
async fn ring(nodes: u8) -> (Vec<Machine>, TempDir) {
    let (dir, mut machines) = (tempdir().unwrap(), Vec::<Machine>::new());
    for node in 0..nodes {
        let clock = Arc::<SkewedClock>::default();
        let mut config = node_config(&dir.path().join(node.to_string()));
        let majority = nodes / 2 + 1;
        match machines.first() {
            Some(founder) => config.node.join = vec![founder.config.node.listen.to_string()],
            None => config.node.quorum = Some(Quorum { n: nodes, w: majority, r: majority }),
        }
        config.node.env.clock = clock.clone();
        let mut machine = Machine { config, clock, kvs: None };
        machine.start().await;
        machines.push(machine);
    }
    for machine in &machines {
        let node = machine.kvs().node().unwrap();
        until(async || (1..=true_ms()).contains(&node.env().clock.confirmed_ms())).await;
        until(async || node.ready().await.is_ok()).await;
    }
    (machines, dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_clock_at_one_node_destroys_no_key() {
    let (machines, _dir) = ring(3).await;
    let (kvs, clock) = (machines[0].kvs(), &machines[2].clock);
    let hash = |key: usize| kvs.hash::<u64>(format!("hash {key}"));
    let register = |key: usize| kvs.register::<u64>(format!("register {key}"));
    for key in 0..KEYS {
        until(async || hash(key).put("old", &1).await.is_ok()).await;
        until(async || hash(key).expire(HOUR, ExpiryCondition::Always).await.is_ok()).await;
    }
    // By this clock the hashes have expired, and a write would start them from scratch.
    clock.skew(DAY_MS);
    for key in 0..KEYS {
        until(async || hash(key).put("new", &2).await.is_ok()).await;
    }
    // By this clock, a new key would expire yesterday.
    clock.skew(-DAY_MS);
    for key in 0..KEYS {
        until(async || register(key).set_until(&3, Condition::Always, HOUR).await.is_ok()).await;
    }
    clock.skew(0);
    for key in 0..KEYS {
        let read = async || Some((hash(key).len().await.ok()?, register(key).get().await.ok()?));
        until(async || {
            read().await.map(|found| assert_eq!(found, (2, Some(3)), "{key}")).is_some()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_ahead_while_another_is_down_changes_nothing() {
    let (mut machines, _dir) = ring(3).await;
    let (kvs, rules) = (machines[0].kvs().clone(), Rules::default().periods([Cycle::Monthly]));
    let board = |key: usize| kvs.existing_board::<String, i64>(format!("board {key}"));
    let hash = |key: usize| kvs.hash::<u64>(format!("hash {key}"));
    for key in 0..KEYS {
        until(async || board(key).declare(&rules).await.is_ok()).await;
        until(async || hash(key).put("old", &1).await.is_ok()).await;
        until(async || hash(key).expire(HOUR, ExpiryCondition::Always).await.is_ok()).await;
    }
    machines[1].stop().await;
    machines[2].stop().await;
    machines[2].set_clock(100 * DAY_MS);
    machines[2].start().await;
    let through = machines[2].kvs();
    for key in 0..KEYS {
        let wrong = through.existing_board::<String, i64>(format!("board {key}"));
        until(async || wrong.top(1).await.is_ok()).await;
        until(async || hash(key).put("new", &2).await.is_ok()).await;
        until(async || hash(key).len().await.map(|len| assert_eq!(len, 2)).is_ok()).await;
        let is_on_time = |starts_ms| assert!(starts_ms <= true_ms());
        until(async || board(key).top(1).await.map(|it| is_on_time(it.period.starts_ms)).is_ok())
            .await;
    }
    assert_eq!(machines[2].hours_ahead(), 0);

    // Two nodes that agree are enough to close a period.
    machines[0].set_clock(100 * DAY_MS);
    let is_closed = async || Some(board(0).top(1).await.ok()?.period.starts_ms > true_ms());
    until(async || is_closed().await == Some(true)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn time_goes_back_only_with_a_reset() {
    for nodes in [1, 3] {
        let (mut machines, _dir) = ring(nodes).await;
        let (last, short) = (machines.len() - 1, Expiry::After(Duration::from_millis(1)));
        let lock = |machine: &Machine| machine.kvs().register::<u64>("lock");
        until(async || lock(&machines[0]).set_until(&1, Condition::Always, short).await.is_ok())
            .await;
        until(async || matches!(lock(&machines[0]).get().await, Ok(None))).await;

        for is_restarted in [false, true] {
            if is_restarted {
                for machine in &mut machines {
                    machine.stop().await;
                }
                for machine in &mut machines {
                    machine.start().await;
                }
            }
            for machine in &machines {
                machine.set_clock(-DAY_MS);
            }
            for machine in &machines {
                let clock = &machine.kvs().node().unwrap().env().clock;
                let has_noticed = || clock.confirmed_ms() < true_ms() - HOUR_MS.cast_unsigned();
                until(async || clock.is_confirmed() && has_noticed()).await;
                assert_eq!(machine.hours_ahead(), 0);
                until(async || lock(machine).get().await.map(|it| assert_eq!(it, None)).is_ok())
                    .await;
                until(async || machine.kvs().put("record", &1).await.is_ok()).await;
            }
        }

        // A node that is down during the reset doesn't bring the old time back.
        machines[last].stop().await;
        if nodes == 1 {
            machines[last].start().await;
        }
        assert!(machines[0].kvs().reset_clock().await.unwrap() <= 2);
        if nodes > 1 {
            machines[last].start().await;
        }
        for machine in &machines {
            until(async || machine.hours_ahead() == -24).await;
            until(async || machine.kvs().put("record", &2).await.is_ok()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_store_continues_at_its_saved_time() {
    // Only a node takes another system clock, so it writes the file.
    let (mut machines, dir) = ring(1).await;
    machines[0].set_clock(DAY_MS);
    machines[0].stop().await;
    let path = dir.path().join("embedded");
    drop(Kvs::open(&path).await.unwrap());
    let is_ahead = |kvs: &Kvs| kvs.now_ms() > true_ms() + HOUR_MS.cast_unsigned();
    until(async || {
        std::fs::copy(dir.path().join("0/CLOCK"), path.join("CLOCK")).unwrap();
        is_ahead(&Kvs::open(&path).await.unwrap())
    })
    .await;
    Kvs::open(&path).await.unwrap().reset_clock().await.unwrap();
    assert!(!is_ahead(&Kvs::open(&path).await.unwrap()));
}
