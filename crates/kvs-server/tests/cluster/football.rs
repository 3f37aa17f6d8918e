//! Football matches are loaded as records while a node dies.

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use crate::cluster::Cluster;
use crate::support::{football, stdout_of};
use crate::until_true;

/// The number of matches per round.
const RECORDS: usize = 1_000;
/// The number of records to load before the node is killed.
const LOADED_BEFORE_KILL: usize = 100;

/// Waiting for the dead node would last until the gather timeout of 3 s, so every record must take well below that.
#[test]
fn matches_are_loaded_whichever_node_dies() {
    let mut cluster = Cluster::start(5, &[]);
    for victim in [0, 2, 4] {
        let slowest = load_while_killing(&mut cluster, victim);
        assert!(slowest < 2.0, "a record took {slowest} s when n{victim} died");
        cluster.start_node(victim);
    }
}

/// Kills a node during a load with fresh keys, and verifies every record. Returns the highest latency in seconds,
/// including retries.
fn load_while_killing(cluster: &mut Cluster, victim: usize) -> f64 {
    let directory = cluster.directory();
    let matches = directory.join(format!("matches {victim}.json"));
    let acknowledged = directory.join(format!("acknowledged {victim}"));
    let mut all = football::matches();
    all.truncate(RECORDS);
    for game in &mut all {
        game["division"] = format!("{victim}. {}", game["division"].as_str().unwrap()).into();
    }
    fs::write(&matches, serde_json::to_vec(&all).unwrap()).unwrap();
    let mut load = cluster.command_line(&["load", "--json", "--verify"]);
    load.arg("--file").arg(&matches).arg("--acknowledged").arg(&acknowledged);
    let load = load.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let loaded = || fs::read_to_string(&acknowledged).unwrap_or_default().lines().count();
    until_true("nothing is loaded", || loaded() >= LOADED_BEFORE_KILL);
    cluster[victim].kill();
    let before = loaded();

    let summary: Value =
        serde_json::from_str(&stdout_of(load.wait_with_output().unwrap())).unwrap();
    let number = |field: &str| summary[field].as_u64().unwrap() as usize;
    assert!(before < number("found"), "all was loaded before the node died");
    assert_eq!([number("found"), number("loaded"), number("verified")], [RECORDS; 3], "{summary}");
    summary["slowest_seconds"].as_f64().unwrap()
}
