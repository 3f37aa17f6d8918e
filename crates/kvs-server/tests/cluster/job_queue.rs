//! A job queue and a lock in one database, while every node is killed in turn.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;

use kvs_testkit::StopOnDrop;
use redis::{Cmd, Connection, FromRedisValue, RedisResult, cmd};

use crate::client::Failover;
use crate::cluster::Cluster;
use crate::until_true;

const ACQUIRE: &str =
    "redis.call('SET', KEYS[1], ARGV[1], 'NX') return redis.call('GET', KEYS[1]) == ARGV[1]";
const RELEASE: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end";
/// Declares only one of its keys.
const FINISH: &str = "redis.call('SADD', 'done', ARGV[1]) redis.call('LREM', KEYS[1], 0, ARGV[1])";

/// Sends a command, which may fail only because of an outage.
fn send<T: FromRedisValue>(command: &Cmd, connection: &mut Connection) -> RedisResult<T> {
    command.query(connection).inspect_err(|error| {
        assert!(matches!(error.code(), None | Some("UNAVAILABLE" | "UNKNOWN")), "{error}");
    })
}

struct Client<'a>(Failover<'a>);

impl Client<'_> {
    fn retry<T: FromRedisValue>(&mut self, command: &Cmd) -> T {
        self.0.retry(|connection| send(command, connection))
    }

    fn script<T: FromRedisValue>(&mut self, script: &str, key: &str, argument: &str) -> T {
        self.retry(cmd("EVAL").arg(script).arg(1).arg(key).arg(argument))
    }

    /// Takes a job if one arrives, and finishes it under the lock.
    fn work(&mut self, holders: &AtomicUsize) -> Option<()> {
        let take = ["waiting", "active", "RIGHT", "LEFT", "0.05"];
        let job = self.retry::<Option<String>>(cmd("BLMOVE").arg(&take))?;
        until_true("the lock is never released", || self.script(ACQUIRE, "lock", &job));
        assert_eq!(holders.fetch_add(1, SeqCst), 0, "the lock has two holders");
        self.script::<()>(FINISH, "active", &job);
        holders.fetch_sub(1, SeqCst);
        self.script::<()>(RELEASE, "lock", &job);
        Some(())
    }
}

#[test]
fn every_acknowledged_job_is_done_and_no_lock_has_two_holders() {
    let mut cluster = Cluster::start(3, &[]);
    let nodes = cluster.resp_addrs();
    let client = |first| Client(Failover::new(&nodes, 1, first));
    let (holders, finished) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let is_stopped = AtomicBool::new(false);
    let run = |n: usize| {
        let (mut client, mut acknowledged) = (client(n), Vec::new());
        for job in (n..).step_by(nodes.len()).take_while(|_| !is_stopped.load(SeqCst)) {
            if client.0.attempt(|it| send::<()>(cmd("LPUSH").arg("waiting").arg(job), it)).is_ok() {
                acknowledged.push(job);
            }
            finished.fetch_add(usize::from(client.work(&holders).is_some()), SeqCst);
        }
        acknowledged
    };
    let wait_for_progress = || {
        let goal = finished.load(SeqCst) + 10;
        until_true("no jobs are done", || finished.load(SeqCst) >= goal);
    };
    let acknowledged: BTreeSet<_> = thread::scope(|scope| {
        let stop = StopOnDrop(&is_stopped);
        let workers: Vec<_> = (0..nodes.len()).map(|n| scope.spawn(move || run(n))).collect();
        for victim in 0..nodes.len() {
            wait_for_progress();
            cluster[victim].kill();
            wait_for_progress();
            cluster.start_node(victim);
        }
        drop(stop);
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });

    // A job whose reply was lost with a worker's connection is still active.
    let (mut client, requeue) = (client(0), ["active", "waiting"]);
    while client.retry::<Option<usize>>(cmd("RPOPLPUSH").arg(&requeue)).is_some() {}
    while client.work(&holders).is_some() {}
    let done: BTreeSet<usize> = client.retry(cmd("SMEMBERS").arg("done"));
    assert_eq!(acknowledged.difference(&done).next(), None);
}
