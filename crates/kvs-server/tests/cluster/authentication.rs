//! Clusters whose nodes authenticate each other with a shared key or with certificates.

use std::fs;
use std::path::Path;
use std::process::Command;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::load::Load;
use crate::node::Node;

/// The name in the certificate of every node.
const NODES: &str = "kvs";

fn serves(mut cluster: Cluster) {
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(50);
    cluster[1].kill();
    load.wait_for_progress(50);
    cluster[1].start();
    cluster.wait_for_all();
    load.wait_for_progress(50);
    load.stop().assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
}

#[test]
fn with_a_key() {
    let directory = TempDir::new().unwrap();
    let key = write(directory.path(), "key", "the key of this cluster\n");
    serves(Cluster::start_with(directory, 3, |_, _| {
        vec!["--cluster-key-file".to_owned(), key.clone()]
    }));
}

#[test]
fn with_certificates() {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let directory = TempDir::new().unwrap();
    let ca = write(directory.path(), "ca.pem", &authority.pem());
    let key = write(directory.path(), "key", "the key of this cluster\n");
    serves(Cluster::start_with(directory, 3, |directory, n| {
        let own = KeyPair::generate().unwrap();
        let params = CertificateParams::new([NODES.to_owned()]).unwrap();
        let certificate = params.signed_by(&own, &authority).unwrap();
        let cert = write(directory, &format!("{n}.pem"), &certificate.pem());
        let own = write(directory, &format!("{n}.key"), &own.serialize_pem());
        // Gossip uses UDP rather than TLS, so it still needs the key.
        ["--tls-ca", &ca, "--tls-cert", &cert, "--tls-key", &own, "--cluster-key-file", &key]
            .map(str::to_owned)
            .into()
    }));
}

pub(crate) fn write(directory: &Path, name: &str, text: &str) -> String {
    let path = directory.join(name);
    fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn clients_see_a_certificate() {
    let directory = TempDir::new().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let own = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.signed_by(&own, &authority).unwrap();
    let ca = write(directory.path(), "ca.pem", &authority.pem());
    let cert = write(directory.path(), "cert.pem", &certificate.pem());
    let key = write(directory.path(), "key.pem", &own.serialize_pem());

    let mut node =
        Node::new(directory.path(), "n", &["--client-cert", &cert, "--client-key", &key]);
    node.resp_addr("127.0.0.1:0".parse().unwrap());
    node.start();
    let kvs = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kvs"));
        command.args(["ring", "status", "--connect", &node.addresses().resp.to_string()]);
        command.args(more).output().unwrap()
    };
    let status = kvs(&["--connect-ca", &ca]);
    assert!(status.status.success(), "{status:?}");
    assert!(String::from_utf8_lossy(&status.stdout).contains("effective"));
    assert!(!kvs(&[]).status.success());
    assert!(!kvs(&["--connect-ca", &cert]).status.success());
}
