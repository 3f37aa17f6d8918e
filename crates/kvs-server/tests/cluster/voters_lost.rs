//! Recovery after a majority of the voters is permanently lost.

use std::process::Output;

use crate::cluster::Cluster;
use crate::load::Load;
use crate::node::Node;
use crate::support::kvs_command;
use crate::until;

fn recover(node: &Node, flags: &[&str]) -> Output {
    let mut command = kvs_command(&["ring", "recover-voters", "--data-dir"]);
    command.arg(&node.data).args(flags).output().unwrap()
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
    let refused = recover(&cluster[2], &confirmation);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    for n in [0, 1, 2] {
        cluster[n].kill();
    }
    for n in [0, 1] {
        cluster[n].wipe();
    }
    // The survivor has no quorum without the others, which will rejoin through it.
    let joins: Vec<_> = cluster.nodes().iter().map(|node| node.addresses().rpc).collect();
    for n in [0, 1] {
        let join = ["--join".to_owned(), joins[2].to_string()];
        cluster[n].flags.retain(|flag| flag != "--join" && *flag != joins[0].to_string());
        cluster[n].flags.extend(join);
    }
    let unconfirmed = recover(&cluster[2], &[]);
    let output = String::from_utf8_lossy(&unconfirmed.stderr).into_owned();
    assert_eq!(unconfirmed.status.code(), Some(1), "{output}");
    assert!(
        output.contains("Nothing was changed") && output.contains("permanently lost"),
        "{output}"
    );
    let done = recover(&cluster[2], &confirmation);
    let output = String::from_utf8_lossy(&done.stdout).into_owned();
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert!(
        output.contains("only voter") && output.contains("Never restart the lost voters"),
        "{output}"
    );

    cluster[2].start();
    for n in [0, 1] {
        cluster[n].spawn();
    }
    for n in [0, 1] {
        cluster[n].wait_until_serving();
    }
    cluster.wait_for_all();
    until(
        || "the layout does not change".to_owned(),
        || (version(&cluster[2])? >= before + 2).then_some(()),
    );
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
    let directory = tempfile::TempDir::new().unwrap();
    let node = Node::new(directory.path(), "nobody", &[]);
    let refused = recover(&node, &["--majority-is-lost-for-good"]);
    let output = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{output}");
    assert!(output.contains("doesn't belong to a cluster member"), "{output}");
    assert!(!node.data.exists());
    let refused = recover(&node, &["--connect", "127.0.0.1:1"]);
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
}
