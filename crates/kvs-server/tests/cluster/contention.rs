//! A thousand concurrent clients of one entity whose owner is paused.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use redis::cmd;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::history::shown;
use crate::raw::Raw;

const CALLERS: usize = 1_000;
const FEED: &str = "cup/crowd";
/// The memory growth that these clients may cause.
#[cfg(target_os = "linux")]
const MEMORY_MIB_MAX: u64 = 256;

/// The reply that a client received.
enum Reply {
    /// The id of its entry.
    Added(u64),
    NotApplied,
    Unknown,
}

#[test]
fn every_client_of_a_paused_owner_gets_a_reply() {
    let mut cluster = Cluster::start(3, &[]);
    let resp_addrs = cluster.resp_addrs();
    let mut replies = BTreeMap::new();
    // Pause each node in sequence, which includes the owner, and then a majority.
    for frozen in [&[0][..], &[1], &[2], &[0, 1]] {
        let running: Vec<_> = (0..3).filter(|n| !frozen.contains(n)).collect();
        let resp_addrs: Vec<_> = running.iter().map(|n| resp_addrs[*n]).collect();
        #[cfg(target_os = "linux")]
        let before: Vec<_> = running.iter().map(|n| cluster[*n].memory_mib()).collect();
        frozen.iter().for_each(|n| cluster[*n].freeze());
        let callers = call(&resp_addrs, &format!("{frozen:?}"));
        for addr in &resp_addrs {
            // The node still serves other clients.
            assert_eq!(Raw::ask(*addr, "PING"), "+PONG\r\n");
        }
        let round = callers.into_iter().map(|(value, stream)| (value, read_reply(stream)));
        let round: Vec<_> = round.collect();
        #[cfg(target_os = "linux")]
        for (n, before) in running.iter().zip(before) {
            let now = cluster[*n].memory_mib();
            assert!(now < before + MEMORY_MIB_MAX, "n{n}: {now} MiB, {before} MiB before");
        }
        if frozen.len() > 1 {
            let added = round.iter().any(|(_, reply)| matches!(reply, Reply::Added(_)));
            assert!(!added, "an entry was added without a quorum");
        }
        replies.extend(round);
        frozen.iter().for_each(|n| cluster[*n].thaw());
        cluster.wait_for_all();
        // Wait until the requests in flight have been committed or dropped.
        let value = format!("after {frozen:?}");
        Client::new(resp_addrs[0]).retry::<u64>(cmd("FEED.ADD").arg(FEED).arg(value));
    }
    assert_matches_replies(&shown(&resp_addrs[0], FEED).into_iter().collect(), &replies);
    cluster.assert_healthy();
}

/// Sends every client's request without waiting for replies.
fn call(resp_addrs: &[SocketAddr], round: &str) -> Vec<(String, Raw)> {
    let callers = (0..CALLERS).map(|n| {
        let value = format!("{round}/{n}");
        let request = format!("FEED.ADD {FEED} \"{value}\"");
        (value, Raw::send(resp_addrs[n % resp_addrs.len()], &request))
    });
    callers.collect()
}

fn read_reply(mut caller: Raw) -> Reply {
    let line = caller.line();
    match line.trim_end().split_at(1) {
        (":", number) => Reply::Added(number.parse().unwrap()),
        ("-", error) if error.starts_with("UNAVAILABLE not applied: ") => Reply::NotApplied,
        ("-", error) if error.starts_with("UNKNOWN it may have been applied: ") => Reply::Unknown,
        _ => panic!("unexpected reply: {line:?}"),
    }
}

fn assert_matches_replies(entries: &BTreeMap<u64, String>, replies: &BTreeMap<String, Reply>) {
    assert!(entries.keys().copied().eq(1..=entries.len() as u64), "{entries:?}");
    let values: BTreeSet<_> = entries.values().collect();
    for (value, reply) in replies {
        match reply {
            Reply::Added(number) => assert_eq!(entries.get(number), Some(value)),
            Reply::NotApplied => {
                assert!(!values.contains(value), "{value} was reported as not applied")
            }
            Reply::Unknown => {}
        }
    }
    let added = replies.values().filter(|reply| matches!(reply, Reply::Added(_))).count();
    assert!(added > 0, "nothing was added at all");
}
