//! The `kvs` clusters under test: server processes, optionally with one node embedded in this process.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs::{ClusterConfig, Dba, Key, Kvs};
use tempfile::TempDir;

use super::load::{Client, Target};
use super::node::{Addresses, Node, Program, SINGLE_NODE, THREE_REPLICAS};
use super::process::{self, free_address};
use super::resp::Resp;
use crate::Result;
use crate::measure::retry;

/// The flags of nodes that sync each write before they acknowledge it. The other nodes sync once a second.
pub(super) const SYNCED: &[&str] = &["--durability", "always"];
/// The flags for read leases, with which owners serve reads without contacting other replicas.
pub(super) const LEASED: &[&str] = &["--read-lease", "2s"];
/// Maximum time for a new cluster to accept writes.
const READY_MAX: Duration = Duration::from_secs(60);

/// A cluster of server processes.
pub(super) struct Processes {
    nodes: Vec<Node>,
    resp: Vec<SocketAddr>,
}

impl Processes {
    /// Starts a single node, which may use all cores.
    pub(super) async fn single() -> Result<Self> {
        Self::start(1, &[]).await
    }

    /// Starts `nodes` servers, and waits until each accepts writes, which are refused while nodes join.
    pub(super) async fn start(nodes: usize, flags: &[&str]) -> Result<Self> {
        Self::start_program(&Program::at(process::kvs()?), nodes, flags).await
    }

    /// Like [`start`](Self::start), with this `kvs` binary.
    pub(super) async fn start_program(
        program: &Program,
        nodes: usize,
        flags: &[&str],
    ) -> Result<Self> {
        let processes = Self::spawn(program, nodes, flags).await?;
        for n in 0..nodes {
            let mut client = processes.clients().client(n).await?;
            let put = async || client.put(b"settled", b"").await;
            retry(READY_MAX, Duration::from_millis(50), put).await?;
        }
        Ok(processes)
    }

    /// Starts the servers without writing to them.
    pub(super) async fn spawn(program: &Program, nodes: usize, flags: &[&str]) -> Result<Self> {
        let quorum = if nodes == 1 { SINGLE_NODE } else { THREE_REPLICAS };
        let founding = ["--quorum", quorum];
        let mut processes = Self { nodes: vec![], resp: vec![] };
        for _ in 0..nodes {
            let founder = processes.nodes.first().map(|node| node.addresses.rpc);
            let given: &[&str] = if founder.is_none() { &founding } else { &[] };
            let flags = [flags, given].concat();
            let node = Node::start_program(program, Addresses::free()?, founder, &flags).await?;
            processes.resp.push(node.addresses.resp);
            processes.nodes.push(node);
        }
        Ok(processes)
    }

    /// Returns the total CPU time of all servers.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.nodes.iter().map(|node| node.server.cpu_seconds()).sum()
    }

    /// Waits until the garbage collector and the compactions are done.
    pub(super) async fn until_idle(&self) -> Result {
        for _ in 0..100 {
            let before = self.cpu_seconds()?;
            tokio::time::sleep(Duration::from_secs(8)).await;
            if self.cpu_seconds()? - before < 1.0 {
                return Ok(());
            }
        }
        Err("the nodes stay busy".into())
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(super) fn first(&self) -> Result<&Node> {
        Ok(self.nodes.first().ok_or("no node is running")?)
    }

    /// Returns the first server's Redis address.
    pub(super) fn address(&self) -> Result<SocketAddr> {
        Ok(self.first()?.addresses.resp)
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

    /// Kills all servers with SIGKILL, before it deletes any directory.
    pub(super) fn kill_all(mut self) -> Result {
        self.nodes.iter_mut().try_for_each(|node| node.server.kill())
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
        // The ring must still be empty when the third node joins, or it would rebalance.
        let others = Processes::spawn(&Program::at(process::kvs()?), 2, &[]).await?;
        let directory = tempfile::tempdir()?;
        let mut config = ClusterConfig::new(directory.path(), free_address()?);
        config.storage = crate::raw::like_peers();
        config.node.join = vec![others.first()?.addresses.rpc.to_string()];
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
