//! Nodes on loopback.

use std::path::Path;

use kvs::cluster::{Hashing, Quorum};
use kvs::{ClusterConfig, Kvs};
use kvs_testkit::until;

/// Returns the configuration of a node with few buckets, which keeps joins and backups quick.
pub(crate) fn node_config(data: &Path) -> ClusterConfig {
    let mut config = ClusterConfig::new(data, "127.0.0.1:0".parse().unwrap());
    config.node.hashing = Some(Hashing::new(32, 64).unwrap());
    config
}

/// Starts a single node with its data below `directory`.
pub(crate) async fn start_node(directory: &Path) -> Kvs {
    Kvs::cluster(node_config(&directory.join("node"))).await.unwrap()
}

/// Starts `count` nodes, and waits until they see each other.
pub(crate) async fn cluster(directory: &Path, count: usize) -> Vec<Kvs> {
    let mut nodes: Vec<Kvs> = Vec::new();
    for node in 0..count {
        let mut config = node_config(&directory.join(node.to_string()));
        match nodes.first() {
            Some(founder) => config.node.join = vec![founder.node().unwrap().address().to_string()],
            None => config.node.quorum = Some(Quorum { n: 3, w: 2, r: 2 }),
        }
        nodes.push(Kvs::cluster(config).await.unwrap());
    }
    for kvs in &nodes {
        until("the nodes see each other", async || {
            let status = kvs.node().unwrap().status().await.unwrap();
            status.members.iter().filter(|member| member.state.is_some()).count() == count
        })
        .await;
    }
    nodes
}
