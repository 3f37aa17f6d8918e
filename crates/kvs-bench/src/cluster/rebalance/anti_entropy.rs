//! The network traffic of anti-entropy, which runs once a minute.

use std::net::SocketAddr;
use std::time::Duration;

use kvs::cluster::Node;
use kvs::{ClusterConfig, Key, Kvs};
use kvs_rng::replica::Write;
use tokio::time::sleep;

use super::ring::Ring;
use super::rows::{ROW_BYTES, Rows};
use crate::Result;
use crate::cluster::metrics::Metrics;
use crate::cluster::node;
use crate::measure::now;
use crate::report::Report;

/// The traffic limit for a pair of nodes with identical replicas, in KiB.
const EQUAL_MAX: f64 = 64.0;
/// The number of records that are made to diverge.
const DIFFERENT: u64 = 100;
/// Maximum time for a round to start and finish.
const ROUND_MAX: Duration = Duration::from_secs(300);
/// A round is considered finished after this long without progress.
const PAUSE: Duration = Duration::from_secs(5);

/// Measures the traffic between the last two nodes, neither of which is the leader. The last node is restarted inside
/// this process, because only the library can write to a single replica.
pub(super) async fn measure(mut ring: Ring, rows: &Rows, report: &mut Report) -> Result {
    let node::Node { server, addresses, directory } = ring.0.pop().ok_or("no node")?;
    drop(server);
    let kvs = Kvs::cluster(ClusterConfig::new(directory.path(), addresses.rpc)).await?;
    let last = kvs.node().ok_or("no node")?;
    let other = ring.0.last().ok_or("no node")?.addresses.http;

    // Skip the first round, which loads the digests from disk.
    round(other).await?;
    let equal = traffic_of_round(other, last).await?;
    report.bounded("anti-entropy of identical replicas, per pair", "KiB", EQUAL_MAX, equal);

    diverge(last, rows).await?;
    let different = traffic_of_round(other, last).await? - equal;
    let reference = Some(("row data".to_owned(), kib(DIFFERENT as f64 * ROW_BYTES as f64)));
    report.add("anti-entropy of 100 divergent records", "KiB", reference, different, None);
    kvs.shutdown().await;
    Ok(())
}

/// Writes records to this node's replica only.
async fn diverge(node: &Node, rows: &Rows) -> Result {
    let coordinator = node.ring().coordinator();
    let layout = coordinator.layout().ok_or("no layout")?;
    for n in 0..DIFFERENT {
        let key = Key::from(Rows::key(n * (rows.count() / DIFFERENT)));
        let (bucket, write) =
            (layout.bucket_of(key.partition()), Write::put("", rows.value(n + 1)));
        coordinator.replica().mint(bucket, key.partition(), vec![write]).await?;
    }
    Ok(())
}

/// Returns the KiB exchanged by two nodes between two rounds of the node at `http`. That interval includes one round of
/// the other node.
async fn traffic_of_round(http: SocketAddr, other: &Node) -> Result<f64> {
    let peer = format!("peer=\"{}\"", other.id());
    let traffic = |metrics: &Metrics| {
        metrics.sum("kvs_peer_received_bytes_total", &peer)
            + metrics.sum("kvs_peer_sent_bytes_total", &peer)
    };
    let before = traffic(&Metrics::of(http).await?);
    Ok(kib(traffic(&round(http).await?) - before))
}

fn kib(bytes: f64) -> f64 {
    bytes / 1024.0
}

/// Waits for a node's next anti-entropy round to finish, and returns its metrics.
async fn round(http: SocketAddr) -> Result<Metrics> {
    let compared = |metrics: &Metrics| metrics.sum("kvs_ring_compared_buckets_total", "");
    let until = now() + ROUND_MAX;
    let start = compared(&Metrics::of(http).await?);
    let mut last = start;
    loop {
        sleep(PAUSE).await;
        let metrics = Metrics::of(http).await?;
        let now_compared = compared(&metrics);
        if now_compared > start && now_compared == last {
            return Ok(metrics);
        }
        last = now_compared;
        if now() > until {
            return Err("timed out waiting for an anti-entropy round".into());
        }
    }
}
