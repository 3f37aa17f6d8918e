//! Upgrades from every earlier release.

mod backups;
mod data;
mod fixtures;
mod stopped;

use std::env;
use std::path::PathBuf;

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
