//! A full disk on one replica, or on all of them.
//!
//! Each test mounts its own small tmpfs, which requires root. Without that permission, the test reports that it is
//! skipped.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kvs::env::{Random, SeededRandom};
use kvs_check::history::Outcome;
use kvs_testkit::Disk;
use redis::{Cmd, Value, cmd};
use tempfile::TempDir;

use crate::client::{Client, connect, members};
use crate::cluster::Cluster;
use crate::history::shown;
use crate::load::{Load, Written};
use crate::node::Node;
use crate::pops::wait_for_put_back;
use crate::raw::Raw;
use crate::support::{assert_contains, assert_fails, kvs_command};
use crate::{retry, until, until_some, until_true};

/// Enough feeds that each node owns some.
const FEEDS: u64 = 30;
/// Syncs cost nothing on a tmpfs.
const DEFAULT_DURABILITY: &[&str] = &["--durability", "always"];

/// Returns a pseudo-random string that the storage engine can't compress.
fn incompressible(bytes: usize) -> String {
    let random = SeededRandom::new(1);
    (0..bytes).map(|_| char::from(b' ' + (random.next_u64() % 64) as u8)).collect()
}

/// Every kind of deletion works on a full disk.
#[test]
fn deletions_work_on_a_full_disk() {
    let directory = TempDir::new().unwrap();
    let Some(_disk) = Disk::mount_at(&directory.path().join("n"), 128) else { return };
    let node = Node::started_in(directory.path(), "n", DEFAULT_DURABILITY);
    let mut client = node.client();
    let value = incompressible(48 << 10);
    let mut send = |line: &str| {
        let words = line.split(' ').map(|word| if word == "$" { value.as_str() } else { word });
        client.send::<Value>(Cmd::new().arg(Vec::from_iter(words)))
    };
    for line in [
        "FEED.ADD feed $",
        "FEED.ADD other $",
        "SET string $",
        "RING.PUT record $",
        "SORTED.INSERT sorted element",
        "LEADERBOARD.SET board ada 1",
    ] {
        send(line).unwrap();
    }
    while send("FEED.ADD many $").is_ok() {}
    for line in [
        "FEED.CLEAR feed",
        "FEED.REMOVE other 1",
        "DEL string",
        "RING.DELETE record",
        "SORTED.CLEAR sorted",
        "LEADERBOARD.CLEAR board",
    ] {
        retry(line, || send(line));
    }
    // Deleted data occupies disk space until cleanup and compaction.
    for line in ["FEED.CLEAR many", "FEED.CLEANUP many", "RING.COMPACT", "FEED.ADD many $"] {
        retry(line, || send(line));
    }
}

/// Parses a command whose words are separated by spaces. `$1` to `$4` stand for large values.
fn command(line: &str) -> Cmd {
    let mut command = Cmd::new();
    for word in line.split(' ') {
        match word.strip_prefix('$') {
            Some(number) => command.arg(format!("{number}{}", incompressible(8 << 10))),
            None => command.arg(word),
        };
    }
    command
}

/// Opens a connection to database 1, and waits until it has an owner.
fn database(addr: SocketAddr) -> redis::Connection {
    let mut connection = connect(addr, 1).unwrap();
    retry("database 1 can't be read", || command("EXISTS jobs").query::<bool>(&mut connection));
    connection
}

