//! A third node joins: unthrottled, under client load, and with all data in one bucket.

use std::time::Duration;

use tokio::time::sleep;

use super::copy::copy;
use super::memory::{Watch, memory_outside_engine};
use super::requests::Requests;
use super::ring::Ring;
use super::rows::Rows;
use crate::Result;
use crate::cluster::metrics::Metrics;
use crate::cluster::node::{Addresses, Node};
use crate::report::Report;

/// The flags that disable the transfer rate limit.
const UNTHROTTLED: &[&str] = &["--transfer-rate", "0"];
/// The maximum age of a node's metrics.
const METRICS_AGE: Duration = Duration::from_secs(1);
/// How long the baseline latency is measured before the join.
const BEFORE: Duration = Duration::from_secs(20);
/// The limit on a node's memory growth, excluding caches and write buffers, in MiB.
const MEMORY_MAX: f64 = 64.0;
/// The limit on the time that a bucket spends in its joint configuration of old and new replicas, in milliseconds.
const JOINT_MAX: f64 = 5_000.0;

/// Measures an unthrottled join against a plain copy of the same rows, and then removes the node again.
pub(super) async fn unthrottled(ring: &mut Ring, rows: &Rows, report: &mut Report) -> Result {
    let copied = {
        let rows = rows.clone();
        kvs::env::blocking(move || copy(&rows)).await?
    };
    let (took, memory) = join(ring).await?;
    let (ours, theirs) = (took.as_secs_f64(), copied.as_secs_f64());
    let reference = Some(("a copy into RocksDB".to_owned(), theirs * 1e3));
    report.add("unthrottled join", "ms", reference, ours * 1e3, Some(2.0));

    let third = metrics_of_last(ring).await?;
    let mib = |bytes: f64| bytes / f64::from(1 << 20);
    let received = third.sum("kvs_peer_received_bytes_total", "");
    let reference = Some(("row data".to_owned(), mib(rows.bytes() as f64)));
    report.add("received by the new node", "MiB", reference, mib(received), Some(1.1));
    report.bounded("memory growth per node", "MiB", MEMORY_MAX, memory);
    ring.leave().await
}

/// Measures a join at the default transfer rate, and its effect on client latency.
pub(super) async fn under_load(ring: &mut Ring, rows: &Rows, report: &mut Report) -> Result {
    let requests = Requests::begin(ring, rows).await?;
    sleep(BEFORE).await;
    let before = requests.end().await?;
    let requests = Requests::begin(ring, rows).await?;
    let took = ring.join(Addresses::free()?, &[]).await?;
    let during = requests.end().await?;
    report.add("join with 16 active clients", "ms", None, took.as_secs_f64() * 1e3, None);
    for ((name, before), (_, ms)) in before.p99().into_iter().zip(during.p99()) {
        let reference = Some(("before".to_owned(), before));
        report.add(&format!("{name} during the join, p99"), "ms", reference, ms, Some(3.0));
    }
    let joint = longest(&metrics_of_last(ring).await?)?;
    report.bounded("longest joint configuration", "ms", JOINT_MAX, joint * 1e3);
    Ok(())
}

/// Measures the memory of a join when all rows are in one bucket.
pub(super) async fn single_bucket(ring: &mut Ring, report: &mut Report) -> Result {
    let (_, memory) = join(ring).await?;
    report.bounded("memory growth per node, one bucket", "MiB", MEMORY_MAX, memory);
    Ok(())
}

/// Adds a node without throttling. Returns the duration and the largest memory growth in MiB.
async fn join(ring: &mut Ring) -> Result<(Duration, f64)> {
    let addresses = Addresses::free()?;
    let members = ring.0.iter().map(|node| node.addresses.http);
    let watch = Watch::begin(members.collect(), addresses.http, empty_node_memory().await?);
    let took = ring.join(addresses, UNTHROTTLED).await?;
    Ok((took, watch.growth_mib()))
}

/// Returns the memory use of an empty node.
async fn empty_node_memory() -> Result<f64> {
    let node = Node::start(Addresses::free()?, None, &[]).await?;
    sleep(METRICS_AGE).await;
    memory_outside_engine(node.addresses.http).await
}

/// Returns the up-to-date metrics of the newest node.
async fn metrics_of_last(ring: &Ring) -> Result<Metrics> {
    sleep(METRICS_AGE).await;
    Metrics::of(ring.0.last().ok_or("no node")?.addresses.http).await
}

/// Returns the longest joint configuration in seconds, rounded up to a histogram bound.
fn longest(metrics: &Metrics) -> Result<f64> {
    let all = metrics.sum("kvs_ring_joint_duration_seconds_count", "");
    let bounds = metrics.series("kvs_ring_joint_duration_seconds_bucket");
    let bounds = bounds.filter(|(_, count)| *count >= all).filter_map(|(labels, _)| {
        labels.split_once("le=\"")?.1.split_once('"')?.0.parse::<f64>().ok()
    });
    let longest = bounds.fold(f64::INFINITY, f64::min);
    if all > 0.0 { Ok(longest) } else { Err("no bucket entered a joint configuration".into()) }
}
