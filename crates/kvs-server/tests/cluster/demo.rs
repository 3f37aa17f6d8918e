//! `kvs demo` on a cluster.

use serde_json::Value;

use crate::cluster::Cluster;
use crate::support::{football, write};

/// Returns the numbers of matches found, matches loaded and entries added.
fn loaded(shown: &str) -> [u64; 3] {
    let line: Value = serde_json::from_str(shown.lines().next().unwrap()).unwrap();
    ["found", "loaded", "entries"].map(|field| line[field].as_u64().unwrap())
}

#[test]
fn the_demo_on_a_cluster_loads_once_and_is_searchable() {
    load_twice(football::sample(), football::SAMPLE_LEN, "381\n");
}

#[test]
#[ignore = "takes minutes: cargo xtask test --thorough"]
fn the_demo_on_a_cluster_loads_all_matches() {
    load_twice(serde_json::to_vec(&football::matches()).unwrap(), 6_508, "1521\n");
}

fn load_twice(matches: Vec<u8>, count: u64, premier_league_len: &str) {
    let mut cluster = Cluster::start(3, &[]);
    let file = write(cluster.directory(), "matches.json", matches);
    let shown = cluster.run(&["demo", "--json", "--file", &file]);
    assert_eq!(loaded(&shown), [count, count, 3 * count]);
    #[cfg(feature = "search")]
    crate::search::assert_every_node_finds_the_matches(&cluster);
    // The cluster tolerates the loss of one node.
    cluster[0].kill();
    let again = cluster.run(&["demo", "--json", "--file", &file]);
    assert_eq!(loaded(&again), [count, 0, 0]);
    let after_first = |text: &str| text.split_once('\n').unwrap().1.to_owned();
    assert_eq!(after_first(&shown), after_first(&again));

    let plain = cluster.run(&["demo", "--file", &file]);
    let line = plain.lines().find(|line| line.contains("68:36")).unwrap();
    let words: Vec<_> = line.split_whitespace().collect();
    assert_eq!(words, ["1", "Leicester", "City", "38", "23", "12", "3", "68:36", "+32", "81"]);
    let len = cluster.run(&["feed", "len", "division/English Premier League"]);
    assert_eq!(len, premier_league_len);
    let rank = ["leaderboard", "rank", "table/English Premier League/2015/16", "Arsenal"];
    assert_eq!(cluster.run(&rank), "2\n");
    let entry = ["board", "get", "table/English Premier League/2015/16", "Arsenal", "--json"];
    assert!(cluster.run(&entry).contains(r#""score":[71.0,29,65]"#));
}
