//! Replays a day of light traffic from a storage with the latency of S3.
//!
//! A node in this process writes the segments. A shipper pauses between rounds, but not before its first, so it is started again for
//! each segment.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use kvs::archive::shipping::{Repository, Selector, Shipper, Storage, Until};
use kvs::{ClusterConfig, Kvs, ReserveGuard};
use tokio::time::{sleep, timeout};

use super::objects::Objects;
use super::{Settings, millis};
use crate::Result;
use crate::cluster::pipeline::{key_text, mix};
use crate::cluster::process::free_address;
use crate::measure::now;
use crate::report::Report;

/// A day has a round every 3 seconds, and light traffic is one write a second.
const ROUNDS: u64 = 28_800;
/// The longest time for the replay.
const GOAL_MS: f64 = 60_000.0;
const WRITES_PER_ROUND: u64 = 3;
/// The number of counters that the writes increment. They cover all buckets, whose offsets are most of a small segment.
const COUNTERS: u64 = 10_000;
const LATENCY: Duration = Duration::from_millis(30);
/// The name of the base's archive.
const BASE: &str = "base.zip";
/// The time limit for the base, and for one segment.
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let (directory, objects) = (tempfile::tempdir()?, Objects::new());
    let mut config = ClusterConfig::new(directory.path().join("node"), free_address()?);
    config.storage = crate::raw::like_peers();
    let (node, limit) = (Kvs::cluster(config).await?, Duration::from_secs(settings.day_seconds));
    let rounds = generate(&node, &objects, directory.path(), limit).await;
    node.shutdown().await;
    let rounds = rounds?;

    let repository = Repository::new(Arc::new(objects.with_latency(LATENCY)));
    let (archive, start) = (directory.path().join("replayed.zip"), now());
    let point = repository.locate(&Selector::default(), Until::Latest).await?;
    repository.replay(&point, &archive, ReserveGuard::default(), &mut |_| {}).await?;
    let took = start.elapsed();
    check(&archive, rounds * WRITES_PER_ROUND).await?;

    let scaled = if rounds < ROUNDS { format!(", scaled from {rounds}") } else { String::new() };
    let latency_ms = LATENCY.as_millis();
    let what = format!("replay of a day at {latency_ms} ms per request, {ROUNDS} segments{scaled}");
    report.bounded(&what, "ms", GOAL_MS, millis(took) * ROUNDS as f64 / rounds as f64);
    Ok(())
}

/// Ships a base, and then the rounds of a day, or as many as `limit` allows. Returns the number of rounds, which is at least 1.
async fn generate(node: &Kvs, objects: &Objects, directory: &Path, limit: Duration) -> Result<u64> {
    let shipper = Shipper::new(node, Some(Repository::new(Arc::new(objects.clone()))));
    ship_until(&shipper, add_base(&shipper, objects, &directory.join(BASE))).await?;
    let start = now();
    for round in 0..ROUNDS {
        for write in round * WRITES_PER_ROUND..(round + 1) * WRITES_PER_ROUND {
            node.increment(key_text(mix(write) % COUNTERS), 1).await?;
        }
        let mut segments = objects.watch_segments();
        ship_until(&shipper, async { Result::Ok(segments.changed().await?) }).await?;
        if start.elapsed() >= limit {
            return Ok(round + 1);
        }
    }
    Ok(ROUNDS)
}

async fn add_base(shipper: &Shipper, objects: &Objects, path: &Path) -> Result {
    while !shipper.has_chain() {
        sleep(POLL_INTERVAL).await;
    }
    let saved = shipper.save_base(path).await?;
    objects.create(BASE, fs::read(path)?).await?;
    Ok(shipper.publish_base(saved, BASE).await?)
}

/// Runs the shipper until `work` is done.
async fn ship_until(shipper: &Shipper, work: impl Future<Output = Result>) -> Result {
    let shipping = pin!(shipper.run());
    let work = pin!(timeout(WAIT_MAX, work));
    if let Either::Right((Ok(outcome), _)) = select(shipping, work).await {
        return outcome;
    }
    let error = shipper.status().and_then(|status| status.error);
    Err(format!("log shipping has stalled: {}", error.as_deref().unwrap_or("no error")).into())
}

/// Checks that the counters in `archive` add up to the number of `writes`.
async fn check(archive: &Path, writes: u64) -> Result {
    let (copy, mut found) = (Kvs::memory(), 0_i64);
    copy.load(archive, |_| {}).await?;
    for counter in 0..COUNTERS {
        found += copy.register::<i64>(key_text(counter)).get().await?.unwrap_or(0);
    }
    if u64::try_from(found)? != writes {
        return Err(format!("the replay has {found} of {writes} writes").into());
    }
    Ok(())
}
