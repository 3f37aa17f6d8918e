//! SIGHUP: key rotation, passwords, token keys and the log level.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::{fs, thread};

use kvs_testkit::StopOnDrop;
use redis::cmd;
use tempfile::TempDir;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{kvs_command, stdout_of, write};
use crate::{retry, until_contains, until_true};

/// Sends SIGHUP, and returns what the node logs until the reload has finished.
#[track_caller]
fn reload(node: &Node) -> String {
    let before = node.log().len();
    node.hang_up();
    until_contains("reload finished", || node.log().split_off(before))
}

/// Returns the lines of `INFO` with the fingerprints of the node's keys.
fn fingerprints(node: &Node) -> Vec<String> {
    let info: String = node.client().send(cmd("INFO").arg("server")).unwrap();
    info.lines().filter(|line| line.starts_with("cluster_key")).map(str::to_owned).collect()
}

#[test]
fn the_cluster_key_is_rotated_without_a_failed_request() {
    // A file with several lines is one key.
    let (old, new) = ("the old key\nof this cluster\n", "the new key of this cluster\n");
    let cluster = Cluster::start_with(TempDir::new().unwrap(), 3, |directory, n| {
        vec!["--cluster-key-file".to_owned(), write(directory, &format!("{n}.key"), old)]
    });
    let step = |n: usize, key: &str, alternate: Option<&str>| {
        let path = write(cluster.directory(), &format!("{n}.key"), key) + ".alt";
        match alternate {
            Some(alternate) => fs::write(path, alternate).unwrap(),
            None => drop(fs::remove_file(path)),
        }
        reload(&cluster[n])
    };
    let before = fingerprints(&cluster[0]);
    let (is_stopped, rounds) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut clients: Vec<_> = cluster.resp_addrs().into_iter().map(Client::new).collect();
    for client in &mut clients {
        retry("no writes", || client.send::<()>(cmd("SET").arg("count").arg(0)));
    }
    thread::scope(|scope| {
        let _stop = StopOnDrop(&is_stopped);
        let load = scope.spawn(|| {
            let mut count = 0;
            while !is_stopped.load(Ordering::Relaxed) {
                for client in &mut clients {
                    client.put("record", "value").unwrap();
                    count += 1;
                    assert_eq!(client.send::<u64>(cmd("INCR").arg("count")).unwrap(), count);
                }
                rounds.fetch_add(1, Ordering::Relaxed);
            }
        });
        let everywhere = |key, alternate| {
            for n in 0..3 {
                let log = step(n, key, alternate);
                assert!(log.contains("reloaded the cluster keys"), "{log}");
                let goal = rounds.load(Ordering::Relaxed) + 2;
                until_true("the load makes no progress", || {
                    load.is_finished() || rounds.load(Ordering::Relaxed) >= goal
                });
            }
        };
        assert!(step(0, new, Some(old)).contains("doesn't accept the key"));
        let log = step(0, old, Some("short"));
        assert!(log.contains("--alt-cluster-key-file: a cluster key has 5"), "{log}");
        assert_eq!(fingerprints(&cluster[0]), before);
        everywhere(old, Some(new));
        assert!(step(0, new, None).contains("still sends with the key"));
        everywhere(new, Some(old));
        everywhere(new, None);
    });
    let after = fingerprints(&cluster[0]);
    assert!(after != before && after == fingerprints(&cluster[2]), "{after:?}");
    cluster.wait_for_all();

    let old = write(cluster.directory(), "old.key", old);
    let mut outsider = cluster.new_member("outsider", &["--cluster-key-file", &old]);
    outsider.spawn();
    assert!(!outsider.wait_for_exit().success());
    assert!(outsider.log().contains("the cluster key differs"), "{}", outsider.log());
}

#[test]
fn each_file_is_reloaded_or_kept_separately() {
    let mut node = Node::temporary(&[]);
    node.add_file("--config", "kvs.toml", "");
    let password = node.add_file("--password-file", "password", "first");
    node.add_file("--read-password-file", "reader", "first reader");
    let token_key = node.add_file("--token-key-file", "token.key", &"a".repeat(32));
    node.start();
    let file = |name: &str, content: &str| write(node.directory(), name, content);
    let get = |path: &str, secret: &str| {
        node.request(&format!("GET {path}"), &format!("Authorization: Bearer {secret}\r\n"), "")
    };
    let is_accepted = |secret: &str| !get("/v1/feeds/goals", secret).starts_with("HTTP/1.1 401");
    let issue = ["token", "--key-file", &token_key, "--prefix", "goals"];
    let token = || stdout_of(kvs_command(&issue).output().unwrap()).trim().to_owned();
    let wait_for_metric = |line: &str| until_contains(line, || get("/metrics", "second"));
    let old_token = token();
    assert!(is_accepted(&old_token));

    file("password", "second");
    file("reader", "");
    file("token.key", &"b".repeat(32));
    file("kvs.toml", "log-level = \"loud\"");
    let log = reload(&node);
    assert!(log.contains("reader is empty") && log.contains("is not a log level"), "{log}");
    assert!(is_accepted("second") && is_accepted("first reader") && is_accepted(&token()));
    assert!(!is_accepted("first") && !is_accepted(&old_token));
    wait_for_metric("kvs_reload_failed{item=\"read-password\"} 1\n");

    fs::remove_file(&password).unwrap();
    file("reader", "second reader");
    file("kvs.toml", "log-level = \"info,kvs_rng=debug\"");
    let log = reload(&node);
    assert!(log.contains("--password-file: cannot read") && log.contains("kvs_rng=debug"), "{log}");
    assert!(log.contains("No such file"), "{log}");
    assert!(is_accepted("second") && is_accepted("second reader"));
    wait_for_metric("kvs_reload_failed{item=\"read-password\"} 0\n");

    // The level changes first, so this token key is reloaded without a line in the log.
    file("token.key", &"c".repeat(32));
    file("kvs.toml", "log-level = \"error\"");
    node.hang_up();
    let new_token = token();
    until_true("the token key is not reloaded", || is_accepted(&new_token));
    assert_eq!(node.terminate(), Some(0));
    assert_eq!(node.log().matches("reloaded the token keys").count(), 1);
}
