//! Starts the systems that kvs is compared with, if they are installed.

use std::net::SocketAddr;
use std::process::Command;

use tempfile::TempDir;

use super::etcd::Etcd;
use super::process::{self, Server, free_address};
use super::resp::Resp;
use crate::Result;

/// Installs etcd and Redis from Debian's packages.
pub(super) fn install() -> Result {
    let status = Command::new("apt-get")
        .args(["install", "--yes", "--no-install-recommends", "etcd-server", "redis-server"])
        .status()?;
    if status.success() { Ok(()) } else { Err(format!("apt-get exited with {status}").into()) }
}

fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

/// The running processes of another system.
pub(super) struct Peer {
    servers: Vec<Server>,
    _directory: TempDir,
    addresses: Vec<SocketAddr>,
}

impl Peer {
    fn cpu_seconds(&self) -> Result<f64> {
        self.servers.iter().map(Server::cpu_seconds).sum()
    }
}

/// A three-node etcd cluster, which syncs each put.
pub(super) struct EtcdCluster(Peer);

/// A Redis or Valkey server that syncs once a second.
pub(super) struct RedisServer(Peer);

/// A Kvrocks server.
pub(super) struct Kvrocks(Peer);

impl Kvrocks {
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.0.cpu_seconds()
    }

    pub(super) fn address(&self) -> Result<SocketAddr> {
        Ok(*self.0.addresses.first().ok_or("no address")?)
    }
}

impl EtcdCluster {
    pub(super) fn clients(&self) -> Etcd {
        Etcd(self.0.addresses.clone())
    }
}

impl RedisServer {
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.0.cpu_seconds()
    }

    pub(super) fn clients(&self) -> Resp {
        Resp::redis(self.0.addresses.clone())
    }

    pub(super) fn address(&self) -> Result<SocketAddr> {
        Ok(*self.0.addresses.first().ok_or("no address")?)
    }

    /// Returns clients that use streams.
    pub(super) fn streams(&self) -> Resp {
        Resp::streams(self.0.addresses.clone())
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
    Ok(Some(EtcdCluster(Peer { servers, _directory: directory, addresses })))
}

/// Starts Redis, if it is installed.
pub(super) async fn redis() -> Result<Option<RedisServer>> {
    redis_server("redis-server").await
}

/// Starts Valkey, if it is installed.
pub(super) async fn valkey() -> Result<Option<RedisServer>> {
    redis_server("valkey-server").await
}

async fn redis_server(program: &str) -> Result<Option<RedisServer>> {
    if !is_installed(program) {
        return Ok(None);
    }
    let (directory, address) = (tempfile::tempdir()?, free_address()?);
    let mut command = Command::new(program);
    command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string()]);
    command.args(["--appendonly", "yes", "--appendfsync", "everysec", "--save", ""]);
    command.arg("--dir").arg(directory.path());
    let server = Server::start(&mut command, address).await?;
    let (servers, addresses) = (vec![server], vec![address]);
    Ok(Some(RedisServer(Peer { servers, _directory: directory, addresses })))
}

/// Starts Kvrocks, if it is installed, with the cache size, compression and number of threads that kvs has.
pub(super) async fn kvrocks() -> Result<Option<Kvrocks>> {
    if !is_installed("kvrocks") {
        return Ok(None);
    }
    let (directory, address) = (tempfile::tempdir()?, free_address()?);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut command = Command::new("kvrocks");
    command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string()]);
    command.args(["--rocksdb.block_cache_size", "256", "--rocksdb.compression", "lz4"]);
    command.args(["--workers", &cores.to_string(), "--dir"]).arg(directory.path());
    let server = Server::start(&mut command, address).await?;
    let (servers, addresses) = (vec![server], vec![address]);
    Ok(Some(Kvrocks(Peer { servers, _directory: directory, addresses })))
}
