//! A disk that corrupts synced data.

pub(crate) mod files;
#[cfg(all(feature = "fjall", feature = "rocksdb"))]
mod matrix;
#[cfg(all(feature = "fjall", feature = "rocksdb"))]
mod scenario;

use std::fs;
use std::path::Path;

use redis::cmd;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::load::Written;
use crate::node::Node;

const ENTRIES: u64 = 300;

/// Flips a bit in the middle of the largest write-ahead log in `data`.
fn corrupt(data: &Path) {
    files::Damage::Flipped.apply(&files::by_kind(data)["rocksdb/.log"]);
}

/// One node is down during the writes and another one afterwards, so the result depends on the corrupted node.
#[test]
fn a_node_recovers_lost_writes_from_its_peers() {
    let mut cluster = Cluster::start(3, &[]);
    // The restart flushes the ring's metadata to SSTables, so that the write-ahead log holds only the test's writes.
    cluster[1].terminate();
    cluster.start_node(1);
    cluster[2].terminate();
    cluster.wait_for(&[0, 1]);
    let add = |client: &mut Client, n: u64| {
        client.retry::<u64>(cmd("FEED.ADD").arg("feed").arg(format!("entry {n}")))
    };
    let mut client = cluster[1].client();
    for n in 1..=ENTRIES {
        assert_eq!(add(&mut client, n), n);
        client.put(&format!("record {n}"), &n.to_string()).unwrap();
    }

    cluster[1].terminate();
    corrupt(&cluster[1].data);
    cluster[1].start();
    assert!(cluster[1].log().contains("synced writes are missing"));
    cluster.start_node(2);
    cluster[0].terminate();
    cluster.wait_for(&[1, 2]);

    let mut client = cluster[1].client();
    assert_eq!(add(&mut client, ENTRIES + 1), ENTRIES + 1);
    let records = (1..=ENTRIES).map(|n| (format!("record {n}"), n.to_string()));
    Written::of(records).assert_readable_on(&[cluster[1].addresses().resp]);
    assert_eq!(client.send::<u64>(cmd("FEED.LEN").arg("feed")).unwrap(), ENTRIES + 1);
}

/// No other replica has the lost writes.
#[test]
fn a_single_node_refuses_to_start_after_losing_writes() {
    let mut node = Node::started(&[]);
    // The restart flushes the ring's metadata to SSTables.
    node.terminate();
    node.start();
    let mut client = node.client();
    for n in 0..ENTRIES {
        client.put(&format!("record {n}"), "value").unwrap();
    }
    node.terminate();
    corrupt(&node.data);
    for _ in 0..2 {
        node.spawn();
        assert_eq!(node.wait_for_exit().code(), Some(1));
        assert!(node.log().contains("delete its file LOST"), "{}", node.log());
    }
    fs::remove_file(node.data.join("LOST")).unwrap();
    node.start();
    let mut client = node.client();
    assert_eq!(client.get("record 0").unwrap().as_deref(), Some("value"));
}
