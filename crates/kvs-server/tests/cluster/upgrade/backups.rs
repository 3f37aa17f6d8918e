//! The archive and the continuous backup that a release has written of its ring.

use std::fs;

use super::Release::{self, *};
use super::data::{NEW, assert_has_data, assert_has_word, assert_lacks_word, store_word};
use super::fixtures::stopped_ring;
use super::previous_command;
use crate::cluster::{Cluster, start_together};
use crate::continuous_backup::wait_until_shipped;
use crate::node::Node;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, stdout_of, write};

/// An ordinary archive, with the same data as the base of the continuous backup.
const ARCHIVE: &str = "archive.zip";
/// The directory of the continuous backup.
pub(super) const CONTINUOUS: &str = "continuous";
/// A file with a Unix time between the writes of [`EARLY`] and those of [`LATE`].
const BETWEEN: &str = "between_ms";

/// The words that only the segments have.
const EARLY: &str = "early";
const LATE: &str = "late";
/// The word that the ring stored just before it was killed.
pub(super) const LAST: &str = "last";

/// Backs up a running ring with its own binary, and returns the names of the new files in its directory.
pub(super) fn create(cluster: &mut Cluster, release: Release) -> [&'static str; 3] {
    assert_has_data(&cluster[0], release);
    let mut save = previous_command(&["dump", "save", &cluster.file(ARCHIVE)]);
    save.args(["--connect", &cluster[0].addresses().resp.to_string()]);
    stdout_of(save.output().unwrap());

    restart_with_shipping(cluster);
    store_word(cluster.nodes(), release, EARLY);
    let status = wait_until_shipped(&cluster[0]);
    write(cluster.directory(), BETWEEN, status["continuous"]["until_ms"].to_string());
    store_word(cluster.nodes(), release, LATE);
    wait_until_shipped(&cluster[0]);
    store_word(cluster.nodes(), release, LAST);
    [ARCHIVE, CONTINUOUS, BETWEEN]
}

/// Gives a running ring a continuous backup, and waits for its base.
pub(super) fn restart_with_shipping(cluster: &mut Cluster) {
    for node in cluster.nodes_mut() {
        node.terminate();
    }
    start_shipping(cluster);
    cluster.wait_for_all();
    wait_until_shipped(&cluster[0]);
}

/// Starts a stopped ring with a continuous backup. The ring stores the destination, so that is a relative path.
pub(super) fn start_shipping(cluster: &mut Cluster) {
    // No second base is due, whatever the date.
    let flags = ["--backup-continuous", "--backup-to", CONTINUOUS, "--backup-every=36500d"];
    for node in cluster.nodes_mut() {
        node.working_dir = node.directory().to_owned();
        node.flags.extend(flags.map(str::to_owned));
    }
    start_together(cluster.nodes_mut());
}

/// Runs `kvs dump load` on a new node, with a backup of `release`.
pub(super) fn restore(release: Release, arguments: &[&str]) -> Node {
    let mut node = Node::started(&["--buckets", "16"]);
    node.run(&[&["dump", "load"], arguments].concat());
    node.login = release.login();
    node
}

fn restore_archive(release: Release) {
    let fixture = stopped_ring(release);
    assert_has_data(&restore(release, &[&fixture.file(ARCHIVE)]), release);
}

fn restore_continuous_backup(release: Release) {
    let fixture = stopped_ring(release);
    let between = fs::read_to_string(fixture.file(BETWEEN)).unwrap();
    let [earlier, latest] = [&*between, "latest"]
        .map(|time| restore(release, &[&fixture.file(CONTINUOUS), "--until", time]));
    for node in [&earlier, &latest] {
        assert_has_data(node, release);
        assert_has_word(node, release, EARLY);
    }
    assert_lacks_word(&earlier, release, LATE);
    assert_has_word(&latest, release, LATE);
}

fn follow_through_upgrade(release: Release) {
    let mut primary = stopped_ring(release);
    let mut standby =
        Node::started(&["--buckets", "16", "--standby-of", &primary.file(CONTINUOUS)]);
    standby.login = release.login();
    assert_has_data(&standby, release);
    for word in [EARLY, LATE] {
        assert_has_word(&standby, release, word);
    }
    assert_contains(&standby.redis("SET coins 1"), &["-READONLY"]);

    // The upgraded ring continues the chain, starting with the entries that the old release has stamped.
    start_shipping(&mut primary);
    primary.wait_for_all();
    store_word(primary.nodes(), release, NEW);
    for word in [LAST, NEW] {
        assert_has_word(&standby, release, word);
    }
    let status = wait_for(&primary[0], |status| status["continuous"]["from_ms"].is_u64());
    assert!(status["continuous"]["gap"].is_null(), "{status}");

    primary.nodes_mut().iter_mut().for_each(Node::kill);
    assert_contains(&standby.run(&["dump", "promote", "--json"]), &[r#""is_consistent":true"#]);
    assert_eq!(standby.client().retry::<u64>(redis::cmd("INCR").arg("coins")), 1);
}

#[test]
fn an_archive_of_the_fifth_release_is_restored() {
    restore_archive(Fifth);
}

#[test]
fn an_archive_of_the_sixth_release_is_restored() {
    restore_archive(Sixth);
}

#[test]
fn a_continuous_backup_of_the_fifth_release_is_restored() {
    restore_continuous_backup(Fifth);
}

#[test]
fn a_continuous_backup_of_the_sixth_release_is_restored() {
    restore_continuous_backup(Sixth);
}

#[test]
fn a_standby_follows_a_ring_of_the_fifth_release_through_its_upgrade() {
    follow_through_upgrade(Fifth);
}

#[test]
fn a_standby_follows_a_ring_of_the_sixth_release_through_its_upgrade() {
    follow_through_upgrade(Sixth);
}
