//! The `shipping` suite: a continuous backup, its replay, a standby, and encryption.

mod cpu;
mod day;
mod encryption;
mod failover;
mod idle;
mod objects;
mod replay;
mod rings;
mod writer;

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

use super::node::Program;
use super::process;
use crate::Result;
use crate::report::Report;

/// Segments are compressed, so a constant value would flatter them.
const SET: &str = "SET {key} {random}";
/// The most recent writes that a lost primary may take with it.
const LOSS_GOAL_MS: f64 = 10_000.0;

/// Options of the benchmark.
#[derive(Args, Clone)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of a table.
    #[arg(long)]
    json: bool,
    /// The parts to run.
    #[arg(long, visible_alias = "only", value_delimiter = ',')]
    #[arg(default_value = "cpu,put,failover,switch,replay,day,encryption,idle")]
    parts: Vec<Part>,
    /// The kvs binary. Default: the one next to this benchmark. `day` uses the library in this benchmark instead.
    #[arg(long, value_name = "PATH")]
    kvs: Option<PathBuf>,
    /// The kvs binary of an earlier release, for `put`. `cargo xtask bench` also takes the commit of a release, and builds it.
    #[arg(long, value_name = "PATH", overrides_with = "baseline")]
    baseline: Option<PathBuf>,
    /// The duration of each load; `replay` writes about twice as long. A round is shipped every 3 seconds.
    #[arg(long, default_value = "9", value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// How long `day` may take to generate its segments. If it gets fewer than a day's, it scales the result.
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    day_seconds: u64,
    /// The number of runs of which a CPU figure is the median.
    #[arg(long, default_value = "1", value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// The memory budget of each node.
    #[arg(long, default_value = "512", value_name = "MIB")]
    memory_mib: u32,
    /// More flags for every node, such as "--buckets 64".
    #[arg(long, default_value = "", allow_hyphen_values = true, value_name = "FLAGS")]
    serve_flags: String,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// The CPU time of SET and BOARD.SUBMIT with shipping on and off, on three nodes.
    Cpu,
    /// The same on one node.
    CpuOne,
    /// The CPU time of a record's put with shipping on and off, and with --baseline, on three nodes.
    Put,
    /// The entities and records that are lost with the whole primary, and the time of a promotion.
    Failover,
    /// The writes that a planned switch loses, and how long it pauses them.
    Switch,
    /// The rate and memory of `dump replay` and of a standby's catch-up.
    Replay,
    /// The time of `dump replay` for ten times the segments.
    Growth,
    /// The time of a replay of a day of light traffic, at 30 ms per request.
    Day,
    /// The CPU time of `dump save` with and without a key.
    Encryption,
    /// The objects that an idle cluster adds to its backup.
    Idle,
}

impl Settings {
    fn program(&self) -> Result<Program> {
        let path = self.kvs.clone().map_or_else(process::kvs, Ok)?;
        Ok(Program { threads: Some(process::cores()), ..Program::at(path) })
    }

    /// Returns the command `kvs dump NAME --json`.
    fn dump(&self, name: &str) -> Result<Command> {
        let mut command = Command::new(self.program()?.path);
        command.args(["dump", name, "--json"]);
        Ok(command)
    }

    fn time(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    Report::new("log shipping", settings.json).fill_on_one_thread(async |report| {
        for part in &settings.parts {
            match part {
                Part::Cpu => cpu::measure_entities(settings, ("three nodes", 3), report).await?,
                Part::CpuOne => cpu::measure_entities(settings, ("one node", 1), report).await?,
                Part::Put => cpu::measure_records(settings, report).await?,
                Part::Failover => failover::measure_loss(settings, report).await?,
                Part::Switch => failover::measure_switch(settings, report).await?,
                Part::Replay => replay::measure(settings, report).await?,
                Part::Growth => replay::measure_growth(settings, report).await?,
                Part::Day => day::measure(settings, report).await?,
                Part::Encryption => encryption::measure(settings, report).await?,
                Part::Idle => idle::measure(settings, report).await?,
            }
        }
        Ok(())
    })
}

fn millis(duration: Duration) -> f64 {
    1e3 * duration.as_secs_f64()
}
