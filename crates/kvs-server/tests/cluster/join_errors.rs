//! Nodes that must not join. Each reports why, and the cluster is unaffected.

use crate::cluster::Cluster;
use crate::load::Written;
use crate::node::Node;
use crate::support::write;

const KEY: &str = "--cluster-key-file";

/// Starts a node, and asserts that it exits with an error that contains each of `expected`.
#[track_caller]
fn assert_exits(node: &mut Node, expected: &[&str]) {
    node.spawn();
    let code = node.wait_for_exit().code();
    let log = node.log();
    assert!(matches!(code, Some(1 | 2)), "{code:?}:\n{log}");
    // The last line is the error that the operator sees.
    let logged = log.lines().last().unwrap_or_default();
    for expected in expected {
        assert!(logged.contains(expected), "{logged:?} does not contain {expected:?}\n{log}");
    }
}

/// Starts a node, and waits until it logs `expected`. The node may exit or keep retrying.
#[track_caller]
fn assert_logs(node: &mut Node, expected: &str) {
    node.spawn();
    node.wait_for_log(expected);
    if node.is_running() {
        node.kill();
    } else {
        assert_eq!(node.wait_for_exit().code(), Some(1));
    }
}

#[test]
fn nodes_with_the_wrong_key_or_cluster_name_do_not_join() {
    let league = ["--cluster-name", "league"];
    let mut cluster = Cluster::start_with_key(&league);
    let key = cluster.file("key");
    let other = write(cluster.directory(), "other", "the key of another cluster\n");

    let mut keyless = cluster.new_member("keyless", &league);
    assert_logs(&mut keyless, "handshake");
    let mut wrong_key = cluster.new_member("wrong-key", &[&league[..], &[KEY, &other]].concat());
    assert_logs(&mut wrong_key, "key");
    let mut wrong_name = cluster.new_member("wrong-name", &[KEY, &key, "--cluster-name", "cup"]);
    assert_logs(&mut wrong_name, "league");
    // The cluster logs the rejections too.
    cluster[0].wait_for_log("cup");
    cluster[0].wait_for_log("key");
    cluster.assert_healthy();

    // An existing member restarts with the wrong cluster name.
    cluster[1].terminate();
    let flags = cluster[1].flags.clone();
    let named = |name: &str| flags.iter().map(|flag| flag.replace("league", name)).collect();
    cluster[1].flags = named("cup");
    assert_exits(&mut cluster[1], &["league", "cup", "data directory"]);
    cluster[1].flags = named("league");
    cluster[1].start();
    cluster.assert_healthy();
}

#[test]
fn settings_that_differ_from_the_cluster_are_refused() {
    let mut cluster = Cluster::start_program(env!("CARGO_BIN_EXE_kvs").as_ref(), 2, &[]);
    for (flags, expected) in [
        (["--quorum", "3,3,1"], ["quorum", "3,2,2", "3,3,1"]),
        (["--buckets", "512"], ["buckets", "1024", "512"]),
        (["--virtual-nodes", "64"], ["virtual nodes", "128", "64"]),
        (["--hash-length", "16"], ["hash length", "32", "16"]),
        // These flags are invalid for any cluster.
        (["--quorum", "3,1,1"], ["--quorum", "3,1,1", "--allow-weak-quorum"]),
        (["--rpc-addr", "0.0.0.0:0"], ["--rpc-addr", "0.0.0.0:0", KEY]),
        (["--resp-addr", "0.0.0.0:0"], ["--resp-addr", "0.0.0.0:0", "--password-file"]),
    ] {
        let mut node = cluster
            .new_member(flags.concat().replace([':', ','], "-").trim_start_matches('-'), &[]);
        match flags[0] {
            "--rpc-addr" => node.rpc_addr(flags[1].parse().unwrap()),
            "--resp-addr" => node.resp_addr(flags[1].parse().unwrap()),
            _ => node.flags.extend(flags.map(str::to_owned)),
        }
        assert_exits(&mut node, &expected);
        cluster.assert_healthy();
    }
}

#[test]
fn two_nodes_cannot_share_an_address_or_a_directory() {
    let mut cluster = Cluster::start(3, &[]);
    let taken = cluster[1].addresses().rpc;

    let mut second = cluster.new_member("second", &[]);
    second.rpc_addr(taken);
    assert_exits(&mut second, &[&taken.to_string()]);

    let mut impostor = cluster.new_member("impostor", &["--advertise-addr", &taken.to_string()]);
    assert_exits(&mut impostor, &[&taken.to_string(), "is the address of"]);
    cluster.assert_healthy();

    let written = Written::fill(&mut cluster[0].client(), "k", 20, 100);
    written.assert_readable_on(&cluster.resp_addrs());

    // A data directory can't be shared either.
    let mut twin = cluster.new_member("twin", &[]);
    twin.data.clone_from(&cluster[1].data);
    assert_exits(&mut twin, &["data directory"]);
    cluster.assert_healthy();
}
