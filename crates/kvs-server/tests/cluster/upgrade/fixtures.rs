//! The stopped rings in `tests/fixtures/rings`, and the data that they hold.
//!
//! Each archive has the RocksDB directories of three nodes. They were killed right after the last write, so their logs have
//! unapplied entries.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Release::{self, *};
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::stdout_of;
use crate::until_contains;

/// Some data of each type: the first release that has it, its writes, and a read. `#` stands for a word that the read returns.
const DATA: &[(Release, &str, &str)] = &[
    (First, "RING.PUT device/# #", "RING.GET device/#"),
    (First, "SET greeting/# #", "GET greeting/#"),
    (First, "SORTED.INSERT teams #", "SORTED.FLATTEN teams"),
    (First, "LEADERBOARD.SET scorers # 12", "LEADERBOARD.TOP scorers"),
    (Second, "HSET player # #", "HGET player #"),
    (Second, "FILE.PUT replays # #", "FILE.GET replays #"),
    (
        Second,
        "TABLE.CREATE players INDEX team\r\nTABLE.PUT players # '{\"team\":\"Arsenal\"}'",
        "TABLE.QUERY players BY team EQUAL Arsenal",
    ),
    (
        Second,
        "SEARCH.CREATE games TEXT home\r\nSEARCH.PUT games # '{\"home\":\"Arsenal\"}'",
        "SEARCH.QUERY games arsenal",
    ),
    (Third, "SELECT 1\r\nRPUSH jobs #", "SELECT 1\r\nLRANGE jobs 0 -1"),
    (Third, "SADD tags #", "SMEMBERS tags"),
    (Third, "ZADD scores 1 #", "ZRANGE scores 0 -1"),
    (Third, "XADD events * kind #", "XRANGE events - +"),
    (Third, "BOARD.DECLARE cup COLUMNS points\r\nBOARD.SUBMIT cup ADD # 30", "BOARD.PAGE cup"),
    (Third, "ACL SETUSER # on >pw ~* +@all", "AUTH # pw\r\nACL WHOAMI"),
    (
        Fourth,
        "BOARD.DECLARE xp COLUMNS xp PERIODS season COHORT 3 TIERS 2 PROMOTE 1\r\nBOARD.ADD xp # 35",
        "BOARD.COHORT xp #",
    ),
    (First, "FEED.ADD goals #", "FEED.ALL goals"),
];

/// The words of the writes before and after the upgrade.
const OLD: &str = "before";
const NEW: &str = "after";

/// Starts three nodes of `release`, and stores its data.
pub(super) fn start_ring(release: Release) -> Cluster {
    // With synced writes, the nodes know on any machine that they have lost nothing.
    let cluster = Cluster::start_program(&release.binary(), 3, &["--durability", "always"]);
    cluster[0].wait_for_voters();
    for node in cluster.nodes() {
        until_contains("+OK\r\n+OK", || node.redis("RING.PUT probe 1"));
    }
    for (_, writes, _) in DATA.iter().filter(|(since, ..)| *since <= release) {
        let replies = send(&cluster[0], writes, OLD);
        assert!(!replies.lines().any(|it| it.starts_with('-')), "{writes}: {replies}");
    }
    cluster
}

fn send(node: &Node, requests: &str, word: &str) -> String {
    node.redis(&requests.replace('#', word))
}

/// Waits until `node` returns all the data that `release` has stored.
pub(super) fn assert_has_data(node: &Node, release: Release) {
    for (.., read) in DATA.iter().filter(|(since, ..)| *since <= release) {
        until_contains(&format!("\n{OLD}\r"), || send(node, read, OLD));
    }
}

/// Asserts that `nodes` have upgraded a ring of `release`: they accept the writes of every type, and keep the old data.
pub(super) fn assert_upgraded(nodes: &[Node], release: Release) {
    for node in nodes {
        node.wait_for_http("/readyz", "200 OK");
        node.wait_for_ring("the level stays", |ring| ring["level"] == 3);
    }
    assert_has_data(&nodes[0], release);
    for (_, writes, read) in DATA {
        until_contains(&format!("\n{NEW}\r"), || {
            send(&nodes[0], writes, NEW);
            send(&nodes[1], read, NEW)
        });
    }
    nodes[0].run(&["index", "rebuild", "games"]);
    nodes.iter().for_each(|node| assert_has_data(node, release));
}

/// Returns the stopped nodes of the fixture. They have new addresses, and find each other through `--join`.
pub(super) fn stopped_ring(release: Release) -> Cluster {
    let mut cluster = Cluster::stopped(3);
    stdout_of(tar("-xzf", release, cluster.directory()).output().unwrap());
    let mut joins = Vec::new();
    for node in cluster.nodes_mut() {
        let address = TcpListener::bind(node.addresses().rpc).unwrap().local_addr().unwrap();
        node.rpc_addr(address);
        joins.extend(["--join".to_owned(), address.to_string()]);
    }
    cluster.nodes_mut().iter_mut().for_each(|node| node.flags.extend(joins.clone()));
    cluster
}

fn path(release: Release) -> PathBuf {
    let name = format!("../../tests/fixtures/rings/{release:?}.tar.gz").to_lowercase();
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn tar(mode: &str, release: Release, directory: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.arg(mode).arg(path(release)).arg("-C").arg(directory);
    tar
}

/// Writes the fixture of a new release. Existing ones must not change.
#[test]
#[ignore = "`cargo xtask test --thorough` builds the releases for it"]
fn every_release_has_a_fixture() {
    let missing =
        Vec::from_iter([First, Second, Third, Fourth].into_iter().filter(|it| !path(*it).exists()));
    for release in &missing {
        let mut cluster = start_ring(*release);
        cluster.nodes_mut().iter_mut().for_each(Node::kill);
        let files = ["--exclude=LOG*", "--exclude=LOCK", "n0", "n1", "n2"];
        stdout_of(tar("-czf", *release, cluster.directory()).args(files).output().unwrap());
    }
    assert_eq!(missing, [], "these fixtures were missing; commit them");
}
