//! Boards while their owner is killed.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use redis::{Value as Reply, cmd};
use serde_json::{Value, json};

use crate::client::Client;
use crate::cluster::Cluster;
use crate::support::stdout_of;
use crate::until;

/// An `f64` can't tell this number from its neighbours.
const LARGE: i64 = 1 << 60;

/// Adds to a member's score, with an id, and retries until a node replies.
fn add(address: SocketAddr, id: usize, member: &str, delta: [i64; 2]) -> Reply {
    let delta = format!("{},{}", delta[0], delta[1]);
    let words = ["race", "ADD", member, &delta, "ID"];
    Client::new(address).retry(cmd("BOARD.SUBMIT").arg(&words).arg(id))
}

#[test]
fn submits_count_once_and_ranks_match_a_sort_when_the_owner_is_killed() {
    let mut cluster = Cluster::start(3, &["--buckets", "1"]);
    let kvs = |cluster: &Cluster, line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        let run = || cluster.command_line(&words).output().ok().filter(|it| it.status.success());
        stdout_of(until(|| format!("{line} fails"), run))
    };
    kvs(&cluster, "board declare race --columns coins:i64,faults:i64:low --ties name");
    let addresses = cluster.resp_addrs();
    let members = ["ann", "bob", "cid", "dan", "eve"];
    let mut model = BTreeMap::<&str, [i64; 2]>::new();
    // Each node is killed in turn, so one of them is the owner.
    for victim in 0..3 {
        let mut sent = Vec::new();
        for id in victim * 10..(victim + 1) * 10 {
            let member = members[id % members.len()];
            let delta = [LARGE + (id % 3) as i64, (id % 4) as i64];
            let score = model.entry(member).or_default();
            *score = [score[0] + delta[0], score[1] + delta[1]];
            sent.push((id, member, delta, add(addresses[victim], id, member, delta)));
        }
        cluster[victim].kill();
        for (id, member, delta, reply) in sent {
            assert_eq!(add(addresses[(victim + 1) % 3], id, member, delta), reply, "submit {id}");
        }

        let mut sorted: Vec<_> = model.iter().collect();
        sorted.sort_by_key(|(member, [coins, faults])| (-coins, *faults, **member));
        let expected =
            sorted.iter().zip(1..).map(|((member, score), rank)| json!([rank, member, score]));
        let top = kvs(&cluster, "board top race --json");
        let found = top.lines().map(|line| {
            let entry: Value = serde_json::from_str(line).unwrap();
            json!([entry["rank"], entry["member"], entry["score"]])
        });
        assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
        cluster.start_node(victim);
    }
}

#[test]
fn a_file_replaces_the_entries_of_a_board() {
    let (cluster, directory) = (Cluster::start(3, &[]), tempfile::tempdir().unwrap());
    let file = directory.path().join("scores.csv");
    std::fs::write(&file, "member,coins,faults\nann,3,1\nbob,5,0\n").unwrap();
    stdout_of(cluster.output(&["board", "declare", "race", "--columns", "coins:i64,faults:i64"]));
    add(cluster.resp_addrs()[0], 0, "eve", [9, 9]);
    stdout_of(cluster.output(&["import", "race", file.to_str().unwrap(), "--replace"]));
    let top = stdout_of(cluster.output(&["board", "top", "race", "--json"]));
    let member = |line| serde_json::from_str::<Value>(line).unwrap()["member"].take();
    assert_eq!(Vec::from_iter(top.lines().map(member)), ["bob", "ann"]);
}
