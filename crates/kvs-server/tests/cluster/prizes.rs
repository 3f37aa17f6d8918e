//! The manual's recipe for paying prizes once, in database 0.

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

/// Pays a prize, unless the wallet has its receipt.
fn pay(redis: &mut Connection, member: &str, closing: &str, coins: u64) -> RedisResult<()> {
    let (wallet, receipt) = (format!("wallet:{member}"), format!("paid:{closing}"));
    redis::transaction(redis, &[&wallet], |redis, multi| {
        let is_paid: bool = redis.hexists(&wallet, &receipt)?;
        if is_paid {
            return Ok(Some(()));
        }
        multi.hset(&wallet, &receipt, 1).hincr(&wallet, "coins", coins).query(redis)
    })
}

/// Pays each winner its score, from the stored position. After `crash_after` winners, it stops without storing its progress.
fn consume(redis: &mut Connection, crash_after: usize) -> RedisResult<()> {
    let position: Option<String> = redis.hget("consumer", "position")?;
    let after = position.map(|position| ("AFTER", position));
    let feed: Reply =
        cmd("FEED.CHANGES").arg(&["prizes", "TIMEOUT", "0"]).arg(after).query(redis)?;
    let mut winners = 0;
    for change in field::<Vec<Reply>>(&feed, "changes") {
        let entry: Value = serde_json::from_str(&field::<String>(&change, "value")).unwrap();
        let [board, period] = ["board", "period"].map(|name| entry[name].as_str().unwrap());
        let closing = format!("{board}/{period}");
        let stored: Option<u64> = redis.hget("consumer", &closing)?;
        let mut cursor = stored.unwrap_or(0);
        loop {
            let words = [board, "PERIOD", period, "LIMIT", "4", "CURSOR"];
            let page: Reply = cmd("BOARD.RESULTS").arg(&words).arg(cursor).query(redis)?;
            for cohort in field::<Vec<Reply>>(&page, "cohorts") {
                let winner = field::<Vec<Reply>>(&cohort, "entries").remove(0);
                let score: Vec<u64> = field(&winner, "score");
                pay(redis, &field::<String>(&winner, "member"), &closing, score[0])?;
                winners += 1;
                if winners == crash_after {
                    return Ok(());
                }
            }
            let Some(next) = field::<Option<u64>>(&page, "next") else { break };
            cursor = next;
            let () = redis.hset("consumer", &closing, cursor)?;
        }
    }
    redis.hset("consumer", "position", field::<String>(&feed, "position"))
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
        let rules = "--columns xp --periods season --cohort 2 --closings prizes";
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
        // It stops within the first page, on the second page, and on the second board.
        first.retry(|redis| consume(redis, 2 * victim + 1));
        cluster[victim].kill();

        run(&cluster, &submit);
        let mut second = Failover::new(&addresses, 0, victim + 1);
        second.retry(|redis| consume(redis, usize::MAX));
        for (member, score, wins) in MEMBERS {
            let wallet = format!("wallet:{member}");
            let coins: Option<u64> = second.retry(|redis| redis.hget(&wallet, "coins"));
            assert_eq!(coins, wins.then_some(2 * season * score), "{member} in season {season}");
        }
        for board in BOARDS {
            let members: u64 = second.retry(|redis| cmd("BOARD.LEN").arg(board).query(redis));
            assert_eq!(members, 0, "the repeated submit has changed {board}");
        }
        cluster.start_node(victim);
    }
}
