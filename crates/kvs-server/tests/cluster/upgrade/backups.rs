//! The archive and the continuous backup that a release has written of its ring.

use std::fs;
use std::process::Command;

use super::Release::{self, *};
use super::data::{NEW, assert_has_data, assert_has_word, assert_lacks_word, store_word};
use super::fixtures::stopped_ring;
use crate::cluster::{Cluster, start_together};
use crate::continuous_backup::wait_until_shipped;
use crate::node::Node;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, stdout_of, write};

/// An ordinary archive, with the same data as the base of the continuous backup.
const ARCHIVE: &str = "archive.zip";
/// The directory of the continuous backup.
const CONTINUOUS: &str = "continuous";
/// A file with a Unix time between the writes of [`EARLY`] and those of [`LATE`].
const BETWEEN: &str = "between_ms";

/// The words that only the segments have.
const EARLY: &str = "early";
const LATE: &str = "late";
/// The word that the ring stored just before it was killed.
const LAST: &str = "last";

/// Backs up a running ring with its own binary, and returns the names of the new files in its directory.
pub(super) fn create(cluster: &mut Cluster, release: Release) -> [&'static str; 3] {
    assert_has_data(&cluster[0], release);
    let mut save = Command::new(release.binary());
    save.args(["dump", "save", &cluster.file(ARCHIVE)]).env_clear();
    save.args(["--connect", &cluster[0].addresses().resp.to_string()]);
    stdout_of(save.output().unwrap());

    for node in cluster.nodes_mut() {
        node.terminate();
    }
    start_shipping(cluster);
    wait_until_shipped(&cluster[0]);
    store_word(cluster.nodes(), release, EARLY);
    let status = wait_until_shipped(&cluster[0]);
    write(cluster.directory(), BETWEEN, status["continuous"]["until_ms"].to_string());
    store_word(cluster.nodes(), release, LATE);
    wait_until_shipped(&cluster[0]);
    store_word(cluster.nodes(), release, LAST);
    [ARCHIVE, CONTINUOUS, BETWEEN]
}

/// Starts a stopped ring with a continuous backup. The ring stores the destination, so that is a relative path.
fn start_shipping(cluster: &mut Cluster) {
    // No second base is due, whatever the date.
    let flags = ["--backup-continuous", "--backup-to", CONTINUOUS, "--backup-every=36500d"];
    for node in cluster.nodes_mut() {
        node.working_dir = node.directory().to_owned();
        node.flags.extend(flags.map(str::to_owned));
    }
    start_together(cluster.nodes_mut());
    cluster.wait_for_all();
}

/// Runs `kvs dump load` on a new node.
fn restore(arguments: &[&str]) -> Node {
    let node = Node::started(&["--buckets", "16"]);
    node.run(&[&["dump", "load"], arguments].concat());
    node
}

#[test]
fn an_archive_of_the_fifth_release_is_restored() {
    let fixture = stopped_ring(Fifth);
    assert_has_data(&restore(&[&fixture.file(ARCHIVE)]), Fifth);
}

#[test]
fn a_continuous_backup_of_the_fifth_release_is_restored() {
    let fixture = stopped_ring(Fifth);
    let between = fs::read_to_string(fixture.file(BETWEEN)).unwrap();
    let [earlier, latest] =
        [&*between, "latest"].map(|time| restore(&[&fixture.file(CONTINUOUS), "--until", time]));
    for node in [&earlier, &latest] {
        assert_has_data(node, Fifth);
        assert_has_word(node, Fifth, EARLY);
    }
    assert_lacks_word(&earlier, Fifth, LATE);
    assert_has_word(&latest, Fifth, LATE);
}

#[test]
fn a_standby_follows_a_ring_of_the_fifth_release_through_its_upgrade() {
    let mut primary = stopped_ring(Fifth);
    let standby = Node::started(&["--buckets", "16", "--standby-of", &primary.file(CONTINUOUS)]);
    assert_has_data(&standby, Fifth);
    for word in [EARLY, LATE] {
        assert_has_word(&standby, Fifth, word);
    }
    assert_contains(&standby.redis("SET coins 1"), &["-READONLY"]);

    // The upgraded ring continues the chain, starting with the entries that the old release has stamped.
    start_shipping(&mut primary);
    store_word(primary.nodes(), Fifth, NEW);
    for word in [LAST, NEW] {
        assert_has_word(&standby, Fifth, word);
    }
    let status = wait_for(&primary[0], |status| status["continuous"]["from_ms"].is_u64());
    assert!(status["continuous"]["gap"].is_null(), "{status}");

    primary.nodes_mut().iter_mut().for_each(Node::kill);
    assert_contains(&standby.run(&["dump", "promote", "--json"]), &[r#""is_consistent":true"#]);
    assert_eq!(standby.client().retry::<u64>(redis::cmd("INCR").arg("coins")), 1);
}
