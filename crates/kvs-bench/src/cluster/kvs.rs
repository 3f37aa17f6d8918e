//! The `kvs` clusters under test: server processes, optionally with one node embedded in this process.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs::{ClusterConfig, Dba, Key, Kvs};
use tempfile::TempDir;

use super::load::{Client, Target};
use super::metrics::Metrics;
use super::node::{Addresses, Node, SINGLE_NODE, THREE_REPLICAS};
use super::process::{self, free_address};
use super::resp::Resp;
use crate::Result;
use crate::measure::now;

/// The read lease of clusters that use one.
const READ_LEASE: &str = "2s";
/// Maximum time for a new cluster to accept writes.
const READY_MAX: Duration = Duration::from_secs(60);

/// The value of `--durability`.
#[derive(Clone, Copy)]
pub(super) enum Durability {
    Interval,
    Always,
}

/// A cluster of server processes.
pub(super) struct Processes {
    nodes: Vec<Node>,
    resp: Vec<SocketAddr>,
}

impl Processes {
    pub(super) async fn start(durability: Durability) -> Result<Self> {
        Self::of(3, durability).await.map(|(processes, _)| processes)
    }

    /// Starts a single node, which may use all cores.
    pub(super) async fn single() -> Result<Self> {
        Self::of(1, Durability::Interval).await.map(|(processes, _)| processes)
    }

    /// Starts a single node with metrics disabled.
    pub(super) async fn without_metrics() -> Result<Self> {
        let flags = ["--metrics", "false"];
        Self::with(1, Durability::Interval, &flags).await.map(|(processes, _)| processes)
    }

    /// Starts a single node on this backend.
    pub(super) async fn single_on(backend: &str) -> Result<Self> {
        let flags = ["--backend", backend];
        Self::with(1, Durability::Interval, &flags).await.map(|(processes, _)| processes)
    }

    /// Starts three nodes with read leases, so that owners serve reads without contacting other replicas.
    pub(super) async fn leased() -> Result<Self> {
        let flags = ["--read-lease", READ_LEASE];
        Self::with(3, Durability::Interval, &flags).await.map(|(processes, _)| processes)
    }

    /// Starts `nodes` servers. Also returns the address at which another node can join.
    pub(super) async fn of(nodes: usize, durability: Durability) -> Result<(Self, String)> {
        Self::with(nodes, durability, &[]).await
    }

    /// Starts `nodes` servers from another `kvs` binary.
    pub(super) async fn of_program(program: &Path, nodes: usize) -> Result<Self> {
        Ok(Self::with_program(program, nodes, Durability::Interval, &[]).await?.0)
    }

    async fn with(nodes: usize, durability: Durability, flags: &[&str]) -> Result<(Self, String)> {
        Self::with_program(&process::kvs()?, nodes, durability, flags).await
    }

    async fn with_program(
        program: &Path,
        nodes: usize,
        durability: Durability,
        flags: &[&str],
    ) -> Result<(Self, String)> {
        let durability = match durability {
            Durability::Interval => "interval",
            Durability::Always => "always",
        };
        let quorum = if nodes == 1 { SINGLE_NODE } else { THREE_REPLICAS };
        let founding = ["--quorum", quorum];
        let mut processes = Self { nodes: vec![], resp: vec![] };
        let mut founder = None;
        for _ in 0..nodes {
            let given: &[&str] = if founder.is_none() { &founding } else { &[] };
            let flags = [&["--durability", durability], flags, given].concat();
            let node = Node::start_program(program, Addresses::free()?, founder, &flags).await?;
            founder = founder.or(Some(node.addresses.rpc));
            processes.resp.push(node.addresses.resp);
            processes.nodes.push(node);
        }
        Ok((processes, founder.map(|rpc| rpc.to_string()).unwrap_or_default()))
    }

    /// Waits until every server accepts writes, which are refused while nodes join.
    pub(super) async fn wait_until_ready(&self) -> Result {
        let clients = self.clients();
        for n in 0..self.nodes.len() {
            let mut client = clients.client(n).await?;
            let until = now() + READY_MAX;
            while let Err(error) = client.put(b"settled", b"").await {
                if now() > until {
                    return Err(error);
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(())
    }

    /// Returns the total CPU time of all servers.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.nodes.iter().map(|node| node.server.cpu_seconds()).sum()
    }

    /// Returns the value of a metric on each server.
    pub(super) async fn metric(&self, name: &str) -> Result<Vec<f64>> {
        let mut values = Vec::new();
        for node in &self.nodes {
            values.push(Metrics::of(node.addresses.http).await?.sum(name, ""));
        }
        Ok(values)
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(super) fn first(&self) -> Result<&Node> {
        Ok(self.nodes.first().ok_or("no node is running")?)
    }

    pub(super) fn clients(&self) -> Resp {
        Resp::ring(self.resp.clone())
    }

    /// Returns the servers' Redis addresses.
    pub(super) fn addresses(&self) -> &[SocketAddr] {
        &self.resp
    }

    /// Returns clients that use feeds.
    pub(super) fn feeds(&self) -> Resp {
        Resp::feeds(self.resp.clone())
    }

    /// Kills the `n`-th server with SIGKILL, and returns the addresses of the others.
    pub(super) fn kill(&mut self, n: usize) -> Vec<SocketAddr> {
        drop(self.nodes.remove(n));
        self.resp.remove(n);
        self.resp.clone()
    }
}

/// A cluster of two server processes and a node embedded in this process.
pub(super) struct Library {
    kvs: Kvs,
    _others: Processes,
    _directory: TempDir,
}

impl Library {
    pub(super) async fn start() -> Result<Self> {
        let (others, join) = Processes::of(2, Durability::Interval).await?;
        let directory = tempfile::tempdir()?;
        let mut config = ClusterConfig::new(directory.path(), free_address()?);
        config.node.join = vec![join];
        Ok(Self { kvs: Kvs::cluster(config).await?, _others: others, _directory: directory })
    }

    pub(super) fn clients(&self) -> Records {
        Records(self.kvs.records())
    }
}

/// Clients that use the embedded node's records.
pub(super) struct Records(pub(super) Arc<dyn Dba>);

#[async_trait]
impl Target for Records {
    async fn client(&self, _: usize) -> Result<Box<dyn Client>> {
        Ok(Box::new(RecordsClient(self.0.clone())))
    }
}

struct RecordsClient(Arc<dyn Dba>);

#[async_trait]
impl Client for RecordsClient {
    async fn put(&mut self, key: &[u8], value: &[u8]) -> Result {
        Ok(self.0.put(&Key::from(key), value.to_vec()).await?)
    }

    async fn get(&mut self, key: &[u8]) -> Result {
        match self.0.get(&Key::from(key)).await? {
            Some(_) => Ok(()),
            None => Err("no such key".into()),
        }
    }
}
