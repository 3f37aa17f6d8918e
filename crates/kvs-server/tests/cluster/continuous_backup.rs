//! The server's side of a continuous backup: its settings, bases, gaps and retention.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use kvs_testkit::Disk;
use redis::cmd;
use serde_json::Value;
use tempfile::TempDir;

use crate::node::Node;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, write};
use crate::until_true;

/// Returns the flags of a small ring with a continuous backup.
pub(crate) fn shipping_to(location: &Path) -> [&str; 5] {
    ["--buckets", "16", "--backup-continuous", "--backup-to", location.to_str().unwrap()]
}

pub(crate) fn now_ms() -> u64 {
    kvs::env::Env::system().clock.now_ms()
}

/// Waits until all writes so far can be restored, and returns the status.
#[track_caller]
pub(crate) fn wait_until_shipped(node: &Node) -> Value {
    let now = Some(now_ms());
    wait_for(node, |status| {
        let backup = &status["continuous"];
        backup["from_ms"].is_u64() && backup["until_ms"].as_u64() > now
    })
}

#[track_caller]
pub(crate) fn metric(node: &Node, name: &str) -> f64 {
    let metrics = node.get("/metrics");
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse().unwrap()
}

#[track_caller]
pub(crate) fn assert_start_fails(node: &mut Node, reason: &str) {
    node.spawn();
    assert_eq!(node.wait_for_exit().code(), Some(1));
    assert_contains(&node.log(), &[reason]);
}

/// Restores the latest time to a new node.
#[track_caller]
fn restore(location: &Path) -> Node {
    let node = Node::started(&["--buckets", "16"]);
    node.run(&["dump", "load", location.to_str().unwrap(), "--until", "latest"]);
    node
}

/// Returns the sorted names in `directory` that end with `suffix`.
fn files(directory: &Path, suffix: &str) -> Vec<String> {
    let names =
        fs::read_dir(directory).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    let mut names = Vec::from_iter(names.filter(|name| name.ends_with(suffix)));
    names.sort();
    names
}

#[test]
fn a_node_that_cannot_ship_does_not_start() {
    let backups = TempDir::new().unwrap();
    for (flag, reason) in [
        ("--log-retention=0", "--backup-continuous needs a log retention"),
        #[cfg(feature = "fs")]
        ("--backend=fs", "--backup-continuous needs a backend with snapshots"),
    ] {
        let flags = [&shipping_to(backups.path())[..], &[flag]].concat();
        assert_start_fails(&mut Node::temporary(&flags), reason);
    }
}

#[test]
fn writes_continue_without_the_destination_and_a_gap_gets_a_new_base() {
    let (directory, disk) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (to, next) = (directory.path().join("backups"), directory.path().join("next"));
    let mount =
        |target: &Path| symlink(target, &next).and_then(|()| fs::rename(&next, &to)).unwrap();
    mount(disk.path());
    let flags = ["--log-retention=1", "--backup-every=36500d"];
    let node = Node::started(&[&shipping_to(&to)[..], &flags].concat());
    wait_until_shipped(&node);
    assert!(metric(&node, "kvs_backup_last_gap_timestamp_seconds") < 1.0);

    mount(Path::new(&write(directory.path(), "file", "")));
    wait_for(&node, |status| status["continuous"]["error"].is_string());
    assert_contains(&node.run(&["dump", "status"]), &["error:        cannot use"]);
    let (mut client, count) = (node.client(), 50);
    for n in 0..count {
        client.send::<()>(cmd("SET").arg("large").arg(format!("{n:02}").repeat(100_000))).unwrap();
        client.send::<()>(cmd("INCR").arg("count")).unwrap();
    }
    let retained = || metric(&node, "kvs_entity_logs_retained_bytes");
    until_true("the log outgrows its budget", || retained() <= f64::from(1 << 20));

    mount(disk.path());
    let backup = &wait_until_shipped(&node)["continuous"];
    assert!(backup["gap"]["at_ms"].as_u64().unwrap() <= backup["from_ms"].as_u64().unwrap());
    for name in ["last_gap", "restorable_from", "restorable_until"] {
        assert!(metric(&node, &format!("kvs_backup_{name}_timestamp_seconds")) > 0.0, "{name}");
    }
    assert_contains(&node.run(&["dump", "status"]), &["restorable:", "last gap:", "chain:"]);
    assert_eq!(restore(&to).client().retry::<u64>(cmd("GET").arg("count")), count);
    assert_eq!(files(&to.join("log/bases"), "").len(), 2, "each chain needs only one base");
}

