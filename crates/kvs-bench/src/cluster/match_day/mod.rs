//! The `match-day` suite: the loads of a final, each on a fresh ring of three nodes.

mod closings;
mod hot_key;
mod large_keys;

use std::net::SocketAddr;

use clap::{Args, ValueEnum};
use kvs::board::{Column, Rules, Submission};
use kvs::{Board, Kvs};

use super::kvs::Processes;
use super::pipeline::mix;
use crate::Result;
use crate::report::Report;

const TOP_100: &str = "BOARD.PAGE cup LIMIT 100";

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// The parts to run.
    #[arg(long, value_delimiter = ',', default_value = "hot-key,replace,union,closings")]
    parts: Vec<Part>,
    /// The size of the replaced board.
    #[arg(long, default_value = "10000000")]
    members: u64,
    /// The sizes of the two merged sets.
    #[arg(long, value_delimiter = ',', default_value = "1000000,10000000")]
    union_members: Vec<u64>,
    /// The number of boards that close.
    #[arg(long, default_value = "10000")]
    boards: u64,
    /// The number of other keys beside them.
    #[arg(long, default_value = "5000000")]
    keys: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Shared, cached and local reads of one key.
    HotKey,
    /// Replacing a board while it is read.
    Replace,
    /// ZUNIONSTORE.
    Union,
    /// A node is killed at midnight. Needs the package `faketime`.
    Closings,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    Report::new("match day", settings.json).fill(async |report| {
        for part in &settings.parts {
            match part {
                Part::HotKey => hot_key::measure(report).await?,
                Part::Replace => large_keys::replace(settings.members, report).await?,
                Part::Union => large_keys::union(&settings.union_members, report).await?,
                Part::Closings => closings::measure(settings.boards, settings.keys, report).await?,
            }
        }
        Ok(())
    })
}

async fn client(address: SocketAddr) -> Result<Kvs> {
    Ok(Kvs::connect([address.to_string()], None).await?)
}

/// Replaces the entries of the board `cup` with random scores.
async fn rescore(nodes: &Processes, members: u64, data: &str) -> Result {
    let rules = Rules::new([Column::int("points")]);
    let board: Board<String, i64> = client(nodes.address()?).await?.board("cup", &rules).await?;
    let mut new = board.replacement().await?;
    for n in 0..members {
        new.add(Submission::new(member(n), (mix(n) % 100_000) as i64).data(data)).await?;
    }
    Ok(new.finish().await.map(drop)?)
}

/// Returns the member that a load's `{key}` stands for.
fn member(n: u64) -> String {
    format!("key:{n:012}")
}
