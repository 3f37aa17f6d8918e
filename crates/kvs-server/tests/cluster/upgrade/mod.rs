//! Upgrades from every earlier release.

mod backups;
mod data;
mod embedded;
mod fixtures;
mod level_4;
mod live;
mod stopped;

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::Cluster;

const THIS_RELEASE: &str = env!("CARGO_BIN_EXE_kvs");
/// The commit of [`previous_binary`].
const PREVIOUS_COMMIT: &str = "16b940ed";

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Release {
    First,
    Second,
    Third,
    Fourth,
    Fifth,
    Sixth,
}

impl Release {
    /// Returns the admin in the release's data, if it has one. Its clients must log in after the upgrade.
    fn login(self) -> Option<(&'static str, &'static str)> {
        (Self::Third..=Self::Fifth).contains(&self).then_some(("before", "pw"))
    }
}

/// Returns the binary of the sixth release, which only `cargo xtask test --thorough` builds.
fn previous_binary() -> PathBuf {
    env::var_os("KVS_SIXTH_RELEASE").expect("`cargo xtask test --thorough` sets it").into()
}

/// Like [`kvs_command`](crate::support::kvs_command), with the previous release.
fn previous_command(words: &[&str]) -> Command {
    let mut command = Command::new(previous_binary());
    command.args(words).env_remove("KVS_DATA_DIR").env_remove("KVS_PASSWORD_FILE");
    command
}

/// Makes all nodes use `binary` from their next start on.
fn install(cluster: &mut Cluster, binary: &Path) {
    cluster.nodes_mut().iter_mut().for_each(|node| node.program = binary.to_owned());
}
