//! Rolling upgrades from earlier releases, under load.

use std::env;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Output;

use redis::cmd;

use crate::client::{Client, connect};
use crate::cluster::Cluster;
use crate::history::History;
use crate::load::Load;
use crate::membership::assert_nothing_lost;
use crate::raw::Raw;
use crate::support::{assert_fails, stdout_of};
use crate::{until, until_contains, until_some, until_true};

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_first_release_is_upgraded_and_grows() {
    upgrade_from(&release("KVS_FIRST_RELEASE"), 1);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_second_release_is_upgraded_and_grows() {
    upgrade_from(&release("KVS_SECOND_RELEASE"), 1);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_third_release_is_upgraded_and_grows() {
    upgrade_from(&release("KVS_THIRD_RELEASE"), 2);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_fourth_release_is_upgraded_and_grows() {
    let (old, new) = (&*release("KVS_FOURTH_RELEASE"), Path::new(env!("CARGO_BIN_EXE_kvs")));
    assert_nothing_lost(Cluster::start_program(old, 3), |cluster, load, history| {
        // The feature level is the same, so a node can be rolled back at any time.
        for (n, binary) in [(0, new), (1, new), (2, new), (1, old), (1, new)] {
            restart_under_load(cluster, n, binary, load, history);
        }
        cluster.join("n3");
        cluster.wait_for_rebalance();
    });
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn the_demo_works_before_during_and_after_an_upgrade() {
    let mut cluster = Cluster::start_program(&release("KVS_SECOND_RELEASE"), 3);
    let leader_after_demo = |cluster: &Cluster| {
        let kvs = |words: &[&str]| cluster.run(words);
        assert!(kvs(&["demo"]).contains("Leicester City: rank 1 of 20"));
        kvs(&["leaderboard", "top", "table/English Premier League/2015/16", "-n", "1"])
    };
    assert_eq!(leader_after_demo(&cluster), "1  Leicester City  81.50320068\n");
    (0..3).for_each(|n| restart_with_this_build(&mut cluster, n));
    assert_eq!(leader_after_demo(&cluster), "1  Leicester City  81.50320068\n");
    until_true("no upgrade", || upgrade(&cluster).status.success());
    for node in cluster.nodes() {
        node.wait_for_ring("a node stays at level 1", |ring| ring["level"] == 3);
    }
    assert_eq!(leader_after_demo(&cluster), "1  Leicester City  81\n");
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn passwords_are_salted_only_after_an_upgrade() {
    let mut cluster = Cluster::start_program(&release("KVS_THIRD_RELEASE"), 3);
    let nodes = cluster.resp_addrs();
    let wait_for_reply = |n: usize, requests: &str, part: &str| {
        until_contains(part, || Raw::ask(nodes[n], requests));
    };
    restart_with_this_build(&mut cluster, 0);
    wait_for_reply(0, "ACL SETUSER app on >pw ~* +@all -pfcount -config|rewrite", "+OK\r\n");
    let salted = format!("ACL SETUSER app #pbkdf2:1:{}:{}", "0".repeat(32), "0".repeat(64));
    wait_for_reply(0, &salted, "kvs ring upgrade");
    wait_for_reply(1, "AUTH app pw\r\nACL LIST", "+@all -pfcount -config|rewrite");

    let newer = Cluster::start(3, &["--buckets", "8"]);
    let archive = newer.file("backup.zip");
    newer[0].redis("ACL SETUSER ops on >pw");
    newer.run(&["dump", "save", &archive]);
    assert_fails(&cluster.output(&["dump", "load", &archive]), "salted passwords");

    restart_with_this_build(&mut cluster, 1);
    restart_with_this_build(&mut cluster, 2);
    until_true("no upgrade", || upgrade(&cluster).status.success());
    wait_for_reply(1, "AUTH app pw\r\nACL WHOAMI", "$3\r\napp");
    wait_for_reply(0, "ACL SETUSER app >pw\r\nACL LIST", "user app on #pbkdf2:");
    wait_for_reply(2, "AUTH app pw\r\nACL WHOAMI", "$3\r\napp");
}

fn restart_with_this_build(cluster: &mut Cluster, n: usize) {
    cluster[n].terminate();
    cluster[n].program = env!("CARGO_BIN_EXE_kvs").into();
    cluster.start_node(n);
}

fn restart_under_load(
    cluster: &mut Cluster,
    n: usize,
    binary: &Path,
    load: &Load,
    history: &History,
) {
    cluster[n].terminate();
    cluster[n].program = binary.to_owned();
    history.wait_for_progress();
    cluster.start_node(n);
    load.wait_for_progress(100);
    history.wait_for_progress();
}

fn release(variable: &str) -> PathBuf {
    env::var_os(variable).expect("`cargo xtask test --thorough` sets it").into()
}

/// Reads hashes of many buckets through a new node. An owner of the first release doesn't know hashes, and the error must
/// say so.
fn assert_hashes_work_or_name_the_upgrade(address: SocketAddr) {
    // `Client` panics on a refusal.
    for n in 0..32 {
        let len = || cmd("HLEN").arg(format!("hash/{n}")).query::<u64>(&mut connect(address, 0)?);
        let is_clear = || match len() {
            Ok(len) => len == 0,
            Err(error) => error.to_string().contains("upgrade all nodes first"),
        };
        until(|| format!("{:?}", len()), || is_clear().then_some(()));
    }
}

/// Upgrades a ring of the release `old`, which supports the feature level `level`.
fn upgrade_from(old: &Path, level: u16) {
    let new = Path::new(env!("CARGO_BIN_EXE_kvs"));
    assert_nothing_lost(Cluster::start_program(old, 3), |cluster, load, history| {
        let resp_addrs = cluster.resp_addrs();
        let restart = |cluster: &mut Cluster, n, binary| {
            restart_under_load(cluster, n, binary, load, history)
        };
        restart(cluster, 0, new);
        assert_hashes_work_or_name_the_upgrade(resp_addrs[0]);
        restart(cluster, 1, new);
        let reason = format!("n2 runs a release that only supports feature level {level}");
        is_refused(cluster, &reason);
        cluster[2].terminate();
        is_refused(cluster, "n2 must confirm");
        cluster.start_node(2);

        // Until the level is raised, a node can be rolled back.
        restart(cluster, 1, old);
        restart(cluster, 1, new);
        restart(cluster, 2, new);
        let ring = || Client::new(resp_addrs[0]).ring().unwrap();
        assert_eq!(ring()["level"], level);
        let upgraded = || Some(upgrade(cluster)).filter(|it| it.status.success());
        assert!(stdout_of(until_some("no upgrade", upgraded)).contains("feature level 3"));
        assert_eq!(ring()["level"], 3);

        cluster.join("n3");
        cluster.wait_for_rebalance();

        let mut late = cluster.new_member("late", &[]);
        late.program = old.to_owned();
        late.spawn();
        assert!(!late.wait_for_exit().success());
        assert!(late.log().contains("needs a newer release"), "{}", late.log());
    });
}

/// Runs `kvs ring upgrade` on node 0, which is the first to get the new release.
fn upgrade(cluster: &Cluster) -> Output {
    cluster[0].output(&["ring", "upgrade"])
}

#[track_caller]
fn is_refused(cluster: &Cluster, reason: &str) {
    until_contains(reason, || {
        let output = upgrade(cluster);
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    });
}
