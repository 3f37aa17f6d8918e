//! Restores that replace the data of a running cluster.

use std::net::{SocketAddr, TcpListener};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, scope, sleep};
use std::time::Duration;

use kvs_testkit::Process;
use redis::{Value, cmd};

use crate::client::{Client, members};
use crate::cluster::Cluster;
use crate::node::own_address;
use crate::proxy::forward;
use crate::support::{assert_fails, kvs_command, stdout_of};
use crate::until_true;

const KEYS: usize = 20;
const REPLACE: [&str; 2] = ["--replace", "--delete-current-data"];

/// Writes `value` to records and to hashes with a TTL.
fn fill(client: &mut Client, keys: usize, value: &str) {
    for n in 0..keys {
        let _: Value = client.retry(cmd("RING.PUT").arg(format!("record/{n}")).arg(value));
        let _: Value = client.retry(cmd("HSET").arg(format!("hash/{n}")).arg("f").arg(value));
        let _: Value = client.retry(cmd("EXPIRE").arg(format!("hash/{n}")).arg(3_600));
    }
}

/// Checks that a node serves the first [`KEYS`] keys as they were saved, and no later ones.
fn assert_restored(addr: SocketAddr) {
    let mut client = Client::new(addr);
    for n in 0..2 * KEYS {
        let expected = (n < KEYS).then(|| "saved".to_owned());
        let record: Option<String> = client.retry(cmd("RING.GET").arg(format!("record/{n}")));
        let field: Option<String> = client.retry(cmd("HGET").arg(format!("hash/{n}")).arg("f"));
        assert_eq!((&record, &field), (&expected, &expected), "key {n} at {addr}");
    }
    assert!(client.retry::<i64>(cmd("TTL").arg("hash/0")) > 0);
}

/// Saves a backup, and then changes and adds keys. Returns the archive's path.
fn backup_and_accident(cluster: &Cluster) -> String {
    let file = cluster.file("all.zip");
    let mut client = cluster[0].client();
    fill(&mut client, KEYS, "saved");
    cluster.run(&["dump", "save", &file]);
    fill(&mut client, 2 * KEYS, "later");
    file
}

/// Increments a counter until `stop`. Returns whether a write was refused during the restore. No read may miss a key.
fn write_until(addr: SocketAddr, stop: &AtomicBool) -> bool {
    let (mut client, mut was_read_only) = (Client::new(addr), false);
    while !stop.load(Ordering::Relaxed) {
        let written = client.send::<i64>(cmd("INCR").arg(format!("counter/{addr}")));
        if written.is_err_and(|error| error.text.contains("read-only during a restore by kvs")) {
            was_read_only = true;
            for read in [cmd("RING.GET").arg("record/0"), cmd("HGET").arg("hash/0").arg("f")] {
                assert!(
                    !matches!(client.send::<Option<String>>(read), Ok(None)),
                    "a key is missing"
                );
            }
        }
        sleep(Duration::from_millis(5));
    }
    was_read_only
}

#[test]
fn a_restore_replaces_the_data_while_clients_write() {
    // More buckets make the restore last long enough to be seen.
    let cluster = Cluster::start(3, &["--buckets", "64"]);
    let (file, stop) = (backup_and_accident(&cluster), &AtomicBool::new(false));
    let words = [&["dump", "load", &file][..], &REPLACE].concat();
    scope(|scope| {
        let write = |addr| scope.spawn(move || write_until(addr, stop));
        let writers: Vec<_> = cluster.resp_addrs().into_iter().map(write).collect();
        let restored = cluster.command_line(&words).output();
        stop.store(true, Ordering::Relaxed);
        stdout_of(restored.unwrap());
        // One slow request can keep a writer busy for the whole restore.
        let refused: Vec<bool> = writers.into_iter().map(|writer| writer.join().unwrap()).collect();
        assert!(refused.contains(&true), "the cluster was never read-only");
    });
    cluster.resp_addrs().into_iter().for_each(assert_restored);
    fill(&mut cluster[1].client(), 1, "writable");
}

