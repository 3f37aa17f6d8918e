//! What the reads of one key cost its owner and the other nodes.

use std::net::SocketAddr;

use super::{TOP_100, rescore};
use crate::Result;
use crate::cluster::counters;
use crate::cluster::kvs::Processes;
use crate::cluster::peers::{Peer, VALKEY};
use crate::cluster::pipeline::{Load, mix};
use crate::report::Report;

const MEMBERS: u64 = 100_000;
const READERS: usize = 1_000;
const ZREVRANGE: &str = "ZREVRANGE scores 0 99 WITHSCORES";

pub(super) async fn measure(report: &mut Report) -> Result {
    let nodes = Processes::start(3, &[]).await?;
    rescore(&nodes, MEMBERS, "The name of a team").await?;
    let mut by_commands = Vec::new();
    for node in nodes.nodes() {
        by_commands.push((counters::read("commands", &[node.addresses.resp]).await? as u64, node));
    }
    let (_, owner) =
        by_commands.into_iter().max_by_key(|(commands, _)| *commands).ok_or("no nodes")?;
    let (at_owner, others): (Vec<SocketAddr>, Vec<_>) =
        nodes.addresses().iter().partition(|it| **it == owner.addresses.resp);

    let owner_cpu = || owner.server.cpu_seconds();
    let readers = |addresses, clients| Load { clients, depth: 1, ..Load::new(addresses, TOP_100) };
    let one = Some(("one read".to_owned(), cost(readers(&others, 1), 3_000, owner_cpu).await?));
    for (through, addresses) in [("the other nodes", &others[..]), ("all nodes", nodes.addresses())]
    {
        let all = cost(readers(addresses, READERS), 40_000, owner_cpu).await? * READERS as f64;
        report.add(
            &format!("owner's CPU for 1,000 concurrent reads through {through}"),
            "µs",
            one.clone(),
            all,
            None,
        );
    }

    let valkey = Peer::start(VALKEY).await?;
    let at_valkey = [valkey.address];
    for addresses in [&at_valkey, nodes.addresses()] {
        Load::new(addresses, "ZADD scores {number} {key}").send(0..MEMBERS, |n| n).await?;
    }
    let top = Load::new(&at_valkey, ZREVRANGE);
    let theirs = cost(top, 200_000, || valkey.cpu_seconds()).await?;
    for (of, request) in [("a board with data", TOP_100), ("a sorted set", ZREVRANGE)] {
        let cached =
            Load { setup: Some("CLIENT MAXAGE 1000"), ..Load::new(nodes.addresses(), request) };
        let ours = cost(cached, 200_000, || nodes.cpu_seconds()).await?;
        let what = format!("CPU per top 100 of {of}, with a maximum age");
        report.add(&what, "µs", Some(("Valkey".to_owned(), theirs)), ours, None);
    }

    let ranks = |addresses| Load {
        setup: Some("READONLY"),
        ..Load::new(addresses, "LEADERBOARD.RANK cup {key}")
    };
    let theirs = cost(ranks(&at_owner), 200_000, || nodes.cpu_seconds()).await?;
    let ours = cost(ranks(&others), 200_000, || nodes.cpu_seconds()).await?;
    report.add(
        "CPU per rank on a replica after READONLY",
        "µs",
        Some(("the owner".to_owned(), theirs)),
        ours,
        None,
    );
    Ok(())
}

/// Returns the CPU time per request in microseconds.
async fn cost(load: Load<'_>, requests: u64, cpu_seconds: impl Fn() -> Result<f64>) -> Result<f64> {
    let before = cpu_seconds()?;
    let sent = load.send(0..requests, |n| mix(n) % MEMBERS).await?;
    Ok((cpu_seconds()? - before) * 1e6 / sent.speed.operations() as f64)
}