#[test]
fn reads_and_removals_work_when_all_disks_are_full() {
    let directory = TempDir::new().unwrap();
    let mount = |n| Disk::mount_at(&directory.path().join(format!("n{n}")), 256);
    let Some(disks) = (0..3).map(mount).collect::<Option<Vec<_>>>() else { return };
    let mut cluster = Cluster::start_in(directory, 3, DEFAULT_DURABILITY);
    let addrs = cluster.resp_addrs();
    let mut connection = database(addrs[0]);
    let mut data = vec![
        "RPUSH list $1 $2 $3 $4 $1 $2 $3 $4",
        "ZADD zset 1 $1 2 $2 3 $3 4 $4",
        "SADD set $1 $2 $3",
        "HSET hash a $1 b $2 c $3",
        "MSET a $1 b $2 c $3 d $4 e $1 f $2",
        "XGROUP CREATE stream group 0 MKSTREAM",
        "XADD stream 1 job $1",
        "XADD stream 2 job $2",
    ];
    data.extend(["RPUSH jobs $1 $2 $3 $4"; 3]);
    if cfg!(feature = "search") {
        data.push("FT.CREATE index PREFIX 1 hash SCHEMA a TAG");
    }
    for line in data {
        retry(line, || command(line).exec(&mut connection));
    }

    let search = |connection: &mut redis::Connection| {
        if cfg!(feature = "search") {
            let search = command("SEARCH.QUERY index * LIMIT 1");
            retry("the index can't be searched", || search.query::<Value>(connection));
        }
    };
    search(&mut database(addrs[2]));

    // The reserve is at least 32 MiB, and deletes must leave 16.
    disks.iter().for_each(|disk| disk.fill_but(28));
    for node in cluster.nodes() {
        node.wait_for_http("/readyz", "free up disk space");
    }
    let push = |connection: &mut redis::Connection| {
        let error = command("RPUSH refused $1").exec(connection).unwrap_err();
        assert_eq!(error.code(), Some("UNAVAILABLE"), "{error}");
    };
    push(&mut connection);
    cluster[2].kill();
    cluster.start_node(2);
    cluster[0].kill();
    cluster.wait_for(&[1, 2]);

    let mut connection = database(addrs[2]);
    let script = "return(redis.call('RPOP',KEYS[1]))";
    let digest: String = command(&format!("SCRIPT LOAD {script}")).query(&mut connection).unwrap();
    for line in [
        "LPOP list",
        "BRPOP list 1",
        "LREM list 1 $2",
        "LMOVE list active LEFT RIGHT",
        "BRPOPLPUSH list active 1",
        &format!("EVALSHA {digest} 1 list"),
        "ZPOPMIN zset",
        "BZPOPMAX zset 1",
        "ZREM zset $2",
        "SPOP set",
        "HDEL hash a",
        "GETDEL a",
        "EXPIRE b 1000",
        "EXPIRE set 1000",
        "XREADGROUP GROUP group ada COUNT 2 STREAMS stream >",
        "XAUTOCLAIM stream group bob 0 0",
        "XACK stream group 1",
        "XDEL stream 1",
        "XTRIM stream MAXLEN 0",
        "DEL c hash",
    ] {
        // Producers keep trying.
        push(&mut connection);
        let reply = command(line).query::<Value>(&mut connection);
        assert!(!matches!(reply, Err(_) | Ok(Value::Nil | Value::Int(0))), "{line}: {reply:?}");
    }
    for (is_atomic, key) in [(false, "d"), (true, "e")] {
        let mut batch = redis::pipe();
        if is_atomic {
            batch.atomic();
        }
        batch.lpop("jobs", None).lpop("none", None).del(key).del("none");
        let replies: (String, Option<String>, u64, u64) = batch.query(&mut connection).unwrap();
        assert_eq!((replies.1, replies.2, replies.3), (None, 1, 0));
    }
    search(&mut connection);
    if cfg!(feature = "search") {
        // The deletion can't be indexed, and this search never lags.
        let refusal = command("FT.SEARCH index *").exec(&mut connection).unwrap_err().to_string();
        assert!(refusal.contains("free up disk space"), "{refusal}");
    }
    let mut mixed = redis::pipe();
    assert!(mixed.atomic().del("f").set("f", "new").exec(&mut connection).is_err());
    assert_eq!(command("LLEN jobs").query::<u64>(&mut connection).unwrap(), 10);
    command("FLUSHDB").exec(&mut connection).unwrap();
    assert!(!command("EXISTS jobs").query::<bool>(&mut connection).unwrap());
    command("FLUSHALL").exec(&mut connection).unwrap();
    drop((cluster, disks));
}

