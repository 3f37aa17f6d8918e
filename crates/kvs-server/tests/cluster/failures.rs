//! Nodes are killed, paused and restarted while clients write.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::cluster::Cluster;
use crate::load::Load;
use crate::until;

/// The number of acknowledged writes to wait for between two faults.
const SOME: u64 = 60;

#[test]
fn nodes_that_die_or_stand_still_cost_no_acknowledged_write() {
    let mut cluster = Cluster::start(5, &[]);
    let load = Load::start(2, &cluster.doors());
    load.goes_on(SOME);

    // Kill nodes, and restart one before and one after the others have detected the failure.
    cluster[1].kill();
    load.goes_on(SOME);
    cluster[1].start();
    load.goes_on(SOME);
    cluster[0].kill();
    cluster.wait_for(&[1, 2, 3, 4]);
    load.goes_on(SOME);
    cluster[0].start();
    cluster.wait_for_all();

    // Pause a node until all others have marked it down.
    for frozen in [3, 0] {
        cluster[frozen].freeze();
        let others: Vec<usize> = (0..5).filter(|n| *n != frozen).collect();
        cluster.wait_for(&others);
        load.goes_on(SOME);
        cluster[frozen].thaw();
        cluster.wait_for_all();
        load.goes_on(SOME);
    }

    let written = load.stop();
    written.is_read_through(&cluster.doors());
    cluster.is_unharmed();
}

#[test]
fn all_nodes_may_die_at_once() {
    let mut cluster = Cluster::start(5, &[]);
    let load = Load::start(2, &cluster.doors());
    load.goes_on(5 * SOME);
    let written = load.stop();
    for node in cluster.nodes_mut() {
        node.kill();
    }
    for node in cluster.nodes_mut() {
        node.spawn();
    }
    for node in cluster.nodes_mut() {
        node.served();
    }
    written.is_read_through(&cluster.doors());
    cluster.is_unharmed();
    written.is_read_through(&cluster.doors());
}

#[test]
fn nodes_that_are_told_to_stop_finish_what_they_do() {
    let mut cluster = Cluster::start(3, &[]);
    let load = Load::start(2, &cluster.doors());
    for n in [1, 0, 2] {
        load.goes_on(SOME);
        assert_eq!(cluster[n].terminate(), Some(0), "{}", cluster[n].log());
        load.goes_on(SOME);
        cluster[n].start();
        cluster.wait_for_all();
    }
    let written = load.stop();
    written.is_read_through(&cluster.doors());
    for node in cluster.nodes() {
        let log = node.log();
        for trouble in ["panicked", "aborted some requests", "could not be recorded", "unclean"] {
            assert!(!log.contains(trouble), "{trouble}:\n{log}");
        }
    }
    cluster.is_unharmed();
}

/// Requests in flight when a node dies may wait for it, but later ones must not. The best of three rounds counts,
/// because a busy machine can delay one round, whereas waiting for a dead node would delay all of them.
#[test]
fn no_request_waits_for_a_dead_node() {
    let mut cluster = Cluster::start(5, &[]);
    let slowest = [1, 3, 4].map(|victim| {
        let slowest = slowest_beside(&mut cluster, victim);
        cluster[victim].start();
        cluster.wait_for_all();
        slowest
    });
    assert!(slowest.iter().any(|it| *it < Duration::from_secs(1)), "{slowest:?}");
}

/// Keys per client.
const KEYS: usize = 500;

/// Kills a node, and returns the highest latency through the other nodes. The measurement lasts until all of them have
/// detected the failure, plus one request per key.
fn slowest_beside(cluster: &mut Cluster, victim: usize) -> Duration {
    let others: Vec<usize> = (0..5).filter(|n| *n != victim).collect();
    let (answers, stop) = (AtomicUsize::default(), AtomicBool::default());
    thread::scope(|scope| {
        let clients: Vec<_> = others
            .iter()
            .map(|n| {
                let (door, answers, stop) = (cluster[*n].addresses().resp, &answers, &stop);
                scope.spawn(move || times(*n, Client::new(door), answers, stop))
            })
            .collect();
        let are_at_work = || (answers.load(Ordering::Relaxed) > KEYS).then_some(());
        until(|| "the clients get no answers".to_owned(), are_at_work);
        cluster[victim].kill();
        let killed = Instant::now();
        cluster.wait_for(&others);
        stop.store(true, Ordering::Relaxed);
        let times = clients.into_iter().flat_map(|client| client.join().unwrap());
        times.filter(|(begun, _)| *begun >= killed).map(|(_, took)| took).max().unwrap()
    })
}

/// Returns the start time and latency of each request, including retries. After `stop` is set, sends one more request
/// per key.
fn times(
    name: usize,
    mut client: Client,
    answers: &AtomicUsize,
    stop: &AtomicBool,
) -> Vec<(Instant, Duration)> {
    let (mut times, mut left) = (Vec::new(), KEYS);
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
        until(
            || format!("{key} gets no answer"),
            || {
                if n % 2 == 0 {
                    client.put(&key, "value").ok()
                } else {
                    client.get(&key).ok().map(drop)
                }
            },
        );
        times.push((begun, begun.elapsed()));
        answers.fetch_add(1, Ordering::Relaxed);
    }
    times
}
