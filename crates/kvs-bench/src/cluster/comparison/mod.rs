//! The `peers` suite: kvs beside Valkey, Kvrocks and an earlier build of itself.
//!
//! A [`Row`] is a workload and a [`Column`] is a server setup. Each run of a cell gets fresh servers, and no other
//! server runs at that time, so a figure doesn't depend on which other rows and columns are selected.

mod builds;
mod bullmq;
mod cold;
mod columns;
mod commands;
mod embedded;
mod options;
mod rows;
mod scale;
mod slow_disk;
mod table;
mod workloads;

use tokio::runtime::Builder;

use crate::Result;
use crate::cluster::process::cores;
use crate::measure::now;
use crate::report::note;
pub(crate) use columns::Column;
pub(crate) use options::Options;
pub(crate) use rows::Row;
use table::{Figure, Table};

/// Runs the benchmark. `rows` are the default selection.
pub(crate) fn run(options: &Options, rows: &[Row]) -> Result {
    // One thread for all clients leaves the other cores to the servers.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let is_wanted = |row: Row, column| options.has_selection() || row.is_default_on(column);
    runtime.block_on(measure_cells(options, rows, &Column::defaults(), is_wanted))
}

/// Measures and prints the rows and columns that `options` select, by default `rows` and `columns`.
///
/// A cell that fails stays empty, and fails the run once the other cells are printed.
pub(super) async fn measure(options: &Options, rows: &[Row], columns: &[Column]) -> Result {
    measure_cells(options, rows, columns, |_, _| true).await
}

/// Like [`measure`], without the cells that `is_wanted` rejects.
async fn measure_cells(
    options: &Options,
    rows: &[Row],
    columns: &[Column],
    is_wanted: impl Fn(Row, Column) -> bool,
) -> Result {
    let columns = options.columns_or(columns)?;
    if !options.json {
        builds::print(&columns, options)?;
    }
    let (mut table, mut failed, start) = (Table::default(), Vec::new(), now());
    for row in options.rows_or(rows) {
        let mut columns = columns.clone();
        columns.retain(|column| row.runs_on(*column) && is_wanted(row, *column));
        let failures = measure_row(row, &columns, options, &mut table).await;
        failed.extend(failures.iter().map(|column| format!("{row} on {column}")));
    }
    table.print(options);
    note(format_args!("measured in {} s on {} cores", start.elapsed().as_secs(), cores()));
    if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", ")).into()) }
}

/// Adds all runs of a row to `table`, and returns the columns that failed.
///
/// Each run visits every column, so that a slow minute of the machine doesn't hit all runs of one column.
async fn measure_row(
    row: Row,
    columns: &[Column],
    options: &Options,
    table: &mut Table,
) -> Vec<Column> {
    let (runs, mut names, mut failed) = (options.runs(row), Vec::new(), Vec::new());
    for run in 1..=runs {
        note(format_args!("{row}, run {run} of {runs}"));
        for &column in columns {
            if failed.contains(&column) {
                continue;
            }
            match cell(row, column, options).await {
                Ok(figures) => {
                    names.extend(figures.iter().map(|figure| figure.what.clone()));
                    figures.into_iter().for_each(|figure| table.add(column, figure));
                }
                Err(error) => {
                    note(format_args!("{row} on {column} failed: {error}"));
                    table.discard(column, &names);
                    failed.push(column);
                }
            }
        }
    }
    failed
}

async fn cell(row: Row, column: Column, options: &Options) -> Result<Vec<Figure>> {
    match row {
        Row::RoundTrips => commands::round_trips(column, options).await,
        Row::Latency => commands::latency(column, options).await,
        Row::HttpBoard | Row::HttpTop10 | Row::HttpFeedAdd => {
            commands::http(row, column, options).await
        }
        Row::HttpPurchase => commands::purchase(column, options).await,
        Row::Bullmq => bullmq::measure(&column.start(options, &[]).await?),
        Row::Embedded => embedded::measure(column, options),
        Row::Scale => scale::measure(column, options).await,
        Row::Cold => cold::measure(column, options).await,
        _ => commands::cost(row, column, options).await,
    }
}
