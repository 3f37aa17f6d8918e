//! The columns of the table, and how to start their servers.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::ValueEnum;

use super::options::Options;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::node::Program;
use crate::cluster::peers::{self, Peer};
use crate::cluster::pipeline::Load;
use crate::cluster::process;

/// A server setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Column {
    Valkey,
    Redis,
    Kvrocks,
    /// One node, database 0.
    One,
    /// One node, database 1.
    OneDb1,
    /// Three nodes, database 0.
    Three,
    /// Three nodes, database 1.
    ThreeDb1,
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
    fn peer(self) -> Option<&'static str> {
        match self {
            Self::Valkey => Some(peers::VALKEY),
            Self::Redis => Some(peers::REDIS),
            Self::Kvrocks => Some(peers::KVROCKS),
            _ => None,
        }
    }

    pub(super) fn is_kvs(self) -> bool {
        self.peer().is_none()
    }

    pub(super) fn nodes(self) -> usize {
        if matches!(self, Self::Three | Self::ThreeDb1 | Self::BaselineThree) { 3 } else { 1 }
    }

    /// Returns the path of the column's `kvs` binary.
    pub(super) fn kvs(self, options: &Options) -> Result<PathBuf> {
        let path = match self {
            Self::BaselineOne | Self::BaselineThree => {
                options.baseline.clone().ok_or("--baseline is not given")?
            }
            _ => options.kvs()?,
        };
        Ok(path.canonicalize().map_err(|error| format!("{}: {error}", path.display()))?)
    }

    /// Fails if the column's binary is missing.
    pub(super) fn check(self, options: &Options) -> Result {
        match self.peer() {
            Some(peer) if peers::is_installed(peer) => Ok(()),
            Some(peer) => Err(format!("{peer} is not on the PATH").into()),
            None => self.kvs(options).map(drop),
        }
    }

    /// Starts the servers on empty directories. Only kvs gets `flags`.
    pub(super) async fn start(self, options: &Options, flags: &[&str]) -> Result<Servers> {
        if let Some(peer) = self.peer() {
            let peer = Peer::start(peer).await?;
            let addresses = vec![peer.address];
            return Ok(Servers { addresses, database: 0, running: Running::Peer(peer) });
        }
        let threads = match self {
            Self::OneThread => 1,
            Self::TwoThreads => 2,
            _ => process::cores(),
        };
        let program = Program { threads: Some(threads), ..Program::at(self.kvs(options)?) };
        let mut flags = flags.to_vec();
        flags.extend(options.serve_flags());
        let nodes = Processes::start_program(&program, self.nodes(), &flags).await?;
        Ok(Servers {
            addresses: nodes.addresses().to_vec(),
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

/// The servers of a column, which are killed on drop.
pub(super) struct Servers {
    pub(super) addresses: Vec<SocketAddr>,
    database: u8,
    running: Running,
}

enum Running {
    Kvs(Processes),
    Peer(Peer),
}

impl Servers {
    /// Returns a load that spreads its clients over the servers.
    pub(super) fn load<'a>(&'a self, request: &'a str, options: &Options) -> Load<'a> {
        options.sized(Load { database: self.database, ..Load::new(&self.addresses, request) })
    }

    /// Returns the total CPU time of the servers.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        match &self.running {
            Running::Kvs(nodes) => nodes.cpu_seconds(),
            Running::Peer(peer) => peer.cpu_seconds(),
        }
    }
}
