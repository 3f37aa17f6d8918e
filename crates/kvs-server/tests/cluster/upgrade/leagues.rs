//! Boards before, during and after the upgrade from feature level 3.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::Release::Fourth;
use super::{THIS_RELEASE, stop_and_install};
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{assert_contains, assert_fails, stdout_of, write};
use crate::{until_contains, until_true};

/// On three nodes, these have different owners.
const DATABASES: [u8; 3] = [1, 2, 3];
const ADVICE: &str = "kvs ring upgrade";

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn boards_work_in_a_mixed_ring_and_gain_features_with_the_level() {
    let old = Fourth.binary();
    let mut cluster = Cluster::start_program(&old, 3, &["--buckets", "16"]);
    wait_for_distinct_owners(&cluster);
    callers(&cluster.nodes()[..1]).for_each(store_league);

    // With two new nodes, a new owner also gets the commands of another new node.
    for n in 0..2 {
        stop_and_install(&mut cluster, n, THIS_RELEASE.as_ref());
        cluster.start_node(n);
    }
    wait_for_distinct_owners(&cluster);
    for caller in callers(cluster.nodes()) {
        assert_league_is_readable(caller);
        assert_best_stores_data(caller);
        assert_fails(&caller.output("board set-tier xp bob 3"), ADVICE);
        assert_fails(&caller.output("board alter xp --tiers 4"), ADVICE);
    }
    for caller in callers(&cluster.nodes()[..2]) {
        assert_transaction_applies_once(caller);
        assert_ports_advise_the_upgrade(caller);
    }
    assert_level_4_archive_is_refused(&cluster);
    let refusal = "n2 runs a release that only supports feature level 3";
    assert_fails(&cluster[0].output(&["ring", "upgrade"]), refusal);

    stop_and_install(&mut cluster, 2, THIS_RELEASE.as_ref());
    cluster.start_node(2);
    until_contains("3; `kvs ring upgrade` raises it to 5", || cluster.run(&["ring", "status"]));
    assert_contains(&cluster.run(&["ring", "upgrade"]), &["feature level 5"]);
    for node in cluster.nodes() {
        node.wait_for_ring("the level stays", |ring| ring["level"] == 5);
    }
    wait_for_distinct_owners(&cluster);
    callers(&cluster.nodes()[..1]).for_each(assert_level_4_works);
    assert_old_release_is_refused(&mut cluster);
}

/// Uses one database through one node.
#[derive(Clone, Copy)]
struct Caller<'a> {
    node: &'a Node,
    database: u8,
}

fn callers(nodes: &[Node]) -> impl Iterator<Item = Caller<'_>> {
    nodes.iter().flat_map(|node| DATABASES.map(|database| Caller { node, database }))
}

impl Caller<'_> {
    fn try_redis(self, requests: &str) -> String {
        self.node.redis(&format!("SELECT {}\r\n{requests}", self.database))
    }

    #[track_caller]
    fn redis(self, requests: &str) -> String {
        let replies = self.try_redis(requests);
        assert!(!replies.contains("\n-"), "{requests} on {}: {replies}", self.node.name);
        replies
    }

    fn try_http(self, request: &str, headers: &str, body: &str) -> String {
        self.node.request(&format!("{request}?db={}", self.database), headers, body)
    }

    #[track_caller]
    fn get(self, path: &str) -> Value {
        json_of(&self.try_http(&format!("GET /v1/{path}"), "", ""))
    }

    /// Posts `body` twice with the idempotency key `key`, and asserts that the responses are equal.
    #[track_caller]
    fn post_twice(self, path: &str, key: &str, body: &Value) -> Value {
        let header = format!("Idempotency-Key: \"{key}-{}\"\r\n", self.node.name);
        let post = || self.try_http(&format!("POST /v1/{path}"), &header, &body.to_string());
        let first = json_of(&post());
        assert_eq!(json_of(&post()), first);
        first
    }

    /// Runs the CLI of this release.
    fn output(self, line: &str) -> Output {
        self.node.output(&Vec::from_iter(format!("{line} --db {}", self.database).split(' ')))
    }

    #[track_caller]
    fn tiers(self, board: &str) -> [Value; 3] {
        let cohort = |member| self.get(&format!("boards/{board}/members/{member}/cohort"));
        ["ann", "bob", "cid"].map(|member| cohort(member)["tier"].take())
    }
}

