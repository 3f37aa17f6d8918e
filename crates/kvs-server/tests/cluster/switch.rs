//! Moving the writes between a primary and its standby: a planned switch, a rehearsal, and an unplanned promotion.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Output};
use std::thread::{self, JoinHandle};

use redis::cmd;
use serde_json::Value;
use tempfile::TempDir;

use crate::client::connect;
use crate::continuous_backup::{shipping_to, wait_until_shipped};
use crate::node::Node;
use crate::proxy::forward;
use crate::standby::{catch_up, standby_of};
use crate::support::{assert_contains, assert_fails, stdout_of};
use crate::until_true;

/// Returns the start of the node's cluster id, as backups record it.
fn id(node: &Node) -> String {
    let ring = node.wait_for_ring("no cluster id", |ring| ring["cluster_id"].is_string());
    ring["cluster_id"].as_str().unwrap().replace('-', "")[..12].to_owned()
}

/// Starts a standby of `primary` that takes over the backup when it is promoted.
#[track_caller]
fn start_successor(primary: &Node, location: &Path) -> Node {
    wait_until_shipped(primary);
    let ([.., flag, path], id) = (standby_of(location), id(primary));
    let flags = [&shipping_to(location)[..], &[flag, path, "--standby-cluster", &id]].concat();
    let standby = Node::started(&flags);
    catch_up(&standby);
    standby
}

/// Runs `kvs dump switch`, however slow the machine is.
fn switch(from: &Node, to: &Node) -> Output {
    switch_to(from, to.addresses().resp)
}

fn switch_to(from: &Node, to: SocketAddr) -> Output {
    from.output(&["dump", "switch", "--json", "--max-lag=1h", "--to", &to.to_string()])
}

/// Forwards one connection to `standby`, and runs `interrupt` before the promotion.
fn before_promotion(standby: SocketAddr, interrupt: impl FnOnce() + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        let mut interrupt = Some(interrupt);
        forward(listener.accept().unwrap().0, standby, |request| {
            let is_promotion = String::from_utf8_lossy(request).contains("RING.PROMOTE");
            if let Some(interrupt) = interrupt.take_if(|_| is_promotion) {
                interrupt();
            }
        });
    });
    address
}

#[track_caller]
fn json(output: Output) -> Value {
    serde_json::from_str(&stdout_of(output)).unwrap()
}

fn is_refusing(node: &Node) -> bool {
    node.redis("SET probe 1").contains("-READONLY")
}

/// Counts in an entity and in a plain record until a write fails. Returns the last acknowledged value of each.
fn keep_writing(node: &Node) -> JoinHandle<[u64; 2]> {
    let mut connection = connect(node.addresses().resp, 0).unwrap();
    thread::spawn(move || {
        let mut acknowledged = [0, 0];
        while let Ok(count) = cmd("INCR").arg("orders").query::<u64>(&mut connection) {
            acknowledged[0] = count;
            if cmd("RING.PUT").arg("last order").arg(count).exec(&mut connection).is_ok() {
                acknowledged[1] = count;
            }
        }
        acknowledged
    })
}

/// Reads what [`keep_writing`] has written.
#[track_caller]
fn counts(node: &Node) -> [u64; 2] {
    [("GET", "orders"), ("RING.GET", "last order")]
        .map(|(name, key)| node.client().retry::<Option<u64>>(cmd(name).arg(key)).unwrap_or(0))
}

