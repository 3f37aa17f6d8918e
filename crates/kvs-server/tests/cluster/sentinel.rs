//! Sentinel clients leave a master that is killed, frozen, cut off or removed.
//!
//! Each program in `tests/libraries/sentinel` prints `ready` once it works. It finishes after it has seen the key `killed`.

use std::net::SocketAddr;
use std::path::Path;

use crate::cluster::Cluster;
use crate::libraries::{PROGRAMS, command, libraries};
use crate::raw::Raw;
use crate::script::Script;
use crate::{until_contains, until_some};

const FLAGS: [&str; 2] = ["--redis-sentinel", "--redis-sentinel-service=jobs=1"];
const GET_MASTER: &str = "SENTINEL get-master-addr-by-name jobs";
/// The rules that the manual gives for connections to sentinels.
const DISCOVERY: &str = "+subscribe +psubscribe &[-+]* &switch-master &[-+]sdown &[-+]odown &+slave &+sentinel &+slave-reconf-done";

/// Returns the nodes other than `absent`.
fn others(cluster: &Cluster, absent: usize) -> Vec<usize> {
    (0..cluster.nodes().len()).filter(|n| *n != absent).collect()
}

/// Waits until the `nodes` agree that one of them is the master, and returns it.
#[track_caller]
fn agreed_master(cluster: &Cluster, nodes: &[usize]) -> usize {
    let addresses = cluster.resp_addrs();
    let named_by = |sentinel: usize| {
        let reply = Raw::ask(addresses[sentinel], GET_MASTER);
        let (host, port) = (reply.lines().nth(2)?, reply.lines().nth(4)?);
        let master = SocketAddr::new(host.parse().unwrap(), port.parse().unwrap());
        nodes.iter().copied().find(|n| addresses[*n] == master)
    };
    until_some("the sentinels don't agree on a live master", || {
        named_by(nodes[0]).filter(|master| nodes.iter().all(|n| named_by(*n) == Some(*master)))
    })
}

#[track_caller]
fn write(cluster: &Cluster, node: usize, key: &str) {
    // A node that is still cut off closes the connection before `QUIT`.
    let request = format!("SELECT 1\r\nSET {key} 1\r\nQUIT");
    until_contains("+OK\r\n+OK\r\n", || Raw::send(cluster[node].addresses().resp, &request).rest());
}

fn assert_programs_fail_over(programs: &[&str]) {
    let Some(libraries) = libraries() else { return };
    let mut cluster = Cluster::start(3, &FLAGS);
    let mut addresses = cluster.resp_addrs();
    for (user, rules) in [("app", "~* &* db=0,1 +@all"), ("discovery", DISCOVERY)] {
        until_contains("+OK", || {
            Raw::ask(addresses[0], &format!("ACL SETUSER {user} on >pw {rules}"))
        });
    }
    for address in &addresses {
        until_contains("discovery", || Raw::ask(*address, "ACL USERS"));
        until_contains("+OK", || Raw::ask(*address, "AUTH discovery pw"));
        until_contains("+OK 3 ", || Raw::ask(*address, "SENTINEL CKQUORUM jobs"));
    }
    // The programs will lose their first sentinel together with the master.
    addresses.rotate_left(agreed_master(&cluster, &[0, 1, 2]));
    let sentinels = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(",");
    let mut scripts = Vec::from_iter(programs.iter().map(|name| {
        let program = Path::new(PROGRAMS).join("sentinel").join(name);
        Script::start(command(&program, &libraries).unwrap().env("SENTINELS", &sentinels))
    }));
    scripts.iter_mut().for_each(|script| script.wait_for("ready"));

    let master = agreed_master(&cluster, &[0, 1, 2]);
    cluster[master].kill();
    write(&cluster, agreed_master(&cluster, &others(&cluster, master)), "killed");
    for (script, name) in scripts.into_iter().zip(programs) {
        eprintln!("waiting for {name}");
        script.finish();
    }
}