#[track_caller]
fn json_of(response: &str) -> Value {
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Waits until each node owns one of [`DATABASES`]. The owner is the node that counts a database's writes.
fn wait_for_distinct_owners(cluster: &Cluster) {
    const WRITES: usize = 10;
    let commands = |n: usize| -> usize {
        let info = cluster[n].redis("INFO entities");
        info.lines().find_map(|line| line.strip_prefix("commands:")).unwrap().parse().unwrap()
    };
    let owner = |caller: Caller<'_>| {
        let before = [0, 1, 2].map(commands);
        (0..WRITES).for_each(|_| drop(caller.try_redis("INCR probe")));
        (0..3).find(|n| commands(*n) >= before[*n] + WRITES)
    };
    until_true("a node owns no database", || {
        BTreeSet::from_iter(callers(&cluster.nodes()[..1]).filter_map(owner)).len() == 3
    });
}

/// Promotes Ann in a season that is no longer readable, and Cid in one that is. Bob plays in the open season.
fn store_league(caller: Caller<'_>) {
    for request in [
        "BOARD.DECLARE laps COLUMNS points",
        "BOARD.DECLARE xp COLUMNS xp PERIODS season KEEP 1 COHORT 3 TIERS 3 PROMOTE 1",
        "BOARD.MSUBMIT xp ADD ENTRIES ann 30 bob 20 cid 10",
        "BOARD.CLOSE xp season:1",
        "BOARD.MSUBMIT xp ADD ENTRIES cid 30 bob 20",
        "BOARD.CLOSE xp season:2",
        "BOARD.ADD xp bob 5",
    ] {
        caller.redis(request);
    }
    assert_eq!(caller.tiers("xp"), [2, 1, 2]);
}

fn assert_league_is_readable(caller: Caller<'_>) {
    for info in ["BOARD.INFO xp", "MULTI\r\nINCR probe\r\nBOARD.INFO xp\r\nEXEC"] {
        assert_contains(&caller.redis(info), &["cohort", "season:3"]);
    }
    assert_eq!(caller.get("boards/xp")["rules"]["tiers"], 3);
    assert_contains(&stdout_of(caller.output("board info xp")), &["season:3"]);

    let copy = format!("copy-{}", caller.node.name);
    let file = write(caller.node.directory(), "xp.jsonl", stdout_of(caller.output("export xp")));
    caller.node.run(&["import", &copy, &file, "--db", &caller.database.to_string()]);
    assert_eq!(caller.tiers(&copy), [2, 1, 2]);
}

/// Below level 4, `best` falls back to the command of the fourth release.
fn assert_best_stores_data(caller: Caller<'_>) {
    let member = &caller.node.name;
    let path = format!("boards/laps/members/{member}");
    let assert_stored = |reply: String, data: &str| {
        let entry = caller.redis(&format!("BOARD.GET laps {member}"));
        assert!(entry.contains(&format!("\n{data}\r")), "{entry} after {reply}");
    };
    let best = format!("BOARD.BEST laps {member}");
    assert_stored(caller.redis(&format!("{best} 1 DATA plain")), "plain");
    assert_stored(caller.redis(&format!("{best} 2 DATA keyed ID {member}")), "keyed");
    assert_stored(caller.redis(&format!("MULTI\r\n{best} 3 DATA multi\r\nEXEC")), "multi");
    assert_stored(caller.post_twice(&path, "best", &best_over_http()).to_string(), "http");
    let line = format!("board best laps {member} 5 --data cli");
    assert_stored(stdout_of(caller.output(&line)), "cli");
}

fn best_over_http() -> Value {
    json!({ "mode": "best", "score": 4, "data": "http" })
}

