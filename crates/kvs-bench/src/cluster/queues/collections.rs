//! The CPU time of pipelined writes to collections, against Kvrocks.

use std::net::SocketAddr;

use super::DATABASE;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::peers;
use crate::cluster::pipeline::{self, KEY, VALUE, Words};
use crate::report::Report;

/// The number of alternating rounds per server.
const ROUNDS: u64 = 4;
const COMMANDS_PER_ROUND: u64 = 100_000;
/// The highest acceptable ratio to Kvrocks' CPU time.
const GOAL: f64 = 1.2;

/// A command, and the function that turns a command's number into its [`KEY`].
type Case = (Words, fn(u64) -> u64);

/// Each command works on one collection, as in `redis-benchmark`. `RPOP` drains what `LPUSH` has added.
const CASES: [Case; 5] = [
    (&["LPUSH", KEY, VALUE], |_| 0),
    (&["RPOP", KEY], |_| 0),
    (&["SADD", "set", KEY], pipeline::scattered),
    (&["HSET", "hash", KEY, VALUE], pipeline::scattered),
    (&["XADD", KEY, "*", "value", VALUE], |_| 1),
];

pub(in crate::cluster) async fn measure(report: &mut Report) -> Result {
    let (node, kvrocks) = (Processes::single().await?, peers::kvrocks().await?);
    let address = node.address()?;
    for case @ (words, _) in CASES {
        let (mut ours, mut theirs) = (0.0, None);
        for round in 0..ROUNDS {
            ours += cost(address, case, round, || node.cpu_seconds()).await?;
            if let Some(kvrocks) = &kvrocks {
                let cost = cost(kvrocks.address, case, round, || kvrocks.cpu_seconds()).await?;
                *theirs.get_or_insert(0.0) += cost;
            }
        }
        let what = format!("{}, pipelined, CPU time", words.first().unwrap_or(&""));
        let reference = theirs.map(|cost| ("kvrocks".to_owned(), cost));
        report.add(&what, "µs", reference, ours, theirs.and(Some(GOAL)));
    }
    Ok(())
}

/// Runs one round, and returns its share of the mean CPU time per command, in microseconds.
async fn cost(
    address: SocketAddr,
    (words, key): Case,
    round: u64,
    cpu_seconds: impl Fn() -> Result<f64>,
) -> Result<f64> {
    let numbers = round * COMMANDS_PER_ROUND..(round + 1) * COMMANDS_PER_ROUND;
    let before = cpu_seconds()?;
    let (speed, _) = pipeline::send_in(address, DATABASE, words, numbers, key).await?;
    Ok(1e6 * (cpu_seconds()? - before) / (speed.operations() * ROUNDS) as f64)
}
