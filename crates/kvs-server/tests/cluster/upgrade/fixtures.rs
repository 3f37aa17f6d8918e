//! The stopped rings in `tests/fixtures/rings`.
//!
//! Each file has the RocksDB directories of three nodes. They were killed right after the last write, so their logs have
//! unapplied entries. From the fifth release on, it also has the ring's [backups](super::backups).

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Release::{self, *};
use super::backups;
use super::data::start_ring;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::stdout_of;

/// Returns the stopped nodes of the fixture. They have new addresses, and find each other through `--join`.
pub(super) fn stopped_ring(release: Release) -> Cluster {
    let mut cluster = Cluster::stopped(3);
    stdout_of(tar("-xzf", release, cluster.directory()).output().unwrap());
    let mut joins = Vec::new();
    for node in cluster.nodes_mut() {
        let address = TcpListener::bind(node.addresses().rpc).unwrap().local_addr().unwrap();
        node.rpc_addr(address);
        joins.extend(["--join".to_owned(), address.to_string()]);
    }
    cluster.nodes_mut().iter_mut().for_each(|node| node.flags.extend(joins.clone()));
    cluster
}

fn path(release: Release) -> PathBuf {
    let name = format!("../../tests/fixtures/rings/{release:?}.tar.gz").to_lowercase();
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn tar(mode: &str, release: Release, directory: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.arg(mode).arg(path(release)).arg("-C").arg(directory);
    tar
}

/// Writes the fixture of a new release. Existing ones must not change.
#[test]
#[ignore = "`cargo xtask test --thorough` builds the releases for it"]
fn every_release_has_a_fixture() {
    let missing = Vec::from_iter(
        [First, Second, Third, Fourth, Fifth].into_iter().filter(|it| !path(*it).exists()),
    );
    for release in &missing {
        let mut cluster = start_ring(*release);
        let mut files = vec!["--exclude=LOG*", "--exclude=LOCK", "n0", "n1", "n2"];
        if *release >= Fifth {
            files.extend(backups::create(&mut cluster, *release));
        }
        cluster.nodes_mut().iter_mut().for_each(Node::kill);
        stdout_of(tar("-czf", *release, cluster.directory()).args(files).output().unwrap());
    }
    assert_eq!(missing, [], "these fixtures were missing; commit them");
}
