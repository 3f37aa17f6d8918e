//! The `peers` suite: kvs beside Valkey, Kvrocks and an earlier build of itself.
//!
//! A [`Row`] is a workload and a [`Column`] is a server setup. Each cell gets fresh servers, and no other server runs
//! at that time, so a figure doesn't depend on which other rows and columns are selected.

mod bullmq;
mod columns;
mod commands;
mod embedded;
mod options;
mod rows;
mod scale;
mod table;
mod workloads;

use tokio::runtime::Builder;

use crate::Result;
use crate::report::note;
pub(crate) use columns::Column;
pub(crate) use options::Options;
pub(crate) use rows::Row;
use table::{Figure, Table};

/// Runs the benchmark. `rows` are the default selection.
pub(crate) fn run(options: &Options, rows: &[Row]) -> Result {
    // One thread for all clients leaves the other cores to the servers.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(options, rows, &Column::defaults()))
}

/// Measures and prints the rows and columns that `options` select, by default `rows` and `columns`.
///
/// A cell that fails stays empty, and fails the run once the other cells are printed.
pub(super) async fn measure(options: &Options, rows: &[Row], columns: &[Column]) -> Result {
    let columns = options.columns_or(columns)?;
    let (mut table, mut failed) = (Table::default(), Vec::new());
    for row in options.rows_or(rows) {
        for &column in columns.iter().filter(|column| row.runs_on(**column)) {
            match cell(row, column, options).await {
                Ok(figures) => figures.into_iter().for_each(|figure| table.add(column, figure)),
                Err(error) => {
                    note(format_args!("{row} on {column} failed: {error}"));
                    failed.push(format!("{row} on {column}"));
                }
            }
        }
    }
    table.print(options.json);
    if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", ")).into()) }
}

async fn cell(row: Row, column: Column, options: &Options) -> Result<Vec<Figure>> {
    match row {
        Row::RoundTrips => commands::round_trips(column, options).await,
        Row::Latency => commands::latency(column, options).await,
        Row::Bullmq => bullmq::measure(&column.start(options, &[]).await?),
        Row::Embedded => embedded::measure(column, options),
        Row::Scale => scale::measure(column, options).await,
        _ => commands::cost(row, column, options).await,
    }
}
