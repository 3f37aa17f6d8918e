//! Backup and restore of a whole cluster.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use kvs::{Kvs, Raw};
use kvs_testkit::StopOnDrop;
use redis::{Cmd, cmd, pipe};

use crate::client::{Client, connect};
use crate::cluster::Cluster;
use crate::support::{assert_fails, football, kvs_command, stdout_of, write};
use crate::{retry, until_some, until_true};

#[test]
fn a_backup_restores_to_a_larger_cluster_and_to_an_embedded_store() {
    let cluster = Cluster::start(3, &[]);
    let file: &str = &cluster.file("all.zip");
    cluster.run(&["put", "greeting", "hello"]);
    for n in 0..10 {
        cluster.run(&["feed", "add", "posts/ada", &n.to_string()]);
    }
    cluster.run(&["leaderboard", "set", "cup", "ann", "7.5"]);
    cluster.run(&["file", "put", "replays", "7", "Cargo.toml"]);
    cluster.run(&["dump", "save", file]);

    let larger = Cluster::start(5, &[]);
    larger.run(&["dump", "load", file]);
    let directory = larger.directory().join("embedded");
    let embedded = |words: &[&str]| {
        stdout_of(kvs_command(words).arg("--data-dir").arg(&directory).output().unwrap())
    };
    embedded(&["dump", "load", file]);
    let all: [&[&str]; 5] = [
        &["get", "greeting"],
        &["feed", "all", "posts/ada"],
        &["leaderboard", "top", "cup"],
        &["file", "get", "replays", "7"],
        &["ls"],
    ];
    for words in all {
        let expected = cluster.run(words);
        assert!(!expected.is_empty(), "{words:?}");
        let sorted = |text: &str| {
            let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
            lines.sort();
            lines
        };
        assert_eq!(sorted(&larger.run(words)), sorted(&expected), "{words:?}");
        assert_eq!(sorted(&embedded(words)), sorted(&expected), "{words:?}");
    }
}

/// Writes an increasing number to four keys in a fixed order. Each iteration also transfers an amount between two
/// accounts.
fn write_in_order(addr: SocketAddr, writer: usize, written: &AtomicU64, stop: &AtomicBool) {
    let mut client = Client::new(addr);
    let mut bank = retry("no connection", || connect(addr, 0));
    let mut transfer = pipe();
    transfer.atomic().cmd("HINCRBY").arg("{bank}from").arg("sum").arg(-7);
    transfer.cmd("HINCRBY").arg("{bank}to").arg("sum").arg(7);
    for number in 1.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        // The transfer is atomic, so its outcome doesn't matter.
        let _ = transfer.query::<(i64, i64)>(&mut bank);
        let steps: [Cmd; 4] = [
            cmd("RING.PUT").arg(format!("a/{writer}")).arg(number).to_owned(),
            cmd("RING.PUT").arg(format!("b/{writer}")).arg(number).to_owned(),
            cmd("HSET").arg(format!("c/{writer}")).arg("n").arg(number).to_owned(),
            cmd("HSET").arg(format!("d/{writer}")).arg("n").arg(number).to_owned(),
        ];
        for step in &steps {
            while client.send::<redis::Value>(step).is_err() {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                sleep(Duration::from_millis(5));
            }
        }
        written.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns one writer's four numbers from a restored backup.
async fn numbers(kvs: &Kvs, writer: usize) -> [i64; 4] {
    let number = |bytes: Option<Vec<u8>>| {
        bytes.map_or(0, |bytes| String::from_utf8(bytes).unwrap().parse::<i64>().unwrap())
    };
    let record = async |name: &str| {
        number(kvs.records().get(&format!("{name}/{writer}").into()).await.unwrap())
    };
    let field = async |name: &str| {
        let hash = kvs.hash::<Raw>(format!("{name}/{writer}"));
        number(hash.get("n").await.unwrap().map(|Raw(bytes)| bytes))
    };
    [record("a").await, record("b").await, field("c").await, field("d").await]
}

#[test]
fn a_backup_is_point_in_time_while_clients_write() {
    let cluster = Cluster::start(3, &[]);
    let resp_addrs = cluster.resp_addrs();
    let (written, stop) = (<[AtomicU64; 3]>::default(), AtomicBool::new(false));
    let files: Vec<_> = (0..3).map(|n| cluster.file(&format!("{n}.zip"))).collect();
    scope(|scope| {
        for (writer, addr) in resp_addrs.iter().copied().enumerate() {
            let (written, stop) = (&written[writer], &stop);
            scope.spawn(move || write_in_order(addr, writer, written, stop));
        }
        let _stop = StopOnDrop(&stop);
        for file in &files {
            for written in &written {
                let before = written.load(Ordering::Relaxed);
                until_true("a writer makes no progress", || {
                    written.load(Ordering::Relaxed) > before + 1
                });
            }
            // With snapshots, an online backup is point-in-time too.
            let online = file.ends_with("1.zip").then_some("--online");
            let words: Vec<&str> = ["dump", "save", file].into_iter().chain(online).collect();
            cluster.run(&words);
        }
    });
    crate::until_contains("took a snapshot", || (0..3).map(|n| cluster[n].log()).collect());
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        for file in &files {
            let kvs = Kvs::memory();
            kvs.load(file, |_| {}).await.unwrap();
            for writer in 0..resp_addrs.len() {
                let found = numbers(&kvs, writer).await;
                let is_in_order = found.is_sorted_by(|a, b| a >= b) && found[0] <= found[3] + 1;
                assert!(is_in_order && found[0] > 0, "{found:?}");
            }
            let sum = async |name: &str| {
                let Raw(sum) = kvs.hash::<Raw>(name).get("sum").await.unwrap().unwrap();
                String::from_utf8(sum).unwrap().parse::<i64>().unwrap()
            };
            assert_eq!(sum("{bank}from").await + sum("{bank}to").await, 0);
        }
    });
}

