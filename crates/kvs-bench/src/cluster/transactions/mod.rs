//! The `transactions` suite: transactions across buckets, on three nodes.

mod failover;
mod market;
mod workloads;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use futures_util::future::try_join;

use super::pipeline::CLIENTS;
use super::process;
use crate::Result;
use crate::measure::median;
use crate::report::{Report, note};
use market::{Figures, Market, Setup};
use workloads::{ONE_BUCKET, SUBMIT, TAGGED_TRADE, TICKET, TRADE, Workload};

/// The highest ratios of CPU time.
const TRADE_GOAL: f64 = 2.5;
const ONE_BUCKET_GOAL: f64 = 1.03;
/// The lowest ratio of the two rates of a board.
const BOARD_GOAL: f64 = 1.0 / 3.0;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of a table.
    #[arg(long)]
    json: bool,
    /// The parts to run.
    #[arg(long, visible_alias = "only", value_delimiter = ',')]
    #[arg(default_value = "trade,board,one-bucket,failover,concurrency")]
    parts: Vec<Part>,
    /// The kvs binary. Default: the one next to this benchmark.
    #[arg(long, value_name = "PATH")]
    kvs: Option<PathBuf>,
    /// The kvs binary of an earlier release, for `one-bucket`. `cargo xtask bench` also takes the commit of a release, and builds it.
    #[arg(long, value_name = "PATH", overrides_with = "baseline")]
    baseline: Option<PathBuf>,
    /// The duration of each load.
    #[arg(long, default_value = "5", value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// The number of runs of each load.
    #[arg(long, default_value = "3", value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// The number of clients.
    #[arg(long, default_value_t = CLIENTS as u16, value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    /// The number of buyers, and of sellers.
    #[arg(long, default_value = "10000", value_parser = value_parser!(u64).range(1..))]
    players: u64,
    /// The memory budget of each node.
    #[arg(long, default_value = "512", value_name = "MIB")]
    memory_mib: u32,
    /// More flags for every node, such as "--buckets 64".
    #[arg(long, default_value = "", allow_hyphen_values = true, value_name = "FLAGS")]
    serve_flags: String,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// The CPU time of a trade over two buckets, and of the same trade in one.
    Trade,
    /// The rate of submits to one board that also spend a ticket, and of plain submits.
    Board,
    /// The CPU time of commands and transactions within one bucket, compared with --baseline.
    OneBucket,
    /// How long keys stay locked after their coordinator is killed.
    Failover,
    /// The rate and the peak memory with ten times the clients.
    Concurrency,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let kvs = settings.kvs.clone().map_or_else(process::kvs, Ok)?;
    let setup = Setup {
        kvs: &kvs,
        flags: &format!("--memory={}MiB {}", settings.memory_mib, settings.serve_flags),
        players: settings.players,
        clients: settings.clients.into(),
        is_routed: false,
        time: Duration::from_secs(settings.seconds),
    };
    Report::new("transactions", settings.json).fill_on_one_thread(async |report| {
        for part in &settings.parts {
            match part {
                Part::Trade => trade(settings, setup, report).await?,
                Part::Board => board(settings, setup, report).await?,
                Part::OneBucket => one_bucket(settings, setup, report).await?,
                Part::Failover => failover::measure(setup, settings.runs, report).await?,
                Part::Concurrency => concurrency(settings, setup, report).await?,
            }
        }
        Ok(())
    })
}

async fn trade(settings: &Settings, setup: Setup<'_>, report: &mut Report) -> Result {
    for (to, is_routed) in [("any node", false), ("the buyer's node", true)] {
        let setup = Setup { is_routed, ..setup };
        let [one, two] = compare(settings, [(setup, TAGGED_TRADE), (setup, TRADE)]).await?;
        let what = format!("CPU per {}, sent to {to}", TRADE.name);
        let one = Some(("one bucket".to_owned(), one.cpu_ns));
        report.add(&what, "ns", one, two.cpu_ns, Some(TRADE_GOAL));
    }
    Ok(())
}

async fn board(settings: &Settings, setup: Setup<'_>, report: &mut Report) -> Result {
    let [plain, paid] = compare(settings, [(setup, SUBMIT), (setup, TICKET)]).await?;
    let what = format!("{}, {} clients", TICKET.name, setup.clients);
    let plain = Some((SUBMIT.name.to_owned(), plain.rate));
    report.add(&what, "operations/s", plain, paid.rate, Some(BOARD_GOAL));
    Ok(())
}

async fn one_bucket(settings: &Settings, setup: Setup<'_>, report: &mut Report) -> Result {
    let Some(kvs) = &settings.baseline else {
        note("skipping one-bucket, which needs --baseline");
        return Ok(());
    };
    for workload in ONE_BUCKET {
        // A machine's speed varies by more than the goal from one run to the next, so both rings run at the same time, and
        // the run with the median ratio is reported.
        let mut runs = Vec::new();
        for _ in 0..settings.runs {
            note(format_args!("{}, {} clients, both releases", workload.name, setup.clients));
            let earlier = Market::open(Setup { kvs, ..setup }).await?;
            let ours = Market::open(setup).await?;
            let both = try_join(earlier.measure(workload), ours.measure(workload)).await?;
            runs.push((both.0.cpu_ns, both.1.cpu_ns));
        }
        runs.sort_by(|a, b| (a.1 / a.0).total_cmp(&(b.1 / b.0)));
        let &(earlier, ours) = runs.get(runs.len() / 2).ok_or("there was no run")?;
        let what = format!("CPU per {}", workload.name);
        let earlier = Some(("the earlier release".to_owned(), earlier));
        report.add(&what, "ns", earlier, ours, Some(ONE_BUCKET_GOAL));
    }
    Ok(())
}

async fn concurrency(settings: &Settings, setup: Setup<'_>, report: &mut Report) -> Result {
    let tenfold = Setup { clients: 10 * setup.clients, ..setup };
    let [few, many] = compare(settings, [(setup, TRADE), (tenfold, TRADE)]).await?;
    let what = format!("{}, {} clients", TRADE.name, tenfold.clients);
    let few = Some((format!("{} clients", setup.clients), few.rate));
    report.add(&what, "operations/s", few, many.rate, None);
    let budget = Some(("budget".to_owned(), settings.memory_mib.into()));
    report.add(&format!("{what}, peak memory"), "MiB", budget, many.peak_mib, Some(1.0));
    Ok(())
}

/// Runs both sides alternately, each time on a fresh ring. Returns the median CPU time and rate, and the highest peak, of each.
async fn compare(settings: &Settings, sides: [(Setup<'_>, Workload); 2]) -> Result<[Figures; 2]> {
    let mut runs = [Vec::new(), Vec::new()];
    for _ in 0..settings.runs {
        for ((setup, workload), runs) in sides.into_iter().zip(&mut runs) {
            let (name, kvs) = (workload.name, setup.kvs.display());
            note(format_args!("{name}, {} clients, {kvs}", setup.clients));
            runs.push(Market::open(setup).await?.measure(workload).await?);
        }
    }
    Ok(runs.map(|runs| summarize(&runs)))
}

/// Returns the medians of `runs`, and the highest peak of memory.
fn summarize(runs: &[Figures]) -> Figures {
    let middle = |figure: fn(&Figures) -> f64| {
        median(&Vec::from_iter(runs.iter().map(figure))).unwrap_or(f64::NAN)
    };
    let peak_mib = runs.iter().map(|run| run.peak_mib).fold(0.0, f64::max);
    Figures { cpu_ns: middle(|run| run.cpu_ns), rate: middle(|run| run.rate), peak_mib }
}
