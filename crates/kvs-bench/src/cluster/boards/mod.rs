//! The `boards` suite: the rows of `peers` with scores and ranks, leagues, and live readers.

mod league;
mod readers;

use clap::{Args, ValueEnum, value_parser};

use super::comparison::{self, Options, Row};
use super::kvs::Processes;
use super::node::Program;
use super::pipeline::{KEY_SPACE, Load};
use crate::Result;
use crate::report::Report;

/// The number of members in each batch that fills a board.
const FILL_BATCH: u64 = 500;
/// A submit adds fewer points than this.
const POINTS: u64 = 100_000;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// The parts to run. Default: all, or only `ranks` with `--rows` or `--columns`.
    #[arg(long, value_delimiter = ',')]
    parts: Vec<Part>,
    /// The size of the boards in `league`.
    #[arg(long, default_value = "1000000", value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    league_members: u64,
    /// The number of submits to each board in a measurement of `league`.
    #[arg(long, default_value = "100000", value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    submits: u64,
    /// The number of event streams in `readers`.
    #[arg(long, default_value = "10000", value_parser = value_parser!(u32).range(1..))]
    readers: u32,
    /// The size of the board in `readers`. It has at least one member per reader.
    #[arg(long, default_value = "100000", value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    reader_members: u64,
    /// Also measures ranks among tied scores.
    #[arg(long)]
    ties: bool,
    #[command(flatten)]
    options: Options,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Scores and ranks, against Kvrocks and Valkey.
    Ranks,
    /// Submits, batches and closings of a league, on one node.
    League,
    /// One writer, and event streams that each follow another member's neighbourhood.
    Readers,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let options = &settings.options;
    let parts: &[Part] = match settings.parts.as_slice() {
        [] if options.has_selection() => &[Part::Ranks],
        [] => Part::value_variants(),
        parts => parts,
    };
    parts.iter().try_for_each(|part| match part {
        Part::Ranks => {
            let mut rows = vec![Row::LeaderboardSet, Row::Zadd, Row::LeaderboardRank, Row::Rank];
            rows.extend(settings.ties.then_some(Row::RankTies));
            comparison::run(options, &rows)
        }
        Part::League => Report::new("league", options.json)
            .fill_on_one_thread(async |report| league::measure(settings, report).await),
        Part::Readers => Report::new("live board", options.json)
            .fill_on_one_thread(async |report| readers::measure(settings, report).await),
    })
}

async fn start_node(options: &Options) -> Result<Processes> {
    Processes::start_program(&Program::at(options.kvs()?), 1, &options.serve_flags()).await
}

/// Declares a board with seasons and these further `rules`, and gives each member a random score.
async fn create(node: &Processes, board: &str, rules: &str, members: u64) -> Result {
    let declare = format!("BOARD.DECLARE {board} COLUMNS points:i64:high PERIODS season {rules}");
    one_client(node, &declare).send(0..1, |n| n).await?;
    let fill = batch(board, "UNRANKED", FILL_BATCH);
    one_client(node, &fill).send(0..members.div_ceil(FILL_BATCH), |n| n % members).await?;
    Ok(())
}

/// Returns a load with one request in flight.
fn one_client<'a>(node: &'a Processes, request: &'a str) -> Load<'a> {
    Load { clients: 1, depth: 1, scores: POINTS, ..Load::new(node.addresses(), request) }
}

/// Returns the request that adds points to one member.
fn submit(board: &str) -> String {
    format!("BOARD.SUBMIT {board} ADD {{key}} {{number}}")
}

/// Returns the request that adds points to `size` members.
fn batch(board: &str, flags: &str, size: u64) -> String {
    let entries = " {key} {number}".repeat(size as usize);
    format!("BOARD.MSUBMIT {board} ADD {flags} ENTRIES{entries}")
}
