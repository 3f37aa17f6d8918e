//! One `kvs` server process with a temporary data directory.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use super::process::{self, Server, listen};
use crate::Result;

/// A server. Dropping it kills the process and deletes its directory.
pub(super) struct Node {
    pub(super) server: Server,
    pub(super) addresses: Addresses,
    pub(super) directory: TempDir,
}

/// A `kvs` binary.
pub(super) struct Program {
    pub(super) path: PathBuf,
    /// The number of worker threads. By default, a single node uses all cores and each node of a cluster a third.
    pub(super) threads: Option<usize>,
    pub(super) variables: Vec<(&'static str, PathBuf)>,
}

impl Program {
    pub(super) fn at(path: PathBuf) -> Self {
        Self { path, threads: None, variables: Vec::new() }
    }
}

/// The listen addresses of a server.
#[derive(Clone, Copy)]
pub(super) struct Addresses {
    pub(super) rpc: SocketAddr,
    pub(super) resp: SocketAddr,
    pub(super) http: SocketAddr,
}

impl Addresses {
    /// Picks three different ports that are currently free.
    pub(super) fn free() -> Result<Self> {
        let (rpc, resp, http) = (listen()?, listen()?, listen()?);
        Ok(Self { rpc: rpc.local_addr()?, resp: resp.local_addr()?, http: http.local_addr()? })
    }
}

impl Node {
    /// Starts a server that joins `member`'s cluster or bootstraps a new one, and waits until it accepts clients.
    pub(super) async fn start(
        addresses: Addresses,
        member: Option<SocketAddr>,
        flags: &[&str],
    ) -> Result<Self> {
        Self::start_program(&Program::at(process::kvs()?), addresses, member, flags).await
    }

    /// Like [`start`](Self::start), with this `kvs` binary.
    pub(super) async fn start_program(
        program: &Program,
        addresses: Addresses,
        member: Option<SocketAddr>,
        flags: &[&str],
    ) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let Addresses { rpc, resp, http } = addresses;
        let mut command = Command::new(&program.path);
        command.envs(program.variables.iter().cloned());
        command.arg("serve").arg("--data-dir").arg(directory.path());
        command.args(["--node-name", &rpc.to_string(), "--rpc-addr", &rpc.to_string()]);
        command.args(["--resp-addr", &resp.to_string(), "--http-addr", &http.to_string()]);
        match member {
            Some(member) => command.args(["--join", &member.to_string()]),
            // Unlike the flag, the variable also suits a release that doesn't know it.
            None => command.env("KVS_BOOTSTRAP", "true"),
        };
        if let Some(threads) = program.threads {
            command.env(THREADS_VARIABLE, threads.to_string());
        } else if !flags.contains(&SINGLE_NODE) {
            process::share_cores(&mut command, THREADS_VARIABLE);
        }
        if !flags.contains(&"--durability") {
            // The peers that we compare with sync once a second.
            command.args(["--durability", "interval"]);
        }
        let server = Server::start(command.args(flags), resp).await?;
        Ok(Self { server, addresses, directory })
    }
}

const THREADS_VARIABLE: &str = "TOKIO_WORKER_THREADS";
/// The quorum of a single node, which may use all cores.
pub(super) const SINGLE_NODE: &str = "1,1,1";
/// The quorum of a cluster of three or more nodes.
pub(super) const THREE_REPLICAS: &str = "3,2,2";