#[test]
fn a_restore_sends_heartbeats_while_it_waits_to_begin() {
    /// How a heartbeat starts: the codec's tag, the version, and the kind of request.
    const HEARTBEAT: &str = "\x01\x01\x01";
    static HAS_HEARTBEAT: AtomicBool = AtomicBool::new(false);
    let hold_until_heartbeat = |request: &[u8]| {
        let request = String::from_utf8_lossy(request);
        let mut lines = request.split("\r\n").skip_while(|line| *line != "RING.RESTORE");
        match lines.nth(2) {
            Some(step) if step.starts_with(HEARTBEAT) => {
                HAS_HEARTBEAT.store(true, Ordering::Relaxed)
            }
            Some(_) => until_true("no heartbeat", || HAS_HEARTBEAT.load(Ordering::Relaxed)),
            None => {}
        }
    };
    let cluster = Cluster::start_single();
    let (file, node) = (backup_and_accident(&cluster), cluster[0].addresses().resp);
    let listener = TcpListener::bind(own_address()).unwrap();
    let proxy = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for client in listener.incoming() {
            thread::spawn(move || forward(client.unwrap(), node, hold_until_heartbeat));
        }
    });
    let mut restore = kvs_command(&["dump", "load", &file, "--connect", &proxy]);
    stdout_of(restore.args(REPLACE).output().unwrap());
    assert!(HAS_HEARTBEAT.load(Ordering::Relaxed), "the restore bypassed the proxy");
    assert_restored(node);
}

#[test]
#[ignore = "waits 15 s for the heartbeat of a killed restore"]
fn a_killed_restore_is_repeated_and_a_node_that_missed_it_revives_nothing() {
    // Many buckets make a restore last long enough to be killed.
    let mut cluster = Cluster::start(3, &["--buckets", "1024"]);
    let file = backup_and_accident(&cluster);
    let words = [&["dump", "load", &file][..], &REPLACE].concat();
    let (mut first, mut second) = (cluster.command_line(&words), cluster.command_line(&words));
    let wait_for = |text: &str| {
        cluster[0].wait_for_ring(&format!("the status doesn't say {text:?}"), |ring| {
            ring["restore"].as_str().is_some_and(|restore| restore.contains(text))
        });
    };
    let killed = Process::spawn(first.stdout(Stdio::null()));
    wait_for("during a restore");
    drop(killed);
    wait_for("kvs dump abort");

    cluster[2].kill();
    cluster[0].wait_for_ring("n2 is not marked as down", |ring| {
        members(ring).iter().any(|it| it["state"] == "down")
    });
    stdout_of(second.output().unwrap());
    cluster.start_node(2);
    // Every read now includes the node that still had the old data.
    cluster[1].kill();
    assert_restored(cluster.resp_addrs()[2]);
}

#[test]
fn a_restore_says_whether_it_kept_the_users() {
    let cluster = Cluster::start(3, &[]);
    let file = cluster.file("users.zip");
    let load = |flags: &[&str]| cluster.run(&[&["dump", "load", &file][..], flags].concat());
    let send = |requests: &str| cluster[0].redis(requests);
    let logs_in = |login: &str| send(&format!("AUTH {login}")).starts_with("+OK");
    send("SET search/arsenal cached\r\nACL SETUSER former on >leaked ~* +@read");
    cluster.run(&["dump", "save", &file]);
    send("ACL DELUSER former\r\nACL SETUSER newer on >fresh ~* +@read");

    assert!(load(&["--merge"]).contains("users: kept"));
    let replace = ["--replace", "--delete-current-data", "--json"];
    assert!(load(&replace).contains(r#""users":"kept""#));
    assert!(logs_in("newer fresh") && !logs_in("former leaked"));
    assert_fails(&cluster.output(&["dump", "load", &file, "--replace"]), "--replace-users");

    assert!(load(&["--merge", "--replace-users"]).contains("users: replaced"));
    assert!(logs_in("former leaked"));
    assert!(!logs_in("newer fresh"));

    assert!(load(&["--merge", "--replace-users", "--json"]).contains(r#""warning":"#));

    // Removing the last user revokes its password too.
    send("ACL DELUSER former");
    let output = load(&["--merge"]);
    assert!(output.contains("users: kept") && !output.contains("warning"), "{output}");
    assert!(!logs_in("former leaked"));
    let output = load(&["--merge", "--replace-users"]);
    assert!(output.contains("users: loaded") && output.contains("revoke them again"));
}
