//! One node against one Redis server, command by command and as a job queue. Both sync once a second.
//!
//! Redis keeps all data in memory. The clients share the cores with the server under test, as they do in a typical
//! local trial.

use std::iter::once;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

use super::peers::Peer;
use super::pipeline::{self, Connection, KEY, KEYS, Load, NUMBER, VALUE, Words};
use super::queues::churn::{self, Queue};
use super::queues::{bullmq, collections};
use super::{bare, kvs, memory_budget, peers, process, redis_benchmark, wakeup};
use crate::Result;
use crate::measure::Speed;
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
    /// The duration of each of the six rounds.
    #[arg(long, default_value = "1", value_name = "SECONDS")]
    seconds: u64,
    /// The load generator.
    #[arg(long, default_value = "built-in")]
    client: Client,
    /// The measurements to run. Default: all.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// The number of jobs through each kind of queue.
    #[arg(long, default_value = "10000000", value_parser = value_parser!(u64).range(10_000..))]
    jobs: u64,
    /// The memory budget of the node in the `memory` measurement.
    #[arg(long, default_value = "256", value_name = "MIB")]
    memory_mib: u64,
    /// The `kvs` binary for that measurement. Default: the one next to this binary.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Strings, feeds and leaderboards, against Redis.
    Commands,
    /// The CPU time of writes to lists, sets, hashes and streams, against Kvrocks.
    Collections,
    /// BullMQ, against Redis.
    Bullmq,
    /// The latency of a blocked pop on three nodes.
    Pop,
    /// Jobs through a nearly empty list.
    List,
    /// Jobs through a nearly empty sorted set.
    Zset,
    /// Jobs through a nearly empty stream with a consumer group.
    Group,
    /// The peak memory of a node with ten times its budget in data.
    Memory,
}

#[derive(Clone, Copy, ValueEnum)]
enum Client {
    /// A lightweight built-in client.
    BuiltIn,
    /// `redis-benchmark`, which must be installed.
    RedisBenchmark,
}

impl Client {
    async fn run(self, address: SocketAddr, load: Load<'_>) -> Result<Speed> {
        match self {
            Self::BuiltIn => pipeline::run(address, load).await,
            // Blocking is fine, because nothing else runs on this thread.
            Self::RedisBenchmark => redis_benchmark::run(address, load),
        }
    }
}

/// The number of rounds per server.
const ROUNDS: u32 = 6;
/// The number of concurrent clients.
const CLIENTS: usize = 50;
/// The pipeline depths to measure.
const DEPTHS: [usize; 2] = [1, 16];
/// The pipeline depth of the initial load.
const FILL_DEPTH: usize = 1_000;
/// The number of rounds for the metrics overhead, which is small and needs more samples.
const METRICS_ROUNDS: u32 = 10;
/// The number of keys per `MGET`.
const MGET_KEYS: usize = 1_000;

/// A kvs command, its Redis equivalent, and the target ratio for each of [`DEPTHS`].
struct Case {
    name: &'static str,
    ours: Words,
    theirs: Words,
    goals: [Option<f64>; 2],
}

const PING: Words = &["PING"];
const SET: Words = &["SET", KEY, VALUE];
const GET: Words = &["GET", KEY];
const INCR: Words = &["INCR", "counter"];
const ADD: Words = &["FEED.ADD", KEY, VALUE];
const XADD: Words = &["XADD", KEY, "*", "value", VALUE];

/// `PING` shows the cost of the sockets and the protocol alone. Each case runs on fresh servers, because a key can't be
/// both a stream and a string.
const CASES: [Case; 7] = [
    Case { name: "PING", ours: PING, theirs: PING, goals: [None, None] },
    Case { name: "SET", ours: SET, theirs: SET, goals: [Some(0.9), Some(0.5)] },
    Case { name: "GET", ours: GET, theirs: GET, goals: [Some(1.0), Some(0.7)] },
    Case { name: "FEED.ADD to many feeds", ours: ADD, theirs: XADD, goals: [Some(0.9), Some(0.5)] },
    Case {
        name: "FEED.ADD to one feed",
        ours: &["FEED.ADD", "feed", VALUE],
        theirs: &["XADD", "feed", "*", "value", VALUE],
        goals: [None, None],
    },
    Case { name: "INCR of one counter", ours: INCR, theirs: INCR, goals: [None, None] },
    Case {
        name: "LEADERBOARD.SET in one board",
        ours: &["LEADERBOARD.SET", "board", KEY, NUMBER],
        theirs: &["ZADD", "board", NUMBER, KEY],
        goals: [None, None],
    },
];

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    if settings.install_peers {
        peers::install()?;
    }
    let report = Report::new("one server", settings.json);
    report.fill_on_one_thread(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let parts = if settings.only.is_empty() { Part::value_variants() } else { &settings.only };
    for part in parts {
        match part {
            Part::Commands => commands(settings, report).await,
            Part::Collections => collections::measure(report).await,
            Part::Bullmq => bullmq::measure(report).await,
            Part::Pop => {
                let nodes = kvs::Processes::start(3, &[]).await?;
                wakeup::measure(&nodes, &wakeup::LIST, report).await
            }
            Part::List => churn::measure(Queue::List, settings.jobs, report).await,
            Part::Zset => churn::measure(Queue::SortedSet, settings.jobs, report).await,
            Part::Group => churn::measure(Queue::ConsumerGroup, settings.jobs, report).await,
            Part::Memory => {
                let program = settings.program.clone().map_or_else(process::kvs, Ok)?;
                memory_budget::measure(&program, settings.memory_mib, report).await
            }
        }?;
    }
    Ok(())
}

