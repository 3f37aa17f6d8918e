//! Job queues and the memory budget. The parts that compare commands with other servers are selections of the `peers`
//! suite.

use clap::{Args, ValueEnum, value_parser};

use super::churn::{self, Queue};
use super::comparison::{self, Column, Options, Row};
use super::kvs::Processes;
use super::node::Program;
use super::{import_lag, memory_budget, peers, scrub, wakeup};
use crate::Result;
use crate::report::Report;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Installs etcd and Redis from Debian's packages if they are missing.
    #[arg(long)]
    install_peers: bool,
    /// The measurements to run. Default: all.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// The number of jobs through each kind of queue.
    #[arg(long, default_value = "10000000", value_parser = value_parser!(u64).range(10_000..))]
    jobs: u64,
    /// The memory budget of the node in the `memory` measurement.
    #[arg(long, default_value = "256", value_name = "MIB")]
    memory_mib: u64,
    #[command(flatten)]
    options: Options,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Strings, feeds and leaderboards, against Valkey and Redis.
    Commands,
    /// The CPU time of writes to lists, sets, hashes and streams, against Kvrocks.
    Collections,
    /// BullMQ, against Valkey and Redis.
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
    /// The lag of `kvs import --follow` at 20,000 writes a second.
    Import,
    /// What the scrub costs a busy node.
    Scrub,
}

const COMMANDS: [Row; 6] =
    [Row::Ping, Row::Set, Row::Get, Row::FeedAdd, Row::Incr, Row::LeaderboardSet];
const COLLECTIONS: [Row; 5] = [Row::Lpush, Row::Rpop, Row::Sadd, Row::Hset, Row::Xadd];
const BESIDE_REDIS: [Column; 3] = [Column::Valkey, Column::Redis, Column::One];
const BESIDE_KVROCKS: [Column; 3] = [Column::Kvrocks, Column::One, Column::OneDb1];

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    if settings.install_peers {
        peers::install()?;
    }
    let report = Report::new("one server", settings.options.json);
    report.fill_on_one_thread(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let options = &settings.options;
    let parts = if settings.only.is_empty() { Part::value_variants() } else { &settings.only };
    for part in parts {
        match part {
            Part::Commands => comparison::measure(options, &COMMANDS, &BESIDE_REDIS).await,
            Part::Collections => comparison::measure(options, &COLLECTIONS, &BESIDE_KVROCKS).await,
            Part::Bullmq => comparison::measure(options, &[Row::Bullmq], &BESIDE_REDIS).await,
            Part::Pop => {
                wakeup::measure(&Processes::start(3, &[]).await?, &wakeup::LIST, report).await
            }
            Part::List => churn::measure(Queue::List, settings.jobs, report).await,
            Part::Zset => churn::measure(Queue::SortedSet, settings.jobs, report).await,
            Part::Group => churn::measure(Queue::ConsumerGroup, settings.jobs, report).await,
            Part::Import => import_lag::measure(report).await,
            Part::Scrub => scrub::measure(&Program::at(options.kvs()?), report).await,
            Part::Memory => {
                let program = Program::at(options.kvs()?);
                memory_budget::measure(&program, settings.memory_mib, report).await
            }
        }?;
    }
    Ok(())
}
