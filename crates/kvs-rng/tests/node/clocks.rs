//! A node whose clock is wrong.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Clock, SystemClock};
use kvs_core::testing::SkewedClock;
use kvs_core::{Dba, Key};
use kvs_rng::version::AHEAD_MAX;

use crate::entities::add;
use crate::support::{Machine, cluster, cluster_with, config, kill_all, until};

const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

/// Runs on one thread, so that the log can be captured.
#[tokio::test]
async fn a_clock_that_is_a_year_ahead_causes_no_damage() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    let writing = tracing_subscriber::fmt().with_ansi(false).with_writer(writer).finish();
    let _writing = tracing::subscriber::set_default(writing);
    let clock = Arc::<SkewedClock>::default();
    clock.skew(YEAR_MS);
    let set = |node, config: &mut kvs_rng::node::NodeConfig| {
        if node == 2 {
            config.env.clock = clock.clone();
        }
    };
    let mut machines = cluster_with(3, (3, 2, 2), set).await;

    // The last write wins, and a deleted key stays deleted.
    writes_follow_each_other(&machines, "ahead").await;
    for name in 0..10 {
        for expected in 0..3 {
            assert_eq!(add(&machines, &format!("counter {name}")).await, expected);
        }
    }
    // No timestamp follows the wrong clock, and the log names its node.
    for machine in &machines {
        let stamp = machine.node().ring().coordinator().replica().clock().now();
        let ahead_ms = stamp.ms().saturating_sub(SystemClock::default().now_ms());
        assert!(Duration::from_millis(ahead_ms) < AHEAD_MAX, "{ahead_ms}");
    }
    let warning = "clock skew: the member's system clock is 315";
    until("the skew is logged", async || {
        let said = std::fs::read_to_string(log.path()).unwrap();
        said.lines().any(|line| line.contains(warning) && line.contains("member=\"node 2\""))
    })
    .await;

    clock.skew(0);
    writes_follow_each_other(&machines, "right").await;
    machines[2].crash().await;
    writes_follow_each_other(&machines, "again").await;
    for name in 0..10 {
        assert_eq!(add(&machines, &format!("counter {name}")).await, 3);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_rows_are_dropped_only_up_to_a_time_that_a_majority_has_reached() {
    let horizon = |machine: &Machine| machine.store.expiry_horizon().unwrap().time_ms();
    let now = || SystemClock::default().now_ms();
    let (alone, started) = (Machine::start(config("alone", &[])).await, now());
    assert!(horizon(&alone) >= started);

    let mut machines = cluster(3, (3, 2, 2)).await;
    kill_all(&mut machines).await;
    machines[0].restart().await;
    assert_eq!(horizon(&machines[0]), 0);
    machines[1].restart().await;
    let restarted = now();
    until("the horizon advances", async || horizon(&machines[0]) > restarted).await;
}

/// Checks for each pair of writers that every node reads the later write.
async fn writes_follow_each_other(machines: &[Machine], name: &str) {
    for first in 0..machines.len() {
        for last in (0..machines.len()).filter(|last| *last != first) {
            let (key, deleted) =
                (format!("{name} {first} {last}"), format!("no {name} {first} {last}"));
            machines[first].put(&key, "first").await;
            machines[last].put(&key, "last").await;
            machines[first].put(&deleted, "first").await;
            machines[last].node().ring().delete(&Key::from(deleted.as_str())).await.unwrap();
            for machine in machines {
                assert_eq!(
                    machine.get(&key).await.unwrap().as_deref(),
                    Some(&b"last"[..]),
                    "{key}"
                );
                assert_eq!(machine.get(&deleted).await.unwrap(), None, "{deleted}");
            }
        }
    }
}
