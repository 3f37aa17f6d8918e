//! The columns of the table, and how to start their servers.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, fs};

use clap::ValueEnum;
use tempfile::NamedTempFile;
use tokio::time::sleep;

use super::options::Options;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::node::Program;
use crate::cluster::peers::{self, ReplicaSet};
use crate::cluster::pipeline::{Load, Protocol};
use crate::cluster::process::{self, Server};

/// The key of [`Column::ThreeClusterKey`], whose nodes listen only on loopback.
const CLUSTER_KEY: &str = "the cluster key of the benchmark";

/// A server setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Column {
    Valkey,
    Redis,
    Kvrocks,
    /// Raw RocksDB, for the row `embedded`.
    Rocksdb,
    /// One node, database 0.
    One,
    /// One node, database 1.
    OneDb1,
    /// Valkey with two replicas. Writes wait for one of them.
    ValkeyThree,
    /// Kvrocks with two replicas. Writes wait for one of them.
    KvrocksThree,
    /// Three nodes, database 0.
    Three,
    /// Three nodes, database 0. Clients send each key to its owner.
    ThreeRouted,
    /// Three nodes, database 1.
    ThreeDb1,
    /// Three nodes with 64 buckets.
    #[value(name = "three-64-buckets")]
    ThreeBuckets64,
    /// Three nodes with read leases of 2 s.
    ThreeLeases,
    /// Three nodes with a cluster key, which encrypts the traffic between them.
    ThreeClusterKey,
    /// One node of the baseline, database 0.
    BaselineOne,
    /// Three nodes of the baseline, database 0.
    BaselineThree,
    /// One node with one worker thread.
    OneThread,
    /// One node with two worker threads.
    TwoThreads,
}

impl Column {
    /// Returns all columns, with Redis only if Valkey is missing.
    pub(super) fn defaults() -> Vec<Self> {
        let is_wanted =
            |column: &Self| *column != Self::Redis || !peers::is_installed(peers::VALKEY);
        Self::value_variants().iter().copied().filter(is_wanted).collect()
    }

    /// Returns the name of the server's binary, unless the server is kvs.
    pub(super) fn peer(self) -> Option<&'static str> {
        match self {
            Self::Valkey | Self::ValkeyThree => Some(peers::VALKEY),
            Self::Redis => Some(peers::REDIS),
            Self::Kvrocks | Self::KvrocksThree => Some(peers::KVROCKS),
            _ => None,
        }
    }

    pub(super) fn is_kvs(self) -> bool {
        self.peer().is_none()
    }

    pub(super) fn is_baseline(self) -> bool {
        matches!(self, Self::BaselineOne | Self::BaselineThree)
    }

    /// Returns the number of servers, each of which has a copy of all data.
    pub(super) fn nodes(self) -> usize {
        match self {
            Self::ValkeyThree
            | Self::KvrocksThree
            | Self::Three
            | Self::ThreeRouted
            | Self::ThreeDb1
            | Self::ThreeBuckets64
            | Self::ThreeLeases
            | Self::ThreeClusterKey
            | Self::BaselineThree => 3,
            _ => 1,
        }
    }

    /// Returns the flag of `kvs serve` that distinguishes the column, and its value. The cluster key is in `key_file`.
    fn setting(self, key_file: &str) -> Option<[&str; 2]> {
        match self {
            Self::ThreeBuckets64 => Some(["--buckets", "64"]),
            Self::ThreeLeases => Some(["--read-lease", "2s"]),
            Self::ThreeClusterKey => Some(["--cluster-key-file", key_file]),
            _ => None,
        }
    }

    /// Returns the path of the column's `kvs` binary.
    pub(super) fn kvs(self, options: &Options) -> Result<PathBuf> {
        let path = if self.is_baseline() {
            options.baseline.clone().ok_or("--baseline is not given")?
        } else {
            options.kvs()?
        };
        Ok(path.canonicalize().map_err(|error| format!("{}: {error}", path.display()))?)
    }

    /// Fails if the column's binary is missing, or if `--serve-flags` has the column's own flag.
    pub(super) fn check(self, options: &Options) -> Result {
        if let Some([flag, _]) = self.setting("")
            && options.serve_flags().iter().any(|given| given.starts_with(flag))
        {
            return Err(format!("--serve-flags already sets {flag}").into());
        }
        match self.peer() {
            Some(peer) if peers::is_installed(peer) => Ok(()),
            Some(peer) => Err(format!("{peer} is not on the PATH").into()),
            None => self.kvs(options).map(drop),
        }
    }

    /// Starts the servers on empty directories. Only kvs gets `flags`.
    pub(super) async fn start(self, options: &Options, flags: &[&str]) -> Result<Servers> {
        self.start_with(options, Setup { flags, ..Setup::default() }).await
    }

    pub(super) async fn start_with(self, options: &Options, setup: Setup<'_>) -> Result<Servers> {
        let Setup { flags, peer_flags, variables } = setup;
        if let Some(peer) = self.peer() {
            let set = ReplicaSet::start_with(peer, self.nodes(), peer_flags, variables).await?;
            let addresses = vec![set.primary.address];
            return Ok(Servers {
                addresses,
                http: vec![],
                database: 0,
                running: Running::Peer(set),
            });
        }
        let threads = match self {
            Self::OneThread => 1,
            Self::TwoThreads => 2,
            _ => process::cores(),
        };
        let program = Program {
            path: self.kvs(options)?,
            threads: Some(threads),
            variables: variables.into(),
        };
        // Nodes read the key when they start, so the file need not outlive this function.
        let key_file = NamedTempFile::new()?;
        fs::write(&key_file, CLUSTER_KEY)?;
        let key_path = key_file.path().to_string_lossy();
        let mut flags = flags.to_vec();
        flags.extend(self.setting(&key_path).into_iter().flatten());
        flags.extend(options.serve_flags());
        let nodes = Processes::start_program(&program, self.nodes(), &flags).await?;
        Ok(Servers {
            addresses: nodes.addresses().to_vec(),
            http: nodes.nodes().iter().map(|node| node.addresses.http).collect(),
            database: u8::from(matches!(self, Self::OneDb1 | Self::ThreeDb1)),
            running: Running::Kvs(nodes),
        })
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// What a row adds to the commands that start its servers.
#[derive(Clone, Copy, Default)]
pub(super) struct Setup<'a> {
    /// The flags of kvs.
    pub(super) flags: &'a [&'a str],
    pub(super) peer_flags: &'a [&'a str],
    pub(super) variables: &'a [(&'static str, PathBuf)],
}