#[test]
fn client_libraries_and_job_queues_outlive_their_master() {
    assert_programs_fail_over(&[
        "bullmq.mjs",
        "celery.py",
        "ioredis.mjs",
        "node-redis.mjs",
        "redis-py.py",
    ]);
}

#[test]
#[ignore = "`cargo xtask test --thorough` installs Sidekiq for it"]
fn sidekiq_outlives_its_master() {
    assert_programs_fail_over(&["sidekiq.rb"]);
}

fn subscribe(address: SocketAddr) -> Raw {
    let mut subscriber = Raw::send(address, "SUBSCRIBE +switch-master");
    subscriber.skip_through(":1");
    subscriber
}

/// Asserts that the subscriber hears of the replacement of `former`, and hears of no switch twice in a row.
#[track_caller]
fn assert_switches_once(mut subscriber: Raw, former: SocketAddr) {
    let mut received = String::new();
    while !received.contains(&format!("jobs {} {} ", former.ip(), former.port())) {
        let line = subscriber.line();
        assert!(!line.is_empty(), "the connection closed after {received}");
        received += &line;
    }
    subscriber.write("QUIT");
    received += &subscriber.rest();
    let switches = Vec::from_iter(received.lines().filter(|line| line.starts_with("jobs ")));
    assert!(switches.windows(2).all(|pair| pair[0] != pair[1]), "{switches:?}");
}

/// Waits until a node rejects writes, and asserts that it sends its clients to other sentinels.
#[track_caller]
fn assert_sends_clients_away(address: SocketAddr) {
    until_contains("-READONLY ", || Raw::send(address, "SET a 1\r\nQUIT").rest());
    for request in ["GET a", "BLPOP a 0", "SUBSCRIBE +switch-master"] {
        assert!(Raw::send(address, request).rest().starts_with("-READONLY "), "{request}");
    }
    assert_eq!(Raw::ask(address, GET_MASTER), "*-1\r\n");
    assert_eq!(Raw::ask(address, "SENTINEL MASTERS"), "*0\r\n");
    assert!(Raw::ask(address, "SENTINEL MASTER jobs").starts_with("-NOQUORUM "));
}

#[test]
fn a_master_that_is_frozen_or_cut_off_loses_its_clients() {
    let cluster = Cluster::start(3, &FLAGS);
    let addresses = cluster.resp_addrs();
    let mut subscribers = Vec::from_iter(addresses.iter().copied().map(subscribe));
    let master = agreed_master(&cluster, &[0, 1, 2]);
    let survivors = others(&cluster, master);

    cluster[master].freeze();
    subscribers.remove(master);
    write(&cluster, agreed_master(&cluster, &survivors), "frozen");
    subscribers.into_iter().for_each(|it| assert_switches_once(it, addresses[master]));

    survivors.iter().for_each(|n| cluster[*n].freeze());
    cluster[master].thaw();
    assert_sends_clients_away(addresses[master]);

    survivors.iter().for_each(|n| cluster[*n].thaw());
    write(&cluster, agreed_master(&cluster, &[0, 1, 2]), "healed");
}

#[test]
fn a_master_that_leaves_the_ring_loses_its_clients() {
    let cluster = Cluster::start(4, &FLAGS);
    let addresses = cluster.resp_addrs();
    let mut subscribers = Vec::from_iter(addresses.iter().copied().map(subscribe));
    let master = agreed_master(&cluster, &[0, 1, 2, 3]);
    let remaining = others(&cluster, master);

    until_contains("+OK", || Raw::ask(addresses[remaining[0]], &format!("RING.LEAVE n{master}")));
    subscribers.remove(master).rest();
    assert_sends_clients_away(addresses[master]);
    write(&cluster, agreed_master(&cluster, &remaining), "left");
    subscribers.into_iter().for_each(|it| assert_switches_once(it, addresses[master]));
}
