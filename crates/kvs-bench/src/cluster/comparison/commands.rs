//! Measures commands and HTTP calls: their CPU time and rate, their latency, and the round trips of a pipeline.

use super::columns::{Column, Servers};
use super::options::Options;
use super::rows::Row;
use super::table::{Figure, HTTP_RATIO, RATE, TRANSACTION_RATIO};
use super::workloads::{SCRIPT, SHA, WARM_UP_MAX, Workload};
use crate::Result;
use crate::cluster::counters;
use crate::cluster::owners::keys_by_owner;
use crate::cluster::pipeline::{Load, Sent, mix};
use crate::cluster::process::ContextSwitches;
use crate::cluster::resp::connect_to;
use crate::measure::percentile;

/// The most items, and about the most bytes, in one request of a fill.
const FILL_ITEMS_MAX: usize = 100;
const FILL_BYTES_MAX: usize = 64 << 10;
const FILL_CLIENTS: usize = 6;
/// The length of the pipeline whose round trips are counted.
const PIPELINE: usize = 200;

/// The port that a workload is sent to.
#[derive(Clone, Copy)]
enum Port {
    Redis,
    Http,
}

/// A measured load, and what the servers spent on each of its requests.
struct Run {
    sent: Sent,
    cpu_us: f64,
    context_switches: f64,
}

impl Run {
    fn figures(&self, what: &str) -> [Figure; 2] {
        let rate = self.sent.speed.per_second();
        [Figure::new(what, "µs of CPU", self.cpu_us), Figure::new(what, RATE, rate)]
    }
}

/// Measures the CPU time and the rate of a command row.
pub(super) async fn cost(row: Row, column: Column, options: &Options) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for &members in if row.has_members() { options.members.as_slice() } else { &[0] } {
        let workload = Workload::of(row, column.is_kvs(), members, options).ok_or("no command")?;
        let what = if members > 0 { format!("{row}, {members} members") } else { row.to_string() };
        figures.extend(run(&workload, Port::Redis, column, options).await?.figures(&what));
    }
    Ok(figures)
}

/// Measures an HTTP call, and the same command on the Redis port. Other servers have only the latter.
pub(super) async fn http(row: Row, column: Column, options: &Options) -> Result<Vec<Figure>> {
    let workload = Workload::of(row, column.is_kvs(), 0, options).ok_or("no command")?;
    let redis = run(&workload, Port::Redis, column, options).await?;
    let mut figures = Vec::from(redis.figures(&format!("{row}, Redis port")));
    if workload.http.is_some() {
        let http = run(&workload, Port::Http, column, options).await?;
        figures.extend(http.figures(&row.to_string()));
        figures.push(Figure::new(&row.to_string(), HTTP_RATIO, http.cpu_us / redis.cpu_us));
    }
    Ok(figures)
}

/// Measures a purchase and a single write, both over HTTP. A refused purchase has an error status, which fails the run.
pub(super) async fn purchase(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let measure = async |row| {
        let workload = Workload::of(row, true, 0, options).ok_or("no command")?;
        run(&workload, Port::Http, column, options).await
    };
    let (purchase, write) = (measure(Row::HttpPurchase).await?, measure(Row::HttpFeedAdd).await?);
    let what = Row::HttpPurchase.to_string();
    let mut figures = Vec::from(purchase.figures(&what));
    figures.extend(write.figures(&format!("{what}, only the feed add")));
    figures.push(Figure::new(&what, TRANSACTION_RATIO, purchase.cpu_us / write.cpu_us));
    Ok(figures)
}

/// Measures one client without a pipeline.
pub(super) async fn latency(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for row in [Row::Get, Row::Set] {
        let workload = Workload::of(row, column.is_kvs(), 0, options).ok_or("no command")?;
        let workload = Workload { clients: 1, depth: 1, ..workload };
        let mut run = run(&workload, Port::Redis, column, options).await?;
        for percent in [50, 99] {
            let latency_us = percentile(&mut run.sent.latencies, percent);
            figures.push(Figure::new(&format!("{row}, p{percent}"), "µs of latency", latency_us));
        }
        let what = format!("{row}, one client");
        figures.extend(run.figures(&what));
        figures.push(Figure::new(&what, "context switches", run.context_switches));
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

/// Runs `workload` on fresh servers.
async fn run(workload: &Workload, port: Port, column: Column, options: &Options) -> Result<Run> {
    let servers = column.start(options, &[]).await?;
    let request = prepare(workload, &servers, options).await?;
    let load = match port {
        Port::Redis if workload.is_write => servers.write_load(&request, options),
        Port::Redis => servers.load(&request, options),
        Port::Http => servers.http_load(workload.http.ok_or("no HTTP call")?, options),
    };
    let Workload { clients, keys, scores, depth, .. } = *workload;
    let owned_keys = &match column {
        Column::ThreeRouted => keys_by_owner(&servers.addresses, load, keys).await?,
        _ => Vec::new(),
    };
    let load = Load { clients, depth, scores, owned_keys, ..load };
    let key = |n| mix(n) % keys;

    // The first run gives the buckets their owners, and the second one sizes the measurement.
    let warm_up = options.limited(((4 * clients * depth) as u64).clamp(1_000, WARM_UP_MAX));
    load.send(0..warm_up, key).await?;
    let rate = load.send(warm_up..2 * warm_up, key).await?.speed.per_second();
    let count = (rate * f64::from(options.seconds)) as u64;
    let count = count.clamp(1, options.limited(options.commands));

    servers.settle().await?;
    let processes = servers.processes();
    let (switches, cpu_seconds) = (ContextSwitches::of(&processes)?, servers.cpu_seconds()?);
    let sent = load.send(2 * warm_up..2 * warm_up + count, key).await?;
    servers.settle().await?;
    let requests = sent.speed.operations() as f64;
    Ok(Run {
        sent,
        cpu_us: 1e6 * (servers.cpu_seconds()? - cpu_seconds) / requests,
        context_switches: ContextSwitches::of(&processes)?.since(&switches) as f64 / requests,
    })
}

/// Stores the data and the script that `workload` needs, and returns its request.
async fn prepare(workload: &Workload, servers: &Servers, options: &Options) -> Result<String> {
    let sizes = servers.load("", options);
    let items = (FILL_BYTES_MAX / (sizes.key_bytes + sizes.value_bytes)).clamp(1, FILL_ITEMS_MAX);
    for &(start, item, count) in &workload.fills {
        let request = format!("{start} {}", vec![item; items].join(" "));
        let (clients, scores) = (FILL_CLIENTS, workload.scores);
        let load = Load { clients, depth: 1, scores, ..servers.write_load(&request, options) };
        load.send(0..count.div_ceil(items as u64), |n| n).await?;
    }
    let mut sha = String::new();
    for address in servers.addresses.iter().filter(|_| workload.request.contains(SHA)) {
        let mut connection = connect_to(*address, sizes.database).await?;
        sha = redis::cmd("SCRIPT").arg("LOAD").arg(SCRIPT).query_async(&mut connection).await?;
    }
    Ok(workload.request.replace(SHA, &sha))
}
