//! Nodes are killed, paused and restarted while clients write.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use kvs_testkit::StopOnDrop;

use crate::client::Client;
use crate::cluster::{Cluster, start_together};
use crate::load::Load;
use crate::node::Node;
use crate::{retry, until_true};

/// The number of acknowledged writes to wait for between two faults.
const WRITES_PER_STEP: u64 = 60;

#[test]
fn all_nodes_may_die_at_once() {
    let mut cluster = Cluster::start(5, &[]);
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(5 * WRITES_PER_STEP);
    let written = load.stop();
    cluster.nodes_mut().iter_mut().for_each(Node::kill);
    start_together(cluster.nodes_mut());
    written.assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
    written.assert_readable_on(&cluster.resp_addrs());
}

#[test]
fn a_rolling_restart_shuts_each_node_down_cleanly() {
    let mut cluster = Cluster::start(3, &[]);
    let load = Load::start(2, &cluster.resp_addrs());
    for n in [1, 0, 2] {
        load.wait_for_progress(WRITES_PER_STEP);
        assert_eq!(cluster[n].terminate(), Some(0), "{}", cluster[n].log());
        load.wait_for_progress(WRITES_PER_STEP);
        cluster.start_node(n);
    }
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    for node in cluster.nodes() {
        let log = node.log();
        for trouble in [
            "panicked",
            "aborted some requests",
            "aborting connections",
            "could not be recorded",
            "unclean",
        ] {
            assert!(!log.contains(trouble), "{trouble}:\n{log}");
        }
    }
    cluster.assert_healthy();
}

/// Requests in flight when a node dies may wait for it, but later ones must not. Waiting would last until the
/// gather timeout of 3 s, so every round must stay well below that. A shorter but regular delay shows in the best round.
#[test]
fn no_request_waits_for_a_dead_node() {
    let mut cluster = Cluster::start(5, &[]);
    let slowest = [1, 3, 4].map(|victim| {
        let slowest = max_latency_after_killing(&mut cluster, victim);
        cluster.start_node(victim);
        slowest
    });
    assert!(slowest.iter().all(|it| *it < Duration::from_secs(2)), "{slowest:?}");
    assert!(slowest.iter().any(|it| *it < Duration::from_secs(1)), "{slowest:?}");
}

/// Keys per client.
const KEYS: usize = 100;

/// Kills a node, and returns the highest latency through the other nodes. The measurement lasts until all of them have
/// detected the failure, plus one request per key.
fn max_latency_after_killing(cluster: &mut Cluster, victim: usize) -> Duration {
    let others: Vec<usize> = (0..5).filter(|n| *n != victim).collect();
    let (replies, stop) = (AtomicUsize::default(), AtomicBool::default());
    thread::scope(|scope| {
        let clients: Vec<_> = others
            .iter()
            .map(|n| {
                let (addr, replies, stop) = (cluster[*n].addresses().resp, &replies, &stop);
                scope.spawn(move || latencies(*n, Client::new(addr), replies, stop))
            })
            .collect();
        // Stop the clients even if a wait panics.
        let stop = StopOnDrop(&stop);
        until_true("the clients get no replies", || replies.load(Ordering::Relaxed) > KEYS);
        cluster[victim].kill();
        let killed = Instant::now();
        cluster.wait_for(&others);
        drop(stop);
        let latencies = clients.into_iter().flat_map(|client| client.join().unwrap());
        latencies.filter(|(begun, _)| *begun >= killed).map(|(_, took)| took).max().unwrap()
    })
}

/// Returns the start time and latency of each request, including retries. After `stop` is set, sends one more request
/// per key.
fn latencies(
    name: usize,
    mut client: Client,
    replies: &AtomicUsize,
    stop: &AtomicBool,
) -> Vec<(Instant, Duration)> {
    let (mut latencies, mut left) = (Vec::new(), KEYS);
    for n in 0.. {
        if stop.load(Ordering::Relaxed) {
            if left == 0 {
                break;
            }
            left -= 1;
        }
        let key = format!("{name}-{}", n % KEYS);
        let begun = Instant::now();
        // A write that was in flight to the dead node has an unknown outcome, so retry it.
        retry(&format!("{key} gets no reply"), || {
            if n % 2 == 0 { client.put(&key, "value") } else { client.get(&key).map(drop) }
        });
        latencies.push((begun, begun.elapsed()));
        replies.fetch_add(1, Ordering::Relaxed);
    }
    latencies
}
