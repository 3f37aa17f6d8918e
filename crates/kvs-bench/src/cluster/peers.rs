//! Starts the systems that kvs is compared with, if they are installed.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::etcd::Etcd;
use super::process::{self, Server, free_address};
use super::resp::connect_to;
use crate::Result;
use crate::measure::retry;

/// Installs etcd and Redis from Debian's packages.
pub(super) fn install() -> Result {
    let status = Command::new("apt-get")
        .args(["install", "--yes", "--no-install-recommends", "etcd-server", "redis-server"])
        .status()?;
    if status.success() { Ok(()) } else { Err(format!("apt-get exited with {status}").into()) }
}

/// The binaries of the servers that speak the Redis protocol.
pub(super) const REDIS: &str = "redis-server";
pub(super) const VALKEY: &str = "valkey-server";
pub(super) const KVROCKS: &str = "kvrocks";

/// Maximum time for replicas to connect or to catch up.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

pub(super) fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

/// A single server other than kvs. Dropping it kills the process and deletes its directory.
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    pub(super) server: Server,
    _directory: TempDir,
}

impl Peer {
    /// Starts [`REDIS`], [`VALKEY`] or [`KVROCKS`] on loopback.
    ///
    /// Kvrocks gets the compression and the number of threads that kvs has. The others sync once a second.
    pub(super) async fn start(program: &str) -> Result<Self> {
        Self::start_with(program, &[], &[]).await
    }

    /// Like [`start`](Self::start), with environment `variables`, and `flags` that override the usual ones.
    async fn start_with(
        program: &str,
        flags: &[&str],
        variables: &[(&str, PathBuf)],
    ) -> Result<Self> {
        let (directory, address) = (tempfile::tempdir()?, free_address()?);
        let mut command = Command::new(program);
        command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string()]);
        if program == KVROCKS {
            command.args(["--rocksdb.block_cache_size", "256", "--rocksdb.compression", "lz4"]);
            command.args(["--workers", &process::cores().to_string()]);
        } else {
            command.args(["--appendonly", "yes", "--appendfsync", "everysec", "--save", ""]);
            // A rewrite runs in a child process, whose CPU time would not be counted.
            command.args(["--auto-aof-rewrite-percentage", "0"]);
            command.args(["--repl-diskless-sync-delay", "0"]);
        }
        command.args(flags).envs(variables.iter().cloned());
        let server = Server::start(command.arg("--dir").arg(directory.path()), address).await?;
        Ok(Self { address, server, _directory: directory })
    }

    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.server.cpu_seconds()
    }
}

/// A primary and its replicas, if it has any.
pub(super) struct ReplicaSet {
    pub(super) primary: Peer,
    pub(super) replicas: Vec<Peer>,
}

impl ReplicaSet {
    /// Starts `copies` servers as [`Peer::start_with`] does, and waits until the replicas follow the primary.
    pub(super) async fn start_with(
        program: &str,
        copies: usize,
        flags: &[&str],
        variables: &[(&str, PathBuf)],
    ) -> Result<Self> {
        let start = || Peer::start_with(program, flags, variables);
        let mut set = Self { primary: start().await?, replicas: Vec::new() };
        let mut follow = redis::cmd("SLAVEOF");
        follow.arg(set.primary.address.ip().to_string()).arg(set.primary.address.port());
        for _ in 1..copies {
            let replica = start().await?;
            follow.exec_async(&mut connect_to(replica.address, 0).await?).await?;
            set.replicas.push(replica);
        }
        set.catch_up().await?;
        Ok(set)
    }

    /// Waits until every replica has every write.
    pub(super) async fn catch_up(&self) -> Result {
        let replicas = self.replicas.len();
        if replicas == 0 {
            return Ok(());
        }
        let mut connection = connect_to(self.primary.address, 0).await?;
        // `WAIT` covers only the writes up to the connection's own last one.
        let mut wait = redis::pipe();
        wait.cmd("INCR").arg("catch-ups").ignore().cmd("WAIT").arg(replicas).arg(1_000);
        let attempt = async || {
            let (current,): (usize,) = wait.query_async(&mut connection).await?;
            if current < replicas {
                return Err(format!("only {current} of {replicas} replicas have caught up").into());
            }
            Ok(())
        };
        retry(CATCH_UP_MAX, Duration::from_millis(50), attempt).await
    }
}

/// A three-node etcd cluster, which syncs each put.
pub(super) struct EtcdCluster {
    addresses: Vec<SocketAddr>,
    _servers: Vec<Server>,
    _directory: TempDir,
}

impl EtcdCluster {
    pub(super) fn clients(&self) -> Etcd {
        Etcd(self.addresses.clone())
    }
}

/// Starts etcd, if it is installed.
pub(super) async fn etcd() -> Result<Option<EtcdCluster>> {
    if !is_installed("etcd") {
        return Ok(None);
    }
    let directory = tempfile::tempdir()?;
    let mut nodes = Vec::new();
    for n in 0..3 {
        nodes.push((format!("n{n}"), free_address()?, free_address()?));
    }
    let all: Vec<_> = nodes.iter().map(|(name, _, peer)| format!("{name}=http://{peer}")).collect();
    let mut children = Vec::new();
    for (name, client, peer) in &nodes {
        let (client, peer) = (format!("http://{client}"), format!("http://{peer}"));
        let mut command = Command::new("etcd");
        command.arg("--name").arg(name).arg("--data-dir").arg(directory.path().join(name));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &all.join(","), "--initial-cluster-state", "new"]);
        process::share_cores(&mut command, "GOMAXPROCS");
        children.push(command);
    }
    // An etcd node serves clients only once it has a quorum, so start all nodes concurrently.
    let starts = children.iter_mut().zip(&nodes);
    let starts = starts.map(|(command, (_, client, _))| Server::start(command, *client));
    let servers = futures_util::future::try_join_all(starts).await?;
    let addresses = nodes.iter().map(|(_, client, _)| *client).collect();
    Ok(Some(EtcdCluster { addresses, _servers: servers, _directory: directory }))
}

/// Starts Redis, if it is installed.
pub(super) async fn redis() -> Result<Option<Peer>> {
    if is_installed(REDIS) { Peer::start(REDIS).await.map(Some) } else { Ok(None) }
}
