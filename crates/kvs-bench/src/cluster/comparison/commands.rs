//! Measures commands: their CPU time and rate, their latency, and the round trips of a pipeline.

use std::time::Duration;

use tokio::time::sleep;

use super::columns::{Column, Servers};
use super::options::Options;
use super::rows::Row;
use super::table::{Figure, RATE};
use super::workloads::{SCRIPT, SHA, WARM_UP_MAX, Workload};
use crate::Result;
use crate::cluster::counters;
use crate::cluster::pipeline::{CLIENTS, Load, Sent, mix};
use crate::cluster::resp::connect_to;
use crate::measure::percentile;

/// The most items, and about the most bytes, in one request of a fill.
const FILL_ITEMS_MAX: usize = 100;
const FILL_BYTES_MAX: usize = 64 << 10;
const FILL_CLIENTS: usize = 6;
/// The length of the pipeline whose round trips are counted.
const PIPELINE: usize = 200;

/// Measures the CPU time and the rate of a command row.
pub(super) async fn cost(row: Row, column: Column, options: &Options) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for &members in if row.has_members() { options.members.as_slice() } else { &[0] } {
        let workload = Workload::of(row, column.is_kvs(), members, options).ok_or("no command")?;
        let (sent, cpu_seconds) = run(&workload, CLIENTS, column, options).await?;
        let what = if members > 0 { format!("{row}, {members} members") } else { row.to_string() };
        let cost_us = 1e6 * cpu_seconds / sent.speed.operations() as f64;
        figures.push(Figure::new(&what, "µs of CPU", cost_us));
        figures.push(Figure::new(&what, RATE, sent.speed.per_second()));
    }
    Ok(figures)
}

/// Measures the latency of one client without a pipeline.
pub(super) async fn latency(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for row in [Row::Get, Row::Set] {
        let workload = Workload::of(row, column.is_kvs(), 0, options).ok_or("no command")?;
        let (mut sent, _) = run(&Workload { depth: 1, ..workload }, 1, column, options).await?;
        for percent in [50, 99] {
            let latency_us = percentile(&mut sent.latencies, percent);
            figures.push(Figure::new(&format!("{row}, p{percent}"), "µs of latency", latency_us));
        }
    }
    Ok(figures)
}

/// Counts the majority round trips of one pipeline of adds to one feed.
pub(super) async fn round_trips(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let servers = column.start(options, &[]).await?;
    let load = Load { clients: 1, ..servers.load("FEED.ADD feed {value}", options) };
    // The first add gives the feed's bucket an owner.
    Load { depth: 1, ..load }.send(0..1, |n| n).await?;
    let before = counters::read("rounds", &servers.addresses).await?;
    Load { depth: PIPELINE, ..load }.send(0..PIPELINE as u64, |n| n).await?;
    let rounds = counters::read("rounds", &servers.addresses).await? - before;
    Ok(vec![Figure::new(&format!("{PIPELINE} pipelined adds to one feed"), "round trips", rounds)])
}

/// Runs `workload` on fresh servers. Returns the measured run and the CPU seconds that the servers spent on it.
async fn run(
    workload: &Workload,
    clients: usize,
    column: Column,
    options: &Options,
) -> Result<(Sent, f64)> {
    let servers = column.start(options, &[]).await?;
    let request = prepare(workload, &servers, options).await?;
    let Workload { keys, scores, depth, .. } = *workload;
    let load = Load { clients, depth, scores, ..servers.load(&request, options) };
    let key = |n| mix(n) % keys;

    // The first run gives the buckets their owners, and the second one sizes the measurement.
    let warm_up = options.limited(((4 * clients * depth) as u64).clamp(1_000, WARM_UP_MAX));
    load.send(0..warm_up, key).await?;
    let rate = load.send(warm_up..2 * warm_up, key).await?.speed.per_second();
    let count = (rate * f64::from(options.seconds)) as u64;
    let count = count.clamp(1, options.limited(options.commands));

    // Replicas still apply and trim their logs after the last reply.
    let background = Duration::from_millis(if column.nodes() > 1 { 800 } else { 200 });
    sleep(background).await;
    let before = servers.cpu_seconds()?;
    let sent = load.send(2 * warm_up..2 * warm_up + count, key).await?;
    sleep(background).await;
    Ok((sent, servers.cpu_seconds()? - before))
}

/// Stores the data and the script that `workload` needs, and returns its request.
async fn prepare(workload: &Workload, servers: &Servers, options: &Options) -> Result<String> {
    let sizes = servers.load("", options);
    let items = (FILL_BYTES_MAX / (sizes.key_bytes + sizes.value_bytes)).clamp(1, FILL_ITEMS_MAX);
    for &(start, item, count) in &workload.fills {
        let request = format!("{start} {}", vec![item; items].join(" "));
        let (clients, scores) = (FILL_CLIENTS, workload.scores);
        let load = Load { clients, depth: 1, scores, ..servers.load(&request, options) };
        load.send(0..count.div_ceil(items as u64), |n| n).await?;
    }
    let mut sha = String::new();
    for address in servers.addresses.iter().filter(|_| workload.request.contains(SHA)) {
        let mut connection = connect_to(*address, sizes.database).await?;
        sha = redis::cmd("SCRIPT").arg("LOAD").arg(SCRIPT).query_async(&mut connection).await?;
    }
    Ok(workload.request.replace(SHA, &sha))
}
