//! The manual's prize worker, on the Redis port of database 0.

use std::collections::HashMap;

use redis::{Commands, Connection, FromRedisValue, RedisResult, Value as Reply, cmd};
use serde_json::{Value, json};

use crate::client::Failover;
use crate::cluster::Cluster;
use crate::support::write;
use crate::{retry, until_true};

const BOARDS: [&str; 2] = ["league/1", "league/2"];
/// Each member's score, in the order of the seats, and whether that wins its cohort of two.
const MEMBERS: [(&str, u64, bool); 6] = [
    ("ann", 9, true),
    ("bob", 7, false),
    ("cid", 1, false),
    ("dan", 2, true),
    ("eve", 5, true),
    ("fay", 4, false),
];

fn field<T: FromRedisValue>(map: &Reply, name: &str) -> T {
    let fields: HashMap<String, Reply> = redis::from_redis_value_ref(map).unwrap();
    redis::from_redis_value_ref(&fields[name]).unwrap()
}

/// Pays each winner of the next closing its score. Returns whether there was such a closing.
fn pay_next(redis: &mut Connection) -> RedisResult<bool> {
    redis::transaction(redis, &["prizes/paid"], |redis, multi| {
        let paid: Option<u64> = redis.get("prizes/paid")?;
        let next = paid.unwrap_or(0) + 1;
        let entry: Option<String> = cmd("FEED.GET").arg("prizes").arg(next).query(redis)?;
        let Some(entry) = entry else { return Ok(Some(false)) };
        let closing: Value = serde_json::from_str(&entry).unwrap();
        for winner in closing["winners"].as_array().unwrap() {
            let wallet = format!("coins/{}", winner["member"].as_str().unwrap());
            multi.incr(wallet, winner["score"][0].as_u64().unwrap()).ignore();
        }
        let committed: Option<()> = multi.set("prizes/paid", next).ignore().query(redis)?;
        Ok(committed.map(|()| true))
    })
}

/// Repeats a CLI command until it succeeds.
fn run(cluster: &Cluster, words: &[&str]) {
    retry("the command keeps failing", || {
        let output = cluster.output(words);
        if output.status.success() { Ok(()) } else { Err(output) }
    });
}

#[test]
fn prizes_are_paid_once_when_the_consumer_restarts_and_owners_are_killed() {
    let mut cluster = Cluster::start(3, &[]);
    let mut lines = Vec::new();
    for board in BOARDS {
        let rules = "--columns xp --periods season --cohort 2 --closings prizes --winners 1";
        run(&cluster, &Vec::from_iter(format!("board declare {board} {rules}").split(' ')));
        for (member, score, _) in MEMBERS {
            lines.push(json!({ "board": board, "member": member, "score": score }).to_string());
        }
    }
    let file = write(cluster.directory(), "scores", lines.join("\n"));
    // Each node is killed in turn, so each key loses its owner.
    for (victim, season) in (0..3).zip(1_u64..) {
        let (addresses, id) = (cluster.resp_addrs(), season.to_string());
        let submit = ["board", "submit-many", "add", &file, "--id", &id];
        run(&cluster, &submit);
        let mut first = Failover::new(&addresses, 0, victim);
        until_true("the closings are missing", || {
            for board in BOARDS {
                // Closing a closed season fails, and changes nothing.
                cluster.output(&["board", "close", board, &id]);
            }
            first.retry(|redis| cmd("FEED.LEN").arg("prizes").query::<u64>(redis)) == 2 * season
        });
        first.retry(pay_next);
        cluster[victim].kill();

        run(&cluster, &submit);
        let mut second = Failover::new(&addresses, 0, victim + 1);
        while second.retry(pay_next) {}
        for (member, score, wins) in MEMBERS {
            let coins: Option<u64> = second.retry(|redis| redis.get(format!("coins/{member}")));
            assert_eq!(coins, wins.then_some(2 * season * score), "{member} in season {season}");
        }
        for board in BOARDS {
            let info: Reply = second.retry(|redis| cmd("BOARD.INFO").arg(board).query(redis));
            assert_eq!(field::<u64>(&field(&info, "rules"), "winners"), 1);
            let members: u64 = second.retry(|redis| cmd("BOARD.LEN").arg(board).query(redis));
            assert_eq!(members, 0, "the repeated submit has changed {board}");
        }
        cluster.start_node(victim);
    }
}
