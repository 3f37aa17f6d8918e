//! Pops of a Redis sorted set while its owner is killed.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use redis::{Client as Redis, Commands, Connection};

use crate::cluster::Cluster;
use crate::{TIMEOUT, until};

const QUEUES: usize = 16;
const JOBS: usize = 100;

fn connect(address: SocketAddr) -> Connection {
    let connection = Redis::open(format!("redis://{address}")).unwrap().get_connection().unwrap();
    connection.set_read_timeout(Some(TIMEOUT)).unwrap();
    connection
}

/// Pops until the queue is empty. Returns the jobs, and the number of pops whose outcome is unknown.
fn drain(address: SocketAddr, queue: usize, progress: &AtomicUsize) -> (Vec<usize>, usize) {
    let (mut connection, mut jobs, mut unknown) = (connect(address), Vec::new(), 0);
    loop {
        match connection.zpopmin::<_, Vec<(usize, f64)>>(queue, 1).as_deref() {
            Ok([]) => return (jobs, unknown),
            Ok([(job, _), ..]) => jobs.push(*job),
            Err(error) if error.code() == Some("UNKNOWN") => unknown += 1,
            Err(error) => assert_eq!(error.code(), Some("UNAVAILABLE"), "{error}"),
        }
        progress.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn pops_neither_lose_nor_repeat_members_when_the_owner_is_killed() {
    let mut cluster = Cluster::start(3, &["--buckets", "16"]);
    let address = cluster.resp_addrs()[0];
    let (mut connection, jobs) = (connect(address), Vec::from_iter((0..JOBS).map(|n| (n, n))));
    for queue in 0..QUEUES {
        until(
            || format!("queue {queue} can't be filled"),
            || connection.zadd_multiple::<_, _, _, usize>(queue, &jobs).ok(),
        );
    }
    let progress = &AtomicUsize::new(0);
    thread::scope(|scope| {
        let workers = (0..QUEUES).map(|queue| scope.spawn(move || drain(address, queue, progress)));
        let workers: Vec<_> = workers.collect();
        let has_started = || (progress.load(Ordering::Relaxed) > JOBS).then_some(());
        until(|| "the workers don't start".to_owned(), has_started);
        cluster[1].kill();
        for worker in workers {
            let (jobs, unknown) = worker.join().unwrap();
            assert_eq!(BTreeSet::from_iter(&jobs).len(), jobs.len(), "{jobs:?}");
            assert!(jobs.len() + unknown >= JOBS, "{unknown} unknown pops, and {jobs:?}");
        }
    });
}
