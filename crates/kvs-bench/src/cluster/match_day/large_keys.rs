//! Replacing and merging rankings with millions of members.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs::Database;
use kvs::env::spawn;
use tokio::time::sleep;

use super::{TOP_100, client, member, rescore};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::peers::{Peer, VALKEY};
use crate::cluster::pipeline::{Load, mix};
use crate::cluster::resp::connect_to;
use crate::measure::{now, percentile};
use crate::report::Report;

const MEMORY_MIB: f64 = 1_024.0;

pub(super) async fn replace(members: u64, report: &mut Report) -> Result {
    let nodes = Processes::start(3, &["--memory", &format!("{MEMORY_MIB}MiB")]).await?;
    rescore(&nodes, members, "").await?;
    nodes.until_idle().await?;
    let idle = async {
        sleep(Duration::from_secs(5)).await;
        Ok(())
    };
    let usual = p99_during(nodes.address()?, idle).await?;
    let cpu =
        || nodes.nodes().iter().map(|node| node.server.cpu_seconds()).collect::<Result<Vec<_>>>();
    let (before, started) = (cpu()?, now());
    let p99 = p99_during(nodes.address()?, rescore(&nodes, members, "")).await?;
    let per_member = || {
        let used = cpu()?.into_iter().zip(&before).map(|(after, before)| after - before);
        Result::Ok(used.fold(0.0, f64::max) * 1e6 / members as f64)
    };
    report.add(
        &format!("replacing {members} members"),
        "s",
        None,
        started.elapsed().as_secs_f64(),
        None,
    );
    report.add("… CPU per member on the busiest node", "µs", None, per_member()?, None);
    nodes.until_idle().await?;
    report.add("… including the deletion of the old entries", "µs", None, per_member()?, None);
    report.add("… p99 of reads", "µs", Some(("usual".to_owned(), usual)), p99, None);
    let peak_kib =
        nodes.nodes().iter().filter_map(|node| node.server.peak_resident_kib().ok()).max();
    report.bounded(
        "… peak memory",
        "MiB",
        MEMORY_MIB,
        peak_kib.unwrap_or_default() as f64 / 1_024.0,
    );
    Ok(())
}

/// Reads the top 100 about fifty times a second during `work`, and returns the p99.
async fn p99_during(address: SocketAddr, work: impl Future<Output = Result>) -> Result<f64> {
    let (mut redis, is_done) = (connect_to(address, 0).await?, Arc::new(AtomicBool::new(false)));
    let should_stop = is_done.clone();
    let reader = spawn(async move {
        let mut latencies = Vec::new();
        while !should_stop.load(Ordering::Relaxed) {
            let started = now();
            redis::Cmd::new()
                .arg(Vec::from_iter(TOP_100.split(' ')))
                .exec_async(&mut redis)
                .await?;
            latencies.push(started.elapsed());
            sleep(Duration::from_millis(20)).await;
        }
        Result::Ok(percentile(&mut latencies, 99))
    });
    let worked = work.await;
    is_done.store(true, Ordering::Relaxed);
    worked.and(reader.await?)
}

/// Merges two sets with the same members.
pub(super) async fn union(sizes: &[u64], report: &mut Report) -> Result {
    for &members in sizes {
        let valkey = Peer::start(VALKEY).await?;
        for request in ["ZADD monday {number} {key}", "ZADD tuesday {number} {key}"] {
            Load { database: 1, ..Load::new(&[valkey.address], request) }
                .send(0..members, |n| n)
                .await?;
        }
        let theirs = merge(valkey.address).await?;
        drop(valkey);

        let nodes = Processes::start(3, &[]).await?;
        let kvs =
            client(nodes.address()?).await?.database(Database::new(1).ok_or("no database 1")?);
        for (name, seed) in [("monday", 0), ("tuesday", members)] {
            let mut new = kvs.zset::<String>(name).replacement().await?;
            for n in 0..members {
                new.add((member(n), (mix(seed + n) >> 24) as f64)).await?;
            }
            new.finish().await?;
        }
        let ours = merge(nodes.address()?).await?;
        report.add(
            &format!("ZUNIONSTORE of two sets of {members}"),
            "s",
            Some(("Valkey".to_owned(), theirs)),
            ours,
            None,
        );
    }
    Ok(())
}

async fn merge(address: SocketAddr) -> Result<f64> {
    let (addresses, started) = ([address], now());
    let load = Load::new(&addresses, "ZUNIONSTORE week 2 monday tuesday");
    Load { database: 1, clients: 1, depth: 1, ..load }.send(0..1, |n| n).await?;
    Ok(started.elapsed().as_secs_f64())
}
