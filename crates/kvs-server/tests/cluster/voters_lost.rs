//! Recovery after a majority of the voters is permanently lost.

use crate::cluster::{Cluster, start_together};
use crate::load::Load;
use crate::node::Node;
use crate::support::{assert_contains, kvs_command};
use crate::until_true;

/// Runs `kvs ring recover-voters`, and asserts its exit code and parts of its output or error.
#[track_caller]
fn recover(node: &Node, flags: &[&str], code: i32, parts: &[&str]) {
    let mut command = kvs_command(&["ring", "recover-voters", "--data-dir"]);
    let output = command.arg(&node.data).args(flags).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    let shown = if code == 0 { output.stdout } else { output.stderr };
    assert_contains(&String::from_utf8_lossy(&shown), parts);
}

#[test]
fn the_survivor_recovers_and_accepts_new_voters() {
    let mut cluster = Cluster::start(3, &[]);
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(100);
    let written = load.stop();
    // Make sure that all three nodes have the data, because this test is not about data loss.
    written.assert_readable_on(&cluster.resp_addrs());
    let version = |node: &Node| {
        let ring = node.client().ring().ok()?;
        ring["layout_version"].as_u64()
    };
    let before = version(&cluster[2]).unwrap();
    let confirmation = ["--majority-is-lost-for-good"];

    // Recovery is refused while the node runs.
    recover(&cluster[2], &confirmation, 1, &[]);
    cluster.nodes_mut()[..2].iter_mut().for_each(Node::kill);
    cluster[2].wait_for_http("/readyz", "recover-voters");
    cluster[2].kill();
    cluster.nodes()[..2].iter().for_each(Node::wipe);
    // The survivor has no quorum without the others, which will rejoin through it.
    let joins: Vec<_> = cluster.nodes().iter().map(|node| node.addresses().rpc).collect();
    for n in [0, 1] {
        let join = ["--join".to_owned(), joins[2].to_string()];
        cluster[n].flags.retain(|flag| flag != "--join" && *flag != joins[0].to_string());
        cluster[n].flags.extend(join);
    }
    recover(&cluster[2], &[], 1, &["Nothing was changed", "permanently lost"]);
    recover(&cluster[2], &confirmation, 0, &["only voter", "Never restart the lost voters"]);

    cluster[2].start();
    start_together(&mut cluster.nodes_mut()[..2]);
    cluster.wait_for_all();
    until_true("the layout does not change", || version(&cluster[2]) >= Some(before + 2));
    cluster[0].wait_for_voters();
    written.assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
    // The rejoined nodes are voters, so the cluster now tolerates losing the survivor.
    let load = Load::start(1, &cluster.resp_addrs()[..2]);
    cluster[2].kill();
    cluster.wait_for(&[0, 1]);
    load.wait_for_progress(50);
    let later = load.stop();
    later.assert_readable_on(&cluster.resp_addrs()[..2]);
}

#[test]
fn recover_voters_requires_the_data_directory_of_a_node() {
    let node = Node::temporary(&[]);
    recover(&node, &["--majority-is-lost-for-good"], 1, &["doesn't belong to a cluster member"]);
    assert!(!node.data.exists());
    recover(&node, &["--connect", "127.0.0.1:1"], 2, &[]);
}