/// An old owner has no such endpoint, so the node that got the request runs the steps remotely.
fn assert_transaction_applies_once(caller: Caller<'_>) {
    let member = &caller.node.name;
    let coins = format!("coins-{member}");
    caller.redis(&format!("SET {coins} 50"));
    let purchase = json!({ "steps": [
        { "check": { "key": coins, "at_least": 30 } },
        { "increment": { "key": coins, "by": -30 } },
        { "submit": { "key": "laps", "member": member, "mode": "best", "score": 6, "data": "step" } },
    ] });
    assert_eq!(caller.post_twice("transactions", "buy", &purchase)["results"][1]["sum"], 20);
    let refusal = caller.try_http("POST /v1/transactions", "", &purchase.to_string());
    assert_contains(&refusal, &["HTTP/1.1 412 "]);
    let stored = caller.redis(&format!("GET {coins}\r\nBOARD.GET laps {member}"));
    assert_contains(&stored, &["\n20\r", "\nstep\r"]);
}

fn assert_ports_advise_the_upgrade(caller: Caller<'_>) {
    for request in [
        "MULTI\r\nBOARD.SETTIER xp bob 3\r\nEXEC",
        "BOARD.DECLARE strict COLUMNS xp PERIODS season COHORT 3 TIERS 2 RELEGATEINACTIVE YES",
        "BOARD.SETTIER xp bob 3",
        "BOARD.ALTER xp TIERS 4",
    ] {
        assert_contains(&caller.try_redis(request), &[ADVICE]);
    }
    let refusal = caller.try_http("PUT /v1/boards/xp/members/bob/tier", "", r#"{"tier":3}"#);
    assert_contains(&refusal, &[ADVICE]);
}

fn assert_level_4_archive_is_refused(cluster: &Cluster) {
    let (source, archive) = (Node::started(&["--buckets", "8"]), cluster.file("strict.zip"));
    Caller { node: &source, database: 1 }.redis(
        "BOARD.DECLARE strict COLUMNS xp PERIODS season COHORT 3 TIERS 2 PROMOTE 1 RELEGATEINACTIVE YES",
    );
    source.run(&["dump", "save", &archive]);
    assert_fails(&cluster[0].output(&["dump", "load", &archive]), ADVICE);
}

fn assert_level_4_works(caller: Caller<'_>) {
    assert_eq!(caller.tiers("xp"), [2, 1, 2]);
    assert_contains(&caller.redis("BOARD.SETTIER xp bob 3"), &["\n:1\r"]);
    stdout_of(caller.output("board alter xp --tiers 4"));
    assert_eq!(caller.tiers("xp"), [2, 3, 2]);
    // The new tier opens with season 4, so winning that one takes Bob there.
    caller.redis("BOARD.CLOSE xp season:3\r\nBOARD.ADD xp bob 5\r\nBOARD.CLOSE xp season:4");
    assert_eq!(caller.tiers("xp"), [2, 4, 2]);

    // A request from before the upgrade still gets its first response.
    let retry = caller.post_twice("boards/laps/members/n0", "best", &best_over_http());
    assert_eq!(retry["score"], json!([4]));
    assert_contains(&caller.redis("BOARD.BEST laps n0 7 DATA new"), &["displaced", "\nstep\r"]);

    let mut old_cli = Command::new(Fourth.binary());
    old_cli.args(["board", "info", "xp", "--db", &caller.database.to_string()]);
    old_cli.args(["--connect", &caller.node.addresses().resp.to_string()]).env_clear();
    assert_contains(&stdout_of(old_cli.output().unwrap()), &["season:5"]);
}

/// The old binary can neither restart a member nor join, and its attempt harms nothing.
fn assert_old_release_is_refused(cluster: &mut Cluster) {
    let mut late = cluster.new_member("late", &[]);
    late.program = Fourth.binary();
    stop_and_install(cluster, 2, &late.program);
    for (node, reason) in [(&mut cluster[2], "FormatError"), (&mut late, "a newer release")] {
        node.spawn();
        assert!(!node.wait_for_exit().success());
        assert_contains(&node.log(), &[reason]);
    }
    cluster[2].program = THIS_RELEASE.into();
    cluster.start_node(2);
    cluster.assert_healthy();
}
