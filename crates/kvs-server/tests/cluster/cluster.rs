//! A cluster of node processes.

use std::net::SocketAddr;
use std::ops::{Index, IndexMut};
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::client::members;
use crate::links::Links;
use crate::node::Node;
use crate::retry;
use crate::support::{kvs_command, stdout_of, write};

/// Enough for every node to own some. More would slow down each join, repair and backup.
const BUCKETS: u32 = 16;

/// The nodes of one cluster with the quorum 3,2,2, and their data directories.
pub(crate) struct Cluster {
    // Declared first, so that the processes are killed before the directory is deleted.
    nodes: Vec<Node>,
    directory: TempDir,
}

impl Cluster {
    /// Starts `count` nodes and waits until they have formed a cluster.
    pub(crate) fn start(count: usize, flags: &[&str]) -> Self {
        Self::start_in(TempDir::new().unwrap(), count, flags)
    }

    /// Starts one node with the default quorum, which needs no other.
    pub(crate) fn start_single() -> Self {
        let directory = TempDir::new().unwrap();
        let mut node = Node::new(directory.path(), "n0", &[]);
        node.buckets = Some(BUCKETS);
        Self::bootstrap(directory, vec![node])
    }

    /// Starts `count` nodes whose only flags are their addresses and `--join`, after `prepare` has seen each.
    pub(crate) fn start_without_quorum(count: usize, prepare: impl Fn(&mut Node)) -> Self {
        let Self { mut nodes, directory } = Self::stopped(count);
        for node in &mut nodes {
            node.flags.clear();
            prepare(node);
        }
        Self::bootstrap(directory, nodes)
    }

    /// Starts a cluster in an existing directory.
    pub(crate) fn start_in(directory: TempDir, count: usize, flags: &[&str]) -> Self {
        Self::start_with(directory, count, |_, _| flags.iter().map(ToString::to_string).collect())
    }

    /// Starts three nodes that share the cluster key in the file `key`.
    pub(crate) fn start_with_key(flags: &[&str]) -> Self {
        let directory = TempDir::new().unwrap();
        let key = write(directory.path(), "key", "the key of this cluster\n");
        Self::start_in(directory, 3, &[&["--cluster-key-file", &key], flags].concat())
    }

    /// Like `start_in`, but `flags` gets the directory and a node's index, and returns that node's flags.
    pub(crate) fn start_with(
        directory: TempDir,
        count: usize,
        flags: impl Fn(&Path, usize) -> Vec<String>,
    ) -> Self {
        let mut nodes = nodes(directory.path(), count);
        for (n, node) in nodes.iter_mut().enumerate() {
            node.flags.extend(flags(directory.path(), n));
        }
        Self::bootstrap(directory, nodes)
    }

    /// Creates `count` nodes without starting them.
    pub(crate) fn stopped(count: usize) -> Self {
        let directory = TempDir::new().unwrap();
        Self { nodes: nodes(directory.path(), count), directory }
    }

    /// Starts a cluster with the given binary, such as another release, and its default number of buckets.
    pub(crate) fn start_program(program: &Path, count: usize, flags: &[&str]) -> Self {
        let Self { mut nodes, directory } = Self::stopped(count);
        for node in &mut nodes {
            node.program = program.to_owned();
            node.flags.extend(flags.iter().map(ToString::to_string));
            node.buckets = None;
        }
        Self::bootstrap(directory, nodes)
    }

    /// Starts a cluster whose links can be cut.
    pub(crate) fn start_linked(count: usize) -> (Self, Links) {
        let links = Links::new(count);
        let directory = TempDir::new().unwrap();
        let mut nodes = nodes(directory.path(), count);
        for (n, node) in nodes.iter_mut().enumerate() {
            node.rpc_addr(links.own(n));
            node.flags.extend(["--advertise-addr".to_owned(), links.relay(n).to_string()]);
        }
        nodes[0].start();
        (Self::form(directory, nodes, links.relay(0)), links)
    }

    /// Bootstraps a cluster on the first node, and joins the others to it.
    fn bootstrap(directory: TempDir, mut nodes: Vec<Node>) -> Self {
        nodes[0].start();
        let founder = nodes[0].addresses().rpc;
        Self::form(directory, nodes, founder)
    }

    /// Joins the other nodes to the first one, which is already running.
    fn form(directory: TempDir, mut nodes: Vec<Node>, founder: SocketAddr) -> Self {
        for node in &mut nodes[1..] {
            node.flags.extend(["--join".to_owned(), founder.to_string()]);
        }
        start_together(&mut nodes[1..]);
        let cluster = Self { nodes, directory };
        cluster.wait_for_all();
        cluster.wait_for_rebalance();
        // An empty node rejects writes during a join.
        let has_no_problem = |ring: &Value| ring["problems"][0].is_null();
        for node in &cluster.nodes {
            node.wait_for_ring(&format!("{} is not ready", node.name), has_no_problem);
        }
        cluster
    }

