//! No room left on the disk of one replica, or of all.
//!
//! Each test mounts a small file system of its own, in memory, which takes root. Where that is not
//! permitted it says so and is skipped.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use kvs_check::history::Outcome;
use redis::cmd;
use tempfile::TempDir;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::load::{Load, Written};
use crate::node::Node;
use crate::starting::get;
use crate::until;

/// So many that each node owns some of them.
const FEEDS: u64 = 30;

/// A small file system at a path, gone when this is dropped.
struct Disk(PathBuf);

impl Disk {
    /// Mounts one of so many MiB; `None`, with a word on stderr, if that is not permitted.
    fn mount(at: &Path, mib: u64) -> Option<Self> {
        std::fs::create_dir(at).unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "kvs-tests"])
            .arg(at)
            .output();
        let why_not = match mount {
            Ok(output) if output.status.success() => return Some(Self(at.to_owned())),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        // Not through `eprintln`, whose output the test harness keeps to itself.
        let test = thread::current().name().unwrap_or_default().to_owned();
        let mut stderr = io::stderr();
        writeln!(stderr, "SKIPPED {test}: it takes root to mount a small disk: {why_not}").unwrap();
        None
    }

    /// Takes all the room that is left.
    fn fill(&self) -> PathBuf {
        let ballast = self.0.join("ballast");
        let mut file = File::create(&ballast).unwrap();
        while file.write_all(&[0; 4096]).is_ok() {}
        ballast
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Lazily: a test that failed may still hold files open.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// A text of so many bytes that takes as many on disk.
fn incompressible(bytes: usize) -> String {
    let mut state = 1_u64;
    let next = || {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(b' ' + (state >> 58) as u8)
    };
    std::iter::repeat_with(next).take(bytes).collect()
}

/// On a server without any room for more, all that can be removed can be.
#[test]
fn a_full_server_lets_things_be_removed() {
    let folder = TempDir::new().unwrap();
    let Some(_disk) = Disk::mount(&folder.path().join("n"), 128) else { return };
    let mut node = Node::new(folder.path(), "n", &[]);
    node.start();
    let mut client = Client::new(node.addresses().resp);
    let value = incompressible(48 << 10);
    let mut done = |words: &[&str]| {
        let mut command = cmd(words[0]);
        words[1..].iter().for_each(|word| {
            command.arg(word);
        });
        match client.call::<redis::Value>(&command) {
            Outcome::Ok(answer) => Some(answer),
            _ => None,
        }
    };
    let removals: [&[&str]; 6] = [
        &["FEED.CLEAR", "feed"],
        &["FEED.REMOVE", "other", "1"],
        &["DEL", "string"],
        &["RING.DELETE", "record"],
        &["SORTED.CLEAR", "sorted"],
        &["LEADERBOARD.CLEAR", "board"],
    ];
    let made: [&[&str]; 6] = [
        &["FEED.ADD", "feed", &value],
        &["FEED.ADD", "other", &value],
        &["SET", "string", &value],
        &["RING.PUT", "record", &value],
        &["SORTED.INSERT", "sorted", "element"],
        &["LEADERBOARD.SET", "board", "ada", "1"],
    ];
    for words in made {
        assert!(done(words).is_some(), "{}", words[0]);
    }
    while done(&["FEED.ADD", "many", &value]).is_some() {}
    for words in removals {
        until(|| format!("{} is refused for ever", words[0]), || done(words));
    }
    // Removed data keeps its room until then.
    until(|| "FEED.CLEAR is refused for ever".to_owned(), || done(&["FEED.CLEAR", "many"]));
    until(|| "FEED.CLEANUP is refused for ever".to_owned(), || done(&["FEED.CLEANUP", "many"]));
    until(|| "RING.COMPACT is refused for ever".to_owned(), || done(&["RING.COMPACT"]));
    until(|| "nothing is added any more".to_owned(), || done(&["FEED.ADD", "many", &value]));
}

/// It doesn't give up, and says what it waits for.
#[test]
fn a_node_starts_once_there_is_room() {
    let folder = TempDir::new().unwrap();
    let Some(disk) = Disk::mount(&folder.path().join("n"), 128) else { return };
    let mut node = Node::new(folder.path(), "n", &[]);
    node.start();
    let mut client = Client::new(node.addresses().resp);
    client.put("greeting", "hello").ok().unwrap();
    node.terminate();

    let ballast = disk.fill();
    node.spawn();
    let told = || node.log().matches("not ready: the node cannot start: the disk of").count();
    until(|| node.log(), || (told() == 1).then_some(()));
    let answer = get(node.addresses().http, "/readyz");
    assert!(answer.starts_with("HTTP/1.1 503 ") && answer.contains("make room there"), "{answer}");
    std::fs::remove_file(ballast).unwrap();
    let door = node.served().resp;
    assert_eq!(Client::new(door).get("greeting").ok().flatten().as_deref(), Some("hello"));
    assert_eq!(node.log().matches("not ready").count(), 1, "{}", node.log());
}

#[test]
fn one_replica_without_room_harms_nobody() {
    let folder = TempDir::new().unwrap();
    let Some(disk) = Disk::mount(&folder.path().join("n2"), 128) else { return };
    let mut cluster = Cluster::start_with(folder, 3, |_, _| vec![]);
    let mut client = Client::new(cluster.doors()[0]);
    let before = Written::fill(&mut client, "before", 50, 1000);

    let ballast = disk.fill();
    let load = Load::start(2, &cluster.doors());
    load.goes_on(100);
    // Larger than whatever room the engine has set aside.
    let during = Written::fill(&mut client, "during", 200, 60_000);
    load.goes_on(100);
    let full = cluster[2].log();
    assert!(full.contains("this replica takes no writes"), "nothing of it in the log:\n{full}");
    let ready = || get(cluster[2].addresses().http, "/readyz");
    until(ready, || ready().contains("make room there").then_some(()));
    let is_told = || cluster[2].log().contains("not ready").then_some(());
    until(|| cluster[2].log(), is_told);
    let written = load.stop().and(before).and(during);
    written.is_read_through(&cluster.doors()[..2]);

    std::fs::remove_file(ballast).unwrap();
    if cluster[2].runs() {
        cluster[2].kill();
    }
    cluster[2].start();
    cluster.wait_for_all();
    written.is_read_through(&cluster.doors());
    let load = Load::start(2, &cluster.doors());
    load.goes_on(100);
    written.and(load.stop()).is_read_through(&cluster.doors());
    let ready = || get(cluster[2].addresses().http, "/readyz");
    until(ready, || ready().starts_with("HTTP/1.1 200 ").then_some(()));
    cluster.is_unharmed();
    drop((cluster, disk));
}

/// Nobody can vote, and the leader dies: once there is room again there is another one.
#[test]
fn full_disks_end_no_consensus() {
    let folder = TempDir::new().unwrap();
    let mount = |n| Disk::mount(&folder.path().join(format!("n{n}")), 128);
    let Some(disks) = (0..3).map(mount).collect::<Option<Vec<_>>>() else { return };
    let mut cluster = Cluster::start_with(folder, 3, |_, _| vec![]);
    let doors = cluster.doors();
    let leader = |door| {
        let ring = Client::new(door).ring().ok()?;
        let leader =
            ring["members"].as_array()?.iter().find(|member| member["role"] == "leader")?;
        (0..3).find(|n| leader["name"] == format!("n{n}"))
    };
    for door in &doors {
        let all_vote = || {
            let ring = Client::new(*door).ring().ok()?;
            let mut roles =
                ring["members"].as_array()?.iter().map(|member| member["role"].as_str());
            roles.all(|role| matches!(role, Some("leader" | "voter"))).then_some(())
        };
        until(|| "not all of them vote".to_owned(), all_vote);
    }
    let first = until(|| "there is no leader".to_owned(), || leader(doors[0]));

    let ballast: Vec<_> = disks.iter().map(Disk::fill).collect();
    let others: Vec<usize> = (0..3).filter(|n| *n != first).collect();
    let mut client = Client::new(doors[others[0]]);
    until(
        || "the disks take all of it".to_owned(),
        || {
            let _ = client.put("large", &"x".repeat(100_000));
            let is_full = |n: &usize| cluster[*n].log().contains("takes no writes");
            others.iter().all(is_full).then_some(())
        },
    );
    cluster[first].kill();
    let unable = "the consensus on the layout can't write";
    for n in &others {
        until(|| cluster[*n].log(), || cluster[*n].log().contains(unable).then_some(()));
    }
    ballast.iter().for_each(|ballast| std::fs::remove_file(ballast).unwrap());
    until(
        || "there is no new leader".to_owned(),
        || leader(doors[others[0]]).filter(|leader| *leader != first),
    );
    cluster[first].start();
    cluster.wait_for_all();
    cluster.is_unharmed();
    drop((cluster, disks));
}

/// Nor does it hold up an entity, even if it owns it.
#[test]
fn an_owner_without_room_leaves_its_entities_to_others() {
    let folder = TempDir::new().unwrap();
    let Some(disk) = Disk::mount(&folder.path().join("n2"), 128) else { return };
    let mut cluster = Cluster::start_with(folder, 3, |_, _| vec![]);
    let doors = cluster.doors();
    let mut added: Vec<Vec<(u64, String)>> = vec![vec![]; FEEDS as usize];
    let mut add = |bytes: usize, rounds: usize| {
        let mut clients: Vec<_> = doors[..2].iter().map(|door| Client::new(*door)).collect();
        for round in 0..rounds {
            for (feed, added) in added.iter_mut().enumerate() {
                let value = format!("{feed}/{bytes}/{round}/").repeat(bytes / 8);
                let name = format!("full/{feed}");
                let number = until(
                    || format!("{name} takes no entries"),
                    || {
                        clients.rotate_left(1);
                        match clients[0].call(cmd("FEED.ADD").arg(&name).arg(&value)) {
                            Outcome::Ok(number) => Some(number),
                            Outcome::NotApplied | Outcome::Unknown => None,
                        }
                    },
                );
                added.push((number, value));
            }
        }
    };
    add(10, 2);
    let ballast = disk.fill();
    add(50_000, 10);
    let full = cluster[2].log();
    assert!(full.contains("can't write its logs"), "nothing of it in the log:\n{full}");

    std::fs::remove_file(ballast).unwrap();
    if cluster[2].runs() {
        cluster[2].kill();
    }
    cluster[2].start();
    cluster.wait_for_all();
    add(10, 2);
    for door in &doors {
        let mut client = Client::new(*door);
        for (feed, added) in added.iter().enumerate() {
            let name = format!("full/{feed}");
            let mut entries = until(
                || format!("{name} can't be read at {door}"),
                || match client.call::<Vec<(u64, String)>>(cmd("FEED.ALL").arg(&name)) {
                    Outcome::Ok(entries) => Some(entries),
                    Outcome::NotApplied | Outcome::Unknown => None,
                },
            );
            entries.reverse();
            assert!(entries.iter().map(|(number, _)| *number).eq(1..=entries.len() as u64));
            for (number, value) in added {
                assert_eq!(&entries[*number as usize - 1].1, value, "{name} at {door}");
            }
        }
    }
    cluster.is_unharmed();
    drop((cluster, disk));
}