#[test]
fn segments_that_vanish_during_a_restart_are_a_gap() {
    let backups = TempDir::new().unwrap();
    let log = backups.path().join("log");
    let mut node = Node::started(&shipping_to(backups.path()));
    wait_until_shipped(&node);
    let segments = log.join(files(backups.path(), ".zip")[0].split('-').nth(1).unwrap());
    let mut restart_after = |damage: &dyn Fn()| {
        // An idle cluster stores no segments.
        node.client().retry::<()>(cmd("INCR").arg("count"));
        node.terminate();
        damage();
        node.start();
        wait_until_shipped(&node)["continuous"]["gap"].is_object()
    };
    let last_but_one = || segments.join(files(&segments, ".segment").iter().nth_back(1).unwrap());
    let has_gap = [
        restart_after(&|| ()),
        restart_after(&|| fs::remove_file(last_but_one()).unwrap()),
        restart_after(&|| fs::remove_dir_all(&log).unwrap()),
    ];
    assert_eq!(has_gap, [false, true, true]);
}

#[test]
fn segments_leave_free_space_on_a_separate_disk() {
    let Some(disk) = Disk::mount(64) else { return };
    let node = Node::started(&shipping_to(disk.path()));
    wait_until_shipped(&node);
    disk.fill_but(4);
    let status = wait_for(&node, |status| status["continuous"]["error"].is_string());
    assert_contains(&status.to_string(), &["must stay free"]);
    node.client().retry::<()>(cmd("SET").arg("coins").arg(7));

    disk.grow(128);
    assert!(wait_until_shipped(&node)["continuous"]["gap"].is_null());
    assert_eq!(restore(disk.path()).client().retry::<u64>(cmd("GET").arg("coins")), 7);
}

#[test]
fn a_full_node_can_log_a_flush() {
    let (Some(disk), backups) = (Disk::mount(400), TempDir::new().unwrap()) else { return };
    let mut node = Node::temporary(&shipping_to(backups.path()));
    node.data = disk.store();
    node.start();
    wait_until_shipped(&node);
    let mut client = node.client();
    client.retry::<()>(cmd("SET").arg("coins").arg(7));
    disk.fill_but(24);
    until_true("the full node accepts writes", || {
        client.send::<()>(cmd("SET").arg("large").arg("x".repeat(300_000))).is_err()
    });
    client.retry::<()>(&cmd("FLUSHALL"));
    assert!(!client.retry::<bool>(cmd("EXISTS").arg("coins")));
}

#[test]
fn retention_deletes_a_base_with_its_segments() {
    let backups = TempDir::new().unwrap();
    let to = backups.path();
    let mut node =
        Node::started(&[&shipping_to(to)[..], &["--backup-every=1s", "--backup-keep=2"]].concat());
    node.client().retry::<()>(cmd("SET").arg("coins").arg(7));
    wait_until_shipped(&node);
    let archive = files(to, ".zip").remove(0);
    let segments = to.join("log").join(archive.split('-').nth(1).unwrap());
    let segment = segments.join(files(&segments, ".segment").remove(0));
    until_true("the oldest files remain", || !to.join(&archive).exists() && !segment.exists());
    assert_eq!(node.terminate(), Some(0));
    assert!((2..=3).contains(&files(&to.join("log/bases"), ".base").len()));
    assert_eq!(restore(to).client().retry::<u64>(cmd("GET").arg("coins")), 7);
}

#[test]
#[ignore = "waits for the first backup to give up on a chain"]
fn ordinary_archives_continue_while_the_logs_cannot_be_shipped() {
    let backups = TempDir::new().unwrap();
    let obstacle = write(backups.path(), "log", "");
    let node = Node::started(&shipping_to(backups.path()));
    let status = wait_for(&node, |status| status["last_good"].is_object());
    assert!(status["continuous"]["from_ms"].is_null(), "{status}");
    node.run(&["dump", "verify", status["last_good"]["location"].as_str().unwrap()]);
    fs::remove_file(obstacle).unwrap();
    wait_until_shipped(&node);
}
