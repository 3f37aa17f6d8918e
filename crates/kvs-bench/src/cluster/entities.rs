//! Feeds on a three-node cluster, against etcd puts and Redis streams.
//!
//! etcd orders all puts in one log and syncs each, whereas each feed orders only its own entries. Redis streams show
//! what a single server without a quorum achieves.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use futures_util::future::try_join_all;

use super::load::{Keys, Load, Operation, Target};
use super::resp::Resp;
use super::{CLIENTS, compare, counters, kvs, peers, results, wakeup};
use crate::Result;
use crate::measure::{now, retry};
use crate::report::Report;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// Installs etcd and Redis from Debian's packages if they are missing.
    #[arg(long)]
    install_peers: bool,
    /// The duration of each of the three rounds.
    #[arg(long, default_value = "2", value_name = "SECONDS")]
    seconds: u64,
    /// Measures only how fast an entry reaches a watcher.
    #[arg(long)]
    only_wakeup: bool,
}

/// The number of feeds in the many-feeds load.
const FEEDS: u64 = 1_000;
/// The number of feeds in the failover measurement. The killed node owns some of them.
const FEEDS_TO_FAIL_OVER: usize = 64;
/// Maximum failover time before the benchmark gives up.
const FAIL_OVER_MAX: Duration = Duration::from_secs(60);

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    if settings.install_peers {
        peers::install()?;
    }
    let report = Report::new("entities on three nodes", settings.json);
    report.fill(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let interval = kvs::Processes::start(3, &[]).await?;
    wakeup::measure(&interval, &wakeup::FEED, report).await?;
    if settings.only_wakeup {
        return Ok(());
    }
    let always = kvs::Processes::start(3, kvs::SYNCED).await?;
    let leased = kvs::Processes::start(3, kvs::LEASED).await?;
    let mut sides: Vec<(&'static str, Box<dyn Target>)> = vec![
        ("kvs", Box::new(interval.feeds())),
        ("kvs, always", Box::new(always.feeds())),
        ("kvs, leased", Box::new(leased.feeds())),
    ];
    let etcd = peers::etcd().await?;
    if let Some(etcd) = &etcd {
        sides.push((results::ETCD, Box::new(etcd.clients())));
    }
    let redis = peers::redis().await?;
    if let Some(redis) = &redis {
        sides.push(("redis stream", Box::new(Resp::streams(vec![redis.address]))));
    }
    let time = Duration::from_secs(settings.seconds);
    for (keys, where_to) in [(Keys::Among(1), "one feed"), (Keys::Among(FEEDS), "1000 feeds")] {
        for clients in CLIENTS {
            for (operation, verb) in [(Operation::Put, "add to"), (Operation::Get, "head of")] {
                let load = Load { operation, keys, clients, time };
                let what = format!("{verb} {where_to}, {clients} clients");
                compare(report, &what, |side| goal(side, load), &sides, load).await?;
            }
        }
    }
    drop(sides);
    drop((always, leased, etcd, redis));
    counters::idle_requests(interval.addresses(), report).await?;
    fail_over(interval, report).await
}

/// Returns the target throughput ratio to etcd puts, which is defined for 64 clients.
fn goal(side: &str, load: Load) -> Option<f64> {
    match (side, load.operation, load.keys, load.clients) {
        ("kvs", Operation::Put, Keys::Among(1), 64) => Some(2.0),
        ("kvs", Operation::Put, Keys::Among(FEEDS), 64) => Some(2.5),
        ("kvs, always", Operation::Put, Keys::Among(1), 64) => Some(1.0),
        _ => None,
    }
}

/// Kills one node, and measures the longest time until a feed accepts entries again.
async fn fail_over(mut processes: kvs::Processes, report: &mut Report) -> Result {
    let feeds = processes.feeds();
    let mut client = feeds.client(0).await?;
    for n in 0..FEEDS_TO_FAIL_OVER {
        client.put(&feed(n), b"before").await?;
    }
    let others = processes.kill(0);
    let start = now();
    let adds = (0..FEEDS_TO_FAIL_OVER).map(|n| first_add(others.clone(), n, start));
    let longest = try_join_all(adds).await?.into_iter().max().unwrap_or_default();
    let what = format!("slowest failover of {FEEDS_TO_FAIL_OVER} feeds");
    report.bounded(&what, "ms", 2_000.0, longest.as_secs_f64() * 1e3);
    Ok(())
}

fn feed(n: usize) -> Vec<u8> {
    format!("fail-over/{n}").into_bytes()
}

/// Returns the time from `start` until the `n`-th feed accepts an entry.
async fn first_add(
    others: Vec<SocketAddr>,
    n: usize,
    start: std::time::Instant,
) -> Result<Duration> {
    let mut client = Resp::feeds(others).client(n).await?;
    let add = async || client.put(&feed(n), b"after").await;
    retry(FAIL_OVER_MAX, Duration::from_millis(20), add).await?;
    Ok(start.elapsed())
}
