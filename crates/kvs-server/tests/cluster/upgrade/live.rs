//! Upgrades of a running ring, from the binary of the previous release.

use std::path::Path;
use std::process::Command;
use std::{iter, thread};

use redis::cmd;

use super::Release::Sixth;
use super::backups::{CONTINUOUS, restart_with_shipping};
use super::data::{NEW, assert_has_data, assert_lacks_word, assert_upgraded, start_previous_ring};
use super::{PREVIOUS_COMMIT, THIS_RELEASE, install, previous_binary, previous_command};
use crate::client::{connect, members};
use crate::cluster::{Cluster, start_together};
use crate::libraries::{command, libraries};
use crate::load::{Load, Written};
use crate::node::Node;
use crate::script::Script;
use crate::standby::{catch_up, standby_of};
use crate::support::{assert_contains, assert_fails, stdout_of, write};
use crate::{until_contains, until_true};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn stop_all(cluster: &mut Cluster) {
    cluster.nodes().iter().for_each(|node| node.signal("-TERM"));
    for node in cluster.nodes_mut() {
        assert!(node.wait_for_exit().success());
    }
}

fn orders(node: &Node) -> u64 {
    node.client().retry::<Option<u64>>(cmd("GET").arg("orders")).unwrap_or(0)
}

#[track_caller]
fn wait_for_more_orders(node: &Node) {
    let before = orders(node);
    until_true("nothing is written", || orders(node) > before + 10);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the previous release for it"]
fn a_new_node_or_client_refuses_an_old_ring_and_changes_nothing() {
    let mut cluster = start_previous_ring();
    cluster[0].terminate();
    cluster[0].program = THIS_RELEASE.into();
    cluster[0].spawn();
    assert!(!cluster[0].wait_for_exit().success());
    assert_contains(&cluster[0].log(), &["no data was changed", "Stop all nodes", "dump switch"]);

    let mut joiner = cluster.new_member("n3", &["--join", &cluster[1].addresses().rpc.to_string()]);
    joiner.spawn();
    assert!(!joiner.wait_for_exit().success());
    assert_contains(&joiner.log(), &["protocol", "needs a newer release"]);

    for words in [&["feed", "add", "goals", NEW][..], &["ring", "status"]] {
        assert_fails(&cluster[1].output(words), "Use the client of the cluster's release");
    }

    // Every request now needs the node that the new binary has opened.
    cluster[0].program = previous_binary();
    cluster.start_node(0);
    assert_eq!(members(&cluster[0].wait_for_ring("no status", |_| true)).len(), 3);
    cluster[1].kill();
    assert_has_data(&cluster[0], Sixth);
    assert_lacks_word(&cluster[0], Sixth, NEW);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the previous release for it"]
fn an_upgraded_ring_refuses_an_old_node_or_client() {
    let mut cluster = start_previous_ring();
    stop_all(&mut cluster);
    install(&mut cluster, THIS_RELEASE.as_ref());
    start_together(&mut cluster.nodes_mut()[..2]);
    assert_has_data(&cluster[0], Sixth);

    let address = cluster[0].addresses().resp.to_string();
    let add = previous_command(&["feed", "add", "goals", NEW, "--connect", &address]).output();
    assert_fails(&add.unwrap(), "use the client of the ring's release");
    assert_lacks_word(&cluster[0], Sixth, NEW);

    // The node that has missed the upgrade stays out until it has the new binary.
    cluster[2].program = previous_binary();
    cluster[2].spawn();
    cluster[2].wait_for_log("needs a newer release");
    cluster[2].kill();
    cluster[2].program = THIS_RELEASE.into();
    cluster.start_node(2);
    assert_upgraded(cluster.nodes(), Sixth);

    cluster[0].terminate();
    cluster[0].program = previous_binary();
    cluster[0].spawn();
    assert!(!cluster[0].wait_for_exit().success());
    cluster[0].program = THIS_RELEASE.into();
    cluster.start_node(0);
    assert_has_data(&cluster[0], Sixth);
}

/// The client is the Python client of the previous release, with its default retries.
#[test]
#[ignore = "`cargo xtask test --thorough` builds the previous release for it"]
fn all_nodes_restart_together_and_a_client_loses_nothing() {
    let Some(libraries) = libraries() else { return };
    let mut cluster = start_previous_ring();
    let client = cluster.file("client.zip");
    let mut git = Command::new("git");
    git.args(["archive", "--output", &client, &format!("{PREVIOUS_COMMIT}:clients/python/src")]);
    stdout_of(git.current_dir(ROOT).output().unwrap());
    until_contains(":0\r\n+OK", || cluster[0].redis("BOARD.DECLARE buyers COLUMNS points"));
    let mut writer = command(&Path::new(ROOT).join("tests/upgrade/writer.py"), &libraries).unwrap();
    writer.args([client, cluster.file("stop")]);
    let writer = Script::start(
        writer.args(cluster.nodes().iter().map(|it| it.addresses().http.to_string())),
    );
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(100);
    wait_for_more_orders(&cluster[0]);

    stop_all(&mut cluster);
    install(&mut cluster, THIS_RELEASE.as_ref());
    start_together(cluster.nodes_mut());

    load.wait_for_progress(100);
    wait_for_more_orders(&cluster[0]);
    write(cluster.directory(), "stop", "");
    writer.finish();
    load.stop().assert_readable_on(&cluster.resp_addrs());
    assert_upgraded(cluster.nodes(), Sixth);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the previous release for it"]
fn a_new_standby_takes_over_from_an_old_primary_and_loses_nothing() {
    let mut primary = start_previous_ring();
    restart_with_shipping(&mut primary);
    let standby = Node::started(&standby_of(&primary.directory().join(CONTINUOUS)));
    catch_up(&standby);
    let to = standby.addresses().resp;

    // The new command line also cancels a switch that has stopped the old primary.
    let ring = standby.wait_for_ring("no cluster id", |ring| ring["cluster_id"].is_string());
    let successor = ring["cluster_id"].as_str().unwrap().replace('-', "");
    primary[0].client().retry::<u64>(cmd("RING.SWITCH").arg(&successor[..12]));
    assert_contains(&primary.run(&["dump", "resume"]), &["accepts writes again"]);
    until_contains("+OK\r\n+OK", || primary[1].redis("SET orders 0"));

    let mut connection = connect(primary[1].addresses().resp, 0).unwrap();
    let writer = thread::spawn(move || {
        let mut order = || {
            let number: u64 = cmd("INCR").arg("orders").query(&mut connection).ok()?;
            cmd("RING.PUT").arg(number).arg("paid").exec(&mut connection).ok().map(|()| number)
        };
        iter::from_fn(&mut order).last().unwrap()
    });
    wait_for_more_orders(&primary[0]);

    let report =
        primary.run(&["dump", "switch", "--json", "--max-lag=1h", "--to", &to.to_string()]);
    assert_contains(&report, &[r#""is_confirmed":true"#]);
    assert_contains(&primary[2].redis("SET orders 0"), &["-READONLY"]);
    let acknowledged = writer.join().unwrap();
    assert!(orders(&standby) >= acknowledged, "{acknowledged} orders were acknowledged");
    Written::of((1..=acknowledged).map(|it| (it.to_string(), "paid".to_owned())))
        .assert_readable_on(&[to]);
    assert_has_data(&standby, Sixth);
    assert_contains(&standby.redis("SET coins 1"), &["+OK\r\n+OK"]);
}
