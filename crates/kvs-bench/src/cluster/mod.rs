//! A three-node cluster against other systems under the same load.
//!
//! Each system runs as three processes on loopback, except Redis, which has no quorum and runs as one. The systems run
//! in alternating rounds. Each client is a task in this process, with its own connection to one node and one request in
//! flight.

pub(crate) mod boards;
mod churn;
pub(crate) mod comparison;
mod counters;
pub(crate) mod entities;
mod etcd;
mod growth;
mod http;
mod idle;
mod import_lag;
pub(crate) mod indexes;
mod kvs;
pub(crate) mod live;
mod load;
pub(crate) mod match_day;
mod memory_budget;
mod metrics;
mod node;
mod owners;
mod peers;
mod pipeline;
mod process;
mod reader;
pub(crate) mod rebalance;
mod resp;
mod results;
mod scrub;
pub(crate) mod server;
pub(crate) mod shipping;
mod slices;
pub(crate) mod transactions;
mod wakeup;

use std::time::Duration;

use clap::Args;

use crate::Result;
use crate::report::Report;
use load::{Keys, Load, Operation, Target};
use resp::Resp;
use results::Results;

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
    /// Skips the scaling and idle measurements.
    #[arg(long)]
    quick: bool,
}

/// The number of rounds per system.
const ROUNDS: u32 = 3;
/// The numbers of concurrent clients to measure.
const CLIENTS: [usize; 3] = [1, 16, 64];

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    if settings.install_peers {
        peers::install()?;
    }
    let report = Report::new("three-node cluster", settings.json);
    report.fill(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let interval = kvs::Processes::start(3, &[]).await?;
    if !settings.quick {
        idle::measure(&interval, report).await?;
    }
    let always = kvs::Processes::start(3, kvs::SYNCED).await?;
    let library = kvs::Library::start().await?;
    let mut sides: Vec<(&'static str, Box<dyn Target>)> = vec![
        ("kvs", Box::new(interval.clients())),
        ("kvs, always", Box::new(always.clients())),
        ("library", Box::new(library.clients())),
    ];
    let etcd = peers::etcd().await?;
    if let Some(etcd) = &etcd {
        sides.push((results::ETCD, Box::new(etcd.clients())));
    }
    let redis = peers::redis().await?;
    if let Some(redis) = &redis {
        sides.push(("redis", Box::new(Resp::redis(vec![redis.address]))));
    }
    let time = Duration::from_secs(settings.seconds);
    for clients in CLIENTS {
        for operation in [Operation::Put, Operation::Get] {
            let load = Load { operation, keys: Keys::Own, clients, time };
            let what = format!("{}, {clients} clients", operation.name());
            let goal = |side: &str| goal(side, operation, clients);
            compare(report, &what, goal, &sides, load).await?;
        }
    }
    drop(sides);
    drop((always, library, etcd, redis, interval));
    if !settings.quick {
        growth::measure(report).await?;
    }
    Ok(())
}

/// Returns the target throughput ratio to etcd, which is defined for 64 clients.
fn goal(side: &str, operation: Operation, clients: usize) -> Option<f64> {
    match (side, operation, clients) {
        ("kvs", _, 64) => Some(3.0),
        ("kvs, always", Operation::Put, 64) => Some(1.5),
        _ => None,
    }
}

/// The systems in a comparison, with their names.
type Sides = [(&'static str, Box<dyn Target>)];

/// Runs the same load on each system in alternating rounds, and reports the results.
async fn compare(
    report: &mut Report,
    what: &str,
    goal: impl Fn(&str) -> Option<f64>,
    sides: &Sides,
    load: Load,
) -> Result {
    let mut results = vec![Results::default(); sides.len()];
    for _ in 0..ROUNDS {
        for ((_, side), results) in sides.iter().zip(&mut results) {
            results.join(load::run(&**side, load).await?);
        }
    }
    let names = sides.iter().map(|(name, _)| *name);
    results::report(report, what, goal, names.zip(results));
    Ok(())
}