    /// Returns the parent of the nodes' data directories.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(crate) fn nodes_mut(&mut self) -> &mut [Node] {
        &mut self.nodes
    }

    /// Returns the path of a file next to the data directories.
    pub(crate) fn file(&self, name: &str) -> String {
        self.directory().join(name).display().to_string()
    }

    /// Returns the nodes' Redis addresses.
    pub(crate) fn resp_addrs(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.addresses().resp).collect()
    }

    /// Builds a CLI command that can connect to any of the nodes.
    pub(crate) fn command_line(&self, words: &[&str]) -> Command {
        let mut command =
            self.nodes.first().map_or_else(|| kvs_command(words), |it| it.command(words));
        for addr in self.resp_addrs() {
            command.args(["--connect", &addr.to_string()]);
        }
        command
    }

    /// Runs the CLI against the nodes.
    pub(crate) fn output(&self, words: &[&str]) -> Output {
        self.command_line(words).output().unwrap()
    }

    /// Runs the CLI against the nodes, asserts success, and returns its standard output.
    #[track_caller]
    pub(crate) fn run(&self, words: &[&str]) -> String {
        stdout_of(self.output(words))
    }

    /// Starts a stopped node, and waits until every node sees all members as up.
    #[track_caller]
    pub(crate) fn start_node(&mut self, n: usize) {
        self[n].start();
        self.wait_for_all();
    }

    /// Creates a node that will join this cluster when it is started.
    pub(crate) fn new_member(&self, name: &str, flags: &[&str]) -> Node {
        let mut node = Node::new(self.directory(), name, flags);
        node.flags.extend(["--join".to_owned(), self[0].addresses().rpc.to_string()]);
        node
    }

    /// Starts a new node with the first node's binary, and waits until it has joined.
    #[track_caller]
    pub(crate) fn join(&mut self, name: &str) {
        let mut node = self.new_member(name, &[]);
        node.program.clone_from(&self[0].program);
        node.start();
        self.nodes.push(node);
    }

    /// Removes a node from this list and returns it.
    pub(crate) fn remove(&mut self, n: usize) -> Node {
        self.nodes.remove(n)
    }

    /// Waits until every node sees exactly these members, all of them up.
    #[track_caller]
    pub(crate) fn wait_for_all(&self) {
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        self.wait_for(&all);
    }

    /// Waits until all other nodes see exactly this one as down, and returns their Redis addresses.
    #[track_caller]
    pub(crate) fn wait_until_down(&self, down: usize) -> Vec<SocketAddr> {
        let up: Vec<usize> = (0..self.nodes.len()).filter(|n| *n != down).collect();
        self.wait_for(&up);
        up.iter().map(|n| self[*n].addresses().resp).collect()
    }

    /// Waits until each node in `up` sees exactly those nodes as up, and all other members as down.
    #[track_caller]
    pub(crate) fn wait_for(&self, up: &[usize]) {
        let state = |n| if up.contains(&n) { "up" } else { "down" };
        let expected: Vec<(&str, &str)> =
            self.nodes.iter().enumerate().map(|(n, node)| (&*node.name, state(n))).collect();
        for n in up {
            self[*n].wait_for_ring(&format!("n{n} should see {expected:?}"), |ring| {
                // The second name is that of the previous release.
                let is_healthy = matches!(ring["state"].as_str(), Some("healthy" | "effective"));
                states(ring) == expected && is_healthy
            });
        }
    }

    /// Waits until every node has the expected number of members and no rebalance in progress.
    #[track_caller]
    pub(crate) fn wait_for_rebalance(&self) {
        for node in &self.nodes {
            node.wait_for_ring(&format!("{} still sees a rebalance", node.name), |ring| {
                members(ring).len() == self.nodes.len() && ring["moving"].is_null()
            });
        }
    }

    /// Asserts that all nodes are running, are the only members, and serve reads and writes.
    #[track_caller]
    pub(crate) fn assert_healthy(&mut self) {
        for node in &mut self.nodes {
            assert!(node.is_running(), "{} exited:\n{}", node.name, node.log());
        }
        self.wait_for_all();
        for n in 0..self.nodes.len() {
            let mut client = self[n].client();
            retry(&format!("n{n} accepts no writes"), || client.put("unharmed", "yes"));
            let found = retry(&format!("n{n} serves no reads"), || client.get("unharmed"));
            assert_eq!(found.as_deref(), Some("yes"));
        }
    }
}

/// Starts stopped nodes concurrently, and waits until all of them serve.
#[track_caller]
pub(crate) fn start_together(nodes: &mut [Node]) {
    nodes.iter_mut().for_each(Node::spawn);
    for node in nodes {
        node.wait_until_serving();
    }
}

/// Creates nodes without starting them.
fn nodes(directory: &Path, count: usize) -> Vec<Node> {
    let node = |n| {
        let mut node = Node::new(directory, &format!("n{n}"), &["--quorum", "3,2,2"]);
        node.buckets = Some(BUCKETS);
        node
    };
    (0..count).map(node).collect()
}

impl Index<usize> for Cluster {
    type Output = Node;

    fn index(&self, n: usize) -> &Node {
        &self.nodes[n]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, n: usize) -> &mut Node {
        &mut self.nodes[n]
    }
}

/// Returns each member's name and state, sorted by name.
fn states(ring: &Value) -> Vec<(&str, &str)> {
    let members = members(ring).iter().map(|it| (it["name"].as_str(), it["state"].as_str()));
    let mut states: Vec<_> =
        members.map(|(name, state)| (name.unwrap_or(""), state.unwrap_or(""))).collect();
    states.sort_unstable();
    states
}
