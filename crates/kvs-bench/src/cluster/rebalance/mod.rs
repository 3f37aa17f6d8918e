//! A third node joins two that hold data: the duration and cost of the rebalance, and its effect on clients.
//!
//! The nodes are processes on loopback. The replication factor is 3, so the new node receives every row.

mod anti_entropy;
mod bootstrap;
mod copy;
mod join;
mod memory;
mod requests;
mod ring;
mod rows;

use clap::Args;

use crate::Result;
use crate::report::Report;
use ring::Ring;
use rows::Rows;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of a table.
    #[arg(long)]
    json: bool,
    /// The number of records, of 2,000 bytes each. The benchmark needs ten times their size in disk space.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    keys: u64,
    /// Measures only the joins, and skips anti-entropy and the seven-node bootstrap.
    #[arg(long)]
    quick: bool,
}

/// The single-bucket ring gets this fraction (1/n) of the keys.
const LARGE_BUCKET_PART: u64 = 4;

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let report = Report::new(&format!("rebalance of {} keys", settings.keys), settings.json);
    report.fill(async |report| {
        // On Ctrl-C, dropping the future kills the nodes and deletes their directories.
        tokio::select! {
            biased;
            measured = measure(settings, report) => measured,
            stopped = tokio::signal::ctrl_c() => stopped.map_err(Into::into).and(Err("stopped".into())),
        }
    })
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let rows = Rows::new(settings.keys);
    let mut ring = Ring::bootstrap(&[]).await?;
    rows.fill(&ring).await?;
    join::unthrottled(&mut ring, &rows, report).await?;
    join::under_load(&mut ring, &rows, report).await?;
    if !settings.quick {
        anti_entropy::measure(ring, &rows, report).await?;
        bootstrap::measure(report).await?;
    }

    let rows = Rows::new(settings.keys / LARGE_BUCKET_PART);
    let mut ring = Ring::bootstrap(&["--buckets", "1"]).await?;
    rows.fill(&ring).await?;
    join::single_bucket(&mut ring, report).await
}
