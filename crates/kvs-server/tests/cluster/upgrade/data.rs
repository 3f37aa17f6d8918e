//! The data that each release stores before an upgrade.

use super::Release::{self, *};
use super::previous_binary;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::assert_contains;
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
    (Third, "ACL SETUSER # on >pw ~* +@all -@admin", "AUTH # pw\r\nACL WHOAMI"),
    (
        Fourth,
        "BOARD.DECLARE xp COLUMNS xp PERIODS season COHORT 3 TIERS 2 PROMOTE 1\r\nBOARD.ADD xp # 35",
        "BOARD.COHORT xp #",
    ),
    (
        Fifth,
        "BOARD.DECLARE league-# COLUMNS xp PERIODS season COHORT 3 TIERS 2 PROMOTE 1 RELEGATEINACTIVE YES\r\n\
         BOARD.ADD league-# ann 5\r\nBOARD.ALTER league-# TIERS 4 PROMOTEMIN 10\r\nBOARD.CLOSE league-# season:1\r\n\
         BOARD.SETTIER league-# # 4\r\nBOARD.BEST league-# # 5 DATA lap\r\nBOARD.ALTER league-# COHORT 5",
        "BOARD.COHORT league-# #",
    ),
    // A transaction across buckets, a value for a blob file, and a closing with winners.
    (Sixth, "MULTI\r\nSET buyer/# #\r\nSET seller/# #\r\nSET item/# #\r\nEXEC", "GET seller/#"),
    (Sixth, "SETRANGE large/# 20000 #", "GETRANGE large/# 20000 -1"),
    (
        Sixth,
        "BOARD.DECLARE prize-# COLUMNS points PERIODS season WINNERS 3\r\nBOARD.ADD prize-# # 25\r\n\
         BOARD.CLOSE prize-# season:1",
        "BOARD.PAGE prize-# PERIOD season:1",
    ),
    (First, "FEED.ADD goals #", "FEED.ALL goals"),
];

/// The words of the writes before and after the upgrade.
const OLD: &str = "before";
pub(super) const NEW: &str = "after";

/// Starts three nodes of the previous release, and stores its data.
pub(super) fn start_previous_ring() -> Cluster {
    // With synced writes, the nodes know on any machine that they have lost nothing. A standby needs as many buckets, and loads a
    // few much faster.
    let flags = ["--durability", "always", "--buckets", "16"];
    let cluster = Cluster::start_program(&previous_binary(), 3, &flags);
    cluster[0].wait_for_voters();
    for node in cluster.nodes() {
        until_contains("+OK\r\n+OK", || node.redis("RING.PUT probe 1"));
    }
    for (writes, _) in data_of(Sixth) {
        let replies = send(&cluster[0], writes, OLD);
        assert!(!replies.lines().any(|it| it.starts_with('-')), "{writes}: {replies}");
    }
    cluster
}

fn send(node: &Node, requests: &str, word: &str) -> String {
    node.redis(&requests.replace('#', word))
}

fn data_of(release: Release) -> impl Iterator<Item = (&'static str, &'static str)> {
    DATA.iter()
        .filter(move |(since, ..)| *since <= release)
        .map(|&(_, writes, read)| (writes, read))
}

/// Returns the reads of all data but plain records, which have no log.
fn logged_reads(release: Release) -> impl Iterator<Item = &'static str> {
    data_of(release).map(|(_, read)| read).filter(|read| !read.starts_with("RING."))
}

/// Returns the line of a reply that has `word`.
fn line(word: &str) -> String {
    format!("\n{word}\r")
}

/// Stores `word` in every type of `release` through one node, and reads it through another.
pub(super) fn store_word(nodes: &[Node], release: Release, word: &str) {
    for (writes, read) in data_of(release) {
        until_contains(&line(word), || {
            send(&nodes[0], writes, word);
            send(&nodes[1], read, word)
        });
    }
}

/// Waits until `node` returns all the data that its release has stored before the upgrade.
pub(super) fn assert_has_data(node: &Node, release: Release) {
    until_contains(&line(OLD), || send(node, "RING.GET device/#", OLD));
    assert_has_word(node, release, OLD);
}

/// Waits until every type with a log has `word`.
pub(super) fn assert_has_word(node: &Node, release: Release, word: &str) {
    for read in logged_reads(release) {
        until_contains(&line(word), || send(node, read, word));
    }
    if release >= Fifth {
        // After a move of database 0, the HTTP port needs the new number.
        let (db, _is_moving): (u8, bool) = node.client().retry(&redis::cmd("RING.DATABASE"));
        let league = format!("/v1/boards/league-{word}");
        node.wait_for_http(&format!("{league}/members/{word}/cohort?db={db}"), r#""tier":4"#);
        // The open season keeps its cohorts of three.
        let rules = [
            r#""cohort":3"#,
            r#""cohort":5"#,
            r#""promote_min":10"#,
            r#""relegate_inactive":true"#,
        ];
        assert_contains(&node.wait_for_http(&format!("{league}?db={db}"), "200 OK"), &rules);
    }
    if release >= Sixth {
        let winner = format!(r#""winners":[{{"rank":1,"member":"{word}""#);
        until_contains(&winner, || send(node, "FEED.ALL prize-#/closings", word));
    }
}

/// Asserts that no type with a log has `word`.
pub(super) fn assert_lacks_word(node: &Node, release: Release, word: &str) {
    for read in logged_reads(release) {
        let reply = send(node, read, word);
        assert!(!reply.contains(&line(word)), "{read}: {reply}");
    }
}

/// Asserts that `nodes` have upgraded a ring of `release`: they accept the writes of every type, and keep the old data.
pub(super) fn assert_upgraded(nodes: &[Node], release: Release) {
    for node in nodes {
        node.wait_for_http("/readyz", "200 OK");
    }
    assert_has_data(&nodes[0], release);
    store_word(nodes, Sixth, NEW);
    nodes[0].run(&["index", "rebuild", "games"]);
    nodes.iter().for_each(|node| assert_has_data(node, release));
}
