//! What keeps scheduled backups useful after an accident: pins, skipped and extra backups, and a full destination.

use std::fs;
use std::path::Path;

use kvs_testkit::Disk;
use kvs_transfer::location::name::BackupName;
use redis::cmd;
use serde_json::Value;
use tempfile::TempDir;

use crate::continuous_backup::now_ms;
use crate::node::Node;
use crate::scheduled_backups::{next_backup, schedule, wait_for};
use crate::support::{assert_contains, write};
use crate::until_true;

/// Starts a node that takes only its first backup, and returns it with that backup.
fn backed_up_once(to: &Path) -> (Node, Value) {
    let to = to.to_str().unwrap();
    let node = Node::started(&["--buckets", "8", "--backup-every=36500d", "--backup-to", to]);
    let good = wait_for(&node, |status| status["last_good"].is_object())["last_good"].take();
    (node, good)
}

#[test]
fn a_flush_pins_the_last_archive_that_has_the_data() {
    let backups = TempDir::new().unwrap();
    let to = backups.path().to_str().unwrap();
    let node = Node::started(&[&schedule(to)[..], &["--backup-keep=1"]].concat());
    let pairs = Vec::from_iter((0..300).map(|key| (key, "value")));
    node.client().retry::<()>(cmd("MSET").arg(&pairs));
    wait_for(&node, |status| status["last_good"]["rows"].as_u64() >= Some(300));
    node.client().retry::<()>(&cmd("FLUSHALL"));
    let status = wait_for(&node, |status| {
        status["pinned"].is_object() && status["last_good"]["rows"].as_u64() < Some(100)
    });
    let pinned = backups.path().join(status["pinned"]["archive"].as_str().unwrap());
    node.wait_for_log(&format!("kvs dump unpin {}", pinned.display()));
    let later = Path::new(status["last_good"]["location"].as_str().unwrap());
    until_true("a later archive remains", || !later.exists());
    assert!(pinned.exists());

    assert_contains(&node.run(&["dump", "list", to]), &["(automatic)"]);
    node.run(&["dump", "unpin", pinned.to_str().unwrap()]);
    wait_for(&node, |status| status["pinned"].is_null());
    until_true("the unpinned archive remains", || !pinned.exists());
}

#[test]
fn an_empty_cluster_adds_no_archive_to_those_of_another() {
    let (backups, other) = (TempDir::new().unwrap(), "kvs-aaaaaaaaaaaa-20200101T000000Z.zip");
    write(backups.path(), other, "");
    let node = Node::started(&schedule(backups.path().to_str().unwrap()));
    let status = wait_for(&node, |status| status["skipped"]["archive"] == other);
    assert!(status["last_good"].is_null(), "{status}");
    assert_eq!(fs::read_dir(&backups).unwrap().count(), 1);

    node.client().retry::<()>(cmd("SET").arg("coins").arg(7));
    wait_for(&node, |status| status["last_good"].is_object() && status["skipped"].is_null());
}

#[test]
fn the_backup_after_a_restore_survives_a_restart() {
    let backups = TempDir::new().unwrap();
    let (mut node, first) = backed_up_once(backups.path());
    let (archive, restored_ms) = (first["location"].as_str().unwrap(), now_ms());
    node.run(&["dump", "load", archive, "--replace", "--delete-current-data"]);
    node.terminate();
    node.start();
    let status = wait_for(&node, |status| {
        status["last_good"]["started_ms"].as_u64() > Some(restored_ms)
            && status["running"].is_null()
    });
    assert!(status["next_ms"].as_u64() > Some(now_ms() + 86_400_000), "{status}");
}

#[test]
fn a_full_destination_costs_the_oldest_archive() {
    let Some(disk) = Disk::mount(16) else { return };
    let (mut node, first) = backed_up_once(disk.path());
    node.terminate();
    let own = BackupName::parse(first["location"].as_str().unwrap().rsplit('/').next().unwrap());
    let own = own.unwrap();
    let older = |day| format!("{}-{}-2020010{day}T000000Z.zip", own.cluster, own.cluster_id);
    write(disk.path(), &older(1), vec![0; 8 << 20]);
    write(disk.path(), &older(2), "");
    disk.fill();

    let flags = [&schedule(disk.path().to_str().unwrap())[..], &["--backup-keep=4"]].concat();
    node.flags = flags.into_iter().map(str::to_owned).collect();
    node.start();
    wait_for(&node, |status| status["evicted"]["archive"] == older(1));
    until_true("the metric misses the eviction", || {
        !node.get("/metrics").contains("\nkvs_backup_last_eviction_timestamp_seconds 0\n")
    });
    next_backup(&node);
}