/// The servers of a column, which are killed on drop.
pub(super) struct Servers {
    /// The Redis ports that serve clients.
    pub(super) addresses: Vec<SocketAddr>,
    http: Vec<SocketAddr>,
    database: u8,
    running: Running,
}

enum Running {
    Kvs(Processes),
    Peer(ReplicaSet),
}

impl Servers {
    /// Returns a load that spreads its clients over the servers.
    pub(super) fn load<'a>(&'a self, request: &'a str, options: &Options) -> Load<'a> {
        options.sized(Load { database: self.database, ..Load::new(&self.addresses, request) })
    }

    /// Like [`load`](Self::load), for writes, which must reach a majority of the copies before the client continues.
    pub(super) fn write_load<'a>(&'a self, request: &'a str, options: &Options) -> Load<'a> {
        let must_wait = matches!(&self.running, Running::Peer(set) if !set.replicas.is_empty());
        let protocol = if must_wait { Protocol::RedisWithWait } else { Protocol::Redis };
        Load { protocol, ..self.load(request, options) }
    }

    /// Like [`load`](Self::load), for the HTTP ports.
    pub(super) fn http_load<'a>(&'a self, request: &'a str, options: &Options) -> Load<'a> {
        Load { addresses: &self.http, protocol: Protocol::Http, ..self.load(request, options) }
    }

    /// Waits for the work that follows the last reply: replicas still apply and trim their logs.
    pub(super) async fn settle(&self) -> Result {
        if let Running::Peer(set) = &self.running {
            set.catch_up().await?;
        }
        sleep(Duration::from_millis(if self.processes().len() > 1 { 800 } else { 200 })).await;
        Ok(())
    }

    pub(super) fn processes(&self) -> Vec<&Server> {
        match &self.running {
            Running::Kvs(nodes) => nodes.nodes().iter().map(|node| &node.server).collect(),
            Running::Peer(set) => {
                set.replicas.iter().chain([&set.primary]).map(|peer| &peer.server).collect()
            }
        }
    }

    /// Returns the total CPU time of the servers.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.processes().into_iter().map(Server::cpu_seconds).sum()
    }
}
