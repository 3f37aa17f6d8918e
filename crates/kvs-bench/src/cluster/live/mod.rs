//! Live feeds: server-sent events, timelines and retention.

mod adds;
mod fan_out;
mod latency;
mod timeline;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use redis::Cmd;
use redis::aio::MultiplexedConnection;

use super::comparison::{self, Column, Options, Row};
use super::kvs::Processes;
use super::resp::connect_to;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// The measurements to run.
    #[arg(long, value_delimiter = ',', default_value = "latency,timeline,fan-out,add,capped")]
    only: Vec<Part>,
    /// The number of readers of one feed.
    #[arg(long, default_value = "10000", value_parser = value_parser!(u32).range(1..))]
    readers: u32,
    /// The number of adds to the capped feed.
    #[arg(long, default_value = "10000000", value_parser = value_parser!(u64).range(10_000..))]
    adds: u64,
    /// The `kvs` binary of an earlier release, as the baseline for plain adds.
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    Latency,
    Timeline,
    FanOut,
    Add,
    Capped,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    kvs::env::raise_open_files_max();
    Report::new("live feeds", settings.json).fill_on_one_thread(async |report| {
        for part in &settings.only {
            match part {
                Part::Latency => latency::measure(&Processes::start(3, &[]).await?, report).await?,
                Part::Timeline => {
                    timeline::measure(&Processes::start(3, &[]).await?, report).await?
                }
                Part::FanOut => fan_out::measure(settings.readers, report).await?,
                Part::Add => {
                    let options = Options::new(settings.json, settings.baseline.clone());
                    let columns = [Column::One, Column::BaselineOne];
                    comparison::measure(&options, &[Row::FeedAdd], &columns).await?
                }
                Part::Capped => adds::capped(settings.adds, report).await?,
            }
        }
        Ok(())
    })
}

async fn connect(address: SocketAddr) -> Result<MultiplexedConnection> {
    connect_to(address, 0).await
}

/// Runs a command and returns its latency.
async fn time(command: &Cmd, connection: &mut MultiplexedConnection) -> Result<Duration> {
    let start = now();
    command.exec_async(connection).await?;
    Ok(start.elapsed())
}
