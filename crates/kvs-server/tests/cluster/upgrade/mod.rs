//! Upgrades from every earlier release.

mod backups;
mod data;
mod fixtures;
mod leagues;
mod rolling;
mod stopped;

use std::env;
use std::path::{Path, PathBuf};

use crate::cluster::Cluster;

const THIS_RELEASE: &str = env!("CARGO_BIN_EXE_kvs");

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Release {
    First,
    Second,
    Third,
    Fourth,
    Fifth,
}

impl Release {
    /// Returns the release's binary, which only `cargo xtask test --thorough` builds.
    fn binary(self) -> PathBuf {
        let variable = format!("KVS_{self:?}_RELEASE").to_uppercase();
        env::var_os(variable).expect("`cargo xtask test --thorough` sets it").into()
    }
}

fn stop_and_install(cluster: &mut Cluster, n: usize, binary: &Path) {
    cluster[n].terminate();
    cluster[n].program = binary.to_owned();
}
