//! The stored data in `tests/fixtures/rings` and `tests/fixtures/stores`.
//!
//! A ring's file has the RocksDB directories of three nodes. They were killed right after the last write, so their logs have
//! unapplied entries. From the fifth release on, it also has the ring's [backups](super::backups).

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Release::{self, Sixth};
use super::data::start_previous_ring;
use super::{backups, embedded, level_4};
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::stdout_of;

/// Returns the stopped nodes of the ring that `release` has written.
pub(super) fn stopped_ring(release: Release) -> Cluster {
    unpack_ring(&ring_of(release), release)
}

fn ring_of(release: Release) -> String {
    format!("rings/{release:?}").to_lowercase()
}

/// Returns the stopped nodes of a fixture with the data of `release`. They have new addresses, and find each other through `--join`.
pub(super) fn unpack_ring(fixture: &str, release: Release) -> Cluster {
    let mut cluster = Cluster::stopped(3);
    unpack(fixture, cluster.directory());
    let mut joins = Vec::new();
    for node in cluster.nodes_mut() {
        let address = TcpListener::bind(node.addresses().rpc).unwrap().local_addr().unwrap();
        node.rpc_addr(address);
        node.login = release.login();
        joins.extend(["--join".to_owned(), address.to_string()]);
    }
    cluster.nodes_mut().iter_mut().for_each(|node| node.flags.extend(joins.clone()));
    cluster
}

/// Kills the nodes, and stores their directories and `other_files` as a fixture.
pub(super) fn save_ring(cluster: &mut Cluster, fixture: &str, other_files: &[&str]) {
    cluster.nodes().iter().for_each(Node::freeze);
    cluster.nodes_mut().iter_mut().for_each(Node::kill);
    pack(fixture, cluster.directory(), &[&["n0", "n1", "n2"], other_files].concat());
}

pub(super) fn pack(fixture: &str, directory: &Path, files: &[&str]) {
    let mut tar = tar("-czf", fixture, directory);
    stdout_of(tar.args(["--exclude=LOG*", "--exclude=LOCK"]).args(files).output().unwrap());
}

pub(super) fn unpack(fixture: &str, directory: &Path) {
    stdout_of(tar("-xzf", fixture, directory).output().unwrap());
}

fn path(fixture: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../tests/fixtures/{fixture}.tar.gz"))
}

fn tar(mode: &str, fixture: &str, directory: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.arg(mode).arg(path(fixture)).arg("-C").arg(directory);
    tar
}

fn create_ring() {
    let mut cluster = start_previous_ring();
    let backups = backups::create(&mut cluster, Sixth);
    save_ring(&mut cluster, &ring_of(Sixth), &backups);
}

/// Writes the missing fixtures of the previous release. Existing ones must not change.
#[test]
#[ignore = "`cargo xtask test --thorough` builds the previous release for it"]
fn the_previous_release_has_its_fixtures() {
    let fixtures: [(&str, fn()); _] = [
        (&ring_of(Sixth), create_ring),
        (embedded::FIXTURE, embedded::create),
        (level_4::RESTORING, level_4::create_restoring),
        (level_4::MOVING, level_4::create_moving),
    ];
    let mut missing = Vec::new();
    for (fixture, create) in fixtures.into_iter().filter(|(it, _)| !path(it).exists()) {
        create();
        missing.push(fixture);
    }
    assert!(missing.is_empty(), "these fixtures were missing; commit them: {missing:?}");
}
