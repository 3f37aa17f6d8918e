//! The storage engines that the demo and a local cluster can use.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Backend {
    Rocksdb,
    /// Pure Rust.
    Fjall,
}

impl Backend {
    /// Returns the name that `kvs --backend` accepts.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Rocksdb => "rocksdb",
            Self::Fjall => "fjall",
        }
    }
}