#[test]
fn a_switch_loses_no_write_and_can_be_cancelled_repeated_and_reversed() {
    let backups = TempDir::new().unwrap();
    let mut east = Node::started(&shipping_to(backups.path()));
    let west = start_successor(&east, backups.path());
    assert_fails(&switch(&west, &east), "not a standby");

    // A switch that was interrupted after its first step is cancelled.
    east.client().retry::<u64>(cmd("RING.SWITCH").arg(id(&west)));
    assert!(is_refusing(&east) && east.redis("SCRIPT LOAD return").contains("-READONLY"));
    for group in ["dump", "ring"] {
        assert_contains(&east.run(&[group, "status"]), &["for a switch to cluster", &id(&west)]);
    }
    assert_contains(&east.run(&["dump", "resume"]), &["accepts writes again"]);
    until_true("the writes stay stopped", || !is_refusing(&east));

    let writer = keep_writing(&east);
    until_true("nothing is written", || counts(&east)[1] > 1);
    let report = json(switch(&east, &west));
    let (acknowledged, switched) = (writer.join().unwrap(), counts(&west));
    assert!(switched[0] >= acknowledged[0] && switched[1] >= acknowledged[1], "{acknowledged:?}");
    assert!(report["from"] == id(&east) && report["to"] == id(&west), "{report}");
    assert!(report["is_confirmed"] == true && is_refusing(&east) && !is_refusing(&west));
    assert_fails(&east.output(&["dump", "resume"]), "--force");

    assert_eq!(json(switch(&east, &west)), report);
    east.kill();
    assert_eq!(json(switch(&east, &west))["is_confirmed"], false);

    // The way back finishes a switch that was interrupted.
    let east = start_successor(&west, backups.path());
    west.client().retry::<()>(cmd("RING.PUT").arg("last order").arg(0));
    west.client().retry::<u64>(cmd("RING.SWITCH").arg(id(&east)));
    assert_eq!(json(switch(&west, &east))["is_confirmed"], true);
    assert_eq!(counts(&east), [switched[0], 0]);
    assert!(is_refusing(&west) && !is_refusing(&east));
}

#[test]
fn a_switch_fails_if_the_writes_are_resumed_during_the_promotion() {
    let backups = TempDir::new().unwrap();
    let east = Node::started(&shipping_to(backups.path()));
    let west = start_successor(&east, backups.path());
    let mut primary = connect(east.addresses().resp, 0).unwrap();
    let resume = move || cmd("RING.RESUME").exec(&mut primary).unwrap();
    let relay = before_promotion(west.addresses().resp, resume);
    assert_fails(&switch_to(&east, relay), "were resumed");
}

#[test]
fn a_switch_is_unconfirmed_if_the_primary_dies_during_the_promotion() {
    let backups = TempDir::new().unwrap();
    let east = Node::started(&shipping_to(backups.path()));
    let west = start_successor(&east, backups.path());
    let pid = east.pid().to_string();
    let kill =
        move || assert!(Command::new("kill").args(["-KILL", &pid]).status().unwrap().success());
    let relay = before_promotion(west.addresses().resp, kill);
    assert_eq!(json(switch_to(&east, relay))["is_confirmed"], false);
}

#[test]
fn a_clean_stop_ships_everything_and_only_a_real_promotion_stops_the_primary() {
    let backups = TempDir::new().unwrap();
    let mut primary = Node::started(&shipping_to(backups.path()));
    let first = wait_until_shipped(&primary)["continuous"]["base_ms"].as_u64();
    let good = json(primary.output(&["dump", "now", "--json"]));
    assert!(good["started_ms"].as_u64() > first, "{good}");
    assert!(Path::new(good["location"].as_str().unwrap()).exists(), "{good}");

    let [copy, standby] = [(); 2].map(|()| Node::started(&standby_of(backups.path())));
    catch_up(&copy);
    catch_up(&standby);
    assert_eq!(
        json(copy.output(&["dump", "promote", "--rehearsal", "--json"]))["fence"],
        "skipped"
    );
    assert_fails(&switch(&primary, &copy), "promoted without a switch");

    primary.client().retry::<()>(cmd("SET").arg("orders").arg(7));
    primary.client().retry::<()>(cmd("RING.PUT").arg("last order").arg(7));
    assert_eq!(primary.terminate(), Some(0));
    until_true("the last writes are missing", || counts(&standby) == [7, 7]);
    assert_fails(&switch(&primary, &standby), "If the primary is gone");

    // A starting node looks for a promotion before it serves.
    primary.start();
    assert!(!is_refusing(&primary));

    let report = json(standby.output(&["dump", "promote", "--json"]));
    assert!(report["fence"] == "recorded" && report["cluster"] == id(&primary), "{report}");
    assert!(is_refusing(&primary), "the promotion has not waited for the old primary");
    assert_contains(&primary.redis("GET orders"), &["-READONLY"]);
    primary.wait_for_http("/servez", "a standby has replaced this cluster");
    primary.wait_for_http("/readyz", "200 OK");
    let archive = backups.path().join("old-primary.zip");
    primary.run(&["dump", "save", archive.to_str().unwrap()]);
    assert_contains(&primary.run(&["dump", "status"]), &["has replaced this one"]);
    assert_fails(&switch(&primary, &standby), "may lack some");
    primary.run(&["dump", "resume", "--force"]);
    until_true("the writes stay stopped", || !is_refusing(&primary));
    assert_eq!(counts(&primary), [7, 7]);
}