/// Starts backups until one is seen to block writes.
#[cfg(feature = "leveldb")]
fn start_backup(cluster: &Cluster, client: &mut Client) -> std::process::Child {
    let file = cluster.file("unsaved.zip");
    let save = || {
        let mut save = cluster.command_line(&["dump", "save", &file]);
        save.stderr(std::process::Stdio::piped()).spawn().unwrap()
    };
    let mut saver = save();
    until_some("no write is refused", || {
        if saver.try_wait().unwrap().is_some() {
            saver = save();
        }
        let refused = client.put("a", "b").err()?;
        refused.text.contains("the ring is read-only while kvs").then_some(())
    });
    saver
}

#[cfg(feature = "leveldb")]
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_backup_without_snapshots_blocks_writes_until_it_is_interrupted() {
    // Many buckets make a backup last long enough to be interrupted.
    let cluster = Cluster::start(3, &["--backend", "leveldb", "--buckets", "1024"]);
    let matches = serde_json::to_vec(&football::matches()[..2_000]).unwrap();
    let matches = write(cluster.directory(), "matches.json", matches);
    cluster.run(&["load", "--json", "--file", &matches]);
    let mut client = cluster[0].client();
    let mut writes = || retry("no write is accepted", || client.put("a", "b"));
    writes();
    // A killed client stops sending `KEEP`, and blocks writes only until its lease expires.
    for signal in ["-INT", "-KILL"] {
        let saver = start_backup(&cluster, &mut cluster[1].client());
        kvs_testkit::signal(&saver, signal);
        let output = saver.wait_with_output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(signal == "-KILL" || error.contains("the backup was stopped"), "{error}");
        writes();
    }
    let stop = cmd("RING.WRITES").arg("STOP").arg(7).arg("somebody").to_owned();
    cluster[2].client().retry::<String>(&stop);
    let shown = cluster.output(&["ring", "status"]);
    let shown = String::from_utf8_lossy(&shown.stdout);
    assert!(shown.contains("blocked while somebody, through n2, backs up the cluster"), "{shown}");
    assert!(shown.contains("readonly"), "{shown}");
    let file = cluster.file("all.zip");
    let refused = cluster.output(&["dump", "save", &file]);
    assert_fails(&refused, "somebody, through n2, is already backing up");
    assert_fails(&refused, "--online");
    assert_fails(&refused, "can have half of a transaction");
    cluster.run(&["dump", "save", &file, "--online"]);
}