#[test]
fn archives_leave_the_space_that_writes_need() {
    const REFUSAL: &str = "would use disk space that the store needs";
    let directory = TempDir::new().unwrap();
    let Some(disk) = Disk::mount_at(&directory.path().join("n"), 128) else { return };
    let mut node = Node::new(directory.path(), "n", &["--buckets", "8"]);
    node.data = disk.path().join("data");
    let flags = |archives: &Path, to: &Path| {
        let flags =
            ["--archive-dir", archives.to_str().unwrap(), "--backup-to", to.to_str().unwrap()];
        Vec::from_iter(flags.into_iter().chain(["--backup-every", "1s"]).map(str::to_owned))
    };
    node.start();
    let mut client = node.client();
    client.put("greeting", "hello").unwrap();
    let info: redis::InfoDict = client.send(cmd("INFO").arg("persistence")).unwrap();
    let reserve: u64 = info.get("disk_reserve_bytes").unwrap();
    node.terminate();

    // Writes have 3 MiB, and archives must leave them 4.
    let (here, elsewhere) = (disk.path().join("archives"), directory.path().join("archives"));
    for (archives, to) in [(&elsewhere, &here), (&here, &elsewhere)] {
        disk.fill_but((reserve >> 20) + 3);
        node.flags = flags(archives, to);
        let earlier = node.log().matches(REFUSAL).count();
        node.start();
        until(|| node.log(), || (node.log().matches(REFUSAL).count() > earlier).then_some(()));
        node.terminate();
    }
    node.start();
    let resp = node.addresses().resp;
    let upload = node.request("PUT /v1/archives/up.zip", "", "archive");
    assert!(upload.starts_with("HTTP/1.1 507 ") && upload.contains(REFUSAL), "{upload}");
    node.request("POST /v1/jobs", "", r#"{"job":"save","archive":"job.zip"}"#);
    node.wait_for_http("/v1/jobs", REFUSAL);
    let save = |path: PathBuf| node.output(&["dump", "save", path.to_str().unwrap()]);
    assert_fails(&save(here.join("manual.zip")), REFUSAL);
    let mut restore = kvs_command(&["--connect", &resp.to_string(), "dump", "load", "-"]);
    assert_fails(&restore.env("TMPDIR", &here).output().unwrap(), REFUSAL);
    assert!(save(elsewhere.join("manual.zip")).status.success());
    Client::new(resp).put("greeting", "still writable").unwrap();
    node.terminate();
    assert_eq!(std::fs::read_dir(here).unwrap().count(), 0);
}

#[test]
fn a_full_node_keeps_its_clients_and_takes_back_their_pops() {
    let directory = TempDir::new().unwrap();
    let Some(_disk) = Disk::mount_at(&directory.path().join("n"), 128) else { return };
    let node = Node::started_in(directory.path(), "n", DEFAULT_DURABILITY);
    let (address, value) = (node.addresses().resp, incompressible(48 << 10));
    let mut client = Client::new(address);
    let mut is_added = |name: &str, key: &str, score: Option<u8>| {
        matches!(client.call::<u64>(cmd(name).arg(key).arg(score).arg(&value)), Outcome::Ok(_))
    };
    assert!(is_added("SADD", "set", None) && is_added("ZADD", "zset", Some(1)));
    while is_added("RPUSH", "list", None) {}
    let lengths = || Raw::ask(address, "LLEN list\r\nSCARD set\r\nZCARD zset");
    let before = lengths();
    assert!(node.get("/servez").starts_with("HTTP/1.1 200 "));

    node.freeze();
    drop(["LPOP list", "SPOP set", "ZPOPMIN zset"].map(|pop| Raw::send(address, pop)));
    node.thaw();
    wait_for_put_back(&node, 3);
    assert_eq!(lengths(), before);
}

/// The node keeps retrying, and logs the reason once.
#[test]
fn a_node_starts_once_there_is_disk_space() {
    let directory = TempDir::new().unwrap();
    let Some(disk) = Disk::mount_at(&directory.path().join("n"), 128) else { return };
    let mut node = Node::started_in(directory.path(), "n", DEFAULT_DURABILITY);
    let mut client = node.client();
    client.put("greeting", "hello").ok().unwrap();
    node.terminate();

    let ballast = disk.fill();
    node.spawn();
    let logged = || node.log().matches("not ready: the node cannot start: the disk of").count();
    until(|| node.log(), || (logged() == 1).then_some(()));
    assert_contains(&node.get("/readyz"), &["HTTP/1.1 503 ", "free up disk space"]);
    std::fs::remove_file(ballast).unwrap();
    let addr = node.wait_until_serving().resp;
    assert_eq!(Client::new(addr).get("greeting").ok().flatten().as_deref(), Some("hello"));
    assert_eq!(node.log().matches("not ready").count(), 1, "{}", node.log());
}

#[test]
fn the_cluster_tolerates_one_full_disk() {
    let directory = TempDir::new().unwrap();
    let Some(disk) = Disk::mount_at(&directory.path().join("n2"), 128) else { return };
    let mut cluster = Cluster::start_in(directory, 3, DEFAULT_DURABILITY);
    let mut client = cluster[0].client();
    let before = Written::fill(&mut client, "before", 50, 1000);

    let ballast = disk.fill();
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(100);
    // More than the space that the engine has preallocated.
    let during = Written::fill(&mut client, "during", 200, 60_000);
    load.wait_for_progress(100);
    cluster[2].wait_for_log("this replica can't write");
    cluster[2].wait_for_http("/readyz", "free up disk space");
    let serving = cluster[2].get("/servez");
    assert!(serving.starts_with("HTTP/1.1 200 "), "{serving}");
    cluster[2].wait_for_log("not ready");
    let written = load.stop().and(before).and(during);
    written.assert_readable_on(&cluster.resp_addrs()[..2]);

    std::fs::remove_file(ballast).unwrap();
    if cluster[2].is_running() {
        cluster[2].kill();
    }
    cluster.start_node(2);
    written.assert_readable_on(&cluster.resp_addrs());
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(100);
    written.and(load.stop()).assert_readable_on(&cluster.resp_addrs());
    cluster[2].wait_for_http("/readyz", "HTTP/1.1 200 ");
    cluster.assert_healthy();
    drop((cluster, disk));
}

/// The leader dies while no node can persist a vote. A new leader is elected once there is space again.
#[test]
fn consensus_resumes_after_all_disks_were_full() {
    let directory = TempDir::new().unwrap();
    let mount = |n| Disk::mount_at(&directory.path().join(format!("n{n}")), 128);
    let Some(disks) = (0..3).map(mount).collect::<Option<Vec<_>>>() else { return };
    let mut cluster = Cluster::start_in(directory, 3, DEFAULT_DURABILITY);
    let resp_addrs = cluster.resp_addrs();
    let leader = |addr| {
        let ring = Client::new(addr).ring().ok()?;
        let leader = members(&ring).iter().find(|member| member["role"] == "leader")?;
        (0..3).find(|n| leader["name"] == format!("n{n}"))
    };
    cluster.nodes().iter().for_each(Node::wait_for_voters);
    let first = until_some("there is no leader", || leader(resp_addrs[0]));

    let ballast: Vec<_> = disks.iter().map(Disk::fill).collect();
    let others: Vec<usize> = (0..3).filter(|n| *n != first).collect();
    let mut client = Client::new(resp_addrs[others[0]]);
    until_true("the disks do not fill up", || {
        let _ = client.put("large", &"x".repeat(100_000));
        others.iter().all(|n| cluster[*n].log().contains("this replica can't write"))
    });
    cluster[first].kill();
    others.iter().for_each(|n| cluster[*n].wait_for_log("layout consensus can't write"));
    ballast.iter().for_each(|ballast| std::fs::remove_file(ballast).unwrap());
    until_some("there is no new leader", || {
        leader(resp_addrs[others[0]]).filter(|leader| *leader != first)
    });
    cluster.start_node(first);
    cluster.assert_healthy();
    drop((cluster, disks));
}

/// A full disk doesn't block the entities that the node owns.
#[test]
fn an_owner_with_a_full_disk_hands_over_its_entities() {
    let directory = TempDir::new().unwrap();
    let Some(disk) = Disk::mount_at(&directory.path().join("n2"), 128) else { return };
    let mut cluster = Cluster::start_in(directory, 3, DEFAULT_DURABILITY);
    let resp_addrs = cluster.resp_addrs();
    let mut added: Vec<Vec<(u64, String)>> = vec![vec![]; FEEDS as usize];
    let mut add = |bytes: usize, rounds: usize| {
        let mut clients: Vec<_> = resp_addrs[..2].iter().map(|addr| Client::new(*addr)).collect();
        for round in 0..rounds {
            for (feed, added) in added.iter_mut().enumerate() {
                let value = format!("{feed}/{bytes}/{round}/").repeat(bytes / 8);
                let name = format!("full/{feed}");
                let number = retry(&format!("{name} accepts no entries"), || {
                    clients.rotate_left(1);
                    clients[0].send(cmd("FEED.ADD").arg(&name).arg(&value))
                });
                added.push((number, value));
            }
        }
    };
    add(10, 2);
    let ballast = disk.fill();
    add(50_000, 10);
    cluster[2].wait_for_log("can't write its logs");

    std::fs::remove_file(ballast).unwrap();
    if cluster[2].is_running() {
        cluster[2].kill();
    }
    cluster.start_node(2);
    add(10, 2);
    for addr in &resp_addrs {
        for (feed, added) in added.iter().enumerate() {
            let name = format!("full/{feed}");
            let mut entries = shown(addr, &name);
            entries.reverse();
            assert!(entries.iter().map(|(number, _)| *number).eq(1..=entries.len() as u64));
            for (number, value) in added {
                assert_eq!(&entries[*number as usize - 1].1, value, "{name} at {addr}");
            }
        }
    }
    cluster.assert_healthy();
    drop((cluster, disk));
}
