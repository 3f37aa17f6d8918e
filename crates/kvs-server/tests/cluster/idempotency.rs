//! Writes with an `ID` count once at every node, after failovers, restarts and a rebalance.

use std::net::SocketAddr;

use redis::{Pipeline, RedisResult, Value, pipe};

use crate::client::connect;
use crate::cluster::Cluster;
use crate::{retry, until_some};

/// The number of hash tags, so that the keys are spread over several buckets.
const GROUPS: usize = 8;

/// Returns the writes of one round, each as a pipeline whose last reply counts.
fn writes(round: usize) -> Vec<Pipeline> {
    let id = format!("round {round}");
    let of_group = |group| {
        let key = |name| format!("{{{group}}}{name}");
        let [mut feed, mut board, mut transaction] = [pipe(), pipe(), pipe()];
        feed.cmd("FEED.ADD").arg(key("feed")).arg("goal").arg("ID").arg(&id);
        board.cmd("LEADERBOARD.ADD").arg(key("board")).arg("ann").arg(1).arg("ID").arg(&id);
        transaction.cmd("MULTI").cmd("INCR").arg(key("a")).cmd("INCR").arg(key("b"));
        transaction.cmd("EXEC").arg("ID").arg(&id);
        [feed, board, transaction]
    };
    (0..GROUPS).flat_map(of_group).collect()
}

fn send(address: SocketAddr, write: &Pipeline) -> RedisResult<Value> {
    write.query::<Vec<Value>>(&mut connect(address, 0)?)?.pop().unwrap().extract_error()
}

/// Sends the writes of `round`, retrying after any error, and asserts that each is the `round`th on its keys.
fn assert_round(address: SocketAddr, round: usize) {
    let count = || Value::Int(round.try_into().unwrap());
    let score = Value::BulkString(round.to_string().into());
    let expected = [count(), score, Value::Array(vec![count(), count()])];
    for (write, expected) in writes(round).iter().zip(expected.iter().cycle()) {
        let reply = retry(&format!("round {round} at {address}"), || send(address, write));
        assert_eq!(reply, *expected, "round {round} at {address}");
    }
}

#[test]
fn ids_survive_failovers_restarts_and_a_rebalance() {
    let mut cluster = Cluster::start(3, &[]);
    // Every node is killed once, so every key loses its owner.
    for victim in 0..3 {
        let (addresses, round) = (cluster.resp_addrs(), victim + 1);
        assert_round(addresses[victim], round);
        cluster[victim].kill();
        for earlier in 1..=round {
            assert_round(addresses[(victim + 1) % 3], earlier);
        }
        cluster.start_node(victim);
    }

    cluster.join("n3");
    cluster.wait_for_rebalance();
    for address in cluster.resp_addrs() {
        assert_round(address, 1);
    }
    // The retries have added nothing.
    let newest = cluster.resp_addrs()[3];
    assert_round(newest, 4);

    let mut other = pipe();
    other.cmd("FEED.ADD").arg("{0}feed").arg("card").arg("ID").arg("round 1");
    let is_refused = |error: &redis::RedisError| error.to_string().contains("already used");
    until_some("other arguments are not refused", || send(newest, &other).err().filter(is_refused));
}
