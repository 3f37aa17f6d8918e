//! Certificates that are renewed, corrupted or expired while a node runs.

use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{kvs_command, write};

/// A self-signed CA certificate for `name` that expires at the start of `year`.
pub(crate) fn authority(name: &str, year: i32) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(year, 1, 1);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a certificate for `name` and its key to `file.pem` and `file.key`, and returns their paths.
pub(crate) fn issue(
    directory: &Path,
    file: &str,
    name: &str,
    authority: &CertifiedIssuer<'_, KeyPair>,
) -> [String; 2] {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new([name.to_owned()]).unwrap();
    let certificate = params.signed_by(&key, authority).unwrap();
    [
        write(directory, &format!("{file}.pem"), certificate.pem()),
        write(directory, &format!("{file}.key"), key.serialize_pem()),
    ]
}

#[test]
fn running_nodes_switch_to_a_new_authority() {
    let (old, new) = (authority("old", 2100), authority("new", 2200));
    let directory = TempDir::new().unwrap();
    let ca = write(directory.path(), "ca.pem", old.pem());
    let [cert, key] = issue(directory.path(), "node", "kvs", &old);
    let flags = ["--tls-ca", &ca, "--tls-cert", &cert, "--tls-key", &key];
    let mut cluster = Cluster::start_in(directory, 3, &flags);

    // The other nodes would refuse this certificate: it is not signed by the CA in the file.
    issue(cluster.directory(), "node", "kvs", &new);
    cluster[0].wait_for_log("invalid peer certificate");
    assert!(!cluster[0].log().contains("reloaded a certificate"));

    write(cluster.directory(), "ca.pem", new.pem());
    cluster.nodes().iter().for_each(|node| node.wait_for_log("reloaded a certificate"));
    cluster[2].kill();
    cluster.start_node(2);
    let expected = "kvs_certificate_expiry_timestamp_seconds{certificate=\"ca\"} 7258118400\n";
    cluster[0].wait_for_http("/metrics", expected);
}

#[test]
fn the_certificate_for_clients_is_renewed() {
    let directory = TempDir::new().unwrap();
    let install = |own: &CertifiedIssuer<'_, KeyPair>| {
        [
            write(directory.path(), "cert.pem", own.pem()),
            write(directory.path(), "key.pem", own.key().serialize_pem()),
        ]
    };
    let (expired, renewed) = (authority("127.0.0.1", 2001), authority("127.0.0.1", 2100));
    let [cert, key] = install(&expired);
    let mut node =
        Node::new(directory.path(), "n", &["--client-cert", &cert, "--client-key", &key]);
    node.resp_addr("127.0.0.1:0".parse().unwrap());
    node.start();
    let port = node.addresses().resp.port();
    let connects = |host: &str, trusted: &CertifiedIssuer<'_, KeyPair>| {
        let ca = write(directory.path(), "trusted.pem", trusted.pem());
        let mut command = kvs_command(&["ring", "status", "--connect-ca", &ca]);
        command.args(["--connect", &format!("{host}:{port}")]);
        command.output().unwrap().status.success()
    };
    node.wait_for_log("a certificate has expired");
    assert!(!connects("127.0.0.1", &expired));

    install(&renewed);
    node.wait_for_log("reloaded a certificate");
    assert!(connects("127.0.0.1", &renewed));
    assert!(!connects("localhost", &renewed), "the name is checked");
    assert!(!connects("127.0.0.1", &authority("127.0.0.1", 2100)), "the key is checked");

    install(&expired);
    node.wait_for_log("the certificate expired at 2001-01-01");
    write(directory.path(), "cert.pem", "not a certificate");
    node.hang_up();
    node.wait_for_log("SIGHUP");
    node.wait_for_log("the PEM file contains no certificate");
    assert!(connects("127.0.0.1", &renewed));
    assert_eq!(node.terminate(), Some(0));
}
