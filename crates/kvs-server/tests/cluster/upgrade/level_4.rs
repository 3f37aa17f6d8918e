//! Rings that were killed during a long operation at level 4, at which neither a restore nor a move closed any keys.
//!
//! Each fixture is the ring of the fifth release, continued by the sixth without `kvs ring upgrade`. It has a continuous backup.

use std::net::TcpListener;
use std::process::Stdio;
use std::sync::mpsc::channel;
use std::thread;

use kvs_testkit::Process;
use redis::cmd;
use serde_json::Value;

use super::Release::Fifth;
use super::backups::{self, CONTINUOUS, start_shipping};
use super::data::{assert_has_data, assert_has_word};
use super::fixtures::{save_ring, stopped_ring, unpack_ring};
use super::{install, previous_binary, previous_command};
use crate::client::members;
use crate::cluster::Cluster;
use crate::continuous_backup::{now_ms, wait_until_shipped};
use crate::node::{Node, own_address};
use crate::proxy::forward;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, stdout_of};
use crate::{TIMEOUT, until_contains, until_true};

pub(super) const RESTORING: &str = "rings/level-4-restoring";
pub(super) const MOVING: &str = "rings/level-4-moving";

/// The archive of the interrupted restore.
const ARCHIVE: &str = "wallets.zip";
const REPLACE: [&str; 2] = ["--replace", "--delete-current-data"];
/// The database to which database 0 moves.
const TARGET: u8 = 2;
const WALLETS: usize = 300;

/// Starts the ring of the fifth release with the previous binary, and gives each wallet its number as its value.
fn start_ring() -> Cluster {
    let mut cluster = stopped_ring(Fifth);
    install(&mut cluster, &previous_binary());
    for node in cluster.nodes_mut() {
        node.flags.extend(["--durability", "always"].map(str::to_owned));
    }
    start_shipping(&mut cluster);
    cluster.wait_for_all();
    cluster[0].wait_for_ring("the level has changed", |ring| ring["level"] == 4);
    let mut client = cluster[0].client();
    for n in 0..WALLETS {
        client.retry::<()>(cmd("SET").arg(format!("wallet/{n}")).arg(n));
    }
    wait_until_shipped(&cluster[0]);
    cluster
}

/// Returns the number of wallets that `node` serves with the right value, in database 0 of its Redis port.
fn wallets(node: &Node) -> usize {
    let keys = Vec::from_iter((0..WALLETS).map(|n| format!("wallet/{n}")));
    let values: Vec<Option<usize>> = node.client().retry(cmd("MGET").arg(keys));
    values.into_iter().enumerate().filter(|(n, value)| *value == Some(*n)).count()
}

/// Writes the fixture in which a replacing restore has deleted all data, and has loaded some of it.
pub(super) fn create_restoring() {
    let mut cluster = start_ring();
    let (archive, node) = (cluster.file(ARCHIVE), cluster[0].addresses().resp);
    let save = ["dump", "save", &archive, "--connect", &node.to_string()];
    stdout_of(previous_command(&save).output().unwrap());

    // A relay holds back the write of one wallet, so the restore can't finish.
    let listener = TcpListener::bind(own_address()).unwrap();
    let relay = listener.local_addr().unwrap().to_string();
    let (is_held, held) = channel();
    thread::spawn(move || {
        for client in listener.incoming() {
            let is_held = is_held.clone();
            let hold = move |request: &[u8]| {
                if String::from_utf8_lossy(request).contains("wallet/150") {
                    let _ = is_held.send(());
                    loop {
                        thread::park();
                    }
                }
            };
            thread::spawn(move || forward(client.unwrap(), node, hold));
        }
    });
    let mut load = previous_command(&["dump", "load", &archive, "--connect", &relay]);
    let _restore = Process::spawn(load.args(REPLACE).stdout(Stdio::null()));
    held.recv_timeout(TIMEOUT).unwrap();
    until_true("no wallet is loaded", || wallets(&cluster[1]) > 0);
    assert!(wallets(&cluster[1]) < WALLETS);
    save_ring(&mut cluster, RESTORING, &[CONTINUOUS, ARCHIVE]);
}

/// Writes the fixture in which some keys of database 0 have moved.
pub(super) fn create_moving() {
    let mut cluster = start_ring();
    cluster[0].client().retry::<(u8, bool)>(cmd("RING.DATABASE").arg(TARGET).arg("MOVE"));
    // At this level, the HTTP port reads either database during the move.
    let has_wallets = |database| {
        cluster[0].get(&format!("/v1/keys?prefix=wallet/&db={database}")).contains("wallet/")
    };
    until_true("no wallet moves", || has_wallets(TARGET));
    assert!(has_wallets(0), "the move has finished");
    save_ring(&mut cluster, MOVING, &[CONTINUOUS]);
}

/// Restores the continuous backup to a new node, and checks that it now has plain records too.
fn restore_latest(cluster: &Cluster) -> Node {
    cluster[0].client().retry::<()>(cmd("RING.PUT").arg("device/new").arg("phone"));
    let now = Some(now_ms());
    wait_for(&cluster[0], |status| status["continuous"]["records_ms"].as_u64() > now);
    wait_until_shipped(&cluster[0]);
    let node = backups::restore(Fifth, &[&cluster.file(CONTINUOUS), "--until", "latest"]);
    assert_contains(&node.redis("RING.GET device/new"), &["phone"]);
    node
}

#[test]
fn a_killed_restore_closes_its_keys_and_can_be_repeated() {
    let mut cluster = unpack_ring(RESTORING, Fifth);
    start_shipping(&mut cluster);
    for node in cluster.nodes() {
        for request in ["GET wallet/150", "RING.GET device/before", "SET wallet/150 0"] {
            until_contains("interrupted restore", || {
                let reply = node.redis(request);
                assert!(
                    reply.starts_with('-'),
                    "{request} is served from a part of the data: {reply}"
                );
                reply
            });
        }
    }

    let is_up = |member: &Value| member["state"] == "up";
    for node in cluster.nodes() {
        node.wait_for_ring("a member is down", |ring| members(ring).iter().all(is_up));
    }
    cluster.run(&[&["dump", "load", &cluster.file(ARCHIVE)][..], &REPLACE].concat());
    cluster[1].client().retry::<()>(cmd("SET").arg("coins").arg("unspent"));
    for node in [&cluster[2], &restore_latest(&cluster)] {
        assert_eq!(wallets(node), WALLETS);
        assert_has_data(node, Fifth);
        assert_contains(&node.redis("GET coins"), &["unspent"]);
    }
}

#[test]
fn a_killed_move_finishes_and_closes_database_0() {
    let mut cluster = unpack_ring(MOVING, Fifth);
    start_shipping(&mut cluster);
    cluster.wait_for_all();
    assert_eq!(wallets(&cluster[0]), WALLETS);
    let mut client = cluster[1].client();
    until_true("the move doesn't finish", || {
        client.retry::<(u8, bool)>(&cmd("RING.DATABASE")) == (TARGET, false)
    });

    for node in [&cluster[2], &restore_latest(&cluster)] {
        assert_eq!(wallets(node), WALLETS);
        assert_has_data(node, Fifth);
        assert_has_word(node, Fifth, backups::LAST);
        node.wait_for_http("/v1/registers/wallet%2F7", &format!("has moved to database {TARGET}"));
    }
}
