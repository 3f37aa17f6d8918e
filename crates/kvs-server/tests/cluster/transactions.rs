//! Transactions sent to any node.

use redis::{Connection, FromRedisValue, Pipeline, Value, cmd, pipe};

use crate::client::connect;
use crate::cluster::Cluster;
use crate::retry;
use crate::support::assert_contains;

/// Executes a transaction, with retries: a node that has just started may not be connected to its peers yet.
fn execute<T: FromRedisValue>(step: &Pipeline, connection: &mut Connection) -> T {
    retry("the transaction keeps failing", || step.query(connection))
}

#[test]
fn every_node_accepts_transactions_on_any_keys() {
    let cluster = Cluster::start(3, &["--buckets", "1"]);
    let mut connections: Vec<_> =
        cluster.resp_addrs().into_iter().map(|addr| connect(addr, 0).unwrap()).collect();
    for n in 0..6_usize {
        let (number, name) = (n as u64 + 1, format!("name {n}"));
        let mut step = pipe();
        step.atomic().cmd("INCR").arg("goals").cmd("FEED.ADD").arg("match").arg("goal");
        step.cmd("LEADERBOARD.ADD").arg("table").arg("ann").arg(1);
        step.cmd("SET").arg(&name).arg("here").cmd("GET").arg(&name);
        let done: (u64, u64, String, String, String) = execute(&step, &mut connections[n % 3]);
        assert_eq!(done, (number, number, number.to_string(), "OK".into(), "here".into()));
        let renamed: String =
            cmd("RENAME").arg(&name).arg("renamed").query(&mut connections[(n + 1) % 3]).unwrap();
        assert_eq!(renamed, "OK");
    }

    // One client watches a key, and another changes it through a different node.
    for n in 0..3 {
        for is_changed in [false, true] {
            let _: () = cmd("WATCH").arg("goals").query(&mut connections[n]).unwrap();
            if is_changed {
                let _: u64 = cmd("INCR").arg("goals").query(&mut connections[(n + 1) % 3]).unwrap();
            }
            let mut step = pipe();
            step.atomic().cmd("GET").arg("goals");
            let done: Option<Vec<Value>> = step.query(&mut connections[n]).unwrap();
            assert_eq!(done.is_none(), is_changed);
        }
    }
}

#[test]
fn a_command_on_several_keys_needs_no_hash_tag() {
    let cluster = Cluster::start(3, &[]);
    let mut connection = connect(cluster.resp_addrs()[0], 0).unwrap();
    let set = |key: fn(u64) -> String| {
        let mut set = cmd("MSETNX");
        for n in 0..10 {
            set.arg(key(n)).arg(n);
        }
        set
    };
    let mut step = pipe();
    step.add_command(set(|n| format!("{{match}}{n}")));
    assert_eq!(execute::<(u64,)>(&step, &mut connection), (1,));
    for is_set in [true, false] {
        assert_eq!(set(|n| format!("match {n}")).query::<bool>(&mut connection).unwrap(), is_set);
    }
}

#[test]
fn moving_database_0_keeps_transactions_working_after_a_join() {
    let mut cluster = Cluster::start_single();
    let mut step = pipe();
    step.atomic();
    for key in ["a", "b", "c", "d"] {
        step.cmd("INCR").arg(key);
    }
    let mut connection = connect(cluster.resp_addrs()[0], 0).unwrap();
    assert_eq!(execute::<Vec<u64>>(&step, &mut connection), [1; 4]);
    assert_contains(&cluster.run(&["ring", "plan", "join"]), &["(new)"]);

    assert_contains(&cluster.run(&["ring", "redis-database", "1", "--move"]), &["have moved"]);
    assert_contains(&cluster.run(&["ring", "status"]), &["0 moved to 1"]);
    assert_contains(&cluster.run(&["ring", "redis-database"]), &["database 1 as database 0"]);
    cluster.join("n1");
    cluster.wait_for_rebalance();
    let mut connection = connect(cluster.resp_addrs()[1], 0).unwrap();
    assert_eq!(execute::<Vec<u64>>(&step, &mut connection), [2; 4]);
}
