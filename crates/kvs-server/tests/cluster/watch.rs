//! `kvs feed watch` while the feed's owners are killed.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use kvs_testkit::Process;

use crate::cluster::Cluster;

/// Adds entries `from..to` to the feed.
fn add(cluster: &Cluster, from: u32, to: u32) {
    for n in from..to {
        assert_eq!(cluster.run(&["feed", "add", "news", &n.to_string()]), format!("{n}\n"));
    }
}

#[test]
fn each_entry_is_printed_once_whichever_node_dies() {
    let mut cluster = Cluster::start(4, &[]);
    add(&cluster, 1, 5);
    let mut watch = cluster.command_line(&["feed", "watch", "news", "--after", "2"]);
    let mut watch = Process::spawn(watch.stdout(Stdio::piped()));
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut expect = |from: u32, to: u32| {
        for n in from..to {
            assert_eq!(lines.next().unwrap().unwrap(), format!("{n}\t{n}"));
        }
    };
    expect(3, 5);
    for victim in 0..4 {
        cluster[victim].kill();
        let first = 5 + 3 * victim as u32;
        add(&cluster, first, first + 3);
        cluster[victim].start();
        expect(first, first + 3);
        cluster.wait_for_all();
    }
}
