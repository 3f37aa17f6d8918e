//! Three nodes with default settings lose their power, and then a disk. `power_failure.c` records what they have synced.

use std::fs::{self, File};
use std::path::Path;

use serde_json::Value;

use crate::cluster::{Cluster, start_together};
use crate::node::Node;
use crate::support::{football, write};

/// The points of the 20 teams, from first to last.
const POINTS: [u64; 20] =
    [81, 71, 70, 66, 66, 63, 62, 60, 51, 50, 47, 47, 45, 43, 42, 42, 39, 37, 34, 17];

/// Makes a stopped node sync as it does by default, and record that.
fn prepare(node: &mut Node) {
    node.has_default_durability = true;
    node.preload("power_failure", include_str!("power_failure.c"));
    let boot_id = write(node.directory(), "boot", "first");
    let syncs = node.data.with_extension("syncs").display().to_string();
    node.variables.extend([("BOOT_ID", boot_id), ("SYNCS", syncs)]);
}

/// Kills all nodes at once, and discards what they have written to their write-ahead logs but not synced.
fn cut_power(cluster: &mut Cluster) {
    cluster.nodes().iter().for_each(Node::freeze);
    for node in cluster.nodes_mut() {
        node.kill();
        let syncs = fs::read_to_string(node.data.with_extension("syncs")).unwrap();
        let synced = |log: &Path| {
            let syncs = syncs.lines().filter_map(|line| line.split_once(' '));
            let sizes = syncs.filter(|(_, file)| Path::new(file) == log).map(|(size, _)| size);
            sizes.map(|size| size.parse::<u64>().unwrap()).max().unwrap_or(0)
        };
        let files = fs::read_dir(node.data.join("rocksdb").canonicalize().unwrap()).unwrap();
        let files = files.map(|entry| entry.unwrap().path());
        let logs: Vec<_> =
            files.filter(|it| it.extension().is_some_and(|it| it == "log")).collect();
        assert!(logs.iter().any(|log| synced(log) > 0), "no sync was recorded");
        for log in logs {
            File::options().write(true).open(&log).unwrap().set_len(synced(&log)).unwrap();
        }
    }
    write(cluster.directory(), "boot", "second");
}

/// Asserts that each node, once it is ready, shows the final table of the Premier League of 2015/16.
#[track_caller]
fn assert_league_table(cluster: &Cluster) {
    for node in cluster.nodes() {
        node.wait_for_http("/readyz", "HTTP/1.1 200 ");
        let top = ["board", "top", "table/English Premier League/2015/16", "-n", "30", "--json"];
        let entry = |line: &str| serde_json::from_str::<Value>(line).unwrap();
        let table: Vec<Value> = node.run(&top).lines().map(entry).collect();
        let points: Vec<_> =
            table.iter().map(|it| it["score"][0].as_f64().unwrap() as u64).collect();
        assert_eq!(points, POINTS, "{table:?}");
        assert_eq!([&table[0]["member"], &table[19]["member"]], ["Leicester City", "Aston Villa"]);
        assert_eq!(node.run(&["feed", "len", "division/English Premier League"]), "381\n");
    }
}

#[test]
fn the_league_table_survives_a_power_failure_and_a_lost_disk() {
    let mut cluster = Cluster::start_without_quorum(3, prepare);
    let file = write(cluster.directory(), "matches.json", football::sample());
    cluster.run(&["demo", "--file", &file]);
    cut_power(&mut cluster);
    start_together(cluster.nodes_mut());
    assert_league_table(&cluster);

    cluster[0].kill();
    cluster[0].wipe();
    let seed = cluster[1].addresses().rpc.to_string();
    cluster[0].flags.extend(["--join".to_owned(), seed]);
    cluster.start_node(0);
    assert_league_table(&cluster);
}