async fn commands(settings: &Settings, report: &mut Report) -> Result {
    let time = Duration::from_secs(settings.seconds);
    for case in CASES {
        // A fresh server for each case, because feeds and strings can't share keys.
        let mut servers = Servers::start(kvs::Processes::single().await?).await?;
        if case.ours == GET {
            servers.fill().await?;
        }
        if [SET, ADD].contains(&case.ours) {
            servers.bare = Some(bare::start().await?);
        }
        for (depth, goal) in DEPTHS.into_iter().zip(case.goals) {
            let load = |words| Load { words, clients: CLIENTS, depth, time };
            let Speeds { ours, theirs, bare } =
                servers.compare(settings.client, load(case.ours), load(case.theirs)).await?;
            let how = if depth == 1 { "one at a time" } else { "16 in a pipeline" };
            let what = format!("{}, {how}", case.name);
            match theirs {
                Some(theirs) => report.compare(&what, ("redis", theirs), ours, goal),
                None => report.add(&what, "operations/s", None, ours.per_second(), None),
            }
            if let Some(bare) = bare {
                report.compare(&what, ("bare server", bare), ours, None);
            }
        }
    }

    metrics(time, report).await?;

    let three = kvs::Processes::start(3, &[]).await?;
    mget("three nodes", three, settings, report).await?;
    let leased = kvs::Processes::start(3, kvs::LEASED).await?;
    mget("three nodes with read leases", leased, settings, report).await
}

/// Measures the latency of a large `MGET`.
async fn mget(of: &str, nodes: kvs::Processes, settings: &Settings, report: &mut Report) -> Result {
    let time = Duration::from_secs(settings.seconds);
    let servers = Servers::start(nodes).await?;
    servers.fill().await?;
    let words: Vec<_> = once("MGET").chain([KEY; MGET_KEYS]).collect();
    let load = Load { words: &words, clients: 1, depth: 1, time };
    let Speeds { ours, theirs, .. } = servers.compare(settings.client, load, load).await?;
    let ms = |speed: Speed| 1e3 / speed.per_second();
    let what = format!("MGET of {MGET_KEYS} keys, {of}");
    report.bounded(&what, "ms", 20.0, ms(ours));
    if let Some(theirs) = theirs {
        report.add(&what, "ms", Some(("redis".to_owned(), ms(theirs))), ms(ours), None);
    }
    Ok(())
}

/// Measures the overhead of metrics, as CPU time per command with and without them.
async fn metrics(time: Duration, report: &mut Report) -> Result {
    let sides =
        [kvs::Processes::start(1, &["--metrics", "false"]).await?, kvs::Processes::single().await?];
    for side in &sides {
        fill(side.address()?).await?;
    }
    for (name, words) in [("GET", GET), ("SET", SET)] {
        let load = Load { words, clients: CLIENTS, depth: 16, time };
        let mut results = [(0.0, 0); 2];
        for round in 0..METRICS_ROUNDS {
            let mut order: Vec<_> = sides.iter().zip(&mut results).collect();
            // The second server runs during the first one's compactions, so alternate the order.
            if round % 2 == 1 {
                order.reverse();
            }
            for (side, (seconds, commands)) in order {
                let before = side.cpu_seconds()?;
                let address = side.address()?;
                *commands += pipeline::run(address, load).await?.operations();
                *seconds += side.cpu_seconds()? - before;
            }
        }
        let cost = |(seconds, commands): (f64, u64)| 1e9 * seconds / commands as f64;
        let [without, with] = results.map(cost);
        let what = format!("{name} with metrics, CPU time");
        report.add(&what, "ns", Some(("without".to_owned(), without)), with, Some(1.02));
    }
    Ok(())
}

/// The throughput of each of the [`Servers`].
#[derive(Default)]
struct Speeds {
    ours: Speed,
    theirs: Option<Speed>,
    bare: Option<Speed>,
}

/// The servers in a comparison: kvs, Redis if it is installed, and the minimal server for writes.
struct Servers {
    kvs: kvs::Processes,
    redis: Option<Peer>,
    bare: Option<Peer>,
}

impl Servers {
    async fn start(kvs: kvs::Processes) -> Result<Self> {
        Ok(Self { kvs, redis: peers::redis().await?, bare: None })
    }

    /// Sets every key once, on kvs and on Redis.
    async fn fill(&self) -> Result {
        for address in once(self.kvs.address()?).chain(self.redis.as_ref().map(|it| it.address)) {
            fill(address).await?;
        }
        Ok(())
    }

    /// Runs the load on each server in alternating rounds.
    async fn compare(&self, client: Client, ours: Load<'_>, theirs: Load<'_>) -> Result<Speeds> {
        let mut speeds = Speeds::default();
        for _ in 0..ROUNDS {
            speeds.ours.join(client.run(self.kvs.address()?, ours).await?);
            if let Some(redis) = &self.redis {
                let speed = client.run(redis.address, theirs).await?;
                speeds.theirs.get_or_insert_default().join(speed);
            }
            if let Some(bare) = &self.bare {
                speeds.bare.get_or_insert_default().join(client.run(bare.address, ours).await?);
            }
        }
        Ok(speeds)
    }
}

async fn fill(address: SocketAddr) -> Result {
    let mut client = Connection::open(address, SET, FILL_DEPTH, Default::default()).await?;
    for _ in 0..KEYS / FILL_DEPTH as u64 {
        client.round().await?;
    }
    Ok(())
}
