//! The command line of `cargo xtask cluster`.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::backend::Backend;
use crate::cargo::Metadata;
use crate::sh::{Error, Result};

/// How long nodes may take to become ready.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A local cluster of real `kvs serve` processes on loopback.
#[derive(Subcommand)]
pub(crate) enum Cluster {
    /// Build kvs, start the nodes, and wait until all are ready.
    ///
    /// Node i (from 0) listens on three ports from the base port P: P+3i for RPC, P+3i+1 for the Redis protocol, and
    /// P+3i+2 for HTTP. If the directory has data from an earlier `up`, that cluster is restarted with its original
    /// options.
    Up(UpOptions),
    /// Shut down the nodes with SIGTERM, or SIGKILL after ten seconds.
    Down {
        /// Also delete their data and logs.
        #[arg(long)]
        wipe: bool,
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
    /// Show which nodes are running, and which are ready.
    Status {
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
    /// Kill a node (SIGKILL), to simulate a crash.
    Kill {
        /// The node's number, from 1
        node: u16,
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
    /// Suspend a node (SIGSTOP): its connections stay open, but it doesn't respond.
    Stop {
        /// The node's number, from 1
        node: u16,
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
    /// Resume a suspended node (SIGCONT).
    Cont {
        /// The node's number, from 1
        node: u16,
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
    /// Restart a killed node. If its data directory was deleted, it starts as a new node.
    Start {
        /// The node's number, from 1
        node: u16,
        /// The cluster's directory [default: target/cluster]
        #[arg(long, value_name = "PATH")]
        dir: Option<PathBuf>,
    },
}

/// The options of `up`. An omitted option keeps the existing cluster's value, or takes the default.
#[derive(Args)]
pub(crate) struct UpOptions {
    /// The number of nodes [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(super) nodes: Option<u16>,
    /// Replicas, write quorum and read quorum [default: 3,2,2; 2,2,1 for two nodes; 1,1,1 for one]
    #[arg(long, value_name = "N,W,R")]
    pub(super) quorum: Option<String>,
    /// The storage engine; fjall needs neither C++ nor libclang [default: rocksdb]
    #[arg(long, value_enum)]
    pub(super) backend: Option<Backend>,
    /// The first port [default: 4343]
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) base_port: Option<u16>,
    /// The cluster's directory [default: target/cluster]
    #[arg(long, value_name = "PATH")]
    pub(super) dir: Option<PathBuf>,
    /// How long to wait for each node to become ready
    #[arg(long, value_name = "SECONDS", default_value_t = READY_TIMEOUT.as_secs())]
    pub(super) patience: u64,
    /// Arguments for each `kvs serve`, as in `-- --durability always`
    #[arg(last = true, value_name = "ARGS")]
    pub(super) args: Vec<String>,
}

impl Cluster {
    /// Returns the absolute path of the cluster's directory.
    pub(super) fn dir(&self, metadata: &Metadata) -> Result<PathBuf> {
        let dir = match self {
            Self::Up(UpOptions { dir, .. })
            | Self::Down { dir, .. }
            | Self::Status { dir }
            | Self::Kill { dir, .. }
            | Self::Stop { dir, .. }
            | Self::Cont { dir, .. }
            | Self::Start { dir, .. } => dir,
        };
        let current = env::current_dir()
            .map_err(|e| Error::Message(format!("can't get the current directory: {e}")))?;
        Ok(match dir {
            Some(dir) => current.join(dir),
            None => metadata.workspace_root.join("target/cluster"),
        })
    }
}
