//! Clusters whose nodes authenticate each other with a shared key or with certificates.

use tempfile::TempDir;

use crate::certificates::{authority, issue};
use crate::cluster::Cluster;
use crate::load::Load;
use crate::node::Node;
use crate::support::{stdout_of, write};

/// The name in the certificate of every node.
const NODES: &str = "kvs";

fn serves(mut cluster: Cluster) {
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(50);
    cluster[1].kill();
    load.wait_for_progress(50);
    cluster.start_node(1);
    load.wait_for_progress(50);
    load.stop().assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
}

#[test]
fn with_a_key() {
    serves(Cluster::start_with_key(&[]));
}

#[test]
fn with_certificates() {
    let authority = authority("authority", 2100);
    let directory = TempDir::new().unwrap();
    let ca = write(directory.path(), "ca.pem", authority.pem());
    let key = write(directory.path(), "key", "the key of this cluster\n");
    serves(Cluster::start_with(directory, 3, |directory, n| {
        let [cert, own] = issue(directory, &n.to_string(), NODES, &authority);
        // Gossip uses UDP rather than TLS, so it still needs the key.
        ["--tls-ca", &ca, "--tls-cert", &cert, "--tls-key", &own, "--cluster-key-file", &key]
            .map(str::to_owned)
            .into()
    }));
}

#[test]
fn clients_see_a_certificate() {
    let directory = TempDir::new().unwrap();
    let authority = authority("authority", 2100);
    let ca = write(directory.path(), "ca.pem", authority.pem());
    let [cert, key] = issue(directory.path(), "node", "127.0.0.1", &authority);

    let mut node =
        Node::new(directory.path(), "n", &["--client-cert", &cert, "--client-key", &key]);
    node.resp_addr("127.0.0.1:0".parse().unwrap());
    node.start();
    let kvs = |more: &[&str]| node.output(&[&["ring", "status"], more].concat());
    assert!(stdout_of(kvs(&["--connect-ca", &ca])).contains("healthy"));
    assert!(!kvs(&[]).status.success());
    assert!(!kvs(&["--connect-ca", &cert]).status.success());
}
